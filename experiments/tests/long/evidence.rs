//! A pass has evidence, and no way of running a plan loses a claim.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use crate::verdicts::{place, says};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use tempfile::TempDir;
use tidemark_core::event::DetailLevel;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_test_support::tidemark;

/// If this fails, the chances of a pass differ from what its history shows.
#[test]
fn the_chances_are_those_of_the_history() {
    let place = place();
    let crash = "fault=[{ name = 'down', at = '1s', crash = 'n2', restart_after = '500ms' }]";
    let said = says(
        &place,
        &format!(
            "run sound.toml --set \"{crash}\" --set storage.kind=lsm --set workload.keys=40 --goal 'stale <= 90%' --verbose"
        ),
        0,
    );
    let rows = table(&place, "ops.csv");
    let time = |row: &Row, name: &str| row[name].parse::<u64>().unwrap();
    let succeeded = |kind: &'static str| {
        rows.iter()
            .filter(move |it| it["kind"] == kind && it["outcome"] == "ok")
    };
    let reads = succeeded("get").filter(|read| {
        succeeded("put").any(|it| {
            it["key"] == read["key"] && time(it, "returned_ns") <= time(read, "invoked_ns")
        })
    });
    let reads: Vec<_> = reads.collect();
    let chances = &verdict(&place)["claims"][0]["chances"];
    assert_eq!(chances["count"], reads.len());
    assert_eq!(
        chances["nodes"]["n2"],
        reads.iter().filter(|it| it["asked"] == "n2").count()
    );
    assert_eq!(
        chances["faults"]["down"],
        reads
            .iter()
            .filter(|it| time(it, "invoked_ns") >= 1_000_000_000)
            .count()
    );
    assert!(
        said.contains(&format!("{} follow-up reads at", reads.len())),
        "{said}"
    );
}

/// If this fails, a goal is met under a fault that could not have broken it.
#[test]
fn a_fault_needs_chances_of_the_claim_s_own_kind() {
    let place = place();
    let late = "fault=[{ at = '2s', crash = 'all' }]";
    let early = "fault=[{ at = '0s', crash = 'n1', restart_after = '100ms' }]";
    for (set, goal, code, words) in [
        (
            late,
            "stale <= 90%",
            10,
            "no follow-up reads during or after",
        ),
        (
            late,
            "write latency p50 <= 1s",
            10,
            "no acknowledged writes during",
        ),
        (late, "availability >= 10%", 0, "requests at"),
        (late, "stale during quiet <= 90%", 0, "observations"),
        (late, "lost_writes <= 90%", 0, "checked writes"),
        (early, "lost_writes <= 90%", 10, "from before the fault"),
        ("events=none", "stale <= 90%", 10, "events = \"faults\""),
    ] {
        for seeds in ["", "--seeds 3"] {
            has(
                &place,
                &format!(
                    "run sound.toml --set storage.kind=lsm --set \"{set}\" --goal '{goal}' {seeds}"
                ),
                code,
                words,
            );
        }
    }
}

/// If this fails, a goal that is far from met goes unmentioned, with exit code 0.
#[test]
fn no_command_drops_a_goal() {
    let place = place();
    let plan = "extends = 'sound.toml'\nfault = []\ngoal = [{ metric = 'latency_get_ok_p50_ms', at_most = 1e-6 }]\nreplication.r = 2";
    fs::write(place.path().join("goal.toml"), plan).unwrap();
    let predict = "predict --latency p50=1ms,p99=20ms --fresh-at 0ms=99.99% --trials 2000";
    for (arguments, code, words) in [
        ("run goal.toml", 9, "missed"),
        ("run results/latest --out again", 9, "missed"),
        ("run again/latest --seeds 3", 9, "missed"),
        ("run again/latest --goal 'stale <= 90%'", 0, ": met"),
        ("run goal.toml --backend predict", 9, "missed"),
        (
            "run sound.toml --backend predict --goal 'fresh at 0ms >= 1%'",
            10,
            "never began",
        ),
        (
            "run goal.toml --vary replication.r=1,2 --cell 'r = 1' --goal 'stale <= 0 when r = 2'",
            0,
            "goal is left out",
        ),
        (
            "fuzz --plan goal.toml --seeds 3",
            0,
            "leaves out the plan's goals",
        ),
        (&format!("{predict} -r 1 -w 1"), 9, "miss a goal"),
        (&format!("{predict} -r 2 -w 2"), 0, "meet all goals"),
        (
            "run goal.toml --goal 'thin_air >= 0%'",
            10,
            "could miss this goal",
        ),
    ] {
        has(&place, arguments, code, words);
    }
}

/// If this fails, a sweep that was killed has no claims or passes, or ends with other figures once it is resumed.
#[test]
fn an_unfinished_sweep_is_not_judged_and_can_be_resumed() {
    let place = place();
    let mut sweep = tidemark()
        .current_dir(place.path())
        .args([
            "run",
            "sound.toml",
            "--seeds",
            "1000",
            "--set",
            "duration=60s",
            "--goal",
            "stale <= 90%",
        ])
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(sweep.stderr.take().unwrap()).lines();
    assert!(lines.any(|it| it.unwrap().ends_with("1,000 runs")));
    sweep.kill().unwrap();
    sweep.wait().unwrap();
    assert_eq!(verdict(&place)["claims"][0]["reason"], "cut-short");
    assert!(place.path().join("results/latest/unfinished").exists());

    for seeds in ["--seeds 5", "--precision stale=0.001pt --max-seeds 10"] {
        let command = format!("run sound.toml --goal 'stale <= 90%' {seeds}");
        says(&place, &command, 0);
        has(
            &place,
            &format!("{command} --resume"),
            4,
            "no unfinished sweep",
        );
        let (whole, folder) = (
            table(&place, "summary.csv"),
            place.path().join("results/latest"),
        );
        let runs = BTreeSet::from_iter(
            fs::read_dir(folder.join("runs"))
                .unwrap()
                .map(|it| it.unwrap().path()),
        );
        let mark = runs.first().unwrap().join("mark");
        fs::remove_file(runs.last().unwrap().join("histograms.hlog")).unwrap();
        fs::write(folder.join("unfinished"), "").unwrap();
        fs::write(&mark, "").unwrap();
        has(&place, "observe", 10, "ended early");
        says(
            &place,
            &format!("{command} --set client.rate=99 --resume"),
            4,
        );
        says(&place, &format!("{command} --resume"), 0);
        assert_eq!(table(&place, "summary.csv"), whole);
        assert!(mark.exists(), "a complete run was repeated");
    }
}

/// If this fails, a goal is judged on a figure that leaves out what decides it, or a fault without a name “never began”.
#[test]
fn what_a_figure_leaves_out_is_no_evidence() {
    let place = place();
    let cut = "--set 'fault=[{ at = \"1s\", for = \"3s\", partition.isolate = \"n3\" }]'";
    let far = "--set 'network=[{ links = \"clients\", latency.constant = \"700ms\" }]' --set client.timeout=10s";
    let fault = |text: &str| format!("--set \"fault=[{text}]\"");
    for (sets, goal, code, words) in [
        (cut.to_owned(), "stale <= 90%", 0, "with 1 fault injected"),
        (far.to_owned(), "read latency max <= 9s", 10, "still open"),
        (
            cut.to_owned(),
            "inconsistency window max <= 9s",
            10,
            "still differed",
        ),
        (
            format!("{cut} --seeds 3"),
            "converged_after_partition_s <= 1s",
            10,
            "still differed",
        ),
        (
            cut.to_owned(),
            "replication_lag_3_max_ms <= 10s",
            10,
            "never arrived",
        ),
        (
            fault(
                "{ at = '1s', crash = 'n2', restart_after = '300ms' }, { at = '2s', crash = 'n3' }",
            ),
            "outage_max_ms <= 1s",
            9,
            "lasted until the end",
        ),
        (
            fault("{ at = '2s', wipe = 'all', restart_after = '1ms' }") + " --set replication.w=3",
            "fresh at 1s >= 90%",
            10,
            "far too many reads were stale",
        ),
        (
            fault("{ at = '1ms', for = '500ms', pause = 'n3' }"),
            "availability >= 90%",
            10,
            "warm-up",
        ),
        (
            fault("{ at = '1s', slow_sync = { node = 'all', by = '2s' } }")
                + " --set storage.kind=memory",
            "availability >= 90%",
            10,
            "no write",
        ),
        (
            format!("{far} --backend predict"),
            "read latency p50 <= 50ms",
            10,
            "leaves out",
        ),
        (
            far.to_owned(),
            "availability >= 100%",
            10,
            "open operations",
        ),
    ] {
        let base = "run quickstart --set backend=sim --set duration=4s --set warmup=1s --set settle=1s --set 'fault=[]'";
        has(
            &place,
            &format!("{base} {sets} --goal '{goal}'"),
            code,
            words,
        );
    }
}

/// If this fails, the name of a fault changes which phase a goal is about.
#[test]
fn the_name_of_a_fault_means_that_fault() {
    let place = place();
    let run = |name: &str, goal: &str| {
        format!(
            "run sound.toml --set \"fault=[{{ name = '{name}', at = '1s', for = '1s', links = 'clients', loss = 1.0 }}]\" --goal '{goal}'"
        )
    };
    for name in ["quiet", "after lunch", "cut (2)", "faults", "c1 -> n1"] {
        says(
            &place,
            &run(name, &format!("availability during {name} > 50%")),
            9,
        );
    }
    says(&place, &run("whole", "availability <= 10%"), 9);
    says(&place, &run("whole", "availability during whole >= 10%"), 3);
}

/// If this fails, the answer leaves out that the keys are missing, or that the store never came back.
#[test]
fn what_spoils_the_figures_stands_before_them() {
    let place = place();
    let overloaded = "--set 'sim.service={ constant = \"3333us\" }'";
    let storm = "--set cluster.nodes=1 --set 'replication={ kind = \"strict\", n = 1, r = 1, w = 1 }' --set admission.policy=open \
        --set 'client={ count = 20, rate = 280, timeout = \"1s\", retries = 1 }' --set workload.reads=1.0 --set workload.keys=20 \
        --set duration=12s --set 'fault=[{ at = \"2s\", for = \"3s\", pause = \"n1\" }]'";
    for (sets, words) in [
        ("--set workload.keys=3000", "initial writes did not succeed"),
        (storm, "did not recover"),
    ] {
        let said = says(
            &place,
            &format!("run sound.toml --set warmup=500ms {overloaded} {sets}"),
            0,
        );
        // The question and the set-up are the first block.
        assert!(said.split("\n\n").nth(1).unwrap().contains(words), "{said}");
    }
}

/// If this fails, a sweep blames `events` wrongly for a missing figure, or does not name it.
#[test]
fn every_figure_knows_the_events_that_it_needs() {
    let place = place();
    let mut known = BTreeSet::new();
    let mut wrong = Vec::new();
    for (name, level) in [
        ("none", DetailLevel::None),
        ("faults", DetailLevel::Faults),
        ("arrivals", DetailLevel::Arrivals),
        ("all", DetailLevel::All),
    ] {
        let crash = "fault=[{ at = '1s', crash = 'n2', restart_after = '1s' }]";
        says(
            &place,
            &format!(
                "run sound.toml --set events={name} --set membership.kind=swim --set workload.keys=20 --set \"{crash}\""
            ),
            0,
        );
        for row in table(&place, "summary.csv")
            .iter()
            .filter(|it| !it["value"].is_empty())
        {
            // These are estimated from reads where arrivals are missing, if there are enough.
            let is_estimate = ["visible_", "fresh_at_"]
                .iter()
                .any(|it| row["metric"].starts_with(it));
            let needs = FigureDefinition::named(&row["metric"]).map_or(level, |it| it.detail());
            if known.insert(row["metric"].clone()) && needs != level && !is_estimate {
                wrong.push((row["metric"].clone(), level));
            }
        }
    }
    assert!(wrong.is_empty() && known.len() > 100, "{wrong:?}");
    has(
        &place,
        "run sound.toml --seeds 2 --set events=faults --report 'messages during quiet'",
        3,
        "needs events = \"all\"",
    );
    // The command line may ask for fewer events than the report of the plan's file needs.
    let plan = "extends = 'sound.toml'\nreport = ['messages during quiet']";
    fs::write(place.path().join("messages.toml"), plan).unwrap();
    has(
        &place,
        "run messages.toml --seeds 2 --set events=faults",
        0,
        "No run has a value",
    );
}

type Row = BTreeMap<String, String>;

fn table(place: &TempDir, name: &str) -> Vec<Row> {
    let reader = csv::Reader::from_path(place.path().join("results/latest").join(name));
    reader.unwrap().deserialize().map(Result::unwrap).collect()
}

fn verdict(place: &TempDir) -> Value {
    serde_json::from_slice(&fs::read(place.path().join("results/latest/verdict.json")).unwrap())
        .unwrap()
}

#[track_caller]
fn has(place: &TempDir, arguments: &str, code: i32, words: &str) {
    let has_no_details = arguments.starts_with("fuzz") || arguments.starts_with("predict");
    let verbose = if has_no_details { "" } else { " --verbose" };
    let said = says(place, &format!("{arguments}{verbose}"), code);
    assert!(
        Vec::from_iter(said.split_whitespace())
            .join(" ")
            .contains(words),
        "{arguments}\n{said}"
    );
}
