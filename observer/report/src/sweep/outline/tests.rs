//! Tests of a sweep's outline, on sweeps whose figures can be worked out by hand.

use crate::claims;
use crate::outline::{Outline, Verbosity};
use crate::style::{COLUMNS, ColourMode};
use crate::sweep::{PlanSummary, SweepOverview};
use tidemark_metrics::oracle::Oracle;
use tidemark_metrics::sweep::{Axis, Cell, RunSummary, RunsByCell, SweepFacts, SweepFigures};
use tidemark_test_support::output::spaced;
use tidemark_test_support::{figures as sample, sweeps};

/// Returns what `inspect` finds in the outline of a sweep.
fn inspect<T>(
    mut figures: SweepFigures,
    samples: &RunsByCell,
    inspect: impl Fn(&Outline<'_>) -> T,
) -> T {
    let preface = PlanSummary {
        verdict: claims::of_sweep(&mut figures, Vec::new(), &[], &[]),
        ..PlanSummary::default()
    };
    let overview = SweepOverview {
        figures: &figures,
        samples,
        preface: &preface,
        manifest: &sample::manifest(),
    };
    inspect(&overview.outline(Verbosity::Brief))
}

fn text(facts: SweepFacts, samples: &RunsByCell) -> String {
    let text = inspect(SweepFigures::new(facts, samples), samples, |outline| {
        outline.text(ColourMode::Plain)
    });
    assert!(
        text.lines().all(|line| line.chars().count() <= COLUMNS),
        "{text}"
    );
    spaced(&text)
}

/// A sweep about stale reads, whose axes `a`, `b` and so on have these numbers of cases.
fn with_axes(sizes: &[usize]) -> SweepFacts {
    let mut facts = sweeps::facts();
    facts.report = vec!["stale".to_owned()];
    facts.axes.clear();
    let mut all_cases = vec![Vec::new()];
    for (name, size) in ('a'..).zip(sizes) {
        let cases = (0..*size).map(|case| format!("{name}{case}")).collect();
        facts.axes.push(Axis {
            name: name.into(),
            cases,
        });
        let extended = |cases: &Vec<usize>| {
            Vec::from_iter((0..*size).map(|case| [&cases[..], &[case]].concat()))
        };
        all_cases = all_cases.iter().flat_map(extended).collect();
    }
    let cell = |cases: Vec<usize>| {
        let names = facts
            .axes
            .iter()
            .zip(&cases)
            .map(|(axis, case)| axis.cases[*case].as_str());
        let label = Vec::from_iter(names).join(" · ");
        Cell {
            slug: label.clone(),
            label,
            cases,
        }
    };
    facts.cells = all_cases.into_iter().map(cell).collect();
    facts
}

/// If this fails, a figure that the user asked for is missing without a word, or one that nobody asked for is shown.
#[test]
fn it_shows_exactly_the_figures_of_the_report_and_the_goals() {
    let mut facts = sweeps::facts();
    facts.report = ["lost_writes", "fresh_at_50ms", "availability"]
        .map(str::to_owned)
        .into();
    facts.oracles = vec![Oracle {
        metric: "stale".to_owned(),
        at_most: Some(0.9),
        goal: true,
        ..Oracle::default()
    }];
    let text = text(facts, &sweeps::samples());
    for part in [
        "lost acknowledged",
        "availability",
        "stale reads",
        "No run has a value for fresh at 50ms.",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(!text.contains("latency"), "{text}");
}

/// If this fails, a mark compares the wrong cells, or a difference between single runs looks like a finding.
#[test]
fn a_grid_marks_significant_differences_only() {
    let mut samples = Vec::from([0.02, 0.02, 0.08, 0.04].map(sweeps::steady));
    let said = text(with_axes(&[2, 2]), &samples);
    assert!(
        said.contains("b0 b1 a0 2% 2% a1 8% ▲ 4% ▼ ▲ ▼: significantly"),
        "{said}"
    );

    let mut facts = with_axes(&[2, 2]);
    facts.seeds.truncate(1);
    for runs in &mut samples {
        runs.retain(|seed, _| *seed == 1);
    }
    let said = text(facts, &samples);
    assert!(
        said.contains("One seed cannot tell") && !said.contains(['▲', '▼']),
        "{said}"
    );
}

/// If this fails, the worst cell of a large sweep is cut off, or a further axis seems to do nothing.
#[test]
fn a_large_sweep_keeps_its_worst_cell() {
    let mut samples = vec![sweeps::steady(0.01); 60];
    samples[58] = sweeps::steady(0.5);
    let said = text(with_axes(&[60]), &samples);
    assert!(
        said.contains("a58 50.0% ▲") && !said.contains("a57"),
        "{said}"
    );

    let said = text(with_axes(&[4, 5, 3]), &samples);
    for part in [
        "with c1 50.0% ▲",
        "“c1” changes stale reads most in “a3 · b4”: from 1% to 50.0%.",
        "“c2” makes no significant difference to stale reads.",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
}

/// If this fails, a cell is given the cause of another, or a rare cause passes for the main one.
#[test]
fn each_cell_has_the_main_causes_of_its_stale_reads() {
    let cell = |stale, fallback: f64| {
        let values = [
            ("stale", stale),
            ("cause_fallback", fallback),
            ("cause_in_flight", 1.0 - fallback),
        ];
        (1..=3)
            .map(|seed| (seed, RunSummary::made(&values, &[])))
            .collect()
    };
    let said = text(
        with_axes(&[3]),
        &vec![cell(0.01, 0.1), cell(0.05, 0.9), cell(0.02, 0.4)],
    );
    for part in [
        "a0 1% write in flight a1 5% ▲ stand-in answered a2 2% ▲ write in flight, stand-in answered",
        "In “a1”, 27,000 of 30,000 stale reads happened because a stand-in for a replica answered, and lacked the write.",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
}

/// If this fails, a figure of one phase is explained by what happened in another.
#[test]
fn causes_are_counted_where_the_figure_is() {
    let mut facts = with_axes(&[1]);
    facts.report = vec!["stale during after cut".to_owned()];
    let values = [
        ("stale", 0.5),
        ("cause_fallback", 1.0),
        ("stale during after cut", 0.1),
        ("cause_down during after cut", 1.0),
    ];
    let runs = (1..=3).map(|seed| (seed, RunSummary::made(&values, &[])));
    let said = text(facts, &vec![runs.collect()]);
    assert!(
        said.contains("stale reads after the end of “cut” happened because the replica was down"),
        "{said}"
    );
    assert!(!said.contains("stand-in"), "{said}");
}

/// If this fails, lost data goes unnoticed because nobody asked about it.
#[test]
fn lost_writes_are_named_without_being_asked_for() {
    let cell = |lost| {
        (1..=3)
            .map(|seed| {
                (
                    seed,
                    RunSummary::made(&[("stale", 0.0), ("lost_writes", lost)], &[]),
                )
            })
            .collect()
    };
    let said = text(with_axes(&[2]), &vec![cell(0.0), cell(0.001)]);
    assert!(
        said.contains("In “a1”, 30 of 30,000 acknowledged writes were lost."),
        "{said}"
    );
    assert!(!text(with_axes(&[2]), &vec![cell(0.0); 2]).contains("lost"));
}

/// If this fails, a choice is recommended although it misses a goal or is dearer than needed, or its worst condition has no name.
#[test]
fn the_best_choices_that_meet_every_goal_are_named() {
    let said = |goals: &[(&str, Option<f64>, Option<f64>)]| {
        let goals = goals.iter().map(|(metric, at_least, at_most)| Oracle {
            metric: (*metric).to_owned(),
            at_least: *at_least,
            at_most: *at_most,
            ..Oracle::default()
        });
        let (figures, samples) = sweeps::choices_with_runs(goals.collect());
        spaced(&inspect(figures, &samples, |outline| {
            outline.text(ColourMode::Plain)
        }))
    };
    let fresh = ("stale", None, Some(0.0));
    let up = ("availability during cut", Some(0.9), None);
    let small = ("bytes_per_operation", None, Some(600.0));
    for (goals, part) in [
        (
            &[fresh][..],
            "Of the choices that meet all goals under “calm”: “fresh” has the lowest read latency p50 (50 ms).",
        ),
        (
            &[fresh],
            "“<dear>” has the lowest write latency p50 (10 ms). “fresh” has the fewest bytes per operation (500).",
        ),
        (&[fresh, up], "✓ a choice meets all goals: met (“<dear>”)"),
        (&[fresh, up], "✗ 50.0% (cut)"),
        (&[fresh, up, small], "✗ a choice meets all goals: missed"),
        (
            &[("availability during a storm", Some(0.9), None)],
            "? a choice meets all goals: not judged",
        ),
    ] {
        let said = said(goals);
        assert!(said.contains(part), "{part}: {said}");
    }
}

/// If this fails, a lead with every seed is put down to chance, one with some seeds passes for a fact, or equal values make a lead.
#[test]
fn choices_are_ranked_by_their_paired_differences() {
    let ranking = |extra_bytes: [f64; 6]| {
        let mut facts = with_axes(&[2]);
        facts.axes[0].name = "choice".to_owned();
        let cell = |extra_bytes: [f64; 6]| {
            let run = |(seed, extra): (u64, f64)| {
                let bytes = 565.0 + 10.0 * seed as f64 + extra;
                (
                    seed,
                    RunSummary::made(&[("bytes_per_operation", bytes)], &[]),
                )
            };
            (1..).zip(extra_bytes).map(run).collect()
        };
        let samples = vec![cell([0.0; 6]), cell(extra_bytes)];
        inspect(SweepFigures::new(facts, &samples), &samples, |outline| {
            outline.findings.concat()
        })
    };
    // The intervals of both choices reach about 20 bytes from their values, so they overlap.
    assert_eq!(
        ranking([10.0, 11.0, 10.0, 9.0, 10.0, 10.0]),
        "“a0” has the fewest bytes per operation (600)."
    );
    assert!(
        ranking([60.0, 40.0, 20.0, 0.0, -20.0, -40.0])
            .ends_with("(600); the lead over “a1” may be chance.")
    );
    assert_eq!(ranking([0.0; 6]), "");
}
