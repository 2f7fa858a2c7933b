//! Mistakes of newcomers. Each error must name the remedy, and the remedy must work.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use miette::GraphicalTheme;
use std::fs;
use tidemark_console::diagnostic::error::PlanErrors;
use tidemark_plan_language::UnresolvedPlan;
use tidemark_test_support::output::{spaced, tidemark};

/// If this fails, the error for a mistake in a plan names no remedy, or one that is refused in turn.
#[test]
fn the_remedy_for_a_wrong_plan_works() {
    // Each line has a plan with a gap, what is wrong in that gap, what the error must say, and what is then right in the gap.
    // Without the last, the error's own words must be right.
    let cases = r#"
        [[fault]];at = "2s";loss = 0.1;@ | duration = "3s" | did you mean `for`? | for = "3s"
        [[fault]];at = "2s";crash = "n2";@ | duration = "3s" | did you mean `restart_after`? | restart_after = "3s"
        [[fault]];at = "2s";pause = "n2";@ | restart_after = "3s" | for = "3s"
        [[fault]];crash = "n2";@ = "2s" | start | did you mean `at`? | at
        [[fault]];start = "2s";@ = "n2" | kill | did you mean `crash`? | -
        [[fault]];at = "2s";@ | type = "crash";node = "n1" | crash = "n1"
        [[fault]];at = "2s";for = "1s";@ | isolate = "n1" | partition = { isolate = "n1" }
        [[fault]];at = "2s";for = "1s";@ | partition = ["n1", "n2"] | partition = { isolate = ["n1","n2"] }
        [[fault]];at = "2s";for = "1s";@ | partition = [["n1"], ["n2"]] | partition = { groups = [["n1"],["n2"]] }
        [[fault]];at = "2s";for = "1s";@ | clock = "n1" | clock = { node = "n1", offset = "200ms" }
        [sim];service = "1ms";[[fault]];at = "2s";for = "1s";@ | slow = "n2" | slow = { node = "n2", factor = 10 }
        @;[[fault]];at = "2s";for = "1s";clock = { node = "c1", offset = "1s" } | seed = 1 | versioning.stamp = "client" | versioning = { kind = "last-write", stamp = "client" }
        [[network]];@ | latency = "50ms" | latency = { constant = "50ms" }
        [[network]];latency = @ | { mean = "5ms" } | { uniform = { from = "1ms", to = "5ms" } }
        [[network]];loss = 0.1;@ | from = "n1";to = "n2" | links = ["n1 -> n2"]
        [[network]];@ = 0.1 | loss_rate | did you mean `loss`? | loss
        [[network]];latency = @ | { mean = "5ms", stddev = "1ms" } | { normal = { mean = "5ms", deviation = "1ms" } }
        [[fault]];at = "2s";for = "1s";@ | drop_every = 5 | `every` or `loss` | loss = 1;every = 5
        [workload];@ = 0.9 | readproportion | did you mean `reads`? | reads
        @ | hinted_handoff_enabled = false | repair = [{ kind = "read" }, { kind = "anti-entropy" }]
        report = [@] | "total errors" | "availability"
        [workload];@ = 50 | num_keys | did you mean `keys`? | keys
        [workload];@ = 50 | key_count | did you mean `keys`? | keys
        [client];@ = 10000 | ops | their product is the total | rate
        [@];kind = "heartbeat" | gossip | did you mean `membership`? | membership
        [partitioner];@ | virtual_nodes = 8 | did you mean `tokens`? | tokens = 8
        report = [@] | "vector clock staleness" | "clock distance, all actors"
        question =@"Why?" |   | U+00A0 | -
        duration = "9s";[vary.trouble];calm = { fault = [] };other = { @ } | "client.rate" = 5 | fault=[] | fault = [], "client.rate" = 5
        [replication];r = @ | "2" | write 2, without quotes | 2
        [replication];r = @ | "majority" | did you mean `quorum`? | "quorum"
        [replication];r = @ | "many" | or a whole number | 2
        [client];failover = @ | yes | write true | true
        [client];failover = @ | "yes" | write true, without quotes | true
        [client];timeout = @ | 5 s | "5s"
        [workload];reads = @ | 90% | write the share 0.9 | 0.9
        [workload];@ = 0.9 | read_ratio | did you mean `reads`? | reads
        @ | client.read_ratio = 0.9 | `workload.reads` | workload.reads = 0.9
        @ | question = “Why?” | use straight quotes | question = "Why “stale”?"
        @ | hinted_handoff = false | repair = [{ kind = "read" }, { kind = "anti-entropy" }]
        @ | hints = true | add { kind = "hint" } | repair = [{ kind = "hint" }];replication.missed_write = "hint"
        @ | anti_entropy = false | repair = [{ kind = "read" }]
        @ | loss = 0.1 | replace the inherited | [[network]];links = "peers";loss = 0.1
        @ | repair = ["read"] | a table with the key kind | repair = [{ kind = "read" }]
        [vary];@ = ["1s", "2s"] | "fault[1].for" | the last is fault[0] | "fault[0].for"
        [vary];"replication.w" = @ | "1..3" | [1, 2, 3]
        @ | workload.rate = 90 | `client.rate` | client.rate = 90
        @ | num_nodes = 4 | `cluster.nodes` | cluster.nodes = 4
        @ | duration: "30s" | key = "value" | duration = "30s"
        @ | seeds = 5 | seed = { count = 5 } under [vary] | vary.seed = { count = 5 }
        @ | [sweep];r = [1, 2] | "replication.r" = [1, 2] | [vary];"replication.r" = [1, 2]
        @ | repair = "none" | repair=[]
        @ | [repair];hinted_handoff = false | repair = [] turns off all | repair = []
        @ | [repair];hinted_handoff = false | repair = [{ kind = "read" }, { kind = "anti-entropy" }]
        @ | [repair];kind = "read" | [[repair]] | [[repair]];kind = "read"
        @ | [client];distribution = "zipfian" | workload = { kind = "zipf", keys = 1000, reads = 0.5, value_bytes = 100 }
        @ | [goals];stale = "< 1%" | goal = [{ metric = "stale", at_most = 0.01 }]
        @ | [goal];stale = "< 1%" | goal = [{ metric = "stale", at_most = 0.01 }]
        @;metric = "stale";at_most = 0.01 | [goal] | [[goal]]
        @ | report = "stale" | report = ["stale"]
        [[repair]];kind = @ | "merkle" | did you mean `anti-entropy`? | "anti-entropy"
        [vary];@ | "replication.r" = ["1..3"] | "replication.r" = [1, 2, 3]
        [vary.keys];even = {};popular = { @ } | workload.kind = "zipf" | "workload.kind" = "zipf"
        repair = [];[vary.log];no = {};yes = { @ } | "replication.kind" = "raft" | replication = { kind = "raft", n = 3, timeout = "500ms" }
        @;duration = "5s" | seed = 1 | fault=[]
    "#;
    for case in cases.trim().lines() {
        let parts = Vec::from_iter(case.trim().split(" | "));
        let [plan, wrong, said, ..] = parts[..] else {
            panic!("{case} is incomplete");
        };
        let error = refusal(&plan.replace('@', wrong)).unwrap_or_default();
        assert!(error.contains(said), "{case}\n{error}");
        let right = parts[parts.len() - 1];
        if right != "-" {
            assert_eq!(refusal(&plan.replace('@', right)), None, "{case}");
        }
    }
}

/// If this fails, an error in one cell of a sweep points at a line that is right for all other cells, or at the case of another axis.
#[test]
fn an_error_in_a_cell_points_at_its_case() {
    for change in [
        r#""workload.kind" = "clustered""#,
        r#""cluster.nodes" = 2"#,
        r#""replication.kind" = "raft""#,
        r#""duration" = "5s""#,
    ] {
        let plan = format!(
            r#"[vary.first];good = {{}};bad = {{ {change} }};[vary.second];slow = {{ "client.rate" = 5 }};fast = {{ "client.rate" = 9 }}"#
        );
        let errors = errors(&plan).unwrap();
        for error in errors.to_string().lines() {
            assert!(error.contains("plan.toml:4:"), "{error}");
            assert!(error.contains("the cell “bad · slow”"), "{error}");
        }
    }
}

/// If this fails, a guessed flag or command gets no tip, or one that leads elsewhere.
#[test]
fn a_guessed_flag_or_command_leads_to_the_right_one() {
    let folder = tempfile::tempdir().unwrap();
    for (line, tip) in [
        ("run quickstart --sim", "`--backend sim`"),
        ("run quickstart sim", "`--backend sim`"),
        ("run quickstart --duration 30", "`--set duration=30s`"),
        ("run --time-limit quickstart", "`--set duration=VALUE`"),
        ("run quickstart -threads 8", "`--jobs <JOBS>`"),
        ("run quickstart -p records=8", "`--set KEY=VALUE`"),
        ("run quickstart --target 500", "`--set KEY=VALUE`"),
        ("run quickstart --target-dir out", "`--out <OUT>`"),
        ("run quickstart --servers 1", "`--set cluster.nodes=VALUE`"),
        (
            "run quickstart --timeout 500",
            "`--set client.timeout=500ms`",
        ),
        ("plan check quickstart --nodes=7", "`--set cluster.nodes=7`"),
        ("run quickstart --client.rate 9", "`--set client.rate="),
        (
            "run quickstart --loss 0.1",
            "loss = 0.1 }]'`. That replaces",
        ),
        ("run quickstart --seeds 1,2,4", "`--vary seed=1,2,4`"),
        ("run quickstart --format csv", "summary.csv"),
        ("report", "report.html"),
        ("observe --open", "report.html"),
        ("run quickstart --colour", "`--set KEY=VALUE`"),
        ("run quickstart --bakend sim", "`--backend <BACKEND>`"),
        ("run quickstart replication.r=2", "`--set replication.r=2`"),
        (
            "run quickstart --set replication.r 2",
            "`--set replication.r=2`",
        ),
        (
            "run quickstart --seeds 1..5",
            "--seeds takes one whole number",
        ),
        ("run quickstart --seeds 1-3", "`--seed 1 --seeds 3`"),
        ("run quickstart --seed 4..=5", "`--seed 4 --seeds 2`"),
        ("run quickstart --seeds 3-1", "without a unit"),
        ("plot results --type bar", "`--x` decides the kind of plot"),
        ("observe --format csv", "summary.csv"),
        ("why results --key 17", "stale.csv"),
        ("run -f plan.toml", "give <PLAN> without a flag"),
        ("run quickstart -o here", "`--out <OUT>`"),
        ("cluster up quickstart --duration 5m", "`--for <TIME>`"),
        ("run", " run quickstart`"),
        ("list --plans", " list plans`"),
        ("list metrics", "did you mean `figures`?"),
        ("--sim run quickstart", "flags go after the command"),
        ("ring quickstart", " ring show quickstart`"),
        ("sweep quickstart", "--vary"),
        ("status", " cluster status`"),
        ("cluster start", " cluster up quickstart`"),
        ("plan quickstart", " plan check quickstart`"),
        ("check quickstart", " plan check quickstart`"),
        ("plot quickstart --out a.svg", "results/quickstart"),
    ] {
        let (code, said) = tidemark(folder.path(), &Vec::from_iter(line.split(' ')));
        assert_ne!(code, Some(0), "{line}");
        assert!(
            said.contains(tip) && !said.contains("'-- -"),
            "{line}: {said}"
        );
    }
}

/// If this fails, a misspelt plan file does not lead to the file beside it, or leads to a file that only has the same ending.
#[test]
fn a_misspelt_file_leads_to_the_similar_one() {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("mine")).unwrap();
    for file in ["base.toml", "a.toml", "mine/outage.toml"] {
        fs::write(folder.path().join(file), "").unwrap();
    }
    for (typed, hint) in [
        ("base.tml", "; did you mean base.toml?"),
        ("mine/outge.toml", "; did you mean mine/outage.toml?"),
        ("quickstrat", "; did you mean quickstart?"),
        ("b.toml", ". The built-in"),
    ] {
        let (_, said) = tidemark(folder.path(), &["plan", "check", typed]);
        let expected = format!("{typed:?}, as a file or built in{hint}");
        assert!(spaced(&said).contains(&expected), "{said}");
    }
}

/// If this fails, a report about a phase that does not exist is accepted in silence, or a real phase is refused.
#[test]
fn a_report_about_an_unknown_phase_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let plan = r#"
        extends = "quickstart"
        duration = "2s"
        client.rate = 50
        report = ["stale during outage", "stale during after outage", "stale during faults", "stale during partition"]
        fault = [{ name = "outage", at = "1500ms", for = "200ms", loss = 0.1 }]
    "#;
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    for line in ["plan check plan.toml", "run plan.toml --backend sim"] {
        let (code, said) = tidemark(folder.path(), &Vec::from_iter(line.split(' ')));
        assert_eq!(code, Some(3), "{said}");
        assert!(
            said.contains("report[3] is about the phase \"partition\"")
                && said.contains("active faults: outage"),
            "{said}"
        );
    }
}

/// If this fails, someone who forgets the unit `pt` gets a hundredth of the precision without being told.
#[test]
fn a_precision_without_a_unit_is_spelt_out() {
    let folder = tempfile::tempdir().unwrap();
    let line = "run quickstart --backend sim --set duration=2s --set fault=[] --set client.rate=50 --precision 0.25";
    let (code, said) = tidemark(folder.path(), &Vec::from_iter(line.split(' ')));
    assert_eq!(code, Some(0), "{said}");
    assert!(
        spaced(&said).contains("±0.25 (that is 25pt, not 0.25pt)"),
        "{said}"
    );
}

/// If this fails, a file as other tools save it is refused without a remedy, or with one that cannot work.
#[test]
fn a_file_of_another_tool_is_read_or_gets_a_remedy() {
    let folder = tempfile::tempdir().unwrap();
    let said = |text: &str, line: &str| {
        fs::write(folder.path().join("in.csv"), text).unwrap();
        fs::write(folder.path().join("in.jsonl"), text).unwrap();
        tidemark(folder.path(), &Vec::from_iter(line.split(' ')))
    };
    let write = r#"{"process":0.0,"key":"x","f":"write","value":3,"start_ns":0.0,"end_ns":4e6,"outcome":"ok"}"#;
    assert_eq!(
        said(write, "check in.jsonl"),
        said(
            &write.replace("0.0", "0").replace("4e6", "4000000"),
            "check in.jsonl"
        )
    );

    let check = r#"plan check strict --set workload={kind="trace",file="in.csv"}"#;
    let (code, text) = said("time,operation,key\n3 May 2024 10:00:00,get,k\n", check);
    assert!(code == Some(3) && !text.contains("skip_bad_rows"), "{text}");
    let (_, text) = said("time,operation,key\n0,get,k\nsoon,get,k\n1,get,k\n", check);
    assert!(text.contains("skip_bad_rows"), "{text}");

    let wrk = "Running 5s test @ http://127.0.0.1:1\n  Thread Stats   Avg      Stdev     Max   +/- Stdev\n    Latency     4.10ms    1.20ms  21.00ms   88.00%\n";
    let (_, text) = said(wrk, "predict --latency file:in.csv");
    assert!(text.contains("--latency") && text.contains("wrk"), "{text}");
}

/// If this fails, an inherited axis cannot be dropped, or a sweep is refused for an inherited fault that none of its cells has.
#[test]
fn what_a_plan_replaces_is_not_inherited() {
    let folder = tempfile::tempdir().unwrap();
    let cells = |plan: &str| {
        let file = folder.path().join("plan.toml");
        fs::write(&file, plan).unwrap();
        let plan = UnresolvedPlan::read(file.to_str().unwrap(), &[]).unwrap();
        plan.sweep("sim").unwrap().cells.len()
    };
    assert_eq!(cells("extends = 'dynamo'\nvary.repair = false"), 8);
    assert_eq!(
        cells(
            "extends = 'quickstart'\nduration = '10s'\nvary.x = { a.fault = [], b.fault = [{ at = '2s', crash = 'n1' }] }"
        ),
        2
    );
}

/// If this fails, a tip repeats a word that holds a password.
#[test]
fn a_tip_repeats_no_password() {
    let folder = tempfile::tempdir().unwrap();
    for flag in ["--output", "--system.url", "--set"] {
        let words = ["run", "quickstart", flag, "user:secret@host", "more"];
        let (code, said) = tidemark(folder.path(), &words);
        assert!(code == Some(2) && !said.contains("secret"), "{said}");
    }
}

/// The errors of a plan that extends `quickstart` by these lines, which `;` separates; `None` if the plan is valid.
fn errors(lines: &str) -> Option<PlanErrors> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("plan.toml");
    let text = format!("extends = \"quickstart\";{lines};");
    fs::write(&file, text.replace(';', "\n")).unwrap();
    let draft = UnresolvedPlan::read(file.to_str().unwrap(), &[]);
    let error = draft.and_then(|draft| draft.sweep("sim")).err()?;
    Some(error.downcast_ref::<PlanErrors>().unwrap().clone())
}

/// Like [`errors`], but as the text that a user reads, without the lines of the plan that it quotes.
fn refusal(lines: &str) -> Option<String> {
    let text = errors(lines)?.render(GraphicalTheme::unicode_nocolor(), 1000);
    let own_lines = text.lines().filter(|line| !line.contains(" │ "));
    Some(spaced(&Vec::from_iter(own_lines).join(" ")))
}
