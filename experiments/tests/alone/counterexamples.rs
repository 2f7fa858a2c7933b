//! How a broken promise of a protocol is explained, and what its assumptions change.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use tempfile::TempDir;
use tidemark_test_support::output::text_of;

/// If this fails, the explanation names operations that play no part, or lacks the protocol's own messages and notes.
#[test]
fn a_counterexample_has_the_operations_that_contradict_each_other() {
    let _turn = crate::alone();
    let folder = with_plan("", "");
    let said = says(&folder, &["run", "plan.toml"], 9);
    assert!(said.contains("\n✗ every key is linearizable"), "{said}");
    let listed = said
        .split("c2.7 is operation 7 of client c2):\n")
        .nth(1)
        .expect(&said)
        .lines();
    let names = Vec::from_iter(
        listed.map_while(|it| it.trim().split(' ').next().filter(|it| it.contains('.'))),
    );
    assert_eq!(names, ["c1.1", "c2.7"], "{said}");
    let mut marked = said.lines().filter(|line| line.ends_with("← wrong"));
    assert!(marked.next().expect(&said).contains("c2.7"), "{said}");
    assert_eq!(marked.next(), None, "{said}");
    assert!(said.contains(" why results/"), "{said}");
    let why = says(&folder, &["why"], 0);
    for words in [
        "n1 waits for <nobody>",
        "n1 stores cart = [c1.1@7]",
        "n1 → n2, n3 (lost): copy[cart, c1.1@7]",
        "c2.7 returns nothing",
    ] {
        assert!(why.contains(words), "{words}:\n{why}");
    }
    let latest = folder.path().join("results/latest");
    let report = fs::read_to_string(latest.join("report.html")).unwrap();
    assert!(report.contains("waits for &lt;nobody&gt;</text>"));
    fs::write(
        latest.join("counterexample.json"),
        include_str!("counterexample-1.json"),
    )
    .unwrap();
    assert!(says(&folder, &["why"], 0).contains("n3 (lost): copy[cart, c1.1@7]"));
    fs::write(
        latest.join("counterexample.json"),
        include_str!("counterexample-2.json"),
    )
    .unwrap();
    let why = says(&folder, &["why"], 0);
    for words in [
        "c2.1 returns the value of c1.1  ← wrong",
        "“heartbeat” messages from",
        "more periodic messages",
    ] {
        assert!(why.contains(words), "{words}:\n{why}");
    }
}

/// If this fails, a protocol is blamed outside its assumptions, or excused at their edge.
#[test]
fn only_a_run_beyond_an_assumption_is_not_judged() {
    let _turn = crate::alone();
    let (drift, offset) = (r#"{"max-drift": 0.1}"#, r#"{"max-clock-offset": "5ms"}"#);
    for (assumed, fault, code) in [
        (drift, "clock = { node = 'n2', steady_drift = -0.1 }", 9),
        (drift, "clock = { node = 'n2', steady_drift = -0.11 }", 10),
        (offset, "clock = { node = 'n2', offset = '5ms' }", 9),
        (offset, "clock = { node = 'n2', drift = 0.1 }", 10),
        (
            r#""no-crashes", "no-retries", "no-duplicates""#,
            "pause = 'n2'",
            9,
        ),
        (r#""no-crashes""#, "crash = 'n2'", 10),
        (r#""no-duplicates""#, "duplicate = 1, for = '1s'", 10),
        (r#"{"min-nodes": 4}"#, "pause = 'n2'", 10),
        (r#"{"max-drift": 2}"#, "pause = 'n2'", 3),
    ] {
        says(
            &with_plan(assumed, &format!("{{ at = '0s', {fault} }}")),
            &["run", "plan.toml"],
            code,
        );
    }
}

/// If this fails, drawn plans leave the assumptions and so are not judged, or a finding keeps its random load or does not replay.
#[test]
fn a_finding_is_a_short_script() {
    let _turn = crate::alone();
    let folder = with_plan("", "");
    let assumed = r#"--set=replication.options.assumed='[{"min-nodes": 8}]'"#;
    let said = says(
        &folder,
        &[
            "fuzz",
            "idea.py",
            "--first",
            "--jobs=1",
            "--faults=loss",
            assumed,
        ],
        9,
    );
    assert!(!said.contains("leader") && !said.contains("hint"), "{said}");
    let path = said
        .split_whitespace()
        .find(|it| it.ends_with(".toml"))
        .unwrap();
    let plan = fs::read_to_string(folder.path().join(path)).unwrap();
    assert!(
        (2..=5).contains(&plan.matches("[[workload.step]]").count()),
        "{plan}"
    );
    let replayed = says(&folder, &["run", path], 9);
    let words = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
    for finding in said.split("\nbroken: ").skip(1) {
        // The example is the first line after the promise, whose own further lines are indented more deeply.
        let mut lines = finding.lines().skip(1);
        let example = words(lines.find(|line| !line.starts_with("   ")).unwrap());
        assert!(
            words(&replayed).contains(&example),
            "{example} is of another plan:\n{replayed}"
        );
    }
}

/// If this fails, a protocol is blamed for a sibling that a wiped node made the others drop, or any restart excuses a lost sibling.
#[test]
fn only_lost_storage_excuses_a_lost_sibling() {
    let _turn = crate::alone();
    let folder = TempDir::new().unwrap();
    fs::write(
        folder.path().join("idea.py"),
        include_str!("../../papers/benches/mutants/delta.py"),
    )
    .unwrap();
    for (bug, fault, [relay, writer], status) in [
        ("none", "wipe", ["n1", "n2"], "not-judged"),
        ("none", "crash", ["n1", "n2"], "held"),
        ("no-relay", "crash", ["n2", "n3"], "broken"),
    ] {
        let plan = format!(
            "question = 'Is a sibling lost?'
            backend = 'sim'
            check_promises = true
            seed = 1
            warmup = '0s'
            duration = '1s'
            settle = '1s'
            cluster.nodes = 3
            client.count = 2
            storage.kind = 'lsm'
            replication = {{ kind = 'python', file = 'idea.py', options.bug = '{bug}' }}
            fault = [{{ at = '300ms', {fault} = '{writer}', restart_after = '10ms' }}, {{ at = '0s', for = '900ms', links = ['n1 -> n3'], loss = 1 }}]
            [workload]
            kind = 'script'
            keys = 1
            value_bytes = 1
            step = [
                {{ at = '10ms', client = 'c1', do = 'put', node = 'n1' }},
                {{ at = '500ms', client = 'c1', do = 'put', key = 'other', node = '{relay}' }},
                {{ at = '700ms', client = 'c2', do = 'put', node = '{writer}' }},
            ]"
        );
        fs::write(folder.path().join("plan.toml"), plan).unwrap();
        let (_, said) =
            tidemark_test_support::output::tidemark(folder.path(), &["run", "plan.toml"]);
        let verdict = fs::read(folder.path().join("results/latest/verdict.json")).unwrap();
        let verdict: serde_json::Value = serde_json::from_slice(&verdict).unwrap();
        let is_expected = |claim: &serde_json::Value| {
            let statement = claim["statement"].as_str().unwrap();
            statement.starts_with("no concurrent write is ever lost") && claim["status"] == status
        };
        let claims = verdict["claims"].as_array().unwrap();
        assert!(claims.iter().any(is_expected), "{bug}, {fault}:\n{said}");
    }
}

fn with_plan(assumed: &str, fault: &str) -> TempDir {
    let plan = format!(
        "question = 'Why?'
        backend = 'sim'
        check_promises = true
        seed = 1
        warmup = '0s'
        duration = '1s'
        cluster.nodes = 3
        client.count = 3
        storage.kind = 'lsm'
        replication = {{ kind = 'python', file = 'idea.py', options.assumed = '[{assumed}]' }}
        network = [{{ links = 'peers', latency.constant = '1ms' }}]
        fault = [{{ at = '0s', for = '1s', links = ['n1 -> n3'], loss = 1 }}, {fault}]
        [workload]
        kind = 'script'
        keys = 1
        value_bytes = 1
        step = [
            {{ at = '1ms', client = 'c3', do = 'get', key = 'cart', node = 'n1', times = 90, every = '7ms' }},
            {{ at = '500ms', client = 'c1', do = 'put', key = 'cart', node = 'n1' }},
            {{ at = '550ms', client = 'c1', do = 'put', key = 'other', node = 'n1' }},
            {{ at = '600ms', client = 'c2', do = 'get', key = 'cart', node = 'n3', number = 7 }},
        ]"
    );
    let folder = TempDir::new().unwrap();
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    fs::write(
        folder.path().join("idea.py"),
        include_str!("../nodes/noting_protocol.py"),
    )
    .unwrap();
    folder
}

fn says(folder: &TempDir, arguments: &[&str], code: i32) -> String {
    let output = tidemark_test_support::tidemark()
        .args(arguments)
        .current_dir(folder)
        .output()
        .unwrap();
    let text = text_of(&output);
    assert_eq!(output.status.code(), Some(code), "{arguments:?}:\n{text}");
    text
}
