//! Data types from another crate: an observed-remove set, an account without a merge, and merges that are wrong.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

#[path = "../../src/account.rs"]
mod account;
#[path = "../../../../node/src/datatype/custom/histogram.rs"]
mod histogram;

use crate::program::Program;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Duration;
use tidemark::strategy::{Author, Bytes, Crdt, DataType, Registry, Value};
use tidemark_test_support::wait_for;

const PAPERS: &str = env!("CARGO_BIN_EXE_tidemark-papers");
const WRONG: &str = env!("CARGO_BIN_EXE_wrong-store");
const LAWS: [&str; 4] = [
    "the merge is commutative",
    "the merge is associative",
    "the merge is idempotent",
    "merging an earlier state undoes no command",
];
/// The plan of the starter, with less load and a shorter partition.
const SHORT: &str = "run plan.toml --verbose --set duration=4s --set settle=2s --set fault[0].at=1500ms --set fault[0].for=2s --set workload.keys=3";

fn program(path: &'static str) -> Program {
    Program::new(path).with_plan("../starters/crdt.toml")
}

/// The mark of each law in the newest verdict.
fn marks(program: &Program) -> String {
    let file = program.folder.path().join("results/latest/verdict.json");
    let verdict = std::fs::read(file).expect("the run has a verdict");
    let verdict: serde_json::Value = serde_json::from_slice(&verdict).expect("it is JSON");
    let mark = |law: &str| {
        let mut claims = verdict["claims"].as_array()?.iter();
        let claim = claims.find(|claim| claim["statement"] == law)?;
        Some(match claim["status"].as_str()? {
            "held" => '✓',
            "broken" => '✗',
            _ => '?',
        })
    };
    LAWS.into_iter()
        .map(|law| mark(law).unwrap_or('-'))
        .collect()
}

#[test]
fn a_crdt_converges_after_a_partition_and_its_results_open_without_it() {
    let mut program = program(PAPERS);
    let text = program.ends_with(0, &format!("{SHORT} --set workload.type=or-set"));
    assert_eq!(marks(&program), "✓✓✓✓", "{text}");
    assert!(
        text.contains("✓ once all replicas are up and writes stop, they become equal"),
        "{text}"
    );
    let stale = program.figure("whole", "stale");
    assert!(stale > 0.0, "the partition had no effect");
    program.path = WRONG;
    program.ends_with(0, "observe results/latest");
    assert_eq!(program.figure("whole", "stale"), stale);
}

/// If this fails, the merge of histograms breaks a law, or a program with its own data types lacks the bundled one.
#[test]
fn histograms_converge_after_a_partition() {
    let program = program(PAPERS);
    let text = program.ends_with(0, &format!("{SHORT} --set workload.type=histogram"));
    assert_eq!(marks(&program), "✓✓✓✓", "{text}");
    assert!(
        text.contains("✓ once all replicas are up and writes stop, they become equal"),
        "{text}"
    );
}

/// If this fails to compile, the bundled histogram needs more than the public API. If it fails, a read shows the wrong summary.
#[test]
fn the_histogram_works_in_another_crate() {
    let mut histogram = histogram::Histogram::default();
    let record = serde_json::json!({ "Record": [1, Vec::from_iter(2..=100)] });
    histogram
        .apply(serde_json::from_value(record).unwrap(), Author::new(1, 0))
        .unwrap();
    let summary = [
        ("count", "100"),
        ("min", "1"),
        ("p50", "50"),
        ("p90", "90"),
        ("p99", "99"),
        ("p99.9", "100"),
        ("max", "100"),
    ];
    let fields = summary.map(|(name, number)| (name.into(), number.into()));
    assert_eq!(histogram.value(), Value::Map(fields.into()));
}

/// If this fails, a wrong merge passes, or a law is blamed that it keeps.
#[test]
fn each_wrong_merge_breaks_its_laws_and_no_others() {
    for (name, code, expected) in [
        ("right-merge", 0, "✓✓✓✓"),
        ("keeps-own", 9, "✗✓✓✗"),
        ("forgets", 9, "✓✗✓✓"),
        ("adds", 9, "✓✓✗✗"),
        ("keeps-older", 9, "✓✓✓✗"),
    ] {
        let program = program(WRONG);
        let text = program.ends_with(code, &format!("{SHORT} --set workload.type={name}"));
        assert_eq!(marks(&program), expected, "{name}: {text}");
    }
}

#[test]
fn fuzz_and_test_find_a_wrong_merge_and_show_its_states() {
    let program = program(WRONG);
    let text = program.ends_with(9, "fuzz forgets --from 1 --seeds 30 --first --jobs 1");
    assert!(
        text.contains("broken: the merge is associative\n")
            && text.contains("\n    a                     = Registers(")
            && text.contains("\n    merge(a, merge(b, c)) = Registers("),
        "{text}"
    );
    let text = program.ends_with(9, "test keeps-older --no-crashes");
    assert!(
        text.contains(&format!("✗ calm: {}: broken", LAWS[3])),
        "{text}"
    );
}

#[test]
fn the_fuzzer_gives_each_type_a_cluster_that_it_runs_on() {
    for (name, promise) in [
        ("or-set", LAWS[1]),
        ("account", "every key is linearizable"),
    ] {
        let text = program(PAPERS).ends_with(0, &format!("fuzz {name} --from 1 --seeds 12"));
        assert!(
            text.starts_with("tried 12 plans") && text.contains(promise),
            "{text}"
        );
    }
}

/// If this fails, a merge passes that was never tried.
#[test]
fn without_concurrent_states_the_laws_are_not_judged() {
    let (program, looks) = (program(WRONG), "--set workload.commands=['look']");
    let text = program.ends_with(
        NOT_JUDGED,
        &format!(
            "{SHORT} --set workload.type=adds --set fault=[] --set replication.coordinator=first"
        ),
    );
    assert_eq!(marks(&program), "????", "{text}");
    let text = program.ends_with(NOT_JUDGED, &format!("fuzz adds --from 1 --seeds 6 {looks}"));
    assert!(text.contains("no plan had the concurrent states"), "{text}");
}

#[test]
fn a_plan_that_would_lose_commands_is_refused() {
    let program = program(PAPERS);
    for (name, set, reason) in [
        (
            "account",
            "seed=1",
            "account has no merge, so it needs a log",
        ),
        (
            "or-set",
            "replication={kind='causal'}",
            "keeps only one of them",
        ),
        (
            "or-set",
            "versioning.kind=last-write",
            "keeps only one of them",
        ),
        ("or-set", "client.reconcile=write-back", "with plain values"),
        (
            "or-set",
            "workload.commands=['pop']",
            "choose among: add, remove",
        ),
        ("orset", "seed=1", "choose one of: or-set, account"),
    ] {
        let text = program.ends_with(
            3,
            &format!("run plan.toml --set workload.type={name} --set {set}"),
        );
        assert!(text.contains(reason), "{name} with {set}: {text}");
    }
}

#[test]
fn a_name_that_is_taken_or_has_a_dot_is_an_error() {
    for name in ["Set", "my.account"] {
        let code = Registry::new().data_type::<account::Account>(name).main();
        assert_eq!(code, ExitCode::from(2), "{name}");
    }
}

/// If this fails, commands do not get through gRPC, or the laws pass although no state was looked at.
#[test]
fn a_workload_sends_commands_to_real_processes() {
    let program = program(PAPERS);
    let sets = "--set workload.type=or-set --set replication.timeout=10s";
    let text = program.serves(NOT_JUDGED, &format!("run plan.toml {sets}"));
    assert_eq!(marks(&program), "????", "{text}");
}

/// If this fails, the commands of an added type do not get through the Redis front end, or their effects are not merged.
#[test]
fn a_redis_client_changes_both_sides_of_a_partition_and_then_reads_the_merge() {
    let cluster = Cluster::start();
    assert_eq!(cluster.ask(1, "OR-SET.ADD cart apples"), "1");
    cluster
        .program
        .ends_with(0, "cluster fault partition={isolate='n3'}");
    assert_eq!(cluster.ask(1, "or-set.remove cart apples"), "0");
    cluster.ask(1, "or-set.add cart milk");
    cluster.ask(3, "or-set.add cart pears");
    assert!(!cluster.ask(3, "smembers cart").contains("milk"));
    cluster.program.ends_with(0, "cluster heal");
    for node in 1..=3 {
        wait_for(&format!("n{node} has only milk and pears"), || {
            (cluster.ask(node, "smembers cart") == "milk\npears").then_some(())
        });
    }
    for (command, reply) in [
        ("type cart", "or-set"),
        ("or-set.add cart", "ERR or-set.add: argument 1 is missing"),
        ("sadd cart tea", "WRONGTYPE"),
        (
            "account.deposit savings 5",
            "FAILED_PRECONDITION account has no merge",
        ),
    ] {
        let said = cluster.ask(1, command);
        assert!(said.starts_with(reply), "{command}: {said}");
    }
}

/// Three nodes with the Redis front end. They end with the test.
struct Cluster {
    program: Program,
    process: Child,
    ports: Vec<String>,
}

impl Cluster {
    fn start() -> Self {
        let program = program(PAPERS);
        let arguments = "cluster up plan.toml --for 10m --set workload.type=or-set --set front.protocols=['redis'] --set replication.timeout=10s";
        let mut command = Command::new(PAPERS);
        command
            .args(arguments.split(' '))
            .current_dir(&program.folder);
        let mut process = command.stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(process.stdout.as_mut().unwrap()).lines();
        let lines = lines
            .map(Result::unwrap)
            .take_while(|it| !it.starts_with("It ends by itself"));
        let ports =
            lines.filter_map(|it| Some(it.split_once(" redis 127.0.0.1:")?.1.trim().to_owned()));
        let ports = ports.collect();
        Self {
            program,
            process,
            ports,
        }
    }

    /// Sends an inline Redis command to the node with this number, and returns its reply.
    fn ask(&self, node: usize, command: &str) -> String {
        let address = format!("127.0.0.1:{}", self.ports[node - 1]);
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(REPLY_TIMEOUT)).unwrap();
        let line = format!("{command}\r\n");
        stream.write_all(line.as_bytes()).unwrap();
        read_reply(&mut BufReader::new(stream).lines().map(Result::unwrap))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let mut down = Command::new(PAPERS);
        down.args(["cluster", "down"])
            .current_dir(&self.program.folder);
        if !down.output().is_ok_and(|it| it.status.success()) {
            _ = self.process.kill();
        }
        _ = self.process.wait();
    }
}

/// Reads one Redis reply as text, with a line for each element of an array. No value may contain a line break.
fn read_reply(lines: &mut impl Iterator<Item = String>) -> String {
    let line = lines.next().expect("the node replies");
    match line.split_at(1) {
        ("$" | "*", "-1") => String::new(),
        ("$", _length) => lines.next().expect("a value follows its length"),
        ("*", count) => {
            let count: usize = count.parse().unwrap();
            let elements: Vec<String> = (0..count).map(|_| read_reply(lines)).collect();
            elements.join("\n")
        }
        ("+" | "-" | ":", text) => text.to_owned(),
        _ => panic!("{line:?} is not a Redis reply"),
    }
}

const NOT_JUDGED: i32 = 10;
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);
