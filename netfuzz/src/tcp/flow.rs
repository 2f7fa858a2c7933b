//! One direction of a TCP connection: reads from one socket, and writes to the other what its [`Path`] lets arrive.
//!
//! The bytes read at once count as one message, for the rules that select messages and for the journal.

use super::path::{Handshake, Path, Piece};
use crate::injector::FateReporter;
use crate::link::{Link, MessageCounter};
use crate::rule_watch::RuleWatch;
use crate::tap::{RewrittenBytes, SharedTap};
use crate::timer;
use socket2::SockRef;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::{pending, poll_fn};
use std::io::{self, ErrorKind};
use std::net::Shutdown;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tidemark_core::connection::PIECE_BYTES;
use tidemark_core::event::Direction;
use tidemark_network::fate::Fate;
use tidemark_network::schedule::{Network, PayloadKind};
use tokio::io::{AsyncRead as _, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::ReadHalf;
use tokio::sync::{Notify, OwnedSemaphorePermit};

/// Forwards one direction of a connection.
pub(super) struct Flow<'a> {
    shared: &'a SharedState<'a>,
    direction: Direction,
    path: Path,
    /// The messages that were read and are not written completely, in their order.
    held: VecDeque<HeldMessage>,
    /// The memory that they take.
    held_bytes: usize,
    /// Bytes of the first of them that have arrived, but for which the receiver has no room: when they arrived, and how many they are.
    blocked: Option<(Duration, usize)>,
    source: Source,
}

/// Why [`Flow::run`] returns.
#[derive(PartialEq, Eq)]
pub(super) enum Pause {
    /// The opening has arrived, so the receiver is to be connected.
    Opened(Handshake),
    /// The connection does not open.
    Refused,
    /// Both ends have seen the other's close.
    Closed,
    /// Both ends are to be reset.
    Reset,
}

/// What both directions of a connection know.
pub(super) struct SharedState<'a> {
    pub(super) link: &'a Link,
    pub(super) tap: SharedTap,
    counter: Arc<MessageCounter>,
    /// The message number that is reserved for the connection's next response; 0 if there is none.
    ///
    /// A request that is lost or reset reserves a number for its response. Otherwise, a rule with `first = 2` would affect the first
    /// two requests, and then also the responses to the next two.
    reserved_response: AtomicU64,
    /// The caller and the callee, indexed by the direction in which they send.
    ends: [End; 2],
}

impl<'a> SharedState<'a> {
    pub(super) fn new(link: &'a Link, tap: SharedTap) -> Self {
        Self {
            link,
            tap,
            counter: link.method(&link.service),
            reserved_response: AtomicU64::new(0),
            ends: Default::default(),
        }
    }

    /// Returns the number of the next message in this direction.
    fn next_number(&self, direction: Direction) -> u64 {
        let reserved = (direction == RESPONSE).then(|| self.reserved_response.swap(0, Relaxed));
        let reserved = reserved.filter(|number| *number != 0);
        reserved.unwrap_or_else(|| self.counter.next(direction))
    }

    /// Reserves a message number for the connection's next response, unless one is reserved already.
    fn reserve_response_number(&self) {
        if self.reserved_response.load(Relaxed) == 0 {
            self.reserved_response
                .store(self.counter.next(RESPONSE), Relaxed);
        }
    }
}

impl<'a> Flow<'a> {
    pub(super) fn of_requests(shared: &'a SharedState<'a>) -> Self {
        let lanes = shared.link.lane_ids([REQUEST, RESPONSE]);
        Self::new(
            shared,
            REQUEST,
            Path::from_caller(lanes, shared.link.unused_draws()),
        )
    }

    pub(super) fn of_responses(shared: &'a SharedState<'a>, handshake: Handshake) -> Self {
        let lanes = shared.link.lane_ids([RESPONSE, REQUEST]);
        let path = Path::from_callee(lanes, shared.link.unused_draws(), handshake);
        Self::new(shared, RESPONSE, path)
    }

    fn new(shared: &'a SharedState<'a>, direction: Direction, path: Path) -> Self {
        Self {
            shared,
            direction,
            path,
            held: VecDeque::new(),
            held_bytes: 0,
            blocked: None,
            source: Source::Open,
        }
    }

    /// Returns `true` if a message was read, and waits to be written.
    pub(super) fn has_read(&self) -> bool {
        !self.held.is_empty()
    }

    /// Forwards until the connection ends. Without a socket `to` write to, it returns when the opening arrives.
    pub(super) async fn run(&mut self, from: &mut ReadHalf<'_>, to: Option<&TcpStream>) -> Pause {
        let injector = &self.shared.link.injector;
        let sender = self.sender();
        let watch = RuleWatch::new(injector, self.path.lanes.to_vec());
        let mut lifted = pin!(watch.lifted());
        let mut alarm = pin!(injector.delay(Duration::ZERO, Duration::ZERO));
        let mut alarm_time = None;
        loop {
            let (now, epoch) = self.advance();
            if let Some(pause) = self.deliver(now, epoch, to) {
                return pause;
            }
            // An alarm that rings too early does no harm, so it is never postponed.
            if let Some(due) = self.path.due(now).map(|due| due.saturating_add(epoch))
                && alarm_time.is_none_or(|time| due < time)
            {
                alarm.set(injector.delay(Duration::ZERO, due));
                alarm_time = Some(due);
            }
            let blocked_socket = to.filter(|_| self.blocked.is_some());
            let has_room = async {
                match blocked_socket {
                    Some(to) => drop(to.writable().await),
                    None => pending().await,
                }
            };
            tokio::select! {
                biased;
                () = &mut lifted => {
                    lifted.set(watch.lifted());
                    self.with_path(Path::hasten);
                }
                () = self.take_input(from, to) => {}
                () = has_room => {}
                () = &mut alarm, if alarm_time.is_some() => alarm_time = None,
                () = sender.is_written_to.notified() => {}
            }
        }
    }

    /// Waits for the sender's next bytes, its close or its reset, and handles that. This is cancel safe.
    async fn take_input(&mut self, from: &mut ReadHalf<'_>, to: Option<&TcpStream>) {
        match self.source {
            Source::Open if self.may_read() => {
                let read = poll_fn(|context| {
                    READ_BUFFER.with_borrow_mut(|buffer| {
                        let mut buffer = ReadBuf::new(buffer);
                        let read = Pin::new(&mut *from).poll_read(context, &mut buffer);
                        read.map(|read| self.on_input(read.map(|()| buffer.filled()), to))
                    })
                });
                read.await;
            }
            Source::Reset => pending().await,
            // A reset does not wait behind bytes that the proxy cannot take.
            Source::Open | Source::Closed => {
                if self.sender().failure.get().is_none() {
                    // An error of the wait counts as a reset too.
                    let _ = from.ready(Interest::ERROR).await;
                }
                self.on_input(Err(ErrorKind::ConnectionReset.into()), to);
            }
        }
    }

    /// Lets the path send what is due. Returns the time since the run's epoch, and that epoch.
    fn advance(&mut self) -> (Duration, Duration) {
        // An end that has closed cannot be told from one that is gone, and would otherwise stay half-open for ever.
        if self.sender().has_missed_something.load(Relaxed)
            || self.receiver().has_closed.load(Relaxed)
        {
            self.path.provoke_reset();
        }
        self.with_path(Path::advance)
    }

    /// Gives the path the rules and the time, and reports the openings and ends that it loses. Returns the same as [`Self::advance`].
    fn with_path(
        &mut self,
        action: impl FnOnce(&mut Path, &mut Network, Duration),
    ) -> (Duration, Duration) {
        let injector = &self.shared.link.injector;
        let time = timer::now();
        let (times, _reporters) = injector.with_network(|network, epoch| {
            let now = time.saturating_sub(epoch);
            action(&mut self.path, network, now);
            let report =
                |(lane, fate)| injector.reporter(network, epoch, time, (lane, 0, 0), &fate);
            (
                (now, epoch),
                Vec::from_iter(self.path.failed_signals.drain(..).map(report)),
            )
        });
        times
    }

    /// Returns `true` if the proxy may take more bytes. Otherwise the sender has to wait.
    fn may_read(&self) -> bool {
        let has_room = self.held_bytes < MAX_HELD_BYTES
            && self.shared.link.room.available_permits() >= MAX_MESSAGE_BYTES + PIECE_BYTES;
        // A connection that holds nothing may always read, so that others cannot starve it.
        self.held.is_empty() || (has_room && self.blocked.is_none() && !self.path.is_throttled())
    }

    /// Handles the result of a read: bytes, the sender's close, or its reset.
    fn on_input(&mut self, input: io::Result<&[u8]>, to: Option<&TcpStream>) {
        if let Ok(bytes @ [_, ..]) = input {
            return self.on_bytes(bytes, to);
        }
        if self.direction == REQUEST && self.source == Source::Open {
            self.shared.tap.with(|tap| tap.on_close(REQUEST));
        }
        // A socket reports a reset only once. If a write got that report, the next read looks like a close.
        let sender = self.sender();
        if input.is_ok() && sender.failure.get() != Some(&ErrorKind::ConnectionReset) {
            self.source = Source::Closed;
            self.with_path(Path::close);
        } else {
            self.source = Source::Reset;
            sender.failure.get_or_init(|| ErrorKind::ConnectionReset);
            self.with_path(Path::reset);
        }
    }

    /// Sends a message on its path. If no rule is in force and nothing is before it, it is written at once, without a copy.
    fn on_bytes(&mut self, bytes: &[u8], to: Option<&TcpStream>) {
        let SharedState { link, tap, .. } = self.shared;
        let RewrittenBytes { bytes, client_size } = tap.rewrite(self.direction, bytes);
        if bytes.is_empty() {
            return;
        }
        // A tap may just have recorded the start of a call, which must come before the fate of its request in the history.
        let time = timer::now();
        let k = self.shared.next_number(self.direction);
        let (mut is_direct, mut now) = (false, Duration::ZERO);
        let (fate, mut reporter) = link.injector.with_network(|network, epoch| {
            now = time.saturating_sub(epoch);
            let lanes @ [lane, _] = self.path.lanes;
            // Servers may talk before the run begins, when its clock still stands.
            let is_calm = time < epoch || lanes.iter().all(|lane| network.is_calm(now, *lane));
            is_direct = is_calm && self.held.is_empty() && self.path.is_idle();
            let mut fate = Fate::delivered();
            if is_direct {
                self.path.bypass();
            } else {
                // The size is 0 here, because a throttle counts the bytes piece by piece.
                fate = network.decide(now, lane, k, 0, PayloadKind::Bytes { message: k });
                if !fate.ends_call() {
                    fate = fate.held_up_by(self.path.send(network, now, k, bytes.len()));
                }
            }
            let reporter =
                link.injector
                    .reporter(network, epoch, time, (lane, k, client_size), &fate);
            (fate, reporter)
        });
        if fate.copies.is_empty() {
            // Report the loss now, because its repair may take long.
            reporter.report();
            if self.direction == REQUEST {
                self.shared.reserve_response_number();
            }
        }
        if fate.ends_call() {
            self.source = Source::Reset;
            return self.path.cut_short(now);
        }
        let written = to
            .filter(|_| is_direct)
            .map_or(0, |to| self.write(to, &bytes));
        if written == bytes.len() {
            return reporter.delivered(timer::now());
        }
        if is_direct {
            self.blocked = Some((now, bytes.len() - written));
        }
        let size = bytes.len() + PIECE_BYTES;
        self.held_bytes += size;
        self.held.push_back(HeldMessage {
            bytes: bytes.into_owned(),
            written,
            reporter,
            _room: Arc::clone(&link.room)
                .try_acquire_many_owned(size as u32)
                .ok(),
        });
    }

    /// Passes on all that has arrived by `now`, as far as the receiver takes it.
    fn deliver(&mut self, now: Duration, epoch: Duration, to: Option<&TcpStream>) -> Option<Pause> {
        if self.source == Source::Reset && self.receiver().failure.get().is_some() {
            return Some(Pause::Reset);
        }
        loop {
            let blocked = self
                .blocked
                .take()
                .map(|(at, length)| (at, Piece::Bytes(length)));
            let (at, piece) = blocked.or_else(|| self.path.take_arrived(now))?;
            match piece {
                Piece::Opening => return Some(Pause::Opened(self.path.handshake)),
                Piece::Refusal => return Some(Pause::Refused),
                Piece::Reset => return Some(Pause::Reset),
                Piece::Bytes(length) => {
                    let rest = length - self.write_held(to.expect(OPENED), length, epoch + at);
                    if rest > 0 {
                        self.blocked = Some((at, rest));
                        // A receiver that has stopped reading must still learn of a reset.
                        return self.path.is_reset(now).then_some(Pause::Reset);
                    }
                }
                Piece::Close => {
                    if self.direction == RESPONSE {
                        self.shared.tap.with(|tap| tap.on_close(RESPONSE));
                    }
                    // This fails only if the receiver was reset, which the other direction passes on.
                    let _ = SockRef::from(to.expect(OPENED)).shutdown(Shutdown::Write);
                    self.sender().has_closed.store(true, Relaxed);
                    self.receiver().is_written_to.notify_one();
                    if self.receiver().has_closed.load(Relaxed) {
                        return Some(Pause::Closed);
                    }
                }
            }
        }
    }

    /// Writes up to `length` further bytes of the first held message, and returns how many. They were `due` at this time on CLOCK_MONOTONIC.
    fn write_held(&mut self, to: &TcpStream, length: usize, due: Duration) -> usize {
        let mut message = self.held.pop_front().expect("what arrives was read");
        let written = self.write(to, &message.bytes[message.written..][..length]);
        message.written += written;
        if message.written < message.bytes.len() {
            self.held.push_front(message);
        } else {
            self.held_bytes -= message.bytes.len() + PIECE_BYTES;
            message.reporter.set_due(due);
            message.reporter.delivered(timer::now());
        }
        written
    }

    /// Writes as many bytes as the receiver takes now, and returns their number. A receiver that is gone takes all.
    fn write(&self, to: &TcpStream, bytes: &[u8]) -> usize {
        match to.try_write(bytes) {
            Ok(written) => {
                if self.direction == RESPONSE {
                    self.shared.tap.with(|tap| tap.on_delivery(written));
                }
                written
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
            Err(error) => {
                let receiver = self.receiver();
                receiver.failure.get_or_init(|| error.kind());
                receiver.has_missed_something.store(true, Relaxed);
                receiver.is_written_to.notify_one();
                bytes.len()
            }
        }
    }

    fn sender(&self) -> &'a End {
        &self.shared.ends[self.direction as usize]
    }

    fn receiver(&self) -> &'a End {
        &self.shared.ends[1 - self.direction as usize]
    }
}

/// What the proxy has last heard from the sender.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Open,
    Closed,
    Reset,
}

/// The caller or the callee.
#[derive(Default)]
struct End {
    /// How its socket first failed; unset while that works.
    failure: OnceLock<ErrorKind>,
    /// True if bytes have arrived for it since.
    has_missed_something: AtomicBool,
    /// True once its close has reached the other end.
    has_closed: AtomicBool,
    /// Wakes the direction that reads from it, when a close or such bytes arrive for it.
    is_written_to: Notify,
}

/// Bytes that were read at once.
struct HeldMessage {
    bytes: Vec<u8>,
    /// How many of them the receiver has.
    written: usize,
    reporter: FateReporter,
    /// The part of the link's memory for delayed data that these bytes take. Dropping the permit frees it.
    _room: Option<OwnedSemaphorePermit>,
}

thread_local! {
    /// All connections read into this buffer, which thus stays in the processor's cache.
    static READ_BUFFER: RefCell<Vec<u8>> = RefCell::new(vec![0; MAX_MESSAGE_BYTES]);
}

const REQUEST: Direction = Direction::Request;
const RESPONSE: Direction = Direction::Response;
const OPENED: &str = "the opening arrives first";
/// The size of the read buffer, and so the largest number of bytes that count as one message.
const MAX_MESSAGE_BYTES: usize = 1 << 16;
/// The most that one direction holds: Linux's largest send buffer, by the default of `tcp_wmem`.
const MAX_HELD_BYTES: usize = 4 << 20;
