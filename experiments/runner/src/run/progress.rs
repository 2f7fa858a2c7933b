//! Shows how far a run has come, and stops it at Ctrl-C.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: threads for signals and progress"
)]

use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tidemark_harness::backend::Progress;
use tidemark_plan::plan::Plan;
use tidemark_plan::plan::backends::PLANNED_FOR;

#[doc(hidden)]
pub fn stopped_by_ctrlc() -> anyhow::Result<Arc<Progress>> {
    let progress = Arc::new(Progress::default());
    let stop = Arc::clone(&progress);
    ctrlc(move || stop.stop())?;
    Ok(progress)
}

/// Calls `stop` at the first Ctrl-C. Another one, at least a second later, ends the process at once: `timeout` signals both a
/// process and its group, which is a single request to stop.
pub fn ctrlc(stop: impl Fn() + Send + 'static) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let signals = runtime.block_on(async {
        use tokio::signal::unix::{SignalKind, signal};
        anyhow::Ok((
            signal(SignalKind::interrupt())?,
            signal(SignalKind::terminate())?,
        ))
    });
    let (mut interrupt, mut terminate) = signals?;
    std::thread::Builder::new()
        .name("signals".to_owned())
        .spawn(move || {
            runtime.block_on(async {
                let mut first: Option<Instant> = None;
                loop {
                    tokio::select! {
                        _ = interrupt.recv() => {}
                        _ = terminate.recv() => {}
                    }
                    stop();
                    if first.get_or_insert_with(Instant::now).elapsed() >= ONE_REQUEST {
                        break;
                    }
                }
            });
            std::process::exit(130);
        })?;
    Ok(())
}

pub(super) struct Shown {
    over: Arc<AtomicBool>,
    thread: std::thread::JoinHandle<()>,
}

impl Shown {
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
        // Without a terminal, such as in CI, a line takes the bar's place. A simulated run is over at once.
        if bar.is_hidden() && !name.ends_with(PLANNED_FOR) {
            eprintln!("{name}: takes {:.0} s", total.as_secs_f64());
        }
        bar.set_prefix(name);
        let over = Arc::new(AtomicBool::new(false));
        let ended = Arc::clone(&over);
        let thread = std::thread::spawn(move || {
            while !ended.load(Ordering::Relaxed) {
                let (elapsed, operations) = progress.read();
                bar.set_position(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX));
                let (now, end) = (elapsed.as_secs_f64(), total.as_secs_f64());
                bar.set_message(format!("{now:.1} of {end:.0} s · {operations} operations"));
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

const SHOWN_EVERY: Duration = Duration::from_millis(100);
/// Signals within this time count as one.
const ONE_REQUEST: Duration = Duration::from_secs(1);
