//! A cluster that stays up for use by hand: without load, with faults typed by people, and with a full report at the end.

mod controls;
mod fault_line;
mod fault_roles;
mod faults;
mod repeating_fault;
mod service;
mod supervisor;
mod walkthrough;
mod welcome;

pub(crate) use controls::ControlService;

use crate::live::serve::LiveView;
use anyhow::{anyhow, ensure};
use service::ControlServer;
use std::io;
use std::path::PathBuf;
use std::time::Duration;
use supervisor::Supervisor;
use tidemark_console::program::{program, quoted};
use tidemark_console::terminal::print;
use tidemark_core::event::{DetailLevel, Milestone};
use tidemark_core::span::Span;
use tidemark_harness::administrator::MembershipAdmin;
use tidemark_harness::backend::RunContext;
use tidemark_plan_language::{Plan, load};
use tidemark_real::{Cluster, MembershipTask, runtime, with_cluster};
use tidemark_report::summary::Verbosity;
use tidemark_runner::record::simulated::OnlineResults;
use tidemark_runner::record::{ClusterLock, ClusterRecord, RunFolder, point_latest};
use tidemark_runner::run::{OutputFormat, stopped_by_ctrlc, summarise_run};
use tidemark_store_interface::system::{ForeignNodes, OWN, build};

/// Options of `tidemark cluster up`.
#[derive(Clone, Debug)]
pub struct UpRequest {
    /// A plan file, or the name of a built-in plan.
    pub plan: String,
    /// Replaces the plan's seed.
    pub seed: Option<u64>,
    /// Changes to the plan, `key=value`.
    pub sets: Vec<String>,
    /// The folder for results.
    pub out: PathBuf,
    /// The control service's port; clients reach node i at this port + i. `None` for any free ports.
    pub port: Option<u16>,
    /// Maximum time to keep the cluster up.
    pub length: Span,
    /// Whether to show the cluster in a browser.
    pub live: bool,
    /// The port of the live view; `None` for the usual one, or any free one if that is taken.
    pub live_port: Option<u16>,
}

/// Keeps a cluster up until it is told to end, then writes the run's folder.
pub fn up(request: &UpRequest) -> anyhow::Result<()> {
    let (name, mut plan) = load_plan(request)?;
    let store = build(&plan.system)?;
    ensure!(
        !store.is_some_and(|store| match store.nodes {
            ForeignNodes::Programs(_) => true,
            ForeignNodes::Servers(system) => system.hosting().client.is_some(),
        }),
        "{name} runs your own programs, which `cluster up` does not support; use `run`"
    );
    let skipped_faults = std::mem::take(&mut plan.fault).len();
    let lock = ClusterLock::take(&request.out)?;
    let progress = stopped_by_ctrlc()?;
    let runtime = runtime()?;
    let server = ControlServer::open(request.port.unwrap_or(0), runtime.handle());
    let mut server = server.map_err(with_another_port)?;
    let open_view = || LiveView::open(&request.out, request.live_port);
    let view = request.live.then(open_view).transpose()?;
    let replay = replay(request, plan.seed);
    let (folder, record) =
        RunFolder::create(&request.out, &name, "real", &plan, Vec::new(), replay)?;
    let run = RunContext {
        plan: plan.clone().scaled(),
        progress,
    };
    let running = folder.mark_running()?;
    let mut has_started = false;
    let work = |cluster: &mut Cluster| {
        let up = ClusterRecord {
            pid: std::process::id(),
            control: server.address(),
            folder: folder.path().to_owned(),
            data: cluster.data_folder().to_owned(),
            plan: name.clone(),
            nodes: cluster.addresses(),
            fronts: cluster.fronts(),
            epoch_ns: cluster.clock().epoch_ns(),
        };
        cluster.wait_until(Duration::from_nanos(1));
        cluster.reach(Milestone::Started);
        lock.say(&up)?;
        point_latest(&request.out, folder.path());
        has_started = true;
        let welcome = welcome::text(request, &plan, &up, skipped_faults)?;
        let administrator = MembershipAdmin::of(&run.plan);
        let changes = MembershipTask::start(administrator, cluster, runtime.handle())?;
        let mut supervisor = Supervisor::new(
            cluster,
            plan.clone(),
            &run,
            &folder,
            up,
            &changes,
            &request.out,
        );
        for (node, reason) in supervisor.wait_for_members()? {
            tidemark_core::say!("{node} did not start: {reason}");
        }
        print(&welcome)?;
        if let Some(view) = &view {
            view.announce(&folder);
        }
        let served = supervisor.serve(&mut server);
        let ended = supervisor.end(served);
        changes.end();
        ended
    };
    let ended = with_cluster(&run, &folder, (request.port, None), runtime.handle(), work);
    // A cluster that did not start has no figures.
    let verdict = has_started
        .then(|| {
            summarise_run(
                &folder,
                &record,
                OnlineResults::default(),
                OutputFormat::Text(Verbosity::Brief),
            )
        })
        .transpose();
    // The view tells its browsers that the run is over, so it must close after the run's mark is gone.
    drop(running);
    drop(view);
    drop(lock);
    let reported = verdict.as_ref().map(|_| &folder);
    server.close(
        reported.map_err(|error| format!("{error:#}")),
        runtime.handle(),
    );
    runtime.shutdown_background();
    ended.map_err(|error| {
        if is_port_in_use(&error) {
            with_another_port(error)
        } else {
            error
        }
    })?;
    // Users may kill the nodes of this cluster themselves, so a death is no error.
    let claims = verdict?.filter(|verdict| !verdict.claims().is_empty());
    claims.as_ref().map_or(Ok(()), tidemark_runner::exit::of)
}

fn is_port_in_use(error: &anyhow::Error) -> bool {
    let mut causes = error
        .chain()
        .filter_map(|cause| cause.downcast_ref::<io::Error>());
    causes.any(|cause| cause.kind() == io::ErrorKind::AddrInUse)
}

/// Extends an error message with the advice to choose another port.
fn with_another_port(error: anyhow::Error) -> anyhow::Error {
    anyhow!("{error:#}; choose another --port, or omit it to use any free ports")
}

/// Loads the plan, adapts it to a cluster for use by hand, and returns it with its short name. Such a cluster has no workload, so the
/// plan gets no warm-up, and its duration is the longest time that the cluster may be up.
fn load_plan(request: &UpRequest) -> anyhow::Result<(String, Plan)> {
    let mut sets = request.sets.clone();
    sets.extend(request.seed.map(|seed| format!("seed={seed}")));
    let (name, mut plan) = load(&request.plan, "real", &sets)?;
    ensure!(
        !request.length.0.is_zero(),
        "--for is 0: nothing would happen"
    );
    plan.duration = request.length.scaled(1.0 / plan.time_scale);
    plan.warmup = Span::default();
    tidemark_plan_language::workload::trace::mark_unused(&mut plan.workload.options);
    plan.question.clear();
    // The checks of the store's guarantees allow only for the plan's faults, not for faults that users add by hand.
    plan.check_promises = Some(false);
    plan.settle = plan.settle.min(MAX_SETTLE);
    if plan.system.kind != OWN {
        // Other stores do not tell who wrote a value that somebody typed.
        plan.events = plan.events.min(DetailLevel::Faults);
    }
    if let Some(port) = request.port {
        let members = u16::try_from(plan.members().len())?;
        let ports_per_node = u16::try_from(1 + plan.front.chosen().count())?;
        let max_port = u16::MAX - members * ports_per_node;
        ensure!(
            (1..=max_port).contains(&port),
            "--port is {port}, but the {members} nodes need the ports after it; choose 1 to {max_port}"
        );
    }
    Ok((name, plan))
}

/// The command line that starts the same cluster again.
fn replay(request: &UpRequest, seed: u64) -> String {
    let plan = quoted(&request.plan);
    let mut command = format!("{} cluster up {plan} --seed {seed}", program());
    for set in &request.sets {
        command += &format!(" --set {}", quoted(set));
    }
    command
}

/// The longest time to let the cluster settle at its end. It is short because `cluster down` waits for it.
const MAX_SETTLE: Span = Span(Duration::from_secs(1));
