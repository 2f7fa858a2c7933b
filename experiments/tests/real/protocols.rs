//! Protocols in Python, in the simulator. `alone/protocols.rs` runs them on real processes.

#![expect(
    clippy::unwrap_used,
    reason = "what cannot be unwrapped fails the test"
)]

use std::collections::BTreeMap;
use std::fs;
use tempfile::TempDir;
use tidemark_test_support::output::tidemark;

#[test]
fn the_starter_is_a_case_of_a_sweep_and_costs_what_the_built_in_quorums_cost() {
    let folder = Folder::with_starter();
    folder.ends_with(0, "run plan.toml --seeds 1");
    for (metric, tolerance) in [
        ("stale", 0.25),
        ("messages_per_operation", 0.04),
        ("bytes_per_operation", 0.15),
    ] {
        let [mine, built_in] =
            ["mine, R = 1", "Dynamo, R = 1"].map(|cell| folder.figure(cell, metric));
        assert!(
            (mine / built_in - 1.0).abs() < tolerance,
            "{metric} is {mine}, but {built_in} for the built-in one"
        );
    }
    let text = folder.ends_with(0, "run plan.toml --cell mine-R-1 --seed 7");
    assert!(text.contains(" --run-code"), "{text}");
    assert!(
        folder
            .ends_with(0, "why --run-code")
            .contains("Custom.store arrives after")
    );
}

/// If this fails, a plan for an earlier release works only from its own folder.
#[test]
fn an_option_that_names_a_python_file_is_relative_to_the_plan() {
    let folder = Folder::with_starter();
    folder.edit("r = 2", "r = 2; file = ''");
    folder.edit("written = []", "written = []; open(self.file).close()");
    fs::create_dir(folder.0.path().join("inner")).unwrap();
    folder.write("inner/policy.py", "");
    folder.write(
        "inner/plan.toml",
        "extends = '../short.toml'\nreplication.options.file = 'policy.py'",
    );
    folder.ends_with(0, "run inner/plan.toml --backend sim --no-history");
}

/// If this fails, the search blames the example of RAMP, or draws no operations that could show a fractured read.
#[test]
fn the_search_finds_fractured_reads_only_in_a_ramp_without_its_second_round() {
    let folder = Folder::with_starter();
    folder.write("idea.py", include_str!("../../papers/ramp.py"));
    let search = "fuzz idea.py --from 1 --seeds 4 --first --jobs 1";
    folder.ends_with(0, search);
    folder.edit(
        "self.fetch_missing(requests, found, missing)",
        "self.reply_to_all(requests, found)",
    );
    let text = folder.ends_with(9, search);
    assert!(
        text.contains("broken: a read of several keys sees all"),
        "{text}"
    );
}

/// If this fails, a protocol that knows only single keys cannot serve a request for several.
#[test]
fn a_protocol_gets_the_keys_one_by_one_unless_it_takes_them_together() {
    let folder = Folder::with_starter();
    let keys =
        "--set workload.keys=5 --set workload.keys_per_read=3 --set workload.keys_per_write=2";
    folder.ends_with(
        0,
        &format!("run short.toml --backend sim --no-history {keys}"),
    );
    assert_eq!(folder.figure("whole", "multi_key_availability"), 1.0);
}

/// If this fails, a sweep in Python is said to be as fast as the built-in store.
#[test]
fn the_time_of_a_python_protocol_is_not_estimated() {
    let text = Folder::with_starter().ends_with(0, "plan check plan.toml");
    assert!(
        text.contains("no estimate") && !text.contains("take about"),
        "{text}"
    );
}

#[test]
fn test_finds_a_promise_that_a_protocol_does_not_keep() {
    let folder = Folder::with_starter();
    folder.edit("r = 2", "r = 1");
    folder.edit("self.r + self.w > self.n", "True");
    let text = folder.ends_with(9, "test idea.py --no-crashes");
    assert!(text.contains("missed the completed write"), "{text}");
}

/// If this fails, a search forgets its counterexample, or holds it against a protocol that has been mended.
#[test]
fn a_search_fails_until_its_counterexample_is_mended() {
    let folder = Folder::with_starter();
    folder.edit("self.r if pending", "1 if pending");
    folder.ends_with(9, "fuzz idea.py --first --seeds 40 --jobs 1 --faults loss");
    let text = folder.ends_with(9, "fuzz idea.py --seeds 0");
    assert!(text.contains("still breaks a promise"), "{text}");
    folder.edit("1 if pending", "self.r if pending");
    folder.ends_with(0, "fuzz idea.py --seeds 3");
}

/// If this fails, a run passes although it breaks its protocol's promise, or fails because a promise that nobody asked about is untested.
#[test]
fn a_run_checks_the_declared_promises_by_default() {
    let folder = Folder::with_starter();
    let run = "run short.toml --backend sim --no-history";
    let text = folder.ends_with(0, &format!("{run} --verbose"));
    assert!(
        text.contains("✓ reads are never stale") && !text.contains("same seed"),
        "{text}"
    );
    let idle_fault = format!("{run} --set fault=[{{at='2s',for='1ns',loss=1}}]");
    folder.ends_with(0, &idle_fault);
    folder.ends_with(10, &format!("{idle_fault} --set check_promises=true"));

    folder.edit("self.r if pending", "1 if pending");
    let cut = format!("{run} --set fault=[{{at='2s',for='1s',partition={{isolate='n3'}}}}]");
    folder.ends_with(9, &cut);
    folder.ends_with(0, &format!("{cut} --set check_promises=false"));
}

/// If this fails, a run whose history lacks the evidence for a promise fails without a reason, or passes although its figures refute it.
#[test]
fn without_evidence_only_a_contradicted_promise_counts() {
    let folder = Folder::with_starter();
    folder.edit("[\"fresh\"]", "[\"durable\"]");
    let run = "run short.toml --backend real --set events=arrivals";
    folder.ends_with(0, run);
    folder.edit(
        "self.store(key, latest([*self.load(key), version]))",
        "pass",
    );
    let text = folder.ends_with(10, run);
    assert!(text.contains("The run has lost"), "{text}");
}

#[test]
fn a_protocol_has_siblings_deletes_tokens_and_saved_state() {
    let folder = Folder::with_starter();
    folder.write("idea.py", include_str!("../nodes/sibling_protocol.py"));
    let sets = "--set check_promises=true --set storage.kind=lsm --set workload.deletes=0.1 --set replication.options.delay=5ms";
    let crash = "--set fault=[{at='2s',crash='all',restart_after='200ms'}]";
    folder.ends_with(0, &format!("run short.toml --backend sim {sets} {crash}"));
    assert!(folder.figure("whole", "siblings") > 0.0);
}

/// If this fails, the versions that travel to Python with an input are stale or shared, or reading them ahead leaves events of its own.
#[test]
fn reading_a_key_ahead_changes_no_event_whatever_happens_to_the_disk() {
    let folder = Folder::with_starter();
    folder.write("idea.py", include_str!("../nodes/loading_protocol.py"));
    folder.write("disks.toml", DISK_FAULTS);
    let replay_file = |hides_keys: bool| {
        let option = format!("--set replication.options.hides_keys={hides_keys}");
        folder.ends_with(0, &format!("run disks.toml --no-history {option}"));
        fs::read_to_string(folder.0.path().join("results/latest/replay.json")).unwrap()
    };
    assert_eq!(replay_file(false), replay_file(true));
}

/// If this fails, a value changes on its way, or a node's messages to itself are shared with the sender, reordered or lost.
#[test]
fn messages_arrive_as_copies_and_those_to_the_node_itself_in_order() {
    let folder = Folder::with_starter();
    folder.write("idea.py", include_str!("../nodes/echo_protocol.py"));
    folder.ends_with(0, "run short.toml --backend sim --set client.rate=5");
}

/// If this fails, Python handles a node's messages to itself forever, and the limit on messages never stops it.
#[test]
fn a_node_that_sends_itself_messages_without_end_is_stopped() {
    let folder = Folder::with_starter();
    folder.edit(
        "self.send(sender, \"answer\", read, self.load(key))",
        "self.send(self.id, \"fetch\", key, read)",
    );
    let text = folder.ends_with(5, "run short.toml --backend sim");
    assert!(text.contains("raise limits.queue"), "{text}");
}

/// If this fails, an endless loop in a handler hangs the run.
#[test]
fn an_endless_loop_is_stopped() {
    let folder = Folder::with_starter();

    // The protocol lowers the limit, so that the test need not spin for long.
    folder.edit(
        "self.forget_old_requests()",
        "__import__('sys').modules['tidemark._lockstep'].CPU_SECONDS = 0\n        while True: pass",
    );
    let text = folder.ends_with(5, "run short.toml --backend sim");
    assert!(text.contains("is there an endless loop?"), "{text}");
}

#[test]
fn a_file_as_windows_saves_it_gives_the_same_run() {
    let folder = Folder::with_starter();
    let run = || {
        folder.ends_with(0, "run short.toml --backend sim");
        fs::read(folder.0.path().join("results/latest/ops.csv")).unwrap()
    };
    let plain = run();
    folder.edit("\n", "\r\n");
    folder.edit("\"\"\"A first", "\u{feff}# naïve\r\n\"\"\"A first");
    assert!(plain == run());
}

#[test]
fn an_exception_names_its_line_the_seed_and_the_command_that_replays_it() {
    let folder = Folder::with_starter();
    folder.edit("self.store(key, latest(", "self.store(key, latest(1 / 0 + ");
    let text = folder.ends_with(5, "run short.toml --backend sim --seed 12");
    for part in [
        "with seed 12",
        "in on_store",
        "ZeroDivisionError",
        "run short.toml --backend sim --seed 12",
    ] {
        assert!(text.contains(part), "{part:?} in {text}");
    }
    assert!(
        folder
            .ends_with(9, "fuzz --plan short.toml --seeds 1")
            .contains("broken: no node panics")
    );
}

/// If this fails, nodes can talk through a global, or a cell's figures depend on the cells before it.
#[test]
fn nodes_runs_and_cells_share_no_module() {
    let folder = Folder::with_two_protocols();
    folder.ends_with(0, "run two.toml --jobs 1");
    assert!(folder.figure("one", "stale") > 0.0);
    assert!(folder.figure("two", "stale") <= 0.0);
}

/// If this fails, a result repeats with other code than it ran, or not at all.
#[test]
fn a_result_repeats_from_its_own_sources() {
    let folder = Folder::with_two_protocols();
    let path = |name: &str| folder.0.path().join(name);
    for (name, flags) in [("sweep", ""), ("single", " --cell one")] {
        folder.ends_with(0, &format!("run two.toml{flags}"));
        fs::rename(path("results/latest").canonicalize().unwrap(), path(name)).unwrap();
    }
    let repeat = |name: &str| {
        let text = folder.ends_with(0, &format!("run {name}"));
        let [old, new] = [name, "results/latest"].map(|it| fs::read(path(it).join("summary.csv")));
        assert!(old.unwrap() == new.unwrap(), "{name}: {text}");
        text
    };
    folder.write("q1/settings.py", "QUORUM = 1 / 0");
    assert!(repeat("single").contains("settings.py has changed"));
    folder.ends_with(3, "run single --set replication.file=q1/idea.py");
    for name in ["q1", "q2"] {
        fs::remove_dir_all(path(name)).unwrap();
    }
    repeat("single");
    repeat("sweep");
    folder.ends_with(0, "run sweep/runs/one-7");
    folder.ends_with(0, "why single --run-code");
    // The plan declares only its first protocol.
    assert!(
        folder
            .ends_with(3, "plan check sweep")
            .contains("--run-code")
    );
    folder.ends_with(0, "plan check sweep --run-code");
}

/// If this fails, whoever sends you a result can run code on your machine as soon as you look at it.
#[test]
fn looking_at_a_result_runs_none_of_its_code() {
    let folder = Folder::with_starter();
    let path = |name: &str| folder.0.path().join(name);
    folder.edit("from tidemark", "open('mark', 'w').close()\nfrom tidemark");
    let has_run = || fs::remove_file(path("mark")).is_ok();
    for (name, flags) in [
        ("sweep", " --seeds 2"),
        ("bare", " --no-history"),
        ("kept", " --set events=faults"),
    ] {
        folder.ends_with(0, &format!("run short.toml --backend sim{flags}"));
        fs::rename(path("results/latest").canonicalize().unwrap(), path(name)).unwrap();
    }
    assert!(has_run());
    folder.write("above.toml", "extends = 'kept'");
    folder.write("kept/found.toml", &SHORT.replace("idea.py", "../idea.py"));
    for (code, line) in [
        (0, "plan check sweep"),
        (0, "plan show bare"),
        (0, "plan check above.toml"),
        (0, "ring show kept --keys 10"),
        (0, "observe kept"),
        (0, "observe sweep --goal availability>=1%"),
        (0, "compare kept bare"),
        (2, "run kept --nodes=7"),
    ] {
        folder.ends_with(code, line);
        assert!(!has_run(), "{line}");
    }
    for (code, line) in [
        (0, "why kept"),
        (2, "why bare"),
        (2, "why sweep"),
        (3, "plan check kept/found.toml"),
        (3, "plan check kept --set replication.file=idea.py"),
    ] {
        let text = folder.ends_with(code, line);
        assert!(!has_run() && text.contains("--run-code"), "{line}: {text}");
        folder.ends_with(0, &format!("{line} --run-code"));
        assert!(has_run(), "{line}");
    }
}

#[test]
fn mistakes_are_named() {
    let mistakes = [
        (
            "class Idea(Protocol):",
            "class Idea(Protocol)",
            3,
            "SyntaxError",
        ),
        (
            "class Idea(Protocol):",
            "class Idea:",
            3,
            "it has 0 subclasses of Protocol",
        ),
        ("[\"fresh\"]", "[\"fast\"]", 3, "fast"),
        ("    r = 2", "    now = 2", 3, "rename the option"),
        (
            "\"fetch\", request.key",
            "\"fech\", request.key",
            5,
            "needs a method on_fech",
        ),
        (
            "request.key, request.id)",
            "request.key, request)",
            5,
            "a Request cannot be sent",
        ),
        (
            "request.key, request.id)",
            "request.key, 2**64)",
            5,
            "does not fit into 64 bits",
        ),
        (
            "request.key, request.id)",
            "request.key, bytearray(1))",
            5,
            "a bytearray cannot be sent",
        ),
        (
            "self.send(sender, \"answer\", read",
            "self.send(\"n9\", \"answer\", read",
            5,
            "'n9' is not a node",
        ),
        (
            "self.forget_old_requests()",
            "__import__('os')._exit(3)",
            5,
            "python3 has ended",
        ),
    ];
    for (old, new, code, reason) in mistakes {
        let folder = Folder::with_starter();
        folder.edit(old, new);
        let text = folder.ends_with(code, "run short.toml --backend sim");
        assert!(text.contains(reason), "{new}: {text}");
    }
    let folder = Folder::with_starter();
    for (set, reason) in [
        ("options.q=1", "is no option of Idea, which has n, r, w"),
        ("options.r=1.5", "must be a whole number"),
        ("file=other.py", "cannot be read"),
    ] {
        let text = folder.ends_with(3, &format!("run short.toml --set replication.{set}"));
        assert!(text.contains(reason), "{set}: {text}");
    }
}

/// If this fails, a write in a lost batch has no cause, or a write that only waits for its batch is blamed on a fault.
#[test]
fn a_fault_is_blamed_for_the_writes_of_the_batches_that_it_drops_and_for_no_others() {
    let folder = Folder::with_starter();
    folder.write("idea.py", include_str!("../nodes/batch_protocol.py"));
    let causes = |fault: &str| {
        folder.ends_with(0, &format!("run short.toml --backend sim --set workload.keys=40 --set client.rate=200 --set check_promises=false --set fault=[{fault}]"));
        let rows =
            csv::Reader::from_path(folder.0.path().join("results/latest/stale.csv")).unwrap();
        let rows = rows
            .into_deserialize::<BTreeMap<String, String>>()
            .flatten();
        BTreeMap::from_iter(rows.map(|it| (it["operation"].clone(), it["cause"].clone())))
    };
    let (calm, cut) = (
        causes(""),
        causes("{at='2s',for='1s',partition={isolate='n3'}}"),
    );
    let more = Vec::from_iter(
        cut.iter()
            .filter(|(read, _)| !calm.contains_key(*read))
            .map(|(_, cause)| cause.as_str()),
    );
    assert!(
        more.len() > 20 && more.iter().all(|it| *it == "cut by a partition"),
        "{more:?}"
    );
    assert!(calm.values().any(|it| it == "unmatched"), "{calm:?}");
    // A batch leaves every 0.3 s, so this partition drops none.
    assert_eq!(
        causes("{at='2.15s',for='200ms',partition={isolate='n3'}}"),
        calm
    );
}

/// Demers et al., §1.4: the residue is e^-m, where m is the number of messages for each node.
#[test]
fn the_residue_of_rumor_mongering_falls_exponentially_with_its_traffic() {
    let folder = Folder::with_starter();
    folder.write("rumor.py", include_str!("../../papers/rumor.py"));
    folder.write("rumor.toml", include_str!("../../papers/rumor.toml"));
    for k in [3, 4] {
        folder.ends_with(0, &format!("run rumor.toml --cell k-{k}-blind --seed 1"));
        let traffic = folder.figure("whole", "messages_per_operation") / 50.0;
        let residue = folder.figure("whole", "remote_never_visible");
        assert!(
            (-residue.ln() / traffic - 1.0).abs() < 0.15,
            "{residue} for {traffic} with k = {k}"
        );
    }
}

/// If this fails, closed loops or the service times of a protocol's own messages no longer give the results of van Renesse and
/// Schneider, §5.1.
#[test]
fn chain_replication_has_the_latency_and_the_throughput_of_its_paper() {
    let folder = Folder::with_starter();
    folder.write("chain.py", include_str!("../../papers/chain.py"));
    folder.write("chain.toml", include_str!("../../papers/chain.toml"));
    let run = |scheme: &str, clients: u16| {
        let cell = format!("--cell t-3-{scheme}-9 --seed 1 --no-history");
        folder.ends_with(
            0,
            &format!("run chain.toml {cell} --set duration=21s --set client.count={clients}"),
        );
    };
    run("chain", 1);
    assert_eq!(
        folder.figure("whole", "latency_put_ok_mean_ms").round(),
        94.0
    );
    assert_eq!(
        folder.figure("whole", "latency_get_ok_mean_ms").round(),
        7.0
    );
    for (scheme, published) in [("chain", 157.0), ("p-b", 112.0)] {
        run(scheme, 25);
        let throughput = folder.figure("whole", "served_load");
        assert!(
            (throughput / published - 1.0).abs() < 0.1,
            "{scheme}: {throughput}"
        );
    }
}

#[test]
fn a_program_as_a_node_has_a_cost() {
    let folder = Folder::with_starter();
    folder.ends_with(
        0,
        "run maelstrom --backend sim --set duration=3s --set fault=[] --set client.rate=20",
    );
    // Each of 3 nodes gossips to 2 others 101 times, also while the run settles, and each of 41 operations has a request and an answer.
    let messages = folder.figure("whole", "messages_per_operation");
    assert!((15.0..19.0).contains(&messages), "{messages}");
    let traffic = fs::read_to_string(folder.0.path().join("results/latest/traffic.csv")).unwrap();
    assert!(traffic.contains("\nn1,n2,/gossip,101,"), "{traffic}");
}

struct Folder(TempDir);

impl Folder {
    fn with_starter() -> Self {
        let folder = Self(TempDir::new().unwrap());
        folder.ends_with(0, "node new --strategy protocol --language python");
        folder.write("short.toml", SHORT);
        folder
    }

    /// They differ only in an imported file. A node fails if another has used its modules.
    fn with_two_protocols() -> Self {
        let folder = Self::with_starter();
        folder.edit("from tidemark", "import settings\nfrom tidemark");
        folder.edit(" = 2\n", " = settings.QUORUM\n");
        folder.edit(
            "written = []",
            "written = []; from parts import check; check.once(self)",
        );
        for quorum in [1, 2] {
            let home = folder.0.path().join(format!("q{quorum}"));
            fs::create_dir_all(home.join("parts/inner")).unwrap();
            fs::copy(home.with_file_name("idea.py"), home.join("idea.py")).unwrap();
            for (name, text) in [
                ("settings.py", &*format!("QUORUM = {quorum}")),
                ("parts/__init__.py", ""),
                ("parts/check.py", CHECK),
                (
                    "parts/inner/state.py",
                    "users = __import__('la' + 'te').users",
                ),
                ("late.py", "users = set()"),
            ] {
                fs::write(home.join(name), text).unwrap();
            }
        }
        folder.write("two.toml", TWO);
        folder
    }

    fn ends_with(&self, code: i32, arguments: &str) -> String {
        let (found, text) = tidemark(self.0.path(), &Vec::from_iter(arguments.split(' ')));
        assert_eq!(found, Some(code), "{arguments}: {text}");
        text
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).unwrap();
    }

    fn edit(&self, old: &str, new: &str) {
        let text = fs::read_to_string(self.0.path().join("idea.py")).unwrap();
        assert!(text.contains(old), "the starter has no {old:?}");
        self.write("idea.py", &text.replace(old, new));
    }

    fn figure(&self, row: &str, metric: &str) -> f64 {
        let rows =
            csv::Reader::from_path(self.0.path().join("results/latest/summary.csv")).unwrap();
        let found = rows
            .into_records()
            .flatten()
            .find(|it| (&it[0], &it[1]) == (row, metric));
        found
            .and_then(|it| it[2].parse().ok())
            .unwrap_or_else(|| panic!("{row} has no {metric}"))
    }
}

const CHECK: &str = "
def once(node):
    from .inner.state import users
    users.add(node)
    assert len(users) == 1 and vars(node).setdefault('users', users) is users
";
const TWO: &str = r#"
extends = "short.toml"
backend = "sim"
fault = [{ at = "1s", for = "3s", links = "peers", loss = 0.3 }]
replication.file = "q1/idea.py"
vary.seed = { count = 2 }
vary.code = { one = {}, two = { "replication.file" = "q2/idea.py" } }
"#;
const DISK_FAULTS: &str = r#"
extends = "short.toml"
backend = "sim"
storage.kind = "lsm"
workload = { keys = 10, deletes = 0.1 }
fault = [
    { at = "1200ms", every = "300ms", for = "100ms", bit_rot = "all" },
    { at = "2s", for = "400ms", disk_full = "n2" },
    { at = "2600ms", power_loss = "n3", restart_after = "200ms" },
]
"#;
const SHORT: &str = r#"
extends = "quickstart"
duration = "4s"
settle = "1s"
repair = []
fault = []
cluster.nodes = 3
client.rate = 60
workload.keys = 2
replication = { kind = "python", file = "idea.py" }
"#;
