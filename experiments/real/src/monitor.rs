//! Watches whether this machine keeps up with a run in real time: whether this process or one below it stands still, or waits for a core.
//!
//! Reference: Linux, `Documentation/scheduler/sched-stats.rst`. Without those files, only a stall of this process is seen.

#![expect(clippy::disallowed_methods, reason = "a shell: a thread takes samples")]

use crate::process_tree::{descendants, numbers_in, status};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use std::{fs, thread};
use tidemark_core::clock::Clock;
use tidemark_verdict::Overload;

/// Takes samples until it is dropped.
pub struct OverloadMonitor(Arc<Mutex<CpuSamples>>);

struct CpuSamples {
    clock: Clock,
    /// When the last sample was taken, and when the current window began.
    last: Duration,
    window: Duration,
    /// How long each thread had waited for a core when the window began.
    waits: BTreeMap<u32, Duration>,
    /// The processes of the run, each with the time since which it is stopped.
    processes: BTreeMap<u32, Option<Duration>>,
    longest_stall: Duration,
    worst_wait: f64,
}

impl OverloadMonitor {
    /// Samples count while `is_loaded` says so, which leaves out the start of processes. `has_pauses` says that the plan itself stops some.
    pub fn start(has_pauses: bool, is_loaded: impl Fn() -> bool + Send + 'static) -> Self {
        let samples = Arc::new(Mutex::new(CpuSamples::new()));
        let shared = Arc::downgrade(&samples);
        thread::spawn(move || {
            while let Some(samples) = Weak::upgrade(&shared) {
                let mut locked = samples.lock().unwrap_or_else(PoisonError::into_inner);
                match is_loaded() {
                    true => locked.sample(has_pauses),
                    false => *locked = CpuSamples::new(),
                }
                drop(locked);
                drop(samples);
                thread::sleep(SAMPLE_EVERY);
            }
        });
        Self(samples)
    }

    /// The worst that was seen so far, if that is enough to change a result.
    #[must_use]
    pub fn overload(&self) -> Option<Overload> {
        let samples = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // After a stall, this thread may run before the one that samples.
        let stall = samples.longest_stall.max(samples.since_last());
        let (ms, share) = (stall.as_secs_f64() * 1e3, samples.worst_wait);
        (stall >= LONGEST_STALL)
            .then_some(Overload::Stall { ms })
            .or((share >= MOST_WAIT).then_some(Overload::CoreWait { share }))
    }
}

impl CpuSamples {
    fn new() -> Self {
        Self {
            clock: Clock::start(),
            last: Duration::ZERO,
            window: Duration::ZERO,
            waits: BTreeMap::new(),
            processes: BTreeMap::new(),
            longest_stall: Duration::ZERO,
            worst_wait: 0.0,
        }
    }

    fn since_last(&self) -> Duration {
        self.clock
            .elapsed()
            .saturating_sub(self.last + SAMPLE_EVERY)
    }

    fn sample(&mut self, has_pauses: bool) {
        self.longest_stall = self.longest_stall.max(self.since_last());
        let now = self.clock.elapsed();
        self.last = now;
        if self.processes.is_empty() || now - self.window >= WINDOW {
            self.end_window(now);
        }
        for (process, since) in self.processes.iter_mut().filter(|_| !has_pauses) {
            let is_stopped = status(*process).is_some_and(|(state, _)| state == 'T');
            *since = since.or(Some(now)).filter(|_| is_stopped);
            self.longest_stall = self.longest_stall.max(now - since.unwrap_or(now));
        }
    }

    fn end_window(&mut self, now: Duration) {
        let stopped = |process| (process, self.processes.get(&process).copied().flatten());
        self.processes = descendants(std::process::id())
            .into_iter()
            .map(stopped)
            .collect();
        let threads = self
            .processes
            .keys()
            .flat_map(|process| numbers_in(&format!("/proc/{process}/task")));
        let waits: BTreeMap<_, _> = threads
            .filter_map(|it| Some((it, core_wait(it)?)))
            .collect();
        for (thread, wait) in &waits {
            let before = self.waits.get(thread).unwrap_or(wait);
            let share = wait
                .saturating_sub(*before)
                .div_duration_f64((now - self.window).max(WINDOW));
            self.worst_wait = self.worst_wait.max(share.min(1.0));
        }
        (self.waits, self.window) = (waits, now);
    }
}

/// How long a thread has waited for a core since it began.
pub(crate) fn core_wait(thread: u32) -> Option<Duration> {
    let line = fs::read_to_string(format!("/proc/{thread}/schedstat")).ok()?;
    line.split(' ')
        .nth(1)?
        .parse()
        .ok()
        .map(Duration::from_nanos)
}

const SAMPLE_EVERY: Duration = Duration::from_millis(100);
const WINDOW: Duration = Duration::from_secs(2);
pub(crate) const LONGEST_STALL: Duration = Duration::from_millis(250);
/// A thread that always has work waits at least a third of the time once every core has another such thread.
const MOST_WAIT: f64 = 0.25;
