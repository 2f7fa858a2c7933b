//! Spares a task from polling all that it waits for whenever one of these things happens.

use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker};

/// Wraps a future, so that it is polled only after its own waker was used. It must stay in the task that first polls it.
pub(super) fn when_woken<F: Future>(future: F) -> impl Future<Output = F::Output> + Unpin {
    let mut future = Box::pin(future);
    let flag = Arc::new(WakeFlag {
        is_set: AtomicBool::new(true),
        task: OnceLock::new(),
    });
    let waker = Waker::from(Arc::clone(&flag));
    poll_fn(move |context| {
        if !flag.is_set.swap(false, Ordering::Acquire) {
            return Poll::Pending;
        }
        flag.task.get_or_init(|| context.waker().clone());
        future.as_mut().poll(&mut Context::from_waker(&waker))
    })
}

/// A waker that notes its use, and wakes the task.
struct WakeFlag {
    is_set: AtomicBool,
    task: OnceLock<Waker>,
}

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.is_set.store(true, Ordering::Release);
        if let Some(task) = self.task.get() {
            task.wake_by_ref();
        }
    }
}
