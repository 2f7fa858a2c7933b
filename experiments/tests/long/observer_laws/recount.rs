//! The law that a second count agrees. This file counts from the text of `ops.csv` and `faults.csv`, in the most direct way, and uses none
//! of the observer's code for it.

use super::Findings;
use super::plans::DrawnPlan;
use super::run::SimulatedRun;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use tidemark_history::{FILES, TableWriter};
use tidemark_metrics::judge::ConflictModel;
use tidemark_metrics::measured::PhaseFigures;

pub(super) fn check(drawn: &DrawnPlan, run: &SimulatedRun) -> Findings {
    let mut findings = Findings::default();
    let history = History::of(drawn, run);
    let mut compare = |phase: &str, contains: &dyn Fn(u64) -> bool| {
        for (figure, counted) in history.figures(contains) {
            let name = match phase {
                "" => figure.to_owned(),
                _ => format!("{figure} during {phase}"),
            };
            let reported = run.value(&name);
            // Histograms keep three digits.
            let agrees = match (counted, reported) {
                (Some(one), Some(other)) => (one - other).abs() <= 2e-3 * one + 1e-9,
                _ => counted == reported,
            };
            findings.require(agrees, figure, || {
                format!("{name}: counted {counted:?}, reported {reported:?}")
            });
        }
    };
    compare("", &|_| true);
    // An operation that begins after the load, such as the write that follows a late read, belongs to the phase of its last moment.
    let in_load = |at: u64| at.min(history.load.end - 1);
    compare("faults", &|at| !history.in_force(in_load(at)).is_empty());
    for phase in &run.figures.phases {
        // A phase is all the time between its ends in which the same faults are in force as at its start.
        let span = nanoseconds(phase);
        let faults = history.in_force(span.start);
        compare(&phase.name, &|at| {
            span.contains(&in_load(at)) && history.in_force(in_load(at)) == faults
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

struct History {
    /// The operations of the load. One on several keys stands once.
    requests: Vec<OperationRow>,
    /// For each read that could have been stale: its start, and whether it was. `None` if the history is too involved for this count.
    reads: Option<Vec<(u64, bool)>>,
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
                && row.invoked_ns >= load.start
                && !is_closing
        };
        let of_load = Vec::from_iter(operations.iter().filter(is_load));

        let of_faults = faults
            .iter()
            .flat_map(|fault| [fault.from_ns, fault.until_ns]);
        let spans = run.figures.spans().map(nanoseconds);
        let edges = of_faults.chain(spans.flat_map(|span| [span.start, span.end]));
        let edges = edges.chain([load.start, load.end]);
        Self {
            requests: requests(&of_load),
            reads: stale_reads(&operations, &of_load, run.facts.view),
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
    fn figures(&self, contains: &dyn Fn(u64) -> bool) -> Vec<(&'static str, Option<f64>)> {
        let pieces = self.edges.windows(2).filter(|piece| contains(piece[0]));
        let length_s = pieces.map(|piece| piece[1] - piece[0]).sum::<u64>() as f64 / 1e9;
        if length_s == 0.0 {
            return Vec::new();
        }
        let begun = || self.requests.iter().filter(|row| contains(row.invoked_ns));
        let valid = begun().filter(|row| row.status != "INVALID_ARGUMENT");
        let mut figures = vec![("availability", mean(valid.map(|row| is_served(row).into())))];

        if let Some(reads) = &self.reads {
            let within = reads.iter().filter(|(invoked, _)| contains(*invoked));
            figures.push((
                "stale",
                mean(within.map(|(_, is_stale)| (*is_stale).into())),
            ));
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
            let successes = begun().filter(|row| row.kind == kind && row.outcome == "ok");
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
        if !is_served(row) {
            request.outcome.clone_from(&row.outcome);
            request.status.clone_from(&row.status);
        }
    }
    requests.into_values().collect()
}

/// Compares each read with all writes of its key. `None` unless every write is a plain put that was acknowledged, because other writes
/// leave doubts that only the observer's own rules settle. So does a version that no client wrote.
fn stale_reads(
    all: &[OperationRow],
    of_load: &[&OperationRow],
    view: ConflictModel,
) -> Option<Vec<(u64, bool)>> {
    let writes = Vec::from_iter(all.iter().filter(|row| row.kind != "get"));
    let is_plain = |write: &&OperationRow| {
        write.kind == "put" && write.outcome == "ok" && write.context_from != write.operation
    };
    if !writes.iter().all(is_plain) {
        return None;
    }
    let by_name = BTreeMap::from_iter(all.iter().map(|row| (&*row.operation, row)));
    let mut versions = all.iter().flat_map(|row| row.versions.split_whitespace());
    if !versions.all(|version| by_name.contains_key(version)) {
        return None;
    }
    let mut reads = Vec::new();
    for read in of_load {
        let is_complete = |write: &&&OperationRow| write.key == read.key && precedes(write, read);
        let complete = Vec::from_iter(writes.iter().filter(is_complete));
        if read.kind != "get" || read.status != "OK" || complete.is_empty() {
            continue;
        }
        let returned = read.versions.split_whitespace();
        let is_stale = if view == ConflictModel::OneValue {
            let returned = Vec::from_iter(returned.map(|name| by_name[name]));
            (complete.iter()).any(|write| returned.iter().all(|version| precedes(version, write)))
        } else {
            let covered = with_ancestors(returned.collect(), &by_name);
            (complete.iter()).any(|write| !covered.contains(&*write.operation))
        };
        reads.push((read.invoked_ns, is_stale));
    }
    Some(reads)
}

/// These writes, and all that they have replaced: the versions in the replies from which their contexts came, and so on.
fn with_ancestors<'a>(
    mut open: Vec<&'a str>,
    by_name: &BTreeMap<&str, &'a OperationRow>,
) -> BTreeSet<&'a str> {
    let mut covered = BTreeSet::new();
    while let Some(write) = open.pop() {
        if covered.insert(write)
            && let Some(source) = by_name.get(&*by_name[write].context_from)
        {
            open.extend(source.versions.split_whitespace());
            open.extend((source.kind == "put").then_some(&*source.operation));
        }
    }
    covered
}

/// True if `first` returned before `second` began. At the same instant, only a client's own order counts.
fn precedes(first: &OperationRow, second: &OperationRow) -> bool {
    let [(first_client, first_number), (second_client, second_number)] =
        [first, second].map(|row| {
            let (client, number) = row.operation.split_once('.').unwrap();
            (client, number.parse::<u64>().unwrap())
        });
    let is_own_earlier = first_client == second_client && first_number < second_number;
    first.returned_ns < second.invoked_ns
        || first.returned_ns == second.invoked_ns && is_own_earlier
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
