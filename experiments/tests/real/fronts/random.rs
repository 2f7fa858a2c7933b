//! Random pipelines of Redis commands, whose replies must equal those of redis-server.

use crate::fronts::servers::{Client, Redis, Reply};
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_xoshiro::Xoshiro256PlusPlus;

/// Sends `count` pipelines to redis-server, and to the nodes in turn.
pub(crate) fn compare(redis: &Redis, nodes: &[&str], seed: u64, count: usize) {
    let mut random = Xoshiro256PlusPlus::seed_from_u64(seed);
    let connect = |address: &&str| {
        let mut client = Client::connect(address);
        client.ask(&format!("HELLO {}", 2 + seed % 2));
        assert_eq!(client.ask("FLUSHALL"), "+OK");
        client
    };
    let mut redis = connect(&redis.address.as_str());
    let mut nodes: Vec<Client> = nodes.iter().map(connect).collect();
    let mut history = String::new();
    for index in (0..nodes.len()).cycle().take(count) {
        let length = random.random_range(1..20);
        let commands: Vec<String> = (0..length).map(|_| command(&mut random)).collect();
        let node = &mut nodes[index];
        node.send(&commands.join("\r\n"));
        redis.send(&commands.join("\r\n"));
        for command in commands {
            let [ours, theirs] =
                [node.reply(), redis.reply()].map(|reply| settled(&command, reply));
            history += &format!("{command}\n");
            let recent = &history[history.len().saturating_sub(2_000)..];
            assert_eq!(ours, theirs, "seed {seed}, after:\n{recent}");
        }
    }
}

/// Fills in a random command template. Most commands use a key that is meant for their type, so that collections grow.
pub(super) fn command(random: &mut Xoshiro256PlusPlus) -> String {
    let (own, forms) = *FORMS.choose(random).unwrap();
    let words = forms.choose(random).unwrap().split(' ').map(|word| {
        let choices: &[&str] = match word {
            "key" if random.random_ratio(5, 6) => own,
            "key" | "any" => &["s", "\"\\xff\"", "\"\"", "h", "l", "t", "u"],
            "value" => &[
                "a",
                "b",
                "\"\"",
                "7",
                "-3",
                "007",
                "9223372036854775806",
                "\"\\x00\\r\\n\"",
            ],
            "field" => &["f", "g", "\"\""],
            "index" => &["0", "1", "2", "5", "-1", "-2", "-9"],
            "amount" => &[
                "1",
                "-5",
                "0",
                "9223372036854775807",
                "-9223372036854775808",
                "x",
            ],
            "time" => &["100000", "200000", "300000", "0", "-1"],
            "flag" => &[
                "NX",
                "xx",
                "GET",
                "KEEPTTL",
                "EX 100000",
                "PX 200000000",
                "",
            ],
            // Two equal times would compare by how many milliseconds lie between their commands.
            "distinct" => return (1_000 * random.random_range(1..1_000_000_u64)).to_string(),
            "when" => &["NX", "xx", "GT", "LT", "LT", "", ""],
            "pattern" => &["*", "?", "[h-l]", "[^s]*", "*?*", "\\\\s", "s*s"],
            _ => return word.to_owned(),
        };
        (*choices.choose(random).unwrap()).to_owned()
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Normalizes the parts of a reply that may differ: the order of unordered items, and the time that has passed.
pub(super) fn settled(command: &str, Reply(mut first, mut items): Reply) -> Reply {
    match command.split(' ').next().unwrap() {
        "SMEMBERS" | "SINTER" | "SUNION" | "SDIFF" | "SPOP" | "HKEYS" | "HVALS" | "KEYS" => {
            items.sort()
        }
        "HGETALL" => {
            let mut pairs: Vec<_> = items.chunks(2).collect();
            pairs.sort();
            items = pairs.concat();
        }
        "TTL" => {
            if let Ok(seconds) = first[1..].parse::<u64>() {
                first = format!("about {} s", seconds.next_multiple_of(1_000));
            }
        }
        _ => {}
    }
    Reply(first, items)
}

/// For each type: its keys, and its command templates.
#[rustfmt::skip]
const FORMS: &[(&[&str], &[&str])] = &[
    (&["s", "\"\\xff\"", "\"\""], &[
        "GET key", "SET key value", "SET key value flag flag", "SETNX key value", "SETEX key time value", "GETSET key value", "GETDEL key",
        "APPEND key value", "STRLEN key", "GETRANGE key index index", "MGET key any key", "MSET key value key value", "INCR key",
        "DECR key", "INCRBY key amount", "DECRBY key amount",
    ]),
    (&["h"], &[
        "HSET key field value", "HSET key field value field value", "HSET key field value field", "HSETNX key field value",
        "HGET key field", "HMGET key field field", "HDEL key field field", "HINCRBY key field amount", "HEXISTS key field",
        "HSTRLEN key field", "HLEN key", "HKEYS key", "HVALS key", "HGETALL key",
    ]),
    (&["l"], &[
        "LPUSH key value value", "RPUSH key value", "RPUSH key value value value", "LPOP key", "RPOP key", "LPOP key index",
        "RPOP key index", "LLEN key", "LINDEX key index", "LRANGE key index index", "LRANGE key 0 -1", "LSET key index value",
        "LREM key index value", "LTRIM key index index",
    ]),
    (&["t", "u"], &[
        "SADD key value", "SADD key value value value", "SREM key value value", "SPOP key 99", "SPOP key 0", "SCARD key", "SMEMBERS key",
        "SISMEMBER key value", "SMISMEMBER key value value", "SINTER key key", "SUNION key key", "SDIFF key key",
    ]),
    (&[], &[
        "DEL any", "DEL any any", "EXISTS any any", "TYPE any", "EXPIRE any time", "PERSIST any", "TTL any", "TTL any", "KEYS pattern",
        "DBSIZE", "ECHO value", "TTL", "EXPIRE any distinct when when", "PEXPIRE any 200000000",
    ]),
];
