//! Checks the set-up at the top of a summary against the files of its run, for every built-in plan that can be simulated.
//!
//! The test reads the printed text as a user would, and counts in the history by itself.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;
use tempfile::TempDir;
use tidemark_plan_language::builtin;
use tidemark_plan_language::describe::text::to_toml;
use tidemark_plan_language::{Plan, UnresolvedPlan};
use tidemark_test_support::output::printed;
use toml::{Table, Value};

/// If this fails, a summary says something about its load, its quorums, its repairs or its faults that the run did not do.
#[test]
fn the_setup_of_every_built_in_plan_agrees_with_its_history() {
    let mut checked = 0;
    let mut mistakes = Vec::new();
    for (name, _) in builtin() {
        let Ok(sweep) = UnresolvedPlan::read(name, &[]).unwrap().sweep("sim") else {
            continue;
        };
        // The last cell differs most from the first.
        for index in BTreeSet::from([0, sweep.cells.len() - 1]) {
            let cell = &sweep.cells[index];
            if cell.plan.system.kind == "tidemark" {
                let found = Run::of(&cell.plan).mistakes().into_iter();
                mistakes.extend(found.map(|mistake| format!("{name} {}: {mistake}", cell.label)));
                checked += 1;
            }
        }
    }
    assert!(checked > 80, "only {checked} plans were checked");
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

/// If this fails, the test above would accept a wrong set-up.
#[test]
fn each_kind_of_false_statement_is_noticed() {
    let draft = UnresolvedPlan::read("systems/voldemort", &[]).unwrap();
    let mut run = Run::of(&draft.plan("sim").unwrap());
    assert_eq!(run.mistakes(), [""; 0]);
    for (label, right, wrong) in [
        ("load", "52.6 operations", "26.3 operations"),
        ("load", "50% reads", "70% reads"),
        ("load", "the figures count", "there are"),
        ("store", "reads wait up to", "reads take"),
        ("store", "writes wait up to", "writes take"),
        ("repair", "hinted handoff", ""),
        ("repair", "read repair", ""),
        ("repair", "read repair", "read repair, anti-entropy"),
        ("faults", "from 7 s", "from 8 s"),
    ] {
        let text = run.setup[label].clone();
        run.setup
            .insert(label.to_owned(), text.replace(right, wrong));
        assert!(
            !run.mistakes().is_empty(),
            "{wrong:?} in place of {right:?} in {text}"
        );
        run.setup.insert(label.to_owned(), text);
    }
}

type Row = BTreeMap<String, String>;

/// What a run has printed and recorded.
struct Run {
    /// The text beside each label of the set-up.
    setup: BTreeMap<String, String>,
    /// The reads and writes of the load, without those of the initial keys.
    requests: Vec<Row>,
    /// The kinds of message that nodes sent to each other.
    methods: BTreeSet<String>,
    faults: Vec<Row>,
}

impl Run {
    fn of(plan: &Plan) -> Self {
        let folder = TempDir::new().unwrap();
        std::fs::write(folder.path().join("plan.toml"), shortened(plan).to_string()).unwrap();
        let (code, text) = printed(
            folder.path(),
            &["run", "plan.toml", "--backend", "sim", "--verbose"],
        );
        assert!(
            text.contains("\n  store "),
            "{code:?} for {}: {text}",
            plan.question
        );

        let mut setup = BTreeMap::<String, String>::new();
        let mut label = String::new();
        let lines = text
            .lines()
            .skip_while(|line| !line.starts_with("  store "));
        for line in lines.take_while(|line| !line.is_empty()) {
            let (start, rest) = line.split_at(11);
            if !start.trim().is_empty() {
                start.trim().clone_into(&mut label);
            }
            *setup.entry(label.clone()).or_default() += &format!("{} ", rest.trim());
        }
        let results = folder.path().join("results/latest");
        let mut requests = rows(&results.join("ops.csv"));
        requests.retain(|request| ["load", "read-first"].contains(&request["purpose"].as_str()));
        let traffic = rows(&results.join("traffic.csv")).into_iter();
        Self {
            setup,
            requests,
            methods: traffic.map(|row| row["method"].clone()).collect(),
            faults: rows(&results.join("faults.csv")),
        }
    }

    fn mistakes(&self) -> Vec<String> {
        let mut mistakes = Vec::new();
        let mut check = |label: &str, found: Option<String>| {
            mistakes.extend(
                found.map(|found| format!("{label} is “{}”, but {found}", self.setup[label])),
            );
        };
        check("load", self.wrong_rate());
        check("load", self.wrong_count());
        check("load", self.wrong_share_of_reads());
        check("store", self.wrong_wait("get", "R = ", "reads wait up to"));
        check("store", self.wrong_wait("put", "W = ", "writes wait up to"));
        check("repair", self.wrong_repairs());
        check("faults", self.wrong_faults());
        mistakes
    }

    /// The operations that the workload asked for. The requests of one operation have the same client and are due at the same time.
    fn operations(&self) -> Vec<Vec<&Row>> {
        let mut operations = BTreeMap::<_, Vec<_>>::new();
        for request in &self.requests {
            let (client, _) = request["operation"].split_once('.').unwrap();
            // Without latency, an operation that follows another is due at the same time too, but has another key.
            let has_several_keys =
                !request["part_of"].is_empty() || self.setup["load"].contains("% scans");
            let key = (!has_several_keys).then(|| &request["key"]);
            let is_probe_read = self.setup["load"].contains("probe") && request["kind"] == "get";
            operations
                .entry((client, &request["intended_ns"], key, is_probe_read))
                .or_default()
                .push(request);
        }
        operations.into_values().collect()
    }

    /// The operations without the reads that the set-up says follow the load.
    fn operations_of_load(&self) -> Vec<Vec<&Row>> {
        let mut operations = self.operations();
        if self.setup["load"].contains("after the load, every key is read") {
            let end_s = self.span_s().unwrap().end;
            operations.retain(|requests| number(&requests[0]["intended_ns"]) / 1e9 <= end_s);
        }
        operations
    }

    /// When the load begins and ends.
    fn span_s(&self) -> Option<Range<f64>> {
        let (_, span) = self.setup["load"]
            .split_once(" clients, from ")
            .or_else(|| self.setup["load"].split_once(" client, from "))?;
        let (from, until) = span.split_once(" to ")?;
        Some(seconds(from)..seconds(until))
    }

    fn wrong_rate(&self) -> Option<String> {
        let load = &self.setup["load"];
        let (before, after) = load.split_once(" operations a second")?;
        let rate = number(before.rsplit(' ').next()?.trim_end_matches(')'));
        let span = self.span_s()?;
        let expected = rate * (span.end - span.start);
        let operations = self.operations_of_load();
        let mut found = operations.len() as f64;
        if after.contains("if the first succeeds") {
            let failed = operations
                .iter()
                .filter(|requests| requests.iter().any(|request| request["outcome"] != "ok"));
            found = expected.clamp(found, found + failed.count() as f64);
        }
        // Arrivals are a Poisson process, and some bring two operations.
        let is_near = (found - expected).abs() <= 5.0 * expected.sqrt() + 0.02 * expected;
        (!is_near).then(|| format!("there were {found} operations, not {expected}"))
    }

    /// The summary must give the number of requests, unless it is about that of the operations.
    fn wrong_count(&self) -> Option<String> {
        let load = &self.setup["load"];
        let wholes = self
            .requests
            .iter()
            .map(|request| match request["part_of"].as_str() {
                "" => &request["operation"],
                _ => &request["part_of"],
            });
        let requests = BTreeSet::from_iter(wholes).len() as f64;
        let said = match load.split_once("the figures count ") {
            Some((_, after)) => number(after.split(", ").next()?),
            None if load.contains("operations a second") => self.operations().len() as f64,
            None => return None,
        };
        ((said - requests).abs() > 0.05 * requests)
            .then(|| format!("there were {requests} requests, not {said}"))
    }

    fn wrong_share_of_reads(&self) -> Option<String> {
        let (before, _) = self.setup["load"].split_once("% reads")?;
        let said = number(before.rsplit(' ').next()?) / 100.0;
        let operations = self.operations_of_load();
        let is_read = |requests: &&Vec<&Row>| {
            requests
                .iter()
                .all(|request| request["kind"] == "get" && request["purpose"] != "read-first")
        };
        let all = operations.len() as f64;
        let found = operations.iter().filter(is_read).count() as f64 / all;
        ((found - said).abs() > 2.5 / all.sqrt())
            .then(|| format!("{found} of the operations were reads"))
    }

    /// Compares the number of replicas that most requests of this kind waited for with what the set-up says.
    fn wrong_wait(&self, kind: &str, letter: &str, patience: &str) -> Option<String> {
        if self.setup["load"].contains("a quorum of their own") {
            return None;
        }
        let store = &self.setup["store"];
        let word_after = |text: &str, start: &str| {
            Some(
                text.split_once(start)?
                    .1
                    .split([',', ' '])
                    .next()?
                    .to_owned(),
            )
        };
        let replicas: usize = word_after(store, "N = ")?.parse().unwrap();
        let said = match store.split_once(patience) {
            Some((_, after)) => word_after(after, " for ")?,
            None => word_after(store, letter)?,
        };
        let said = match said.as_str() {
            "one" | "local-one" => 1,
            "quorum" => replicas / 2 + 1,
            "all" => replicas,
            number => number.parse().ok()?,
        };
        let mut counts = BTreeMap::<usize, usize>::new();
        for request in &self.requests {
            if request["kind"] == kind && request["outcome"] == "ok" {
                *counts
                    .entry(request["answered"].split_whitespace().count())
                    .or_default() += 1;
            }
        }
        let (usual, _) = counts.into_iter().max_by_key(|(_, requests)| *requests)?;
        // Even a write that waits for nobody is on its coordinator.
        (usual != said.max(1)).then(|| format!("most {kind}s waited for {usual} replicas"))
    }

    fn wrong_repairs(&self) -> Option<String> {
        let repair = self.setup.get("repair")?;
        let mechanisms = [
            ("read repair", "Repair"),
            ("hinted handoff", "Handoff"),
            ("anti-entropy", "Sweep"),
            ("pulls its keys", "Bulk"),
        ];
        let wrong = mechanisms.into_iter().find(|(name, method)| {
            let is_listed = repair.contains(name) && !repair.contains(&format!("{name} (idle"));
            // Anti-entropy sends `Repair` messages too. It is the only repair that has work to do if nothing goes wrong.
            let is_ambiguous = *method == "Repair" && self.methods.contains("Sweep");
            let has_run = self.methods.contains(*method) && !is_ambiguous;
            (has_run && !is_listed) || (is_listed && !has_run && *name == "anti-entropy")
        });
        wrong.map(|_| format!("the nodes sent {:?}", self.methods))
    }

    /// Each fault of the history must be listed with its name and, unless it repeats or may be delayed, with its start.
    fn wrong_faults(&self) -> Option<String> {
        let listed = &self.setup["faults"];
        if self.faults.is_empty() {
            return (listed.trim() != "none").then(|| "the history has none".to_owned());
        }
        let has_own_times = ["every ", " later", "after that"]
            .iter()
            .any(|words| listed.contains(words));
        let missing = self.faults.iter().find(|fault| {
            let start_s = number(&fault["from_ns"]) / 1e9;
            let starts = ["from ", "at "]
                .into_iter()
                .flat_map(|word| listed.split(word).skip(1));
            let mut starts = starts.filter(|text| text.starts_with(char::is_numeric));
            let has_start = has_own_times
                || starts.any(|text| (seconds(text) - start_s).abs() <= 0.01 * start_s);
            !(has_start && listed.contains(&fault["name"]))
        });
        let missing = missing.filter(|_| !listed.contains("more, which the report lists"));
        missing.map(|fault| format!("the history has {fault:?}"))
    }
}

/// The plan with at most about a thousand operations, few keys and a minute of load.
fn shortened(plan: &Plan) -> Table {
    let mut table: Table = to_toml(plan).unwrap().parse().unwrap();
    let mut length_s = (plan.duration.0 - plan.warmup.0).as_secs_f64();
    if length_s > 100.0 {
        length_s = 20.0;
        table["duration"] = format!("{}ms", plan.warmup.0.as_millis() + 20_000).into();
        table.insert("fault".to_owned(), Value::Array(Vec::new()));
        table.remove("phase");
        table["client"].as_table_mut().unwrap().remove("stages");
    }
    table["events"] = "all".into();
    table.insert("figures".to_owned(), "all".into());
    table.insert("check_promises".to_owned(), false.into());

    let factor = (1_000.0 / plan.client.rates().arrivals(length_s)).min(1.0);
    let client = table["client"].as_table_mut().unwrap();
    if plan.client.is_closed_loop() {
        let think_ms = (length_s * f64::from(plan.client.count)).ceil();
        client.insert("think".to_owned(), format!("{think_ms}ms").into());
    }
    let scale = |rate: &mut Value| *rate = (rate.as_float().unwrap() * factor).into();
    client.get_mut("rate").map(scale);
    for stage in client
        .get_mut("stages")
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
    {
        scale(&mut stage["target"]);
    }
    for option in ["keys", "records"] {
        if let Some(Value::Integer(keys)) = table["workload"].get_mut(option) {
            *keys = (*keys).min(200);
        }
    }
    table
}

fn rows(path: &Path) -> Vec<Row> {
    let mut reader = csv::Reader::from_path(path).unwrap();
    reader.deserialize().map(Result::unwrap).collect()
}

fn number(text: &str) -> f64 {
    text.replace(',', "").parse().unwrap()
}

/// The time at the start of a text like "1.5 s: n1 crashes".
fn seconds(text: &str) -> f64 {
    let (digits, rest) = text.split_once(' ').unwrap();
    number(digits) * if rest.starts_with("ms") { 0.001 } else { 1.0 }
}
