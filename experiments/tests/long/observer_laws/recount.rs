//! The law that a second count agrees. It follows the definitions in `docs/how-it-measures.md`, counts from the text of the history's files
//! in the most direct way, and uses none of the observer's code for it.

mod reads;
mod replicas;

use super::Findings;
use super::plans::DrawnPlan;
use super::run::SimulatedRun;
use reads::{JudgedRead, Writes};
use replicas::Replicas;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use tidemark_history::{FILES, TableWriter};
use tidemark_metrics::measured::PhaseFigures;

pub(super) fn check(drawn: &DrawnPlan, run: &SimulatedRun) -> Findings {
    let mut findings = Findings::default();
    let history = History::of(drawn, run);
    let mut require = |figure: &str, name: &str, counted: Option<f64>, reported: Option<f64>| {
        // Histograms keep three digits.
        let agrees = match (counted, reported) {
            (Some(one), Some(other)) => (one - other).abs() <= 2e-3 * one + 1e-9,
            _ => counted == reported,
        };
        findings.require(agrees, figure, || {
            format!("{name}: counted {counted:?}, reported {reported:?}")
        });
    };
    for (figure, counted) in &history.of_whole_run {
        require(figure, figure, *counted, run.value(figure));
    }
    let last = (run.figures.phases.iter()).max_by_key(|phase| nanoseconds(phase).end);
    if let Some((reads, last)) = history.reads.as_ref().zip(last)
        && !run.figures.interrupted_phases.contains_key(&last.name)
    {
        let counted = reads::time_to_catch_up(reads, nanoseconds(last).start);
        require("time to catch up", &last.name, counted, last.caught_up_s);
    }

    let mut compare = |phase: &str, contains: &dyn Fn(u64) -> bool| {
        for (figure, counted) in history.figures(contains) {
            let name = match phase {
                "" => figure.to_owned(),
                _ => format!("{figure} during {phase}"),
            };
            // A single run has no distributions for several phases together.
            if phase != "faults" || !figure.contains("staleness") || run.rows.contains_key(&name) {
                require(figure, &name, counted, run.value(&name));
            }
        }
    };
    compare("", &|_| true);
    // An operation that is due after the load, such as the read of a late probe, belongs to the phase of its last moment.
    let in_load = |at: u64| at.min(history.load.end - 1);
    compare("faults", &|at| !history.in_force(in_load(at)).is_empty());
    // A phase is the time between its ends in which the same faults are in force as at its start. The calm after one repeating fault can
    // lie within the calm between others, so the phase that begins last has the time.
    let phases = Vec::from_iter(run.figures.phases.iter().map(|phase| {
        let span = nanoseconds(phase);
        (history.in_force(span.start), span)
    }));
    let phase_at = |at: u64| {
        let in_force = history.in_force(at);
        (phases.iter()).rposition(|(faults, span)| span.contains(&at) && *faults == in_force)
    };
    for (index, phase) in run.figures.phases.iter().enumerate() {
        compare(&phase.name, &|at| {
            phases[index].1.contains(&in_load(at)) && phase_at(in_load(at)) == Some(index)
        });
    }
    for window in &run.figures.windows {
        compare(&window.name, &|at| nanoseconds(window).contains(&at));
    }

    for phase in run.figures.phases.iter().chain(&run.figures.windows) {
        let span = nanoseconds(phase);
        let is_window = run.figures.windows.contains(phase);
        let begins_within =
            |fault: &FaultRow| span.contains(&fault.from_ns) && fault.from_ns < fault.until_ns;
        let has_fault = !history.in_force(span.start).is_empty()
            || is_window && history.faults.iter().any(begins_within);
        findings.require(span.is_empty() || phase.fault == has_fault, "fault", || {
            format!("“{}” says {}", phase.name, phase.fault)
        });
    }
    findings
}

#[derive(Clone, Deserialize)]
struct OperationRow {
    operation: String,
    key: String,
    kind: String,
    purpose: String,
    intended_ns: u64,
    invoked_ns: u64,
    returned_ns: u64,
    outcome: String,
    status: String,
    versions: String,
    context_from: String,
    part_of: String,
}

#[derive(Deserialize)]
struct FaultRow {
    name: String,
    from_ns: u64,
    until_ns: u64,
    about: String,
}

/// A figure's name, and its value if it has one.
type Counted = (&'static str, Option<f64>);

struct History {
    /// The operations of the load. One on several keys stands once.
    requests: Vec<OperationRow>,
    /// The reads that could have been stale. `None` if the history is too involved for this count.
    reads: Option<Vec<JudgedRead>>,
    /// The figures that have no value for a phase.
    of_whole_run: Vec<Counted>,
    faults: Vec<FaultRow>,
    load: Range<u64>,
    /// The times at which a phase may begin or end, sorted.
    edges: Vec<u64>,
    has_scans: bool,
}

impl History {
    fn of(drawn: &DrawnPlan, run: &SimulatedRun) -> Self {
        let mut writer = TableWriter::new(FILES.map(|_| Vec::new())).unwrap();
        for event in &run.events {
            writer.write(event).unwrap();
        }
        writer.flush().unwrap();
        let files = BTreeMap::from_iter(FILES.into_iter().zip(writer.writers()));
        let operations: Vec<OperationRow> = parse(files["ops.csv"]);
        // A later row of the same fault corrects its end.
        let faults = parse::<FaultRow>(files["faults.csv"]).into_iter();
        let faults = faults.filter(|fault| !fault.about.ends_with("not begun when the run ended"));
        let faults = faults.map(|fault| ((fault.name.clone(), fault.from_ns), fault));
        let faults = Vec::from_iter(BTreeMap::from_iter(faults).into_values());

        let plan = &drawn.plan;
        let load = match plan.workload.kind.as_str() {
            "trace" => nanoseconds(&run.figures.whole),
            _ => {
                let end = plan.end_of_arrivals().max(plan.warmup);
                plan.warmup.0.as_nanos() as u64..end.0.as_nanos() as u64
            }
        };
        let has_closing_reads = plan.end_of_arrivals() < plan.duration;
        let is_load = |row: &&OperationRow| {
            let is_closing =
                has_closing_reads && row.intended_ns >= plan.end_of_arrivals().0.as_nanos() as u64;
            ["load", "read-first"].contains(&&*row.purpose)
                && row.intended_ns >= load.start
                && !is_closing
        };
        let of_load = Vec::from_iter(operations.iter().filter(is_load));

        let of_faults = faults
            .iter()
            .flat_map(|fault| [fault.from_ns, fault.until_ns]);
        let spans = run.figures.spans().map(nanoseconds);
        let edges = of_faults.chain(spans.flat_map(|span| [span.start, span.end]));
        let edges = edges.chain([load.start, load.end]);

        let requests = requests(&of_load);
        let mut of_whole_run = outages(&requests);
        let replicas = Replicas::of(&parse(files["events.csv"]), &parse(files["upkeep.csv"]));
        of_whole_run.extend(replicas.convergence());
        let writes = Writes::of(&operations, run.facts.view);
        let reads = writes.as_ref().map(|writes| writes.judge(&of_load));
        of_whole_run.extend(reads.iter().flat_map(|reads| reads::by_age(reads)));
        // An append replaces nothing, and a user's protocol may read a key anywhere.
        if run.facts.collections.is_empty() && !plan.replication.is_protocol() {
            of_whole_run
                .extend(writes.and_then(|writes| replicas.lost_writes(&writes, load.start)));
        }
        Self {
            requests,
            reads,
            of_whole_run,
            edges: BTreeSet::from_iter(edges.map(|edge| edge.clamp(load.start, load.end)))
                .into_iter()
                .collect(),
            has_scans: run.facts.has_scans,
            faults,
            load,
        }
    }

    fn in_force(&self, at: u64) -> BTreeSet<&str> {
        let in_force =
            (self.faults.iter()).filter(|fault| (fault.from_ns..fault.until_ns).contains(&at));
        in_force.map(|fault| &*fault.name).collect()
    }

    /// Counts the figures of the times for which `contains` is true. Nothing is counted if there is no such time.
    fn figures(&self, contains: &dyn Fn(u64) -> bool) -> Vec<Counted> {
        let pieces = self.edges.windows(2).filter(|piece| contains(piece[0]));
        let length_s = pieces.map(|piece| piece[1] - piece[0]).sum::<u64>() as f64 / 1e9;
        if length_s == 0.0 {
            return Vec::new();
        }
        let due = || self.requests.iter().filter(|row| contains(row.intended_ns));
        let valid = due().filter(|row| row.status != "INVALID_ARGUMENT");
        let mut figures = vec![("availability", mean(valid.map(|row| is_served(row).into())))];

        if let Some(reads) = &self.reads {
            let within = reads.iter().filter(|read| contains(read.due_ns));
            figures.extend(reads::staleness(&Vec::from_iter(within)));
        }
        // The history does not say which reads make up one scan.
        if !self.has_scans {
            let served = self
                .requests
                .iter()
                .filter(|row| row.purpose == "load" && is_served(row));
            let in_time =
                served.filter(|row| row.returned_ns < self.load.end && contains(row.returned_ns));
            figures.push(("served_load", Some(in_time.count() as f64 / length_s)));
        }
        for (kind, mean_name, max_name) in [
            ("get", "latency_get_ok_mean_ms", "latency_get_ok_max_ms"),
            ("put", "latency_put_ok_mean_ms", "latency_put_ok_max_ms"),
        ] {
            let successes = due().filter(|row| row.kind == kind && row.outcome == "ok");
            let ms = Vec::from_iter(
                successes.map(|row| (row.returned_ns - row.intended_ns) as f64 / 1e6),
            );
            figures.push((mean_name, mean(ms.iter().copied())));
            figures.push((max_name, ms.into_iter().reduce(f64::max)));
        }
        figures
    }
}

/// Joins the rows of each operation on several keys. It succeeds only if all its keys do.
fn requests(rows: &[&OperationRow]) -> Vec<OperationRow> {
    let mut requests = BTreeMap::<&str, OperationRow>::new();
    for row in rows {
        let name = if row.part_of.is_empty() {
            &row.operation
        } else {
            &row.part_of
        };
        let request = requests.entry(name).or_insert_with(|| (*row).clone());
        request.returned_ns = request.returned_ns.max(row.returned_ns);
        if !is_served(row) && (is_served(request) || row.status != "INVALID_ARGUMENT") {
            request.outcome.clone_from(&row.outcome);
            request.status.clone_from(&row.status);
        }
    }
    requests.into_values().collect()
}

/// The times from when a client's operation that failed was due until the client's next success.
fn outages(requests: &[OperationRow]) -> Vec<Counted> {
    let mut ended = Vec::from_iter(requests.iter().filter(|row| row.status != "CANCELLED"));
    ended.sort_by_key(|row| (row.intended_ns, client_and_number(row)));
    let mut failing_since = BTreeMap::new();
    let mut ms = Vec::new();
    for row in ended {
        let (client, _) = client_and_number(row);
        if !is_served(row) {
            failing_since.entry(client).or_insert(row.intended_ns);
        } else if let Some(since) = failing_since.remove(client) {
            ms.push((row.returned_ns - since) as f64 / 1e6);
        }
    }
    vec![
        ("outage_mean_ms", mean(ms.iter().copied())),
        ("outage_max_ms", ms.into_iter().reduce(f64::max)),
    ]
}

fn client_and_number(row: &OperationRow) -> (&str, u64) {
    let (client, number) = row.operation.split_once('.').unwrap();
    (client, number.parse().unwrap())
}

fn is_served(row: &OperationRow) -> bool {
    row.outcome == "ok" || row.status == "NOT_APPLIED"
}

fn mean(values: impl Iterator<Item = f64>) -> Option<f64> {
    let values = Vec::from_iter(values);
    (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
}

fn nanoseconds(phase: &PhaseFigures) -> Range<u64> {
    (phase.from_s * 1e9).round() as u64..(phase.until_s * 1e9).round() as u64
}

fn parse<Row: for<'de> Deserialize<'de>>(text: &[u8]) -> Vec<Row> {
    let rows = csv::Reader::from_reader(text).into_deserialize();
    rows.map(Result::unwrap).collect()
}
