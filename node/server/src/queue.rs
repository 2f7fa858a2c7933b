//! A bounded queue between the driver's thread and the tasks around it. Pushing does not wake the consumer. The producer calls
//! [`Queue::notify`] once per batch instead, because waking a thread costs more than handling most items.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;
use tokio::sync::mpsc::error::TrySendError;

/// A bounded FIFO queue whose consumer is woken explicitly.
pub(super) struct Queue<T> {
    items: Mutex<Items<T>>,
    wakeup: Notify,
    limit: usize,
}

struct Items<T> {
    waiting: VecDeque<T>,
    is_closed: bool,
}

impl<T> Queue<T> {
    pub(super) fn new(limit: u32) -> Self {
        let items = Items {
            waiting: VecDeque::new(),
            is_closed: false,
        };
        Self {
            items: Mutex::new(items),
            wakeup: Notify::new(),
            limit: limit.max(1) as usize,
        }
    }

    /// The queue's capacity in items.
    pub(super) fn limit(&self) -> usize {
        self.limit
    }

    /// Adds an item, unless the queue is full or closed. Does not wake the consumer.
    pub(super) fn push(&self, item: T) -> Result<(), TrySendError<T>> {
        let mut items = self.items();
        if items.is_closed {
            return Err(TrySendError::Closed(item));
        }
        if items.waiting.len() >= self.limit {
            return Err(TrySendError::Full(item));
        }
        items.waiting.push_back(item);
        Ok(())
    }

    /// Moves up to `max` items to `taken`. Returns `false` if the queue is closed and was already empty.
    pub(super) fn take(&self, max: usize, taken: &mut Vec<T>) -> bool {
        let mut items = self.items();
        let count = max.min(items.waiting.len());
        taken.extend(items.waiting.drain(..count));
        count > 0 || !items.is_closed
    }

    /// Moves all items to `taken` and returns `true`. If there are more than `max`, it moves none and returns `false`.
    pub(super) fn take_all_if_few(&self, max: usize, taken: &mut Vec<T>) -> bool {
        let mut items = self.items();
        let are_few = items.waiting.len() <= max;
        if are_few {
            taken.extend(items.waiting.drain(..));
        }
        are_few
    }

    /// Rejects further items.
    pub(super) fn close(&self) {
        self.items().is_closed = true;
    }

    /// Closes the queue and drops its items.
    pub(super) fn abandon(&self) {
        self.close();
        let waiting = std::mem::take(&mut self.items().waiting);
        // Drop outside the lock, because dropping an item may wake a task.
        drop(waiting);
    }

    /// Wakes the consumer. If it is not waiting, its next wait returns immediately.
    pub(super) fn notify(&self) {
        self.wakeup.notify_one();
    }

    /// Waits for a call of [`Self::notify`].
    pub(super) async fn notified(&self) {
        self.wakeup.notified().await;
    }

    fn items(&self) -> MutexGuard<'_, Items<T>> {
        self.items.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise a peer could make a node buffer without bound, or accepted items could be lost.
    #[test]
    fn what_is_let_in_comes_out_in_order_and_no_more_is_let_in() {
        let queue = Queue::new(3);
        let let_in: Vec<bool> = (0..5).map(|item| queue.push(item).is_ok()).collect();
        assert_eq!(let_in, [true, true, true, false, false]);
        let mut taken = Vec::new();
        assert!(queue.take(2, &mut taken));
        assert!(queue.push(5).is_ok());
        queue.close();
        assert!(matches!(queue.push(6), Err(TrySendError::Closed(6))));
        assert!(queue.take(9, &mut taken));
        assert_eq!(taken, [0, 1, 2, 5]);
        assert!(!queue.take(9, &mut taken), "closed and empty");
    }
}
