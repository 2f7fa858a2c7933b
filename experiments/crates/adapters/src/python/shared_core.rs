//! Keeps a simulating thread and its interpreter on one core.
//!
//! Only one of the two works at any time. Yet Linux wakes the other on an idle core if there is one, and that takes longer than most
//! handlers do. So both are bound to the core on which the thread is. The binding is lifted from time to time, so that Linux can move
//! them to a less busy core.

use rustix::process::Pid;
use rustix::thread::{CpuSet, gettid, sched_getaffinity, sched_getcpu, sched_setaffinity};
use std::process::Child;

/// Decides when a thread and its interpreter are bound to one core.
#[derive(Default)]
pub(super) struct SharedCore {
    /// The inputs since the binding was last lifted.
    inputs: u32,
    binding: Option<CoreBinding>,
}

impl SharedCore {
    /// Notes that this thread is about to send an input to `interpreter`.
    pub(super) fn count_input(&mut self, interpreter: &Child) {
        self.inputs += 1;
        match self.inputs {
            FREE_INPUTS => self.binding = CoreBinding::new(interpreter),
            INPUTS_PER_PERIOD => self.release(),
            _ => {}
        }
    }

    /// Lifts the binding. Threads that the bound thread starts would inherit it.
    pub(super) fn release(&mut self) {
        *self = Self::default();
    }
}

/// Binds a thread and its interpreter to one core until it is dropped. A failure costs only time, and is ignored.
struct CoreBinding {
    tasks: [Pid; 2],
    /// The cores on which the thread could run before.
    allowed: CpuSet,
}

impl CoreBinding {
    /// Binds this thread and `interpreter` to the current core; `None` if the thread may use no other anyway.
    fn new(interpreter: &Child) -> Option<Self> {
        let allowed = sched_getaffinity(None)
            .ok()
            .filter(|cores| cores.count() > 1)?;
        let tasks = [gettid(), Pid::from_child(interpreter)];
        let mut core = CpuSet::new();
        core.set(sched_getcpu());
        let binding = Self { tasks, allowed };
        binding.allow(&core);
        Some(binding)
    }

    fn allow(&self, cores: &CpuSet) {
        for task in self.tasks {
            let _ = sched_setaffinity(Some(task), cores);
        }
    }
}

impl Drop for CoreBinding {
    fn drop(&mut self) {
        self.allow(&self.allowed);
    }
}

/// For this many inputs at the start of each period, Linux chooses the cores.
const FREE_INPUTS: u32 = 4;
/// A period lasts about a tenth of a second.
const INPUTS_PER_PERIOD: u32 = 4096;
