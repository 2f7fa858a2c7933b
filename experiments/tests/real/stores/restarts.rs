//! A server of another store that is down, or still starting: why requests fail, how long it takes, and whether clients leave it.

use super::client_programs::ended;
use super::namespaces::TOY;
use super::tidemark;
use serde_json::Value;
use std::fs;
use tidemark_test_support::figures_json::FiguresJson as _;
use tidemark_test_support::output::spaced;

/// If this fails, a request to a server that is still starting counts as refused, or the start is not measured.
#[test]
fn a_server_that_is_starting_is_down() {
    let run = Run::of("refused", false);
    assert!(
        run.said
            .contains("failed because the node that the client asked was down"),
        "{}",
        run.said
    );
    assert!(!run.said.contains("refused the request"), "{}", run.said);
    assert!(
        run.said.contains("until it accepted connections"),
        "{}",
        run.said
    );
    // The server sleeps for a second before it listens.
    let restart = &run.restarts["restarts"][0];
    assert!(
        restart["node"] == "n2" && restart["took_s"].as_f64() >= Some(1.0),
        "{restart}"
    );
    // Only the cause changes: the program has said that these writes had no effect.
    assert_eq!(run.figures.number("unknown_outcomes"), 0.0);
}

/// If this fails, a client stays with a node that its program cannot reach, or leaves one that has answered.
#[test]
fn a_client_fails_over_only_if_its_node_has_not_answered() {
    for (exception, fails_over) in [
        ("unreachable", true),
        ("timed-out", false),
        ("refused", false),
    ] {
        let run = Run::of(exception, true);
        let availability = run.figures.share_in(1, "availability")["share"]
            .as_f64()
            .unwrap();
        assert_eq!(availability > 0.9, fails_over, "{exception}: {}", run.said);
    }
}

/// A run of the toy store in which n2 crashes, and takes a second to start again.
struct Run {
    said: String,
    figures: Value,
    restarts: Value,
}

impl Run {
    /// `exception` is what the client program raises if it cannot connect.
    fn of(exception: &str, has_failover: bool) -> Self {
        let settings = [
            format!("system.client=['python3', '{SCRIPT}', 'client', '{exception}']"),
            format!(
                "system.command=['sh', '-c', 'sleep 1; exec \"$@\"', 'sh', 'python3', '{SCRIPT}', '{{host}}', '{{port}}', '{{peers}}']"
            ),
            format!("client={{ route = 'sticky', rate = 80, failover = {has_failover} }}"),
            "fault=[{ at = '1500ms', crash = 'n2', restart_after = '1s' }]".to_owned(),
            "settle=1s".to_owned(),
        ];
        let mut run = tidemark();
        run.args(["run", TOY, "--verbose"])
            .args(settings.iter().flat_map(|setting| ["--set", setting]));
        let (_, said, out) = ended(&mut run);
        let read = |name| {
            let text = fs::read_to_string(out.path().join("latest").join(name));
            let text = text.unwrap_or_else(|error| panic!("{name}: {error}; {said}"));
            serde_json::from_str(&text).unwrap()
        };
        Self {
            said: spaced(&said),
            figures: read("metrics.json"),
            restarts: read("restarts.json"),
        }
    }
}

const SCRIPT: &str = "tests/real/stores/toy.py";
