//! The Redis front end: reads the commands of a connection, runs them, and writes their replies in order.

mod action;
mod collections;
mod frame;
mod keyspace;
mod parser;
mod pattern;
mod pipeline;
mod session;
mod strings;
mod tap;

pub(super) use tap::RedisCodec;

use super::front::FrontEndHandle;
use action::{Action, Command};
use bytes::{Buf as _, BytesMut};
use frame::{Error, Frame};
use parser::{CommandArguments, Parser};
use pipeline::{Pipeline, fits};
use session::{ServerStats, Session};
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use tidemark_core::connection::{Connection, MessagePermit};
use tidemark_core::id::OperationId;
use tidemark_core::socket::Socket;
use tidemark_replica::limits::Limits;
use tokio::io::{AsyncReadExt as _, AsyncWrite as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

/// Serves Redis clients until the future is dropped.
pub(crate) async fn serve(front: Arc<FrontEndHandle>, listener: TcpListener) {
    let port = listener.local_addr().map_or(0, |address| address.port());
    let totals = Arc::new(ServerStats::new(port, front.reporter.clock.elapsed()));
    let converse = |socket, connection| {
        let conversation = ClientConnection {
            socket,
            connection,
            parser: parser(&front.limits),
            pipeline: Pipeline::new(Arc::clone(&front)),
            session: Session::new(Arc::clone(&totals)),
            front: Arc::clone(&front),
            output: BytesMut::new(),
            owed: None,
            announced: None,
            is_tapped: false,
        };
        // An error means that the client has gone, or has exceeded its limits.
        async move { drop(conversation.run().await) }
    };
    front.accept(listener, converse).await;
}

struct ClientConnection {
    socket: Socket,
    connection: Arc<Connection>,
    front: Arc<FrontEndHandle>,
    parser: Parser,
    pipeline: Pipeline,
    session: Session,
    /// Replies that have yet to be sent.
    output: BytesMut,
    /// The room that the buffers take, as of the last count.
    owed: Option<MessagePermit>,
    /// The ids that the proxy has given the operations of the next command.
    announced: Option<Vec<OperationId>>,
    /// Whether the proxy records the calls of this connection.
    is_tapped: bool,
}

impl ClientConnection {
    async fn run(mut self) -> io::Result<()> {
        while !self.session.has_quit && poll_fn(|context| self.poll_exchange(context)).await? > 0 {
            self.answer().await?;
        }
        self.owe()?;
        let mut written = pin!(self.socket.write_all(&self.output));
        poll_fn(|context| match self.connection.poll_closed(context) {
            Poll::Ready(()) => Poll::Ready(Ok(())),
            Poll::Pending => written.as_mut().poll(context),
        })
        .await
    }

    /// Sends replies until more input arrives, and returns its length. Reading must go on while replies wait, because many clients
    /// send a whole pipeline before they read anything.
    fn poll_exchange(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let unsent = self.output.len();
        while !self.output.is_empty()
            && let Poll::Ready(sent) = Pin::new(&mut self.socket).poll_write(context, &self.output)
        {
            self.output.advance(sent?);
        }
        if self.output.is_empty() && unsent > 0 && self.owed.is_some() {
            // A buffer that has grown is given back.
            self.output = BytesMut::new();
        }
        self.owe()?;
        let input = &mut self.parser.input;
        input.reserve(AT_ONCE / 4);
        pin!(self.socket.read_buf(input)).poll(context)
    }

    /// Counts unsent replies and an unfinished command towards the limits on connections.
    fn owe(&mut self) -> io::Result<()> {
        self.owed = None;
        let bytes = self.output.len() + self.parser.unfinished();
        let owed = (bytes > 0).then(|| self.connection.owe(bytes));
        self.owed = owed.transpose().map_err(io::Error::other)?;
        Ok(())
    }

    /// Runs every complete command of the input.
    async fn answer(&mut self) -> io::Result<()> {
        while !self.session.has_quit {
            let mut action = match self.parser.next() {
                Ok(None) => break,
                Ok(Some(words))
                    if self.announced.is_none()
                        && let Some(ids) = tap::announced(words) =>
                {
                    (self.announced, self.is_tapped) = (Some(ids), true);
                    continue;
                }
                Ok(Some(words)) => {
                    (self.session.intercept(words)).unwrap_or_else(|| parse(words, &self.front))
                }
                Err(error) => {
                    self.session.has_quit = true;
                    Err(error)
                }
            };
            if let (Some(ids), Ok(action)) = (self.announced.take(), &mut action) {
                for (step, id) in action.steps().iter_mut().zip(ids) {
                    step.request.operation = id;
                }
            }
            self.session.count();
            self.execute(action).await?;
        }
        self.drain().await
    }

    async fn execute(&mut self, action: Result<Action, Error>) -> io::Result<()> {
        if !matches!(action, Ok(Action::One(_))) {
            self.drain().await?;
        }
        let frame = match action {
            Ok(Action::One(step)) => {
                while !self.pipeline.admits(&step) {
                    self.finish_oldest().await?;
                }
                self.pipeline.begin(step);
                return Ok(());
            }
            Ok(Action::Each(steps, combine)) => self.pipeline.each(steps).await.map(combine),
            Ok(Action::Scan(scan)) => scan.run(&self.front, &mut self.pipeline).await,
            Ok(Action::Session(order)) => Ok(self.session.obey(order, &self.front)),
            Ok(Action::Reply(frame)) => Ok(frame),
            Err(error) => Err(error),
        };
        self.write(&frame.unwrap_or_else(Frame::Error))
    }

    async fn drain(&mut self) -> io::Result<()> {
        while !self.pipeline.is_empty() {
            self.finish_oldest().await?;
        }
        Ok(())
    }

    async fn finish_oldest(&mut self) -> io::Result<()> {
        let frame = self.pipeline.next().await;
        frame.map_or(Ok(()), |frame| self.write(&frame))
    }

    /// Like Redis, it gives up on a client that lets too many replies pile up.
    fn write(&mut self, frame: &Frame) -> io::Result<()> {
        if self.output.len() >= self.front.limits.connections.bytes as usize
            || self.connection.is_closed()
        {
            return Err(ErrorKind::OutOfMemory.into());
        }
        let start = self.output.len();
        match fits(frame.bytes(), &self.front) {
            Ok(()) => frame.write(self.session.version, &mut self.output),
            Err(error) => Frame::Error(error).write(self.session.version, &mut self.output),
        }
        if self.is_tapped {
            tap::insert_records(&self.pipeline.take_records(), start, &mut self.output);
        }
        if self.output.len() > AT_ONCE {
            self.owe()?;
        }
        Ok(())
    }
}

fn commands() -> impl Iterator<Item = &'static Command> {
    let families = [
        strings::COMMANDS,
        collections::HASHES,
        collections::LISTS,
        collections::SETS,
        keyspace::COMMANDS,
        session::COMMANDS,
    ];
    families.into_iter().flatten()
}

fn parser(limits: &Limits) -> Parser {
    // With headroom, so that the node itself can refuse a value that is too long and say by how much.
    Parser::new(2 * (limits.value_bytes as usize + limits.key_bytes as usize) + MANY_WORDS)
}

fn parse(words: CommandArguments<'_>, front: &FrontEndHandle) -> Result<Action, Error> {
    let action = action(words)?;
    if let Some(time) = action.lifetime() {
        strings::check_end(words, time, front.wall())?;
    }
    Ok(action)
}

/// What a command asks for, whatever the node's state.
fn action(words: CommandArguments<'_>) -> Result<Action, Error> {
    let Some(command) = commands().find(|command| words.is(0, command.name)) else {
        if let Some(action) = action::custom(words) {
            return action;
        }
        let arguments = (1..words.len()).take(3);
        let arguments: String = arguments
            .map(|index| format!("'{}' ", words.quoted(index)))
            .collect();
        let name = words.quoted(0);
        return Err(
            format!("ERR unknown command '{name}', with args beginning with: {arguments}").into(),
        );
    };
    let least = usize::from(command.arity.unsigned_abs());
    if words.len() < least || command.arity > 0 && words.len() > least {
        return Err(Error::arity(command.name));
    }
    (command.parse)(words)
}

/// The usual size of a connection's buffers, in bytes.
const AT_ONCE: usize = 16 << 10;
/// Bytes allowed for commands with many short words.
const MANY_WORDS: usize = 1 << 20;
