//! Forwards the bytes of TCP connections, for stores that do not speak gRPC.
//!
//! No byte is dropped and none overtakes another, as TCP promises. The bytes read at once count as one message. If a rule loses
//! it, it is held back until TCP would have sent it again, and so is everything behind it. A partition therefore closes no
//! connection unless it is asked to, and its end is noticed only at the next retransmission.
//!
//! If a partition cuts only one direction, it also stops the acknowledgements of the other, which falls silent once its window is full.
//!
//! A throttle loses nothing here. The proxy reads no faster than the rate allows, so the sender waits, as it does for TCP's flow control.
//!
//! Reference: RFC 6298 §5, for the time between retransmissions; RFC 6928, for the window.

use super::injector::FateReporter;
use super::link::Link;
use super::tap::SharedTap;
use crate::timer;
use std::io;
use std::num::NonZero;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;
use tidemark_core::connection::PIECE_BYTES;
use tidemark_core::event::Direction;
use tidemark_network::fate::Fate;
use tidemark_network::schedule::PayloadKind;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::sync::{Mutex, OwnedSemaphorePermit, mpsc};

/// Bytes that were read, and what happens to them first.
struct DelayedBytes {
    bytes: Vec<u8>,
    carried: PayloadKind,
    arrival: Duration,
    fate: Fate,
    call_id: FateReporter,
    /// If TCP could not send them, because acknowledgements were missing: when it had last sent something.
    silent: Option<Duration>,
    /// The room that they take.
    _room: OwnedSemaphorePermit,
}

/// Connects to the receiver, and forwards both directions until they have ended.
pub(super) async fn forward(link: Arc<Link>, mut near: TcpStream) -> io::Result<()> {
    let lane = link.lane(&link.method(&link.service), REQUEST);
    let (mut closed, target) = (pin!(link.judge.closed(lane)), link.target());
    let far = tokio::select! {
        biased;
        () = &mut closed => near.set_zero_linger().and(Err(io::ErrorKind::ConnectionReset.into())),
        far = TcpStream::connect(&*target) => far,
    };
    let tap = link.tap().cloned();
    let tap = SharedTap::new(tap.and_then(|tap| tap.on_connection(link.to, &link.service)));
    if far.is_err() {
        tap.refuse(&mut near).await;
    }
    let mut far = far?;
    far.set_nodelay(true)?;
    let (near_in, near_out) = near.split();
    let (far_in, far_out) = far.split();
    let reserved = AtomicU64::new(0);
    let both = async {
        tokio::try_join!(
            pass(
                &link,
                [REQUEST, RESPONSE],
                near_in,
                far_out,
                &reserved,
                &tap
            ),
            pass(
                &link,
                [RESPONSE, REQUEST],
                far_in,
                near_out,
                &reserved,
                &tap
            ),
        )
    };
    let passed = tokio::select! {
        passed = both => passed,
        () = closed => Err(io::ErrorKind::ConnectionReset.into()),
    };
    if let Err(error) = &passed
        && error.kind() == io::ErrorKind::ConnectionReset
    {
        // A rule or one of the ends reset the connection, so the other end sees a reset too, not a normal end.
        near.set_zero_linger()?;
        far.set_zero_linger()?;
    }
    passed.map(|_| ())
}

/// Forwards one direction. The second one carries its acknowledgements.
async fn pass(
    link: &Arc<Link>,
    directions: [Direction; 2],
    from: ReadHalf<'_>,
    to: WriteHalf<'_>,
    reserved: &AtomicU64,
    tap: &SharedTap,
) -> io::Result<()> {
    let (hold, held) = mpsc::unbounded_channel();
    let out = SocketWriter {
        to: Mutex::new(to),
        held: AtomicUsize::new(0),
        reserved,
        tap,
    };
    tokio::try_join!(
        take(link, directions, from, hold, &out),
        release(link, directions, held, &out)
    )?;
    Ok(())
}

/// The way out of one direction.
struct SocketWriter<'a> {
    to: Mutex<WriteHalf<'a>>,
    /// How many messages are held back.
    held: AtomicUsize,
    /// The number of the connection's next response, or 0. A request that does not arrive reserves one, so that `first = 2` affects the
    /// first two requests and their responses, not also the responses to two more.
    reserved: &'a AtomicU64,
    tap: &'a SharedTap,
}

impl SocketWriter<'_> {
    async fn write(&self, direction: Direction, bytes: &[u8]) -> io::Result<()> {
        self.to.lock().await.write_all(bytes).await?;
        if direction == RESPONSE {
            self.tap.with(|tap| tap.on_delivery(bytes.len()));
        }
        Ok(())
    }
}

/// Reads bytes, and decides their fate at once, so that the delays of bytes that follow each other overlap. Bytes that need not wait
/// are passed on without a copy.
async fn take(
    link: &Arc<Link>,
    [direction, back]: [Direction; 2],
    mut from: ReadHalf<'_>,
    hold: mpsc::UnboundedSender<DelayedBytes>,
    out: &SocketWriter<'_>,
) -> io::Result<()> {
    let counted = link.method(&link.service);
    let mut lane = link.lane(&counted, direction);
    let mut way_back = link.lane(&counted, back);
    // What was sent without being acknowledged: how many messages, and the time of the last.
    let mut unacknowledged = (0, Duration::ZERO);
    let mut buffer = vec![0; AT_ONCE];
    let mut unsent = 0..0;
    loop {
        if unsent.is_empty() {
            let read = from.read(&mut buffer).await;
            if direction == REQUEST && !matches!(read, Ok(1..)) {
                out.tap.with(|tap| tap.on_close(REQUEST));
            }
            unsent = 0..read?;
        }
        if unsent.is_empty() {
            return Ok(());
        }
        let arrival = timer::now();
        let rate = link
            .judge
            .pace(&mut lane, arrival)
            .map(|pace| pace.bytes_per_second);
        let length = unsent
            .len()
            .min(rate.map_or(AT_ONCE, |rate| step(rate).max(SEGMENT)));
        let bytes = &buffer[unsent.start..][..length];
        unsent.start += length;
        let (bytes, length) = out.tap.rewrite(direction, bytes);
        if length == 0 {
            continue;
        }
        // The history must have the start of a call before the fate of its request.
        let arrival = out.tap.with(|_| timer::now()).unwrap_or(arrival);
        let message = match direction {
            REQUEST => None,
            RESPONSE => NonZero::new(out.reserved.swap(0, Ordering::Relaxed)),
        };
        let message = message.map_or_else(|| counted.next_message(direction), NonZero::get);
        let (k, carried) = (counted.next(direction), PayloadKind::Tcp { message });
        let (fate, mut call_id) = (link.judge).decide(&mut lane, k, length, arrival, |_| carried);
        let is_missing = direction == REQUEST && (fate.copies.is_empty() || fate.ends_call());
        if is_missing && out.reserved.load(Ordering::Relaxed) == 0 {
            out.reserved
                .store(counted.next_message(RESPONSE), Ordering::Relaxed);
        }
        if fate.ends_call() {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        if fate.copies.is_empty() {
            call_id.report();
        }
        let silent = if link.judge.is_cut(&mut way_back, arrival) {
            let (count, last) = unacknowledged;
            let is_silent = count == WINDOW || count > 0 && arrival >= last + RETRANSMISSION;
            if !is_silent {
                unacknowledged = (count + 1, arrival);
            }
            is_silent.then_some(last)
        } else {
            unacknowledged.0 = 0;
            None
        };
        let is_immediate = (fate.copies.first()).is_some_and(|copy| copy.delay.is_zero());
        if is_immediate && silent.is_none() && out.held.load(Ordering::Relaxed) == 0 {
            out.write(direction, &bytes).await?;
            call_id.delivered(timer::now());
            continue;
        }
        let size = u32::try_from(length + PIECE_BYTES).unwrap_or(u32::MAX);
        // While there is no room, nothing is read, so the sender has to wait.
        let room = Arc::clone(&link.room).acquire_many_owned(size).await;
        let room = room.map_err(io::Error::other)?;
        out.held.fetch_add(1, Ordering::Relaxed);
        let held = DelayedBytes {
            bytes: bytes.into_owned(),
            carried,
            arrival,
            fate,
            call_id,
            silent,
            _room: room,
        };
        if hold.send(held).is_err() {
            return Ok(());
        }
        if let Some(pace) = rate.and_then(|_| link.judge.pace(&mut lane, arrival)) {
            link.judge
                .delay(arrival, pace.backlog.saturating_sub(AHEAD))
                .await;
        }
    }
}

/// Writes bytes in their order, each when they are due.
async fn release(
    link: &Arc<Link>,
    [direction, back]: [Direction; 2],
    mut held: mpsc::UnboundedReceiver<DelayedBytes>,
    out: &SocketWriter<'_>,
) -> io::Result<()> {
    let counted = link.method(&link.service);
    let mut lane = link.lane(&counted, direction);
    let mut way_back = link.lane(&counted, back);
    // When TCP last got something through by sending it again. What had to wait until then follows at once.
    let mut resumed = Duration::ZERO;
    while let Some(next) = held.recv().await {
        let DelayedBytes {
            bytes,
            carried,
            arrival,
            mut fate,
            mut call_id,
            silent,
            _room,
        } = next;
        let mut sent = arrival;
        let mut pause = RETRANSMISSION;
        if arrival < resumed && (silent.is_some() || fate.copies.is_empty()) {
            (sent, pause) = (resumed, Duration::ZERO);
        } else if let Some(last) = silent {
            // What was not acknowledged is sent again and again, and nothing else, until the way back is open.
            (sent, pause) = (last, RETRANSMISSION);
            while sent < arrival || link.judge.is_cut(&mut way_back, sent) {
                link.judge.delay(sent, pause).await;
                (sent, pause) = (sent + pause, 2 * pause);
            }
            (resumed, pause) = (sent, Duration::ZERO);
        }
        while fate.copies.is_empty() {
            drop(call_id);
            link.judge.delay(sent, pause).await;
            sent += pause;
            pause = RETRANSMISSION.max(2 * pause);
            let k = counted.next(direction);
            (fate, call_id) = (link.judge).decide(&mut lane, k, bytes.len(), sent, |_| carried);
            resumed = sent;
            if fate.ends_call() {
                return Err(io::ErrorKind::ConnectionReset.into());
            }
        }
        // Under a throttle, the bytes trickle out, and the last one is due at the end of the delay.
        let rate = link
            .judge
            .pace(&mut lane, sent)
            .map(|pace| pace.bytes_per_second);
        let mut left = bytes.len();
        for part in bytes.chunks(rate.map_or(AT_ONCE, step)) {
            left -= part.len();
            let early = rate.map_or(Duration::ZERO, |rate| {
                Duration::from_nanos((1e9 * left as f64 / rate) as u64)
            });
            link.judge
                .delay(sent, fate.delay().saturating_sub(early))
                .await;
            out.write(direction, part).await?;
        }
        out.held.fetch_sub(1, Ordering::Relaxed);
        call_id.delivered(timer::now());
    }
    if direction == RESPONSE {
        out.tap.with(|tap| tap.on_close(RESPONSE));
    }
    out.to.lock().await.shutdown().await
}

/// The bytes that a throttle lets through at once.
fn step(rate: f64) -> usize {
    ((rate * STEP.as_secs_f64()) as usize).clamp(1, AT_ONCE)
}

const REQUEST: Direction = Direction::Request;
const RESPONSE: Direction = Direction::Response;
/// The most bytes that count as one message.
const AT_ONCE: usize = 1 << 16;
/// The payload of an Ethernet packet. A throttle splits nothing shorter, so a small request stays one message for other rules.
const SEGMENT: usize = 1_460;
/// The time between the writes of a throttled connection.
const STEP: Duration = Duration::from_millis(10);
/// How far a throttled connection is read ahead. Less: the line is idle if the proxy wakes late; more: a throttle outlasts its removal.
const AHEAD: Duration = Duration::from_millis(50);
/// How many messages TCP sends before the first is acknowledged. Linux begins with 10, and CUBIC raises that only for busy connections.
const WINDOW: u32 = 10;
/// The time until TCP sends a packet again on a fast link; it doubles each time.
const RETRANSMISSION: Duration = Duration::from_millis(210);
