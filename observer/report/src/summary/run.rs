//! The outline of a single run.

use crate::causes::Harm;
use crate::document::{Block, Document, Tone};
use crate::main_figures::main_figures_of_run;
use crate::outline::findings::{CellRuns, ShownValues, badness, of_damage};
use crate::outline::{KeptRows, NextStep, Outline, Verbosity};
use crate::overview::RunOverview;
use crate::pages::{nodes, sites};
use crate::table::{Row, Table};
use crate::{doubts, findings, losses, theory};
use std::collections::BTreeMap;
use tidemark_metrics::definition::{FigureDefinition, FigureName, Unit};
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::measured::PhaseFigures;
use tidemark_metrics::metric::multi_key::{FRACTURED, NON_SNAPSHOT};
use tidemark_metrics::sweep::words::{denominator, label, value};
use tidemark_metrics::sweep::{RunSummary, estimate};
use tidemark_stats::words::{count, none, percent};

/// What was asked of a run, beyond the goals and oracles that its figures have.
#[derive(Clone, Copy)]
pub struct RunQuestion<'a> {
    /// The names in the plan's `report`.
    pub report: &'a [String],
    /// The text of the run's `histograms.hlog`. Without it, figures that only a histogram has are missing.
    pub histograms: &'a str,
    /// False for a cluster that is still running, which has figures, but no report yet.
    pub has_report: bool,
    /// How much the summary shows.
    pub verbosity: Verbosity,
}

impl<'a> RunOverview<'a> {
    /// The summary of the run.
    #[must_use]
    pub fn outline(self, asked: RunQuestion<'_>) -> Outline<'a> {
        let figures = self.figures;
        let summary = doubts::summary(figures, asked.histograms, 1.0).unwrap_or_default();
        let runs = BTreeMap::from([(figures.run.seed, summary)]);
        let shown = self.shown_figures(asked, &runs);
        let mut outline = Outline::of_verdict(self.verdict);
        outline.question = match self.question {
            "" => figures.run.plan.clone(),
            question => question.to_owned(),
        };
        outline.runs = format!("{}, seed {}", findings::backend(figures), figures.run.seed);
        outline.setup = self.setup.brief(&self.manifest.changes);
        outline.cautions.clone_from(&self.setup.warnings);
        self.add_tables(&mut outline, &shown, &runs, asked);

        let run = CellRuns {
            label: "",
            runs: &runs,
            doubts: self.doubts,
        };
        for harm in [Harm::StaleReads, Harm::Failures] {
            outline.findings.extend(run.causes(harm, &shown));
        }
        outline.findings.extend(of_damage(&[run]));
        outline
            .findings
            .extend(losses::sentences(&figures.loss_episodes));
        outline.findings.extend(findings::duplicates(figures));
        let changes = figures.member_changes.iter();
        for change in changes.filter(|change| !change.is_complete) {
            let sentence = format!("The change “{}” did not complete.", change.name);
            outline.findings.push(sentence);
        }

        outline.appendix = theory::section(&figures.oracles, usize::MAX, &|oracle| {
            self.doubts.get(&oracle.metric)
        });
        if asked.has_report {
            outline
                .next_steps
                .push(NextStep::report(&self.manifest.folder));
        }
        if asked.verbosity == Verbosity::Whole {
            outline.appendix.append(self.details());
            outline
                .next_steps
                .push(NextStep::new("replay", &self.manifest.replay));
        }
        outline
            .next_steps
            .extend(self.explanations(run.needs_causes(Harm::StaleReads, &shown)));
        outline
    }

    /// The figures of `report` and of the goals, or else the main ones that the run has.
    fn shown_figures<'b>(
        self,
        asked: RunQuestion<'b>,
        runs: &BTreeMap<u64, RunSummary>,
    ) -> Vec<FigureDefinition<'b>>
    where
        'a: 'b,
    {
        let goals = self
            .figures
            .oracles
            .iter()
            .filter(|checked| checked.oracle.goal);
        let mut names = Vec::from_iter(asked.report.iter().map(String::as_str));
        names.extend(goals.map(|checked| checked.oracle.metric.as_str()));
        if names.is_empty() || asked.verbosity == Verbosity::Whole {
            let is_measured = |name: &&str| measured(name, runs).is_some();
            // Members join and leave for the sake of capacity.
            names.extend((!self.figures.member_changes.is_empty()).then_some("served_load"));
            names.extend(MAIN_FIGURES.into_iter().filter(is_measured));
            names.extend(LATENCIES.into_iter().find(is_measured));
        }
        let mut figures = Vec::new();
        for figure in names.into_iter().filter_map(FigureDefinition::named) {
            if !figures.contains(&figure) {
                figures.push(figure);
            }
        }
        figures
    }

    /// Adds a table with the `shown` figures of each phase and site, and one with the figures that have only one value.
    fn add_tables(
        self,
        outline: &mut Outline<'_>,
        shown: &[FigureDefinition<'_>],
        runs: &BTreeMap<u64, RunSummary>,
        asked: RunQuestion<'_>,
    ) {
        let scopes = self.scopes();
        let is_reported =
            |figure: &FigureDefinition<'_>| asked.report.iter().any(|name| name == figure.name);
        let has_goal = |figure: &FigureDefinition<'_>| {
            let mut oracles = self.figures.oracles.iter();
            oracles.any(|checked| checked.oracle.goal && checked.oracle.metric == figure.name)
        };

        // A goal on one phase is easier to understand beside the other phases. Its own value stands in the verdict.
        let mut columns: Vec<String> = Vec::new();
        let mut singles = Vec::new();
        for figure in shown {
            let name = FigureName::parse(figure.name);
            let name = if is_reported(figure) {
                name
            } else {
                name.without_phase()
            };
            let name = name.to_string();
            let has_parts = scopes.iter().any(|scope| scope.figure(&name).is_some());
            if has_parts && !columns.contains(&name) {
                columns.push(name);
            } else if !has_parts && (is_reported(figure) || !has_goal(figure)) {
                singles.push(*figure);
            }
        }

        let names_of =
            |scope: &Scope<'_>| Vec::from_iter(columns.iter().map(|name| scope.figure(name)));
        let mut rows = Vec::from_iter(
            scopes
                .iter()
                .map(|scope| (scope.label.as_str(), names_of(scope))),
        );
        rows.retain(|(_, names)| names.iter().any(Option::is_some));
        let badness_of = |name: &Option<String>| {
            let name = name.as_deref()?;
            let value = measured(name, runs)?.value?;
            Some(badness(
                &FigureDefinition::named(name)?,
                self.doubts.get(name),
                value,
            ))
        };
        let ranks = rows
            .iter()
            .map(|(_, names)| names.iter().map(badness_of).collect());
        let kept = KeptRows::of(&Vec::from_iter(ranks), asked.verbosity.most_rows(MAX_ROWS));
        let mut rows = kept.among(rows);
        rows.push(("whole run", columns.iter().cloned().map(Some).collect()));

        let mut values = ShownValues::default();
        if !columns.is_empty() {
            let heads = columns
                .iter()
                .filter_map(|name| FigureDefinition::named(name));
            let mut table = Table::new(
                [String::new()]
                    .into_iter()
                    .chain(heads.map(|figure| figure.about())),
                [],
            );
            for (label, names) in &rows {
                let texts = names.iter().map(|name| {
                    match name.as_deref().and_then(FigureDefinition::named) {
                        Some(figure) => self.text_of(figure, runs, &mut values),
                        None => String::new(),
                    }
                });
                table.rows.push(Row::named(label, texts));
            }
            outline.tables.push(table);
        }
        if !singles.is_empty() {
            let mut table = Table::new(["", "whole run"], []);
            for figure in &singles {
                table.rows.push(Row::named(
                    &figure.about(),
                    [self.text_of(*figure, runs, &mut values)],
                ));
            }
            outline.tables.push(table);
        }
        outline.legend.extend(kept.remark());
        outline.legend.extend(values.legend());
        for figure in shown
            .iter()
            .filter(|figure| is_reported(figure) && measured(figure.name, runs).is_none())
        {
            let reason = self
                .figures
                .missing(figure.name)
                .map_or_else(String::new, |reason| format!(": {reason}"));
            outline.legend.push(format!(
                "The run has no value for {}{reason}.",
                label(figure)
            ));
        }
    }

    /// The text of one value in a table.
    fn text_of<'b>(
        self,
        figure: FigureDefinition<'b>,
        runs: &BTreeMap<u64, RunSummary>,
        values: &mut ShownValues<'b>,
    ) -> String
    where
        'a: 'b,
    {
        let Some(found) = measured(figure.name, runs) else {
            return none();
        };
        let doubt = self.doubts.get(figure.name);
        let found = doubt.map_or_else(|| found.clone(), |doubt| doubt.shown(&found));
        let text = match found.value {
            // With only a few observations, a percentage would suggest a precision that is not there.
            Some(share)
                if figure.unit == Unit::Share && found.count > 0 && figure.is_thin(found.count) =>
            {
                let events = (share * found.count as f64).round() as u64;
                format!("{} of {}", count(events), count(found.count))
            }
            Some(share) if figure.unit == Unit::Share => percent(share) + &denominator(&found),
            Some(_) | None => value(&found),
        };
        values.show(figure, doubt, text)
    }

    /// The parts of the run that get a row: its phases if it has several, the spans that its plan names, and its sites and groups.
    fn scopes(self) -> Vec<Scope<'a>> {
        let figures = self.figures;
        let phases = figures.phases.iter().filter(|_| figures.phases.len() > 1);
        let of_phase = |phase: &'a PhaseFigures| Scope {
            label: if phase.name == "quiet" && !phase.fault {
                "before the faults".to_owned()
            } else if figures.windows.contains(phase) {
                // A span that the plan has named overlaps the phases, whose rows include its operations.
                format!("{} (also counted above)", phase.label())
            } else {
                phase.label()
            },
            site: None,
            phase: Some(&phase.name),
        };
        let of_site = |site| Scope {
            label: format!("clients in {site}"),
            site: Some(site),
            phase: None,
        };
        let spans = phases.chain(&figures.windows).map(of_phase);
        spans
            .chain(sites::names(figures).into_iter().map(of_site))
            .collect()
    }

    /// What `--verbose` adds.
    fn details(self) -> Document<'a> {
        let figures = self.figures;
        let main_figures = main_figures_of_run(figures, self.doubts, self.setup.is_closed_loop);
        let mut document = Document::from_iter([
            Block::Setup(self.setup.rows()),
            Block::MainFigures(main_figures),
        ]);
        let requests = figures.nodes_of_other_store();
        if !requests.is_empty() {
            document.add(Block::Table(nodes::requests(&requests)));
        }
        document.say(Tone::Plain, sites::remote(self.values()));
        document.say(Tone::Problem, findings::holes(figures));
        document.say(Tone::Note, findings::notes(figures));
        document.say(Tone::Note, self.notes);
        document.add(Block::Claims(self.verdict));
        document
    }

    /// Commands that explain a stale read, if `shows_staleness`, and a fractured read. Each read has the most frequent cause.
    fn explanations(self, shows_staleness: bool) -> Vec<NextStep> {
        let causes = self.figures.causes.known().filter(|_| shows_staleness);
        let mut reads = Vec::from_iter(causes.and_then(|causes| causes.typical_read()));
        let mut anomalies =
            (self.figures.multi_key.iter()).flat_map(|multi_key| &multi_key.anomalies);
        let anomaly = anomalies.find_map(|anomaly| anomaly.causes.first());
        reads.extend(anomaly.map(|cause| cause.example.missed.read));
        reads.dedup();
        let step = |read| NextStep::new("explain", self.manifest.why(read));
        reads.into_iter().map(step).collect()
    }
}

/// A part of a run: one phase, or the clients of one site or group.
struct Scope<'a> {
    label: String,
    site: Option<&'a str>,
    phase: Option<&'a str>,
}

impl Scope<'_> {
    /// The name of the figure called `name` within this part. `None` if it is not computed for such parts, or is already limited to one.
    fn figure(&self, name: &str) -> Option<String> {
        let whole = FigureDefinition::named(name)?;
        let has_part = if self.phase.is_some() {
            whole.has_phases()
        } else {
            whole.has_sites() && whole.phase().is_none()
        };
        let name = FigureName::parse(name);
        let part = FigureName {
            site: self.site.or(name.site),
            phase: self.phase,
            ..name
        };
        has_part.then(|| part.to_string())
    }
}

/// The figure with this name in the only run; `None` if it has no value.
fn measured(name: &str, runs: &BTreeMap<u64, RunSummary>) -> Option<Estimate> {
    let figure = FigureDefinition::named(name)?;
    // The run's own value is the one in `summary.csv`. Only a percentile of several phases must come from the histograms.
    let pooled = estimate(&figure, runs);
    let (own, _) = runs.values().next()?.value(&figure);
    Some(Estimate {
        value: Some(own.or(pooled.value)?),
        ..pooled
    })
}

/// What a summary shows if the plan asks for nothing, with the first of [`LATENCIES`] that the run has.
const MAIN_FIGURES: [&str; 4] = [FRACTURED, NON_SNAPSHOT, "stale", "availability"];
const LATENCIES: [&str; 2] = ["latency_get_ok_p99_ms", "latency_put_ok_p99_ms"];
const MAX_ROWS: usize = 8;

#[cfg(test)]
mod tests {
    use crate::style::{COLUMNS, ColourMode};
    use crate::testing::text;
    use tidemark_metrics::measured::MaybeMeasured;
    use tidemark_test_support::figures as sample;

    /// If this fails, a run with many faults or long names scrolls its answer off the screen.
    #[test]
    fn it_keeps_its_size_whatever_the_run() {
        let mut figures = sample::figures();
        let mut long = figures.phases[1].clone();
        long.name = "a fault with a name that goes on and on and on and on".to_owned();
        figures.phases.extend(std::iter::repeat_n(long, 30));
        let fault = figures.faults[0].clone();
        figures.faults.extend(std::iter::repeat_n(fault, 30));
        for fault in &mut figures.faults {
            fault.vacuous = MaybeMeasured::Known(true);
        }
        let text = text(
            &figures,
            "How stale?",
            &sample::manifest(),
            ColourMode::Plain,
        );
        assert!(text.lines().count() <= 30, "{text}");
        assert!(
            text.lines().all(|line| line.chars().count() <= COLUMNS),
            "{text}"
        );
        assert!(text.contains("--verbose shows 25 more rows"), "{text}");
    }

    /// If this fails, a log file gets escape codes, or a terminal gets no colours.
    #[test]
    fn colour_comes_only_when_asked_for() {
        let figures = sample::figures();
        let manifest = sample::manifest();
        assert!(text(&figures, "", &manifest, ColourMode::Colour).contains('\u{1b}'));
        assert!(!text(&figures, "", &manifest, ColourMode::Plain).contains('\u{1b}'));
    }
}
