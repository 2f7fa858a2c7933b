//! The set-up of a run or of a sweep's cell in words, from its plan.

use tidemark_harness::run_dir::RunManifest;
use tidemark_metrics::measured::Figures;
use tidemark_plan_language::advice;
use tidemark_plan_language::backends::is_real;
use tidemark_plan_language::{Plan, departure, describe};
use tidemark_report::findings::DEV_BUILD_WARNING;
use tidemark_report::setup::Setup;
use tidemark_stats::words::count;

/// The set-up of a single run. Its times are those of the run, and so stretched by the plan's `time_scale`.
#[must_use]
pub fn setup_of_run(record: &RunManifest, figures: &Figures) -> Setup {
    let mut setup = described(&record.plan.clone().scaled());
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
    if figures.run.by_hand {
        setup.load = vec!["operations sent by hand".to_owned()];
        setup.operation_count.clear();
        setup.workload.clear();
        setup.is_closed_loop = false;
    }
    if figures.run.by_hand || setup.faults.is_empty() {
        setup.faults = Setup::of_figures(figures).faults;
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
