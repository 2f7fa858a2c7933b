//! `why` follows a write to its replicas through every kind of repair, and the plan `classroom` gives each kind some work.

use crate::workbench::Workbench;

/// If this fails, the explanation of a put ends before its repair, or names the wrong mechanism.
#[test]
fn a_put_is_followed_through_every_repair() {
    let lost = "{ at = '500ms', for = '1s', links = ['n1 -> n4'], loss = 1 }";
    let down = "{ at = '0s', crash = 'n4', restart_after = '1500ms' }";
    let joins = "{ at = '2s', replace = { node = 'n4', by = 'n6' } }";
    for (repair, fault, node, how) in [
        ("{ kind = 'anti-entropy' }", lost, "n4", "(anti-entropy)"),
        ("{ kind = 'read' }", lost, "n4", "(read repair by c1.2)"),
        ("{ kind = 'hint' }", down, "n4", "(hint)"),
        ("", joins, "n6", "(hand-over)"),
    ] {
        let story = story_of_put(repair, fault);
        let has_line = |start: &str, end: &str| {
            (story.lines()).any(|line| line.contains(start) && line.ends_with(end))
        };
        assert!(has_line(&format!("{node} got it from n"), how), "{story}");
        assert!(has_line(&format!("{node} holds c1.1, by"), ""), "{story}");
    }
    let story = story_of_put("", lost);
    let unreached = "n4 is a replica, but has not reported storing it";
    assert!(story.contains(unreached), "{story}");
}

/// If this fails, a class that crashes a node of `classroom` does not see all three repairs, or the load reaches every key.
#[test]
fn the_classroom_has_work_for_each_repair() {
    let bench = Workbench::with_plan("");
    let crash = "fault=[{at='2s',crash='n3',restart_after='4s'}]";
    let sets = format!("--set duration=15s --set client.rate=40 --set {crash}");
    bench.says(&format!("run classroom --backend sim {sets}"), 0);
    for repair in ["hint", "read", "sweep"] {
        let mended = bench.figure("whole", &format!("{repair}_repair_mended"));
        assert!(mended > 0.0, "{repair}");
    }
    let operations = bench.table("ops.csv");
    let key_count = |purpose: &str| {
        let rows = operations.iter().filter(|row| row["purpose"] == purpose);
        std::collections::BTreeSet::from_iter(rows.map(|row| &row["key"])).len()
    };
    assert_eq!([key_count("preload"), key_count("load")], [60, 30]);
}

/// Explains a put of a key whose replicas are n1, n3 and n4. The key is read once, at 3 s.
fn story_of_put(repair: &str, fault: &str) -> String {
    let bench = Workbench::with_plan("");
    let plan = format!(
        "question = 'Where does the put go?'
        seed = 1
        warmup = '0s'
        duration = '6s'
        cluster = {{ nodes = 5, spares = 1 }}
        partitioner = {{ kind = 'slot-ring' }}
        replication = {{ kind = 'sloppy', n = 3, r = 2, w = 2 }}
        membership = {{ kind = 'heartbeat', period = '100ms', detector = {{ dead_after = '700ms' }} }}
        client = {{ count = 1 }}
        network = [{{ links = 'peers', latency = {{ constant = '1ms' }} }}]
        repair = [{repair}]
        fault = [{fault}]
        [workload]
        kind = 'script'
        keys = 1
        value_bytes = 16
        step = [
            {{ at = '1s', client = 'c1', do = 'put', key = 'cart', node = 'n1' }},
            {{ at = '3s', client = 'c1', do = 'get', key = 'cart', node = 'n3' }},
        ]"
    );
    bench.write("cart.toml", plan);
    bench.says("run cart.toml --backend sim", 0);
    bench.says("why results/latest c1.1", 0)
}
