//! Small plans whose right answer is known, run in the simulator as a user would run them.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use serde_json::Value;
use tempfile::TempDir;
use tidemark_test_support::figures_json::FiguresJson as _;
use tidemark_test_support::output::text_of;
use tidemark_test_support::tidemark;

/// If this fails, a write that timed out hides stale reads in a store that keeps one value.
#[test]
fn a_read_of_an_overwritten_write_is_stale_even_if_that_write_timed_out() {
    for versioning in ["versioning.kind=last-write", "versioning.kind=vote"] {
        let goal = ["--goal", "stale <= 0%", "--set", versioning];
        let run = Run::of("long/answers/timed-out-write", &goal);
        assert_eq!(run.code, Some(9), "{}", run.text);
        let figures = run.figures();
        let stale = figures.share("stale");
        assert_eq!([&stale["count"], &stale["of"]], [100, 100], "{versioning}");
        assert_eq!(figures.share("read_your_writes_broken")["count"], 100);
        let why = run.then("why");
        assert!(
            why.contains("It is stale") && why.contains("was not acknowledged, but it is older"),
            "{why}"
        );
        let checked = run.then("check");
        assert!(
            checked.contains("100 of 100 keys not linearizable"),
            "{checked}"
        );
    }
}

/// If this fails, one delete that timed out excuses every empty read of its key for ever.
#[test]
fn a_delete_that_timed_out_is_an_excuse_only_once() {
    for versioning in ["versioning.kind=last-write", "versioning.kind=vote"] {
        let goal = ["--goal", "stale <= 0%", "--set", versioning];
        let run = Run::of("long/answers/timed-out-delete", &goal);
        assert_eq!(run.code, Some(9), "{}", run.text);
        let figures = run.figures();
        let stale = figures.share("stale");
        assert_eq!([&stale["count"], &stale["of"]], [100, 200], "{versioning}");
        let excluded = figures["excluded"].as_array().unwrap().iter();
        let mut excused = excluded.filter(|it| it["what"].as_str().unwrap().contains("a delete"));
        assert_eq!(excused.next().unwrap()["count"], 100);
        let why = run.then("why");
        assert!(why.contains("an earlier read was stale instead"), "{why}");
    }
}

/// If this fails, timestamps are taken for the counters of a vector clock.
#[test]
fn only_vector_clocks_have_a_distance() {
    for (kind, has_distance) in [("vector", true), ("last-write", false)] {
        let run = Run::of(
            "long/answers/timed-out-write",
            &["--set", &format!("versioning.kind={kind}")],
        );
        assert_eq!(
            run.out.path().join("latest/clock-distance.csv").exists(),
            has_distance,
            "{kind}"
        );
    }
}

/// If this fails, reads are blamed for missing a write that was never acknowledged.
#[test]
fn no_read_must_return_a_write_that_timed_out() {
    let run = Run::of(
        "long/answers/failed-write-then-reads",
        &["--cell", "none-fastest-two"],
    );
    let figures = run.figures();
    let stale = figures.share("stale");
    assert_eq!([&stale["count"], &stale["of"]], [0, 900]);
    assert!(run.summary("seen_then_gone") > 0.0);
}

/// If this fails, a node that has seen few responses does not speculate.
#[test]
fn speculation_helps_from_the_start() {
    let available =
        |more: &[&str]| Run::of("long/answers/cassandra-speculation", more).summary("availability");
    let fixed = available(&["--set", "replication.speculate_after=20ms"]);
    let learned = available(&[]);
    assert!(
        fixed > 0.88 && learned > fixed - 0.005,
        "{learned} against {fixed}"
    );
}

/// If this fails, reads through the log crowd out the writes.
#[test]
fn reads_through_a_narrow_log_are_about_as_available_as_by_read_index() {
    let available = |reads| {
        Run::of("found/resent-reads-and-a-leave", &["--set", reads]).summary("availability")
    };
    let (logged, indexed) = (
        available("replication.reads=leader"),
        available("replication.reads=read-index"),
    );
    assert!(
        indexed > 0.9 && logged > indexed - 0.02,
        "{logged} against {indexed}"
    );
}

/// If this fails, the store is blamed for a plan in which no sweep can end.
#[test]
fn convergence_is_not_judged_if_no_sweep_can_end() {
    let run = Run::of("long/answers/sweep-shorter-than-round-trip", &[]);
    assert_eq!(run.code, Some(10), "{}", run.text);
    assert!(run.says("a round trip takes longer"), "{}", run.text);
    let patient = Run::of(
        "long/answers/sweep-shorter-than-round-trip",
        &["--set", "repair[0].timeout=3s"],
    );
    assert!(
        patient.has_kept("once all replicas are up"),
        "{}",
        patient.text
    );
}

/// If this fails, Raft is blamed for a network on which no leader lasts.
#[test]
fn convergence_is_not_judged_without_a_stable_leader() {
    let (late, flood) = ("lost or late heartbeats", "votes pile up");
    for (plan, reason) in [
        ("leaders-never-last", late),
        ("leases-never-last", late),
        ("votes-come-too-late", late),
        ("votes-flood-the-nodes", flood),
        ("votes-wait-for-the-disk", flood),
    ] {
        let run = Run::of(&format!("long/answers/{plan}"), &[]);
        assert_eq!(run.code, Some(10), "{}", run.text);
        assert!(run.says(reason), "{}", run.text);
    }
}

/// If this fails, the store is blamed for answering messages that a fault has held for minutes.
#[test]
fn convergence_is_not_judged_while_delayed_messages_arrive() {
    let run = Run::of("long/answers/throttled-for-minutes", &[]);
    assert_eq!(run.code, Some(10), "{}", run.text);
    assert!(run.text.contains("a fault delayed"), "{}", run.text);
}

/// If this fails, the store is blamed for refusing a change that rests on one which no disk remembers.
#[test]
fn a_change_is_not_judged_if_the_one_before_is_forgotten() {
    let run = Run::of("long/answers/members-forgotten", &[]);
    assert_eq!(run.code, Some(10), "{}", run.text);
    assert!(run.says("its first members"), "{}", run.text);
}

/// If this fails, the store is blamed for the time that the plan's narrow log needs.
#[test]
fn a_change_is_not_judged_if_the_log_cannot_be_sent_in_time() {
    let run = Run::of("long/answers/narrow-log-replace", &[]);
    assert_eq!(run.code, Some(10), "{}", run.text);
    assert!(
        run.text.contains("too small to send a new host the log"),
        "{}",
        run.text
    );
}

/// If this fails, nodes that have nothing to offer hold up a change, or the store is blamed for the rate that the plan has set.
#[test]
fn only_offered_keys_count_towards_the_rate_of_a_handover() {
    let run = Run::of("long/answers/nothing-to-offer", &[]);
    assert!(
        run.has_kept("every membership change completes"),
        "{}",
        run.text
    );
    let run = Run::of(
        "long/answers/nothing-to-offer",
        &["--set", "handover.batch=1"],
    );
    assert_eq!(run.code, Some(10), "{}", run.text);
    assert!(run.says("handover.rate is too low"), "{}", run.text);
}

/// If this fails, the store is blamed for a split that the plan has made permanent.
#[test]
fn changes_and_hints_are_not_judged_if_nodes_have_forgotten_each_other() {
    for plan in ["split-for-good", "hint-across-a-split"] {
        let run = Run::of(&format!("long/answers/{plan}"), &[]);
        assert_eq!(run.code, Some(10), "{}", run.text);
        assert!(run.text.contains("never meet again"), "{}", run.text);
    }
}

/// If this fails, a log leaves damaged keys unreadable, or its convergence is not judged.
#[test]
fn a_log_restores_damaged_keys() {
    let run = Run::of("long/answers/bit-rot-on-a-leader", &["--verbose"]);
    assert_eq!(run.code, Some(0), "{}", run.text);
    for line in ["✓ once all replicas are up", "✓ requests succeed again"] {
        assert!(run.text.contains(line), "{}", run.text);
    }
}

/// If this fails, a session reads what it has deleted, or loses its write to another client's retry.
#[test]
fn a_session_reads_its_own_deletes_and_writes() {
    for (plan, version) in [
        ("session-deletes-a-sibling", ",c2.1,"),
        ("retry-in-a-session", ",c2.2,"),
    ] {
        let run = Run::of(&format!("long/answers/{plan}"), &[]);
        assert!(run.has_kept("for each key in its token"), "{}", run.text);
        let operations = run.read("ops.csv");
        let last = operations.lines().last().unwrap();
        assert!(last.contains(version), "{plan}: {last}");
    }
}

/// If this fails, a plan runs whose sessions get stuck on every deleted key.
#[test]
fn sessions_are_refused_if_tombstones_are_collected() {
    let plan = "tests/long/answers/sessions-with-collected-tombstones.toml";
    let mut check = tidemark();
    let output = check.args(["plan", "check", plan]).output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{error}");
    assert!(error.contains("does not keep the tombstones"), "{error}");
}

struct Run {
    out: TempDir,
    code: Option<i32>,
    text: String,
}

impl Run {
    fn of(plan: &str, more: &[&str]) -> Self {
        let out = TempDir::new().unwrap();
        let mut run = tidemark();
        run.args(["run", &format!("tests/{plan}.toml")]).args(more);
        let output = run.arg("--out").arg(out.path()).output().unwrap();
        let text = text_of(&output);
        assert!(out.path().join("latest").exists(), "{text}");
        let code = output.status.code();
        Self { out, code, text }
    }

    /// Whether it printed these words, in any case and across lines.
    fn says(&self, words: &str) -> bool {
        let text: Vec<_> = self.text.split_whitespace().collect();
        text.join(" ").to_lowercase().contains(words)
    }

    /// True if the promise that begins with these words was kept.
    fn has_kept(&self, promise: &str) -> bool {
        let verdict: Value = serde_json::from_str(&self.read("verdict.json")).unwrap();
        verdict["claims"].as_array().unwrap().iter().any(|claim| {
            claim["status"] == "held" && claim["statement"].as_str().unwrap().starts_with(promise)
        })
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.out.path().join("latest").join(file)).unwrap()
    }

    fn figures(&self) -> Value {
        serde_json::from_str(&self.read("metrics.json")).unwrap()
    }

    /// A figure of the whole run.
    fn summary(&self, metric: &str) -> f64 {
        let (table, start) = (
            self.read("summary.csv"),
            format!("{},{metric},", tidemark_metrics::measured::WHOLE),
        );
        let row = table
            .lines()
            .find_map(|line| line.strip_prefix(&start))
            .unwrap();
        row.split(',').next().unwrap().parse().unwrap()
    }

    /// What a command says about the run.
    fn then(&self, command: &str) -> String {
        let mut then = tidemark();
        let output = then
            .arg(command)
            .arg(self.out.path().join("latest"))
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap()
    }
}
