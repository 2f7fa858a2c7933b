//! The set-up of a run or of a sweep's cell in words, from its plan.

use tidemark_harness::run_dir::RunManifest;
use tidemark_metrics::measured::Figures;
use tidemark_plan::backends::is_real;
use tidemark_plan::{Plan, advice, describe};
use tidemark_report::findings::DEV_BUILD_WARNING;
use tidemark_report::setup::Setup;

/// The set-up of a single run. Its times are those of the run, and so stretched by the plan's `time_scale`.
#[must_use]
pub fn setup_of_run(record: &RunManifest, figures: &Figures) -> Setup {
    let mut setup = described(&record.plan.clone().scaled());
    setup.warnings = advice::load_warnings(&record.plan);
    // The simulator's times are virtual, so the build does not change them.
    if record.is_dev_build && is_real(&record.backend) {
        setup.warnings.push(DEV_BUILD_WARNING.to_owned());
    }

    // The plan does not know the operations and the faults that a user adds to a cluster by hand.
    if figures.run.by_hand {
        setup.load = "operations sent by hand".to_owned();
        setup.workload.clear();
        setup.is_closed_loop = false;
    }
    if figures.run.by_hand || setup.faults.is_empty() {
        setup.faults = Setup::of_figures(figures).faults;
    }
    setup
}

/// The set-up of a sweep's cell. Its times are as the plan has them, because a sweep reports its figures without `time_scale`.
#[must_use]
pub fn setup_of_cell(plan: &Plan) -> Setup {
    described(&Plan {
        time_scale: 1.0,
        ..plan.clone()
    })
}

fn described(plan: &Plan) -> Setup {
    Setup {
        store: describe::store(plan),
        quorum_legend: describe::quorum_legend(plan).unwrap_or_default().to_owned(),
        repair: describe::repair(plan).unwrap_or_default(),
        load: describe::load(plan),
        is_closed_loop: plan.client.is_closed_loop(),
        workload: describe::workload(plan).unwrap_or_default(),
        network: describe::network(plan),
        faults: describe::faults(plan),
        warnings: Vec::new(),
    }
}
