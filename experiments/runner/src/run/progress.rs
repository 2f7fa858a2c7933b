//! Shows how far a run has come, and stops it at Ctrl-C.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: threads for signals and progress"
)]

use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};
use tidemark_harness::backend::Progress;
use tidemark_plan::Plan;
use tidemark_plan::backends::PLANNED_FOR;
use tokio::signal::unix::{SignalKind, signal};

pub fn stopped_by_ctrlc() -> anyhow::Result<Arc<Progress>> {
    let progress = Arc::new(Progress::default());
    let mut listeners = listeners()?;
    listeners.runs.retain(|run| run.strong_count() > 0);
    listeners.runs.push(Arc::downgrade(&progress));
    Ok(progress)
}

/// Calls `stop` at the first Ctrl-C, or when the terminal closes. Another one, at least a second later, ends the process at once:
/// `timeout` signals both a process and its group, which is a single request to stop.
pub fn ctrlc(stop: impl Fn() + Send + 'static) -> anyhow::Result<()> {
    listeners()?.others.push(Box::new(stop));
    Ok(())
}

/// Who is told of signals. One thread serves all, since a process may make any number of runs.
struct SignalListeners {
    is_served: bool,
    runs: Vec<Weak<Progress>>,
    others: Vec<Box<dyn Fn() + Send>>,
}

static LISTENERS: Mutex<SignalListeners> = Mutex::new(SignalListeners {
    is_served: false,
    runs: Vec::new(),
    others: Vec::new(),
});

fn listeners() -> anyhow::Result<MutexGuard<'static, SignalListeners>> {
    let mut listeners = LISTENERS.lock().unwrap_or_else(PoisonError::into_inner);
    if !listeners.is_served {
        serve()?;
        listeners.is_served = true;
    }
    Ok(listeners)
}

fn serve() -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let signals = runtime.block_on(async {
        let hang_up = heeds_hang_up().then(|| signal(SignalKind::hangup()));
        anyhow::Ok((
            signal(SignalKind::interrupt())?,
            signal(SignalKind::terminate())?,
            hang_up.transpose()?,
        ))
    });
    let (mut interrupt, mut terminate, mut hang_up) = signals?;
    std::thread::Builder::new()
        .name("signals".to_owned())
        .spawn(move || {
            runtime.block_on(async {
                let mut first: Option<Instant> = None;
                loop {
                    tokio::select! {
                        _ = interrupt.recv() => {}
                        _ = terminate.recv() => {}
                        Some(()) = async { hang_up.as_mut()?.recv().await } => {}
                    }
                    let listeners = LISTENERS.lock().unwrap_or_else(PoisonError::into_inner);
                    listeners
                        .runs
                        .iter()
                        .filter_map(Weak::upgrade)
                        .for_each(|run| run.stop());
                    listeners.others.iter().for_each(|stop| stop());
                    if first.get_or_insert_with(Instant::now).elapsed() >= ONE_REQUEST {
                        break;
                    }
                }
            });
            std::process::exit(130);
        })?;
    Ok(())
}

/// Whether the process is known not to run under `nohup`, which a handler would undo.
fn heeds_hang_up() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    ignored.is_some_and(|mask| u64::from_str_radix(mask.trim(), 16).is_ok_and(|mask| mask & 1 == 0))
}

pub(super) struct ProgressDisplay {
    over: Arc<AtomicBool>,
    thread: std::thread::JoinHandle<()>,
}

impl ProgressDisplay {
    pub(super) fn start(
        plan: &Plan,
        name: String,
        progress: Arc<Progress>,
        bars: &MultiProgress,
    ) -> Self {
        let total = plan.duration.0 + plan.settle.0;
        let length = u64::try_from(total.as_millis()).unwrap_or(u64::MAX);
        let bar = bars.add(ProgressBar::new(length));
        let template = "{prefix} {bar:40} {msg}";
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style);
        }
        // Without a terminal, such as in CI, a line takes the bar's place. Most simulated runs are over at once.
        if bar.is_hidden() && !name.ends_with(PLANNED_FOR) {
            eprintln!("{name}: takes {:.0} s", total.as_secs_f64());
        }
        bar.set_prefix(name);
        let over = Arc::new(AtomicBool::new(false));
        let ended = Arc::clone(&over);
        let thread = std::thread::spawn(move || {
            let mut next_line = LINE_EVERY;
            while !ended.load(Ordering::Relaxed) {
                let (elapsed, operations) = progress.read();
                bar.set_position(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX));
                let (now, end) = (elapsed.as_secs_f64(), total.as_secs_f64());
                bar.set_message(format!("{now:.1} of {end:.0} s · {operations} operations"));
                if bar.is_hidden() && bar.elapsed() >= next_line {
                    next_line += LINE_EVERY;
                    eprintln!("{}: {}", bar.prefix(), bar.message());
                }
                std::thread::park_timeout(SHOWN_EVERY);
            }
            bar.finish_and_clear();
        });
        Self { over, thread }
    }

    pub(super) fn end(self) {
        self.over.store(true, Ordering::Relaxed);
        self.thread.thread().unpark();
        // If the line could not be drawn, the run is still good.
        let _ = self.thread.join();
    }
}

const LINE_EVERY: Duration = Duration::from_secs(30);
const SHOWN_EVERY: Duration = Duration::from_millis(100);
/// Signals within this time count as one.
const ONE_REQUEST: Duration = Duration::from_secs(1);
