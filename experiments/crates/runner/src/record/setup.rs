//! The set-up of a run or of a sweep's cell in words, from its plan.

use std::collections::BTreeSet;
use std::time::Duration;
use tidemark_core::event::Milestone;
use tidemark_harness::run_dir::RunManifest;
use tidemark_metrics::measured::Figures;
use tidemark_plan_language::advice;
use tidemark_plan_language::backends::is_real;
use tidemark_plan_language::describe::text;
use tidemark_plan_language::faults::members::steps;
use tidemark_plan_language::{Plan, departure, describe};
use tidemark_report::findings::DEV_BUILD_WARNING;
use tidemark_report::setup::Setup;
use tidemark_stats::words::count;

/// The set-up of a single run. Its times are those of the run, and so stretched by the plan's `time_scale`.
#[must_use]
pub fn setup_of_run(record: &RunManifest, figures: &Figures) -> Setup {
    let scaled = record.plan.clone().scaled();
    let mut setup = described(&scaled);
    if figures.run.ended != Some(Milestone::Ended) {
        setup.load = describe::load_until(&scaled, Duration::from_secs_f64(figures.run.ended_s));
    }
    let struck = figures.faults.iter().map(|fault| fault.fault_type());
    let faults = describe::machine_fault_types(&record.plan).chain(struck);
    setup.store.extend(describe::storage(&record.plan, faults));
    setup.operation_count = operation_count(&record.plan, figures).unwrap_or_default();
    setup.warnings = advice::warnings(&record.plan);
    setup.warnings.extend(departure::warning([&record.plan]));
    // The simulator's times are virtual, so the build does not change them.
    if record.is_dev_build && is_real(&record.backend) {
        setup.warnings.push(DEV_BUILD_WARNING.to_owned());
    }

    // The plan does not know the operations and the faults that a user adds to a cluster by hand.
    let is_unused = is_real(&record.backend) && figures.run.operations == 0;
    if figures.run.by_hand || is_unused {
        let load = if figures.run.by_hand {
            "operations sent by hand"
        } else {
            "none"
        };
        setup.load = vec![load.to_owned()];
        setup.operation_count.clear();
        setup.workload.clear();
        setup.is_closed_loop = false;
    }
    if setup.faults.is_empty() || is_real(&record.backend) {
        setup.faults.extend(unplanned_faults(&scaled, figures));
    }
    setup
}

/// Describes the set-up of one cell of a sweep. The times are not multiplied by the plan's `time_scale`, because a sweep also reports its
/// figures without that factor. It names the storage if machines fail in any of the sweep's `plans`.
#[must_use]
pub fn setup_of_cell<'a>(plan: &Plan, plans: impl IntoIterator<Item = &'a Plan>) -> Setup {
    let mut setup = described(&Plan {
        time_scale: 1.0,
        ..plan.clone()
    });
    let faults = plans.into_iter().flat_map(describe::machine_fault_types);
    setup.store.extend(describe::storage(plan, faults));
    setup
}

/// Describes the faults of a run that its plan does not have, which are those that a user has started by hand. `time_scale` must already be
/// applied to `plan`.
fn unplanned_faults(plan: &Plan, figures: &Figures) -> Vec<String> {
    // The figures list a repeating fault once, with the start of its series.
    let spans = text::fault_spans(plan).into_iter();
    let mut planned: BTreeSet<_> = spans.map(|span| (span.extent().0, span.name)).collect();
    planned.extend(steps(plan).into_iter().map(|step| (step.at, step.name)));
    planned.retain(|(due, _)| due.as_secs_f64() <= figures.run.ended_s);

    let phrases = Setup::of_figures(figures).faults;
    let mut unplanned: Vec<_> = figures.faults.iter().zip(phrases).collect();
    for (due, name) in planned {
        // A user may start a fault with the same name, and a planned fault may strike late. So the one that is nearest in time counts.
        let namesakes = (0..unplanned.len()).filter(|index| unplanned[*index].0.name == name);
        let distance =
            |index: &usize| Duration::from_secs_f64(unplanned[*index].0.from_s).abs_diff(due);
        if let Some(nearest) = namesakes.min_by_key(distance) {
            unplanned.remove(nearest);
        }
    }
    unplanned.into_iter().map(|(_, phrase)| phrase).collect()
}

/// Explains to the reader why the figures count more operations than the workload began, and gives both numbers. Returns `None` if the
/// figures count no extra operations, or if nothing in the plan explains them.
fn operation_count(plan: &Plan, figures: &Figures) -> Option<String> {
    let begun = figures.observations("offered_load");
    let counted = figures.operations();
    let reasons = describe::extra_operations(plan);
    (counted > begun && begun > 0 && !reasons.is_empty()).then(|| {
        let [begun, counted] = [begun, counted].map(count);
        format!(
            "{begun} in all; the figures count {counted}, because {}",
            reasons.join(", and ")
        )
    })
}

fn described(plan: &Plan) -> Setup {
    Setup {
        store: describe::store(plan),
        quorum_legend: describe::quorum_legend(plan).unwrap_or_default().to_owned(),
        repair: describe::repair(plan),
        load: describe::load(plan),
        is_closed_loop: plan.client.is_closed_loop(),
        workload: [describe::workload(plan), describe::clients(plan)].concat(),
        operation_count: String::new(),
        network: describe::network(plan),
        faults: describe::faults(plan),
        warnings: Vec::new(),
    }
}
