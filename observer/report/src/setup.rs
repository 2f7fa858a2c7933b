//! What was run: the store, the load, the network and the faults, as labelled lines for the terminal and for a page.

use crate::style::{ColourMode, DIM, hanging};
use crate::terms::linked;
use maud::{Markup, Render, html};
use tidemark_metrics::measured::Figures;
use tidemark_stats::words::{SPACE, seconds};

/// The set-up of one run in words. Each part is a list of phrases, so that a sweep can tell which of them vary.
///
/// An empty part is not known or does not apply, and is not shown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Setup {
    /// The nodes and how they replicate, with N, R and W.
    pub store: Vec<String>,
    /// What the letters N, R and W in `store` mean.
    pub quorum_legend: String,
    /// The mechanisms that repair replicas; an empty list means that nothing is repaired. `None` if the store repairs in its own ways,
    /// which the set-up does not describe.
    pub repair: Option<Vec<String>>,
    /// How many operations the clients send, and when.
    pub load: Vec<String>,
    /// True if each client waits for its answer. The throughput is then a result of the run, and not a setting.
    pub is_closed_loop: bool,
    /// What the clients' operations are like: their keys, their share of reads, and the nodes that they go to.
    pub workload: Vec<String>,
    /// A phrase that explains why the figures count more or fewer operations than the load's rate suggests.
    pub operation_count: String,
    /// The network conditions outside faults, one rule each.
    pub network: Vec<String>,
    /// One phrase for each fault, with its times.
    pub faults: Vec<String>,
    /// Warnings that the set-up may not be what the user intends. The report of a single run lists them with the run's problems.
    pub warnings: Vec<String>,
}

/// One part of a set-up, such as the store, with the lines that describe it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SetupRow {
    pub(crate) label: &'static str,
    pub(crate) lines: Vec<String>,
}

impl Setup {
    /// The set-up of a run whose plan is not at hand. The figures know only its faults.
    #[must_use]
    pub fn of_figures(figures: &Figures) -> Self {
        let faults = figures.faults.iter().map(|fault| {
            let from = seconds(fault.from_s);
            // A fault that was never ended by hand lasts until the load ends.
            let until = seconds(fault.until_s.min(figures.run.until_s).max(fault.from_s));
            format!("from {from} to {until}: {}", fault.name)
        });
        Self {
            faults: faults.collect(),
            ..Self::default()
        }
    }

    /// False for the empty set-up of a cell or a result that no plan describes.
    pub(crate) fn is_known(&self) -> bool {
        *self != Self::default()
    }

    /// The store and the repair that `all` set-ups have in common, and the faults of the last, because the first is often a control
    /// without any effect. A fault that others lack is marked, or left out if they have fewer faults.
    pub(crate) fn shared(all: &[&Self]) -> Self {
        let Some((first, last)) = all.first().zip(all.last()) else {
            return Self::default();
        };
        let mut store = first.store.clone();
        store.retain(|phrase| all.iter().all(|other| other.store.contains(phrase)));
        let has_same_repair = all.iter().all(|other| other.repair == first.repair);
        let marked = |fault: &String| {
            let is_shared = all.iter().all(|other| other.faults.contains(fault));
            let is_varied = all
                .iter()
                .all(|other| other.faults.len() == last.faults.len());
            (is_shared || is_varied)
                .then(|| format!("{fault}{}", if is_shared { "" } else { VARIED }))
        };
        Self {
            store,
            repair: first.repair.clone().filter(|_| has_same_repair),
            faults: last.faults.iter().filter_map(marked).collect(),
            ..Self::default()
        }
    }

    /// The set-up of a summary: the store in one line, what the user has changed, and the faults.
    pub(crate) fn brief(&self, changes: &[String]) -> Vec<String> {
        let repair = self.repair.as_deref().map(|mechanisms| match mechanisms {
            [] => "no repair".to_owned(),
            _ => mechanisms.join(", "),
        });
        let mut store = vec![self.store.join(", ")];
        store.extend(repair);
        let mut lines = vec![store.join("; ")];
        // A line does not break between a key and its value.
        lines.extend(
            changes
                .iter()
                .map(|line| line.replace(" = ", &format!("{SPACE}={SPACE}"))),
        );
        lines.push(shortened(&self.faults).join("; "));
        lines.retain(|line| !line.is_empty());
        lines
    }

    /// The parts that have something to show, in the order in which they are shown.
    pub(crate) fn rows(&self) -> Vec<SetupRow> {
        let mut store = vec![self.store.join(", ")];
        if !self.quorum_legend.is_empty() {
            store.push(format!("({})", self.quorum_legend));
        }
        let mut faults = shortened(&self.faults);
        if faults.is_empty() && !self.store.is_empty() {
            faults.push("none".to_owned());
        }
        let repair = self
            .repair
            .as_ref()
            .map(|mechanisms| match &mechanisms[..] {
                [] => "none".to_owned(),
                _ => mechanisms.join(", "),
            });
        let row = SetupRow::without_empty_lines;
        let mut rows = vec![
            row("store", store),
            row("repair", Vec::from_iter(repair)),
            row(
                "load",
                vec![
                    self.load.join(", "),
                    self.workload.join("; "),
                    self.operation_count.clone(),
                ],
            ),
            row("network", shortened(&self.network)),
            row("faults", faults),
        ];
        rows.retain(|row| !row.lines.is_empty());
        rows
    }
}

impl SetupRow {
    /// A row with those of the lines that are not empty.
    pub(crate) fn without_empty_lines(label: &'static str, mut lines: Vec<String>) -> Self {
        lines.retain(|line| !line.is_empty());
        Self { label, lines }
    }

    /// The row for the terminal: its label, and its lines one below the other.
    pub(crate) fn terminal_lines(&self, style: ColourMode) -> Vec<String> {
        let wrapped = self.lines.iter().flat_map(|line| hanging(line, INDENT));
        let lines = wrapped.enumerate().map(|(index, line)| {
            let label = if index == 0 { self.label } else { "" };
            style.paint(DIM, &format!("{:INDENT$}", format!("  {label}"))) + &line
        });
        lines.collect()
    }
}

impl Render for SetupRow {
    fn render(&self) -> Markup {
        html! {
            div {
                dt { (self.label) }
                dd { @for line in &self.lines { div { (linked(line)) } } }
            }
        }
    }
}

/// The first few of these lines, and one that counts the others.
fn shortened(lines: &[String]) -> Vec<String> {
    if lines.len() <= MAX_LINES {
        return lines.to_vec();
    }
    let (shown, others) = lines.split_at(MAX_LINES - 1);
    let rest = format!("and {} more, which the report lists", others.len());
    shown.iter().cloned().chain([rest]).collect()
}

/// What follows a phrase that only some cells of a sweep have.
pub(crate) const VARIED: &str = " (varied)";
/// The column of the terminal at which the text beside a label begins.
const INDENT: usize = 11;
/// How many lines the faults, or the rules of the network, may take.
const MAX_LINES: usize = 5;
