//! The chapters below the first screen of a run's report: which there are, what each tells, and which start folded.

use super::RunDetails;
use crate::overview::RunOverview;
use crate::pages::counterexample::Counterexample;
use crate::pages::{
    causes, explore, failures, figure, members, multi_key, nodes, plain, reads, section, sites,
};
use crate::theory;
use crate::values::RunValues;
use maud::{Markup, Render as _, html};
use tidemark_metrics::measured::Figures;
use tidemark_metrics::metric::ReportSection;
use tidemark_metrics::multi_key::ReadAnomaly;
use tidemark_stats::words::milliseconds;
use tidemark_verdict::Verdict;

/// A chapter of the report. It is left out if its body is empty.
struct Chapter {
    /// The `id` of the chapter. Links to stored reports rely on it, so it stays the same when the title changes.
    anchor: &'static str,
    title: &'static str,
    /// What a reader learns from the chapter, in one line.
    tells: &'static str,
    body: Markup,
}

/// Renders all chapters of a run's report. Those on what went wrong and why come first and are expanded. The others are collapsed, and
/// grouped under headings.
pub(super) fn of_run(overview: RunOverview<'_>, details: RunDetails<'_>) -> Markup {
    let RunOverview {
        figures, manifest, ..
    } = overview;
    let claims = Claims::of(overview.verdict, details.counterexample);
    let fractured_reads = Chapter {
        anchor: "causes-of-fractured-reads",
        title: "Why reads were fractured",
        tells: "A read is fractured if it returns one key from a write, but an older version for another key of that write.",
        body: multi_key::causes(figures, ReadAnomaly::Fractured, manifest),
    };
    let non_snapshot_reads = Chapter {
        anchor: "causes-of-non-snapshot-reads",
        title: "Why reads were not a causal snapshot",
        tells: "Such a read returns a write, but misses a write of another key on which the first one depends.",
        body: multi_key::causes(figures, ReadAnomaly::NonSnapshot, manifest),
    };
    let stale_reads = Chapter {
        anchor: "causes-of-stale-reads",
        title: "Why reads were stale",
        tells: "A read is stale if the replicas that answer it lack a completed write. This is what kept the write from them.",
        body: causes::section(figures, details.traces, manifest),
    };
    let failures = Chapter {
        anchor: "causes-of-failures",
        title: "Why operations failed",
        tells: "These operations did not succeed for their clients. A write among them may still have taken effect.",
        body: failures::section(figures, manifest),
    };
    html! {
        (claims.problems.open())
        (fractured_reads.open())
        (non_snapshot_reads.open())
        (stale_reads.open())
        (failures.open())
        (group("More on what the clients saw", &service(overview.values(), details)))
        (group("Which guarantees held", &guarantees(overview, claims.all_held)))
        (group("What happened inside the store", &internals(overview.values(), details)))
        (group("About this run", &circumstances(overview)))
    }
}

/// Renders the report's chapters for a measurement of replication lag that only reads from the store. `replay` is the command that repeats
/// the measurement.
pub(super) fn of_lag(verdict: &Verdict, replay: &str) -> Markup {
    let claims = Claims::of(verdict, &Counterexample::default());
    let again = Chapter {
        anchor: "measure-again",
        title: "Measure again",
        tells: "The command that repeats this measurement.",
        body: html! { pre { code { (replay) } } },
    };
    html! {
        (claims.problems.open())
        (group("About this measurement", &[claims.all_held, again]))
    }
}

/// The two chapters in which a report can list its goals and guarantees: one for problems, and one for when all held. At most one of them
/// has a body.
struct Claims {
    problems: Chapter,
    all_held: Chapter,
}

impl Claims {
    fn of(verdict: &Verdict, counterexample: &Counterexample) -> Self {
        let evidence = counterexample.markup();
        let has_problems = verdict.has_open_claims() || !evidence.0.is_empty();
        let list = verdict.markup_with(&evidence);
        Self {
            problems: Chapter {
                anchor: "claims",
                title: "What did not hold, or could not be judged",
                tells: "A goal is a bound that you set on a figure. A promise is a guarantee that the store's protocol declares.",
                body: html! { @if has_problems { (list) } },
            },
            all_held: Chapter {
                anchor: "claims",
                title: "Goals and promises",
                tells: "Each one that was checked, and the evidence that it held.",
                body: html! { @if !has_problems { (list) } },
            },
        }
    }
}

/// The chapters on what clients saw.
fn service(values: RunValues<'_>, details: RunDetails<'_>) -> Vec<Chapter> {
    let figures = values.figures;
    let plots = details.plots;
    let planned = plots.iter().filter(|plot| plot.is_planned());
    vec![
        Chapter {
            anchor: "plots",
            title: "The plan's plots",
            tells: "The plots that the plan asks for.",
            body: html! { @for plot in planned { (figure(plots, &plot.name, plot.caption())) } },
        },
        Chapter {
            anchor: "explore",
            title: "Explore",
            tells: "Plots over time in which you can zoom in, and look at a single key.",
            body: explore::section(figures, details.timeline),
        },
        Chapter {
            anchor: "stale-reads",
            title: "Stale reads",
            tells: "How many reads were stale in each phase of the run, and how far behind they were.",
            body: section::staleness(values, plots),
        },
        Chapter {
            anchor: "several-keys",
            title: "Several keys",
            tells: "How reads and writes of several keys fared in each phase, and how long they took.",
            body: multi_key::section(values),
        },
        Chapter {
            anchor: "availability",
            title: "Availability",
            tells: "How many operations succeeded in each phase, and how long clients went without service.",
            body: section::service(values, plots),
        },
        Chapter {
            anchor: "latency",
            title: "Latency",
            tells: "How long reads and writes took, from the typical to the slowest.",
            body: section::latency(values, plots),
        },
        Chapter {
            anchor: "visibility-of-writes",
            title: "Visibility of writes",
            tells: "How long a client must wait after a write until reads return it.",
            body: with_clock_error(figures, &section::freshness(values, plots)),
        },
        Chapter {
            anchor: "sites",
            title: "Sites and groups",
            tells: "What the clients in each site or group saw, and how fast writes reached the other sites.",
            body: sites::section(values),
        },
        Chapter {
            anchor: "sides-of-the-partition",
            title: "Sides of the partition",
            tells: "How many operations succeeded on each side while the network was split.",
            body: section::sides(values),
        },
        Chapter {
            anchor: "nodes",
            title: "Nodes",
            tells: "How many requests each node was sent, and how they ended.",
            body: nodes::section(figures),
        },
    ]
}

/// The chapters on the guarantees that the store kept or broke.
fn guarantees(overview: RunOverview<'_>, claims: Chapter) -> Vec<Chapter> {
    let values = overview.values();
    let figures = values.figures;
    vec![
        claims,
        Chapter {
            anchor: "theory",
            title: "Theory",
            tells: "Whether the figures match the values that the plan predicts from theory.",
            body: theory::chapter(&figures.oracles, &|oracle| {
                values.doubts.get(&oracle.metric)
            })
            .render(),
        },
        Chapter {
            anchor: "session-guarantees",
            title: "Session guarantees",
            tells: "Whether each client saw its own writes, and never went back in time.",
            body: reads::guarantees(values),
        },
        Chapter {
            anchor: "linearizability",
            title: "Linearizability",
            tells: "Whether each key behaved like a single copy, and how far it was from that.",
            body: reads::atomicity(values),
        },
        Chapter {
            anchor: "write-stability",
            title: "Write stability",
            tells: "Whether every later read returned an acknowledged write, and from when on.",
            body: reads::lifecycle(values),
        },
        Chapter {
            anchor: "anomalies",
            title: "Anomalies",
            tells: "Surprising answers, such as a value that disappeared or was never written.",
            body: plain::anomalies(values, overview.manifest),
        },
    ]
}

/// The chapters on the replicas, their repair and their cost.
fn internals(values: RunValues<'_>, details: RunDetails<'_>) -> Vec<Chapter> {
    let figures = values.figures;
    vec![
        Chapter {
            anchor: "convergence-and-lost-writes",
            title: "Convergence and lost writes",
            tells: "Whether the replicas agreed in the end, and whether they still held every write.",
            body: with_clock_error(figures, &section::aftermath(figures)),
        },
        Chapter {
            anchor: "replica-divergence",
            title: "Replica divergence",
            tells: "How often and for how long the replicas of a key disagreed.",
            body: with_clock_error(figures, &reads::divergence(values)),
        },
        Chapter {
            anchor: "siblings-and-clocks",
            title: "Siblings and clocks",
            tells: "How often concurrent writes left several versions of a key, and how large its clock grew.",
            body: section::versions(values, details.plots),
        },
        Chapter {
            anchor: "repair",
            title: "Repair",
            tells: "What brought outdated replicas up to date, and how long writes took to reach them.",
            body: with_clock_error(figures, &section::repairs(values)),
        },
        Chapter {
            anchor: "membership-changes",
            title: "Membership changes",
            tells: "How long nodes took to join or leave, and how much data moved.",
            body: members::section(figures),
        },
        Chapter {
            anchor: "failure-detection",
            title: "Failure detection",
            tells: "How fast nodes noticed a crash, and how long their false alarms lasted.",
            body: with_clock_error(figures, &section::detection(values)),
        },
        Chapter {
            anchor: "cost",
            title: "Cost",
            tells: "How many messages and bytes the store needed, and how evenly its nodes shared the work.",
            body: html! { (plain::table(values, ReportSection::Cost)) (plain::rates(values)) },
        },
    ]
}

/// The chapters on how the run was carried out.
fn circumstances(overview: RunOverview<'_>) -> Vec<Chapter> {
    let values = overview.values();
    let figures = values.figures;
    vec![
        Chapter {
            anchor: "faults",
            title: "Faults",
            tells: "When each fault was active, and how many messages and operations it hit.",
            body: section::faults(figures),
        },
        Chapter {
            anchor: "message-delays",
            title: "Message delays",
            tells: "How long messages between nodes took to arrive.",
            body: with_clock_error(figures, &section::legs(values)),
        },
        Chapter {
            anchor: "limitations",
            title: "Limitations",
            tells: "What the figures leave out, and how precise they are.",
            body: section::limits(values),
        },
        Chapter {
            anchor: "reproduce-this-run",
            title: "Reproduce this run",
            tells: "The command that repeats the run, and where its files are.",
            body: section::again(overview.manifest),
        },
        Chapter {
            anchor: "plan",
            title: "Plan",
            tells: "The file that describes the experiment, with all its settings.",
            body: section::plan(overview.manifest),
        },
    ]
}

/// Returns the chapter `body` with a note in front that says how far the nodes' clocks may be off. The note is left out if the body is
/// empty, or if no node had a clock of its own.
fn with_clock_error(figures: &Figures, body: &Markup) -> Markup {
    let bounds = figures.clocks.iter().map(|clock| clock.bound_ms);
    let bound = bounds.reduce(f64::max).filter(|_| !body.0.is_empty());
    html! {
        @if let Some(bound) = bound {
            p.note {
                "Clock error: times that nodes reported may be off by " (milliseconds(bound)) ", and times between two hosts by "
                (milliseconds(2.0 * bound)) "."
            }
        }
        (body)
    }
}

/// Renders chapters in collapsed form under one heading. The result is empty if all the chapters are empty.
fn group(heading: &str, chapters: &[Chapter]) -> Markup {
    html! {
        @if chapters.iter().any(Chapter::has_body) {
            h2.group { (heading) }
            @for chapter in chapters { (chapter.folded()) }
        }
    }
}

impl Chapter {
    fn has_body(&self) -> bool {
        !self.body.0.is_empty()
    }

    fn open(&self) -> Markup {
        html! {
            @if self.has_body() {
                section id=(self.anchor) {
                    h2 { (self.title) }
                    p.tells { (self.tells) }
                    (self.body)
                }
            }
        }
    }

    fn folded(&self) -> Markup {
        html! {
            @if self.has_body() {
                // Browsers unfold the element that a link leads into.
                details.chapter {
                    summary { h3 { (self.title) } " " span.tells { (self.tells) } }
                    section id=(self.anchor) { (self.body) }
                }
            }
        }
    }
}
