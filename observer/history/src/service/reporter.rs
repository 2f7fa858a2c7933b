//! The sending end of the observer's service: it queues a source's events, and sends them in batches until they have receipts.

use super::now;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_core::event::{Event, EventGap};
use tidemark_core::wire::observer_client::ObserverClient;
use tidemark_core::wire::{Batch, HeardReceipt, Receipt, SeenEvent};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::task::AbortHandle;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use tonic::transport::Endpoint;

/// A source's connection to the observer. Clones share it.
#[derive(Clone, Debug)]
pub struct Reporter {
    queue: mpsc::Sender<QueuedEvent>,
    overflow: Arc<DroppedEvents>,
    /// Wakes the courier before its next period. Waking it for every event would cost more than sending the event.
    bell: Arc<Notify>,
    closing: Arc<Notify>,
    left: watch::Receiver<u64>,
    courier: AbortHandle,
}

impl Reporter {
    /// The default limit on the events that wait to be sent, and also on those that wait for their receipts.
    pub const LIMIT: usize = 1 << 17;

    /// Reports the events of `source` to the observer at `address`. Connects in the background, and again whenever the
    /// connection breaks. Panics outside a tokio runtime.
    #[must_use]
    pub fn connect(address: SocketAddr, source: &str) -> Self {
        Self::with_limit(address, source, Self::LIMIT)
    }

    /// Like [`Reporter::connect`], with another limit. Too small a limit loses events in a burst; too large a one costs
    /// memory while the observer is away. Panics if it is 0.
    #[must_use]
    pub fn with_limit(address: SocketAddr, source: &str, limit: usize) -> Self {
        Self::with_clock(address, source, limit, (Clock::name(), 0))
    }

    /// Like [`Reporter::connect`], but the source may be on another machine. Its times count from the epoch of `clock`.
    #[must_use]
    pub fn since(address: SocketAddr, source: &str, clock: Clock) -> Self {
        Self::with_clock(
            address,
            source,
            Self::LIMIT,
            (Clock::name(), clock.epoch_ns()),
        )
    }

    pub(super) fn with_clock(
        address: SocketAddr,
        source: &str,
        limit: usize,
        (clock, epoch_ns): (String, u64),
    ) -> Self {
        let (queue, waiting) = mpsc::channel(limit);
        let (left, watch_left) = watch::channel(0);
        let overflow = Arc::new(DroppedEvents::default());
        let [bell, closing] = [(); 2].map(|()| Arc::new(Notify::new()));
        let courier = EventSender {
            source: source.to_owned(),
            clock,
            epoch_ns,
            waiting,
            overflow: Arc::clone(&overflow),
            bell: Arc::clone(&bell),
            closing: Arc::clone(&closing),
            left,
            limit,
            kept: VecDeque::new(),
            first: 0,
            urgent: VecDeque::new(),
        };
        let task = tokio::spawn(courier.run(address));
        Self {
            queue,
            overflow,
            bell,
            closing,
            left: watch_left,
            courier: task.abort_handle(),
        }
    }

    /// Queues an event, from any thread, without ever blocking. If the observer is too far behind, the event is dropped,
    /// and the history records how many were.
    pub fn report(&self, event: Event) {
        self.send(event, None);
    }

    /// Like [`Reporter::report`], but sends the event at once.
    pub fn report_now(&self, event: Event) {
        self.send(event, Some(oneshot::channel().0));
    }

    /// Sends an event at once and waits until it is on disk, where it outlives this process. Returns false if it was dropped.
    pub async fn settle(&self, event: Event) -> bool {
        let (receipt, settled) = oneshot::channel();
        self.send(event, Some(receipt));
        settled.await.is_ok()
    }

    fn send(&self, event: Event, receipt: Option<oneshot::Sender<()>>) {
        let is_urgent = receipt.is_some();
        let reported = QueuedEvent { event, receipt };
        if let Err(mpsc::error::TrySendError::Full(reported)) = self.queue.try_send(reported) {
            self.overflow.add(reported.event.at());
        }
        let limit = self.queue.max_capacity();
        if is_urgent || limit - self.queue.capacity() >= BATCH.min(limit / 2) {
            self.bell.notify_one();
        }
    }

    /// Waits up to `within` until every event has its receipt, then disconnects. Returns the number of events without one.
    pub async fn close(mut self, within: Duration) -> u64 {
        self.closing.notify_one();
        let ended = async { while self.left.changed().await.is_ok() {} };
        // If this times out, the count below shows what is left.
        let _ = timeout(within, ended).await;
        let queued = self.queue.max_capacity() - self.queue.capacity();
        self.courier.abort();
        *self.left.borrow() + queued as u64 + self.overflow.count()
    }
}

/// Events dropped because the queue was full, and not yet recorded as a gap.
#[derive(Debug, Default)]
struct DroppedEvents(Mutex<Option<EventGap>>);

impl DroppedEvents {
    fn add(&self, at: Duration) {
        let mut overflow = self.lock();
        let gap = overflow.get_or_insert_with(|| EventGap {
            source: String::new(),
            from: at,
            until: at,
            count: 0,
        });
        gap.from = gap.from.min(at);
        gap.until = gap.until.max(at);
        gap.count += 1;
    }

    fn count(&self) -> u64 {
        self.lock().as_ref().map_or(0, |gap| gap.count)
    }

    fn take(&self, source: &str) -> Option<Event> {
        let mut gap = self.lock().take()?;
        gap.source = source.to_owned();
        Some(Event::Gap(Box::new(gap)))
    }

    fn lock(&self) -> MutexGuard<'_, Option<EventGap>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The task that sends a source's events to the observer.
struct EventSender {
    source: String,
    clock: String,
    epoch_ns: u64,
    waiting: mpsc::Receiver<QueuedEvent>,
    overflow: Arc<DroppedEvents>,
    bell: Arc<Notify>,
    closing: Arc<Notify>,
    left: watch::Sender<u64>,
    limit: usize,
    /// The events without a receipt, from number `first` on.
    kept: VecDeque<Event>,
    first: u64,
    /// Callers that wait for a receipt, each with the number of its event.
    urgent: VecDeque<(u64, oneshot::Sender<()>)>,
}

struct QueuedEvent {
    event: Event,
    /// Notified when the event has its receipt.
    receipt: Option<oneshot::Sender<()>>,
}

impl EventSender {
    async fn run(mut self, address: SocketAddr) {
        let dial = Endpoint::from_shared(format!("http://{address}"))
            .expect("a socket address makes an address")
            .connect_timeout(PATIENCE);
        let mut pause = FIRST_PAUSE;
        while !self.is_done() {
            let before = self.first;
            if let Ok(channel) = dial.connect().await {
                // Whatever ended the connection, events without a receipt are sent again on the next one.
                let _ = self.stream(ObserverClient::new(channel)).await;
            }
            pause = if self.first > before {
                FIRST_PAUSE
            } else {
                (pause * 2).min(LAST_PAUSE)
            };
            tokio::select! {
                () = sleep(pause) => {}
                () = self.closing.notified() => self.waiting.close(),
            }
        }
    }

    /// Serves one connection until it breaks or every event has its receipt.
    async fn stream(
        &mut self,
        mut client: ObserverClient<tonic::transport::Channel>,
    ) -> Result<(), Status> {
        let (line, batches) = mpsc::channel(BATCHES);
        let mut receipts = client
            .report(ReceiverStream::new(batches))
            .await?
            .into_inner();
        let mut tick = interval(PERIOD);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // The last receipt, and whether an empty batch is waiting for one, which only serves to compare the clocks.
        let mut heard = None::<HeardReceipt>;
        let mut asked = false;
        // How many of the kept events were sent on this connection, and whether the others are due.
        let mut sent = 0;
        let mut due = true;
        while !self.is_done() {
            self.keep();
            let unsent = self.kept.len() - sent;
            let closed = self.waiting.is_closed();
            let room = self.kept.len() < self.limit;
            // Urgent events share a batch with everything that arrived while the last one was on its way.
            let urgent = sent == 0 && !self.urgent.is_empty();
            let ready = unsent >= BATCH || unsent > 0 && (due || closed || urgent || !room);
            let compared = heard.is_some_and(|heard| now() - heard.heard_ns < COMPARED_FOR);
            tokio::select! {
                receipt = receipts.message() => {
                    let Some(Receipt { next, answered_ns }) = receipt? else { return Ok(()) };
                    heard = Some(HeardReceipt { answered_ns, heard_ns: now() });
                    asked = false;
                    sent -= self.forget(next, sent);
                }
                permit = line.reserve(), if ready && (compared || !asked) => {
                    let Ok(permit) = permit else { return Ok(()) };
                    if !compared {
                        asked = true;
                        permit.send(self.batch(0, Vec::new(), heard));
                        continue;
                    }
                    let events = self.kept.iter().skip(sent).take(BATCH).map(SeenEvent::from).collect::<Vec<_>>();
                    let first = self.first + sent as u64;
                    sent += events.len();
                    due = false;
                    permit.send(self.batch(first, events, heard));
                }
                () = self.bell.notified(), if room => {}
                _ = tick.tick() => {
                    due = true;
                    self.keep();
                    self.kept.extend(self.overflow.take(&self.source));
                }
                () = self.closing.notified() => self.waiting.close(),
            }
        }
        Ok(())
    }

    fn batch(&self, first: u64, events: Vec<SeenEvent>, heard: Option<HeardReceipt>) -> Batch {
        Batch {
            source: self.source.clone(),
            first,
            events,
            clock: self.clock.clone(),
            epoch_ns: self.epoch_ns,
            sent_ns: now(),
            heard,
        }
    }

    fn is_done(&self) -> bool {
        self.kept.is_empty()
            && self.waiting.is_closed()
            && self.waiting.is_empty()
            && self.overflow.count() == 0
    }

    /// Takes queued events while there is room for them, and then the gap of those that were dropped.
    fn keep(&mut self) {
        while self.kept.len() < self.limit {
            let Ok(QueuedEvent { event, receipt }) = self.waiting.try_recv() else {
                self.kept.extend(self.overflow.take(&self.source));
                break;
            };
            let number = self.first + self.kept.len() as u64;
            self.urgent.extend(receipt.map(|receipt| (number, receipt)));
            self.kept.push_back(event);
        }
        self.left.send_replace(self.kept.len() as u64);
    }

    /// Forgets events before number `next`, if they are among the `sent` ones, and returns how many.
    fn forget(&mut self, next: u64, sent: usize) -> usize {
        let count = usize::try_from(next.saturating_sub(self.first))
            .unwrap_or(usize::MAX)
            .min(sent);
        self.kept.drain(..count);
        self.first += count as u64;
        while let Some((_, receipt)) = self.urgent.pop_front_if(|(number, _)| *number < self.first)
        {
            // A caller may have stopped waiting.
            let _ = receipt.send(());
        }
        self.left.send_replace(self.kept.len() as u64);
        count
    }
}

const BATCH: usize = 1000;
const BATCHES: usize = 4;
const PERIOD: Duration = Duration::from_millis(100);
/// How long a receipt can be used to compare the clocks: 1 s, in nanoseconds.
const COMPARED_FOR: u64 = 1_000_000_000;
const PATIENCE: Duration = Duration::from_secs(1);
const FIRST_PAUSE: Duration = Duration::from_millis(20);
const LAST_PAUSE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use tidemark_core::event::Milestone;

    /// If this fails, every event wakes a thread, or a burst overflows the queue before the next period.
    #[tokio::test]
    async fn only_a_whole_batch_or_an_urgent_event_wakes_the_courier() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        // Nothing is awaited, so the courier never runs.
        let reporter = Reporter::connect(listener.local_addr().unwrap(), "n1");
        let has_rung = || pin!(reporter.bell.notified()).enable();
        let event = || Event::Milestone {
            at: Duration::ZERO,
            milestone: Milestone::Started,
        };
        reporter.send(event(), Some(oneshot::channel().0));
        assert!(has_rung());
        (2..BATCH).for_each(|_| reporter.report(event()));
        assert!(!has_rung());
        reporter.report(event());
        assert!(has_rung());
    }
}
