//! Runs on real processes with `--live`, or with nodes on other hosts.

use crate::live::cluster::ControlService;
use crate::live::serve::LiveView;
use anyhow::anyhow;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_core::event::Milestone;
use tidemark_harness::backend::{LiveFaultInjector, RunContext};
use tidemark_harness::run_dir::RunManifest;
use tidemark_plan_language::Plan;
use tidemark_real::deploy::Hosts;
use tidemark_runner::backends::in_real_time;
use tidemark_runner::record::{ClusterLock, RunFolder};
use tidemark_runner::run::{RunOptions, execute_and_summarise};

/// Runs a plan on real processes, with the live view and control service if `request.live` is set, and on the hosts of `request.hosts` if
/// given. `create` makes the run's folder; it is called only once the lock is taken and the hosts have started.
pub fn run(
    request: &RunOptions,
    plan: &Plan,
    create: &dyn Fn() -> anyhow::Result<(RunFolder, RunManifest)>,
) -> anyhow::Result<Milestone> {
    if request.live && plan.check_promises == Some(true) {
        let error = anyhow!(
            "check_promises is true, but the checks do not know the faults that you add; add --set check_promises=false"
        );
        return Err(error).class(ErrorClass::Plan);
    }
    let lock = request
        .live
        .then(|| ClusterLock::take(&request.out))
        .transpose()?;
    let open_view = || LiveView::open(&request.out, request.live_port);
    let view = request.live.then(open_view).transpose()?;
    let hosts = request
        .hosts
        .as_ref()
        .map(|file| Hosts::start(file, plan))
        .transpose()?;
    let (folder, record) = create()?;
    if request.live {
        folder.write_manual_faults(&[])?;
    }
    let mut controls = lock
        .zip(view)
        .map(|(lock, view)| ControlService::open(lock, view, &folder, &record))
        .transpose()?;
    let mut execute = |run: &RunContext, folder: &RunFolder, _: &RunManifest| {
        let steering: &mut dyn LiveFaultInjector = match &mut controls {
            Some(controls) => controls,
            None => &mut (),
        };
        in_real_time(run, folder, hosts.as_ref(), steering).map(Into::into)
    };
    let ended = execute_and_summarise(&mut execute, &folder, &record, &request.out, request.format);
    if let Some(controls) = controls {
        controls.close();
    }
    ended
}
