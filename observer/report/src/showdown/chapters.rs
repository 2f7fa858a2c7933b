//! The text of the summary and the report of a *showdown*, which compares several systems under the same faults.

use super::{Cell, FIGURES, NOT_POSSIBLE, PresetDifferences, Showdown, SystemRow, grid};
use crate::document::{Block, Chapter, Document, Tone};
use crate::table::{self, Row, RowKind, Table};
use tidemark_history::manifest::Manifest;
use tidemark_metrics::oracle::Verdict;
use tidemark_stats::words::counted;

/// What the links of a Markdown report lead to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkTargets {
    /// Links lead to the reports of the runs, which must be stored beside the Markdown file.
    Runs,
    /// Links lead to sections of the report itself, so that it works without any other file.
    Sections,
}

/// Renders the chapters of a *showdown*, which compares several systems under the same faults. It also knows where their links lead.
#[derive(Clone, Copy)]
pub(crate) struct Chapters<'a> {
    pub(crate) showdown: &'a Showdown,
    pub(crate) links: LinkTargets,
}

impl Chapters<'_> {
    /// The first paragraphs of the report: which systems had no stale reads or lost writes, and how many claims held and failed.
    pub(crate) fn opening(self) -> Document<'static> {
        let mut document = Document::default();
        document.say(Tone::Answer, [clean_systems(self.showdown)]);
        document.say(Tone::Plain, verdicts(self.showdown));
        document
    }

    /// All chapters of the report.
    pub(crate) fn all(
        self,
        departures: &PresetDifferences,
        manifest: &Manifest,
    ) -> Vec<Chapter<'static>> {
        vec![
            Chapter::new("Matrix", self.matrix()),
            Chapter::new("Claims", self.claims()),
            Chapter::new("Conditions", self.conditions()),
            Chapter::new(
                "Where presets depart from their originals",
                self.departures(departures),
            ),
            Chapter::new("Counts and intervals", self.details()),
            Chapter::of_replay("Reproduce this showdown", manifest),
        ]
    }

    pub(crate) fn matrix(self) -> Document<'static> {
        let showdown = self.showdown;
        let heads = showdown.faults.iter().map(|fault| fault.name);
        let rows = showdown.systems.iter().flat_map(|system| self.rows(system));
        let table = Table::new(std::iter::once("").chain(heads), rows);
        let mut document = Document::from_iter([Block::Html {
            markup: grid::overview(showdown),
            substitute: Document::from_iter([Block::Table(table)]),
        }]);
        document.say(Tone::Plain, &showdown.notes);
        document.say(Tone::Note, [BACKENDS, MEANINGS]);
        document
    }

    /// Each claim with its verdict, the reason, a run that shows it, and its figures.
    pub(crate) fn claims(self) -> Document<'static> {
        let mut document = Document::default();
        for claim in &self.showdown.claims {
            document.add(Block::Heading(format!(
                "{}: {}",
                claim.outcome(),
                claim.text
            )));
            document.say(Tone::Plain, [&claim.reason]);
            if let Some(run) = &claim.witness {
                let text = format!("Shown by {}", run.name);
                if self.links == LinkTargets::Runs {
                    let path = run.report.clone();
                    document.add(Block::Link { text, path });
                } else {
                    document.say(Tone::Plain, [text + ":"]);
                    document.add(Block::Command(run.replay.clone()));
                }
            }
            document.add(Block::Table(claim.table.clone()));
        }
        document
    }

    pub(crate) fn conditions(self) -> Document<'static> {
        let faults = self.showdown.faults.iter();
        let faults = faults.map(|fault| format!("{}: {}", fault.name, fault.about));
        let mut document = Document::default();
        document.say(Tone::Plain, [&self.showdown.conditions]);
        document.add(Block::List(faults.collect()));
        document
    }

    /// For each preset, how it differs from the real system that it imitates.
    fn departures(self, departures: &PresetDifferences) -> Document<'static> {
        let mut document = Document::default();
        for system in &self.showdown.systems {
            if let Some(items) = departures
                .get(system.name)
                .filter(|items| !items.is_empty())
            {
                document.add(Block::Heading(format!("The preset {}", system.name)));
                document.add(Block::List(items.clone()));
            }
        }
        document
    }

    /// For each system and fault, all figures with their intervals and counts, and the command that repeats the runs.
    fn details(self) -> Document<'static> {
        let mut document = Document::default();
        document.say(Tone::Note, [INTERVALS]);
        for system in &self.showdown.systems {
            let cells = self.showdown.faults.iter().zip(&system.cells);
            let rows = cells.map(|(fault, cell)| match cell {
                Some(cell) => Row::named(
                    fault.label,
                    cell.figures.iter().map(|figure| figure.in_full()),
                ),
                None => Row::named(fault.label, [NOT_POSSIBLE.to_owned()]),
            });
            let heads = std::iter::once("").chain(FIGURES.map(|(_, short)| short));
            let replays = Vec::from_iter(
                system
                    .cells
                    .iter()
                    .flatten()
                    .map(|cell| cell.replay.as_str()),
            );

            document.add(Block::Heading(system.name.to_owned()));
            document.say(
                Tone::Note,
                [format!("{}; {}.", system.about, system.place())],
            );
            document.add(Block::Table(Table::new(heads, rows)));
            document.add(Block::Command(replays.join("\n")));
        }
        document.add(Block::only_on_page(grid::runs(self.showdown)));
        document
    }

    /// The table rows of one system: a title row with its name, and a row for each figure. The row for siblings is left out if the system
    /// never returned any.
    fn rows(self, system: &SystemRow) -> Vec<Row> {
        let remarks = system.cells.iter().map(|cell| match cell {
            Some(_) => String::new(),
            None => NOT_POSSIBLE.to_owned(),
        });
        let name = format!("{} ({})", system.name, system.backend);
        let mut rows = vec![Row {
            kind: RowKind::Title,
            ..Row::named(&name, remarks)
        }];
        for (index, (metric, short)) in FIGURES.into_iter().enumerate() {
            let mut cells = system.cells.iter().flatten();
            if metric == "siblings" && !cells.any(|cell| cell.figures[index].is_seen()) {
                continue;
            }
            let value = |cell: &Cell| table::Cell {
                link: (index == 0).then(|| match self.links {
                    LinkTargets::Runs => cell.first_report().to_owned(),
                    LinkTargets::Sections => format!("#{}", system.name),
                }),
                ..table::Cell::from(cell.figures[index].brief())
            };
            let cells = system.cells.iter();
            let values = cells.map(|cell| cell.as_ref().map(value).unwrap_or_default());
            rows.push(Row {
                depth: 1,
                ..Row::named(short, values)
            });
        }
        rows
    }
}

/// Says how many claims held and failed. `None` without claims.
fn verdicts(showdown: &Showdown) -> Option<String> {
    let verdicts = [Verdict::Holds, Verdict::Fails, Verdict::Unknown];
    let verdicts = verdicts.into_iter().filter_map(|verdict| {
        let claims = showdown.claims.iter();
        let claims: Vec<_> = claims.filter(|claim| claim.verdict == verdict).collect();
        Some(format!("{} {}", claims.len(), claims.first()?.outcome()))
    });
    (!showdown.claims.is_empty()).then(|| {
        format!(
            "{} tested, on Tidemark's models and not on the originals' code: {}.",
            counted(showdown.claims.len() as u64, "claims"),
            verdicts.collect::<Vec<_>>().join(", ")
        )
    })
}

/// Names the systems that had no stale read and lost no write.
fn clean_systems(showdown: &Showdown) -> String {
    let is_clean = |cell: &Cell| {
        let [_, stale, lost, ..] = &cell.figures;
        [stale, lost].map(|figure| figure.estimate.value) == [Some(0.0); 2]
    };
    let systems = showdown.systems.iter();
    let clean = systems.filter(|system| system.cells.iter().flatten().all(is_clean));
    let clean: Vec<_> = clean.map(|system| qualified(showdown, system)).collect();
    match clean.as_slice() {
        [] => "No system was free of both stale reads and lost writes.".to_owned(),
        names => format!(
            "In {}, {} of {} had no stale read and lost no write: {}.",
            counted(showdown.faults.len() as u64, "conditions"),
            names.len(),
            counted(showdown.systems.len() as u64, "systems"),
            names.join(", ")
        ),
    }
}

/// A system's name. It says if the system was only simulated, and under which conditions it was not tested.
fn qualified(showdown: &Showdown, system: &SystemRow) -> String {
    let name = if system.is_simulated() {
        format!("the model of {}", system.name)
    } else {
        system.name.to_owned()
    };
    let cells = showdown.faults.iter().zip(&system.cells);
    let spared = cells.filter(|(_, cell)| cell.is_none());
    let spared: Vec<_> = spared.map(|(fault, _)| fault.label).collect();
    match spared.as_slice() {
        [] => name,
        labels => format!("{name} (not tested: {})", labels.join(", ")),
    }
}

const INTERVALS: &str = "Shares are means over seeds, and percentiles are taken over all seeds together. Brackets hold 95% intervals over \
    seeds; there are none if all seeds agree. Counts are sums over seeds.";
const MEANINGS: &str = "“available” is the share of operations that succeeded, and “stale” the share of reads that missed a write which had \
    completed before they started. “lost” is the share of acknowledged writes that no node holds at the end, and that no later write \
    replaced. “siblings” is the share of reads that returned several concurrent versions. A p99 is the latency of successful operations; a \
    write includes the read before it. “~” marks a p99 that is too uncertain to compare: its 95% interval spans over a factor of four. \
    ≥ marks a lower bound, ≤ an upper one, and ≈ a value that may be too low or too high; the cell's report says why. \
    “not possible” means not run: the showdown gives no real store a wrong clock, because that does not work with all of them.";
const BACKENDS: &str = "Presets model the originals with Tidemark's own strategies; they do not run the originals' code. \
    Simulated latencies include only the network. Real ones also include the disks and the load of the machine.";
