//! The protocol of `MySQL`, as far as it is needed to log in and to execute statements.
//!
//! Reference: <https://dev.mysql.com/doc/dev/mysql-server/latest/PAGE_PROTOCOL.html>.

use bytes::Bytes;
use sha1::Sha1;
use sha2::{Digest, Sha256};
use std::io;
use tidemark_store::store::{Address, Socket, is_silent};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};

pub(super) struct Connection(BufReader<Socket>);

/// Why there is no result.
#[derive(Debug, thiserror::Error)]
pub(super) enum Trouble {
    /// The server did not do it.
    #[error("{message}")]
    Refused { code: u16, message: String },
    /// This client cannot log in as the server demands.
    #[error("{0}")]
    Unsupported(String),
    /// It is not known whether the server did it.
    #[error("{0}")]
    Broken(#[from] io::Error),
}

impl Connection {
    /// Connects and logs in.
    pub(super) async fn dial(address: &Address) -> Result<Self, Trouble> {
        let mut plain = address.dial_plainly().await?;
        let (mut number, hello) = receive(&mut plain).await?;
        let hello = Hello::read(&hello)?;
        let is_encrypted = address.tls().is_some();
        let mut features = PROTOCOL_41 | SECURE | PLUGINS;
        if address.database().is_some() {
            features |= WITH_DATABASE;
        }
        if is_encrypted {
            if hello.features & ENCRYPTED == 0 {
                return Err(Trouble::Unsupported(
                    "the server does not offer TLS".to_owned(),
                ));
            }
            features |= ENCRYPTED;
        }
        let mut login = features.to_le_bytes().to_vec();
        login.extend(LONGEST.to_le_bytes());
        login.push(BINARY);
        login.extend([0; 23]);
        if is_encrypted {
            number += 1;
            send(&mut plain, number, &login).await?;
        }
        let mut socket = BufReader::new(address.encrypt(plain).await?);
        let password = address.password(PASSWORD).unwrap_or_default();
        let proof = |method: &str, nonce: &[u8]| prove(method, &password, nonce, is_encrypted);
        // The server asks again if the account uses another method.
        let method = match hello.method.as_str() {
            SHA256 => SHA256,
            _ => SHA1,
        };
        let first = proof(method, &hello.nonce)?;
        login.extend(address.user().unwrap_or("root").as_bytes());
        login.push(0);
        login.push(u8::try_from(first.len()).map_err(|_| odd())?);
        login.extend(first);
        if let Some(database) = address.database() {
            login.extend(database.as_bytes());
            login.push(0);
        }
        login.extend(method.as_bytes());
        login.push(0);
        send(&mut socket, number + 1, &login).await?;
        loop {
            let (number, answer) = receive(&mut socket).await?;
            let next = match &answer[..] {
                [OK, ..] => return Ok(Self(socket)),
                [ERROR, ..] => return Err(refused(&answer)),
                [SWITCH, rest @ ..] => {
                    let mut rest = rest;
                    let method = text(&mut rest)?;
                    proof(&method, rest.strip_suffix(&[0]).unwrap_or(rest))?
                }
                [MORE, ACCEPTED] => continue,
                [MORE, PASSWORD_NEEDED] if is_encrypted => plainly(&password),
                [MORE, PASSWORD_NEEDED] => {
                    let reason =
                        "the server wants the password itself, which is only sent with --tls";
                    return Err(Trouble::Unsupported(reason.to_owned()));
                }
                _ => return Err(odd().into()),
            };
            send(&mut socket, number + 1, &next).await?;
        }
    }

    /// Whether an idle connection can still be used.
    pub(super) fn is_open(&self) -> bool {
        is_silent(self.0.get_ref())
    }

    /// Executes a statement. Returns the first column of its first row, if there is one.
    pub(super) async fn ask(&mut self, statement: &str) -> Result<Option<Bytes>, Trouble> {
        let query = [&[QUERY], statement.as_bytes()].concat();
        send(&mut self.0, 0, &query).await?;
        let (_, head) = receive(&mut self.0).await?;
        let columns = match &head[..] {
            [OK, ..] => return Ok(None),
            [ERROR, ..] => return Err(refused(&head)),
            _ => length(&mut &head[..])?.ok_or_else(odd)?,
        };
        // The columns' descriptions, and the end of the list.
        for _ in 0..=columns {
            receive(&mut self.0).await?;
        }
        let mut found = None;
        loop {
            let (_, row) = receive(&mut self.0).await?;
            match &row[..] {
                [END, ..] if row.len() < 9 => return Ok(found),
                [ERROR, ..] => return Err(refused(&row)),
                mut rest if found.is_none() => {
                    let value = match length(&mut rest)? {
                        Some(length) => take(&mut rest, length)?,
                        None => &[],
                    };
                    found = Some(Bytes::copy_from_slice(value));
                }
                _ => {}
            }
        }
    }
}

/// The server's first message.
struct Hello {
    features: u32,
    nonce: Vec<u8>,
    /// How accounts prove who they are, unless they have a method of their own.
    method: String,
}

impl Hello {
    fn read(message: &[u8]) -> Result<Self, Trouble> {
        let mut rest = match message {
            [ERROR, ..] => return Err(refused(message)),
            [10, rest @ ..] => rest,
            _ => return Err(odd().into()),
        };
        let rest = &mut rest;
        let _version = text(rest)?;
        let _connection = take(rest, 4)?;
        let mut nonce = take(rest, 8)?.to_vec();
        take(rest, 1)?;
        let low = number(take(rest, 2)?);
        let _encoding_and_status = take(rest, 3)?;
        let high = number(take(rest, 2)?);
        let length = number(take(rest, 1)?);
        take(rest, 10)?;
        let more = take(rest, length.saturating_sub(8).max(13))?;
        nonce.extend(more.strip_suffix(&[0]).unwrap_or(more));
        Ok(Self {
            features: u32::try_from(high << 16 | low).map_err(|_| odd())?,
            nonce,
            method: text(rest)?,
        })
    }
}

/// Proves that the client knows the password. Both methods scramble it with a number that the server has drawn.
fn prove(
    method: &str,
    password: &str,
    nonce: &[u8],
    is_encrypted: bool,
) -> Result<Vec<u8>, Trouble> {
    let either = |one: &[u8], other: &[u8]| one.iter().zip(other).map(|(a, b)| a ^ b).collect();
    match method {
        SHA1 | SHA256 if password.is_empty() => Ok(Vec::new()),
        SHA1 => {
            let once = Sha1::digest(password);
            let twice = Sha1::digest(once);
            let mixed = Sha1::new().chain_update(nonce).chain_update(twice);
            Ok(either(&once, &mixed.finalize()))
        }
        SHA256 => {
            let once = Sha256::digest(password);
            let twice = Sha256::digest(once);
            let mixed = Sha256::new().chain_update(twice).chain_update(nonce);
            Ok(either(&once, &mixed.finalize()))
        }
        "mysql_clear_password" if is_encrypted => Ok(plainly(password)),
        _ => Err(Trouble::Unsupported(format!(
            "the account uses the login method {method}; choose an account with {SHA1} or {SHA256}"
        ))),
    }
}

fn plainly(password: &str) -> Vec<u8> {
    [password.as_bytes(), &[0]].concat()
}

/// Receives a message and its number.
async fn receive(socket: &mut (impl AsyncRead + Unpin)) -> io::Result<(u8, Vec<u8>)> {
    let mut message = Vec::new();
    loop {
        let head = socket.read_u32_le().await?;
        let [.., number] = head.to_le_bytes();
        let length = (head & MOST_AT_ONCE) as usize;
        let start = message.len();
        if start + length > LONGEST as usize {
            return Err(odd());
        }
        message.resize(start + length, 0);
        socket.read_exact(&mut message[start..]).await?;
        if length < MOST_AT_ONCE as usize {
            return Ok((number, message));
        }
    }
}

async fn send(
    socket: &mut (impl AsyncWrite + Unpin),
    mut number: u8,
    message: &[u8],
) -> io::Result<()> {
    let mut rest = message;
    loop {
        let (part, after) = rest.split_at(rest.len().min(MOST_AT_ONCE as usize));
        let [one, two, three, _] = (part.len() as u32).to_le_bytes();
        let head = [one, two, three, number];
        socket.write_all(&[&head, part].concat()).await?;
        if part.len() < MOST_AT_ONCE as usize {
            return socket.flush().await;
        }
        (rest, number) = (after, number.wrapping_add(1));
    }
}

/// An error message: its code, a state after a `#`, and the text.
fn refused(message: &[u8]) -> Trouble {
    let text = message.get(3..).unwrap_or_default();
    let text = match text {
        [b'#', ..] => text.get(6..).unwrap_or_default(),
        text => text,
    };
    Trouble::Refused {
        code: message
            .get(1..3)
            .map_or(0, |code| u16::from_le_bytes([code[0], code[1]])),
        message: String::from_utf8_lossy(text).into_owned(),
    }
}

fn take<'a>(rest: &mut &'a [u8], length: usize) -> io::Result<&'a [u8]> {
    let (taken, after) = rest.split_at_checked(length).ok_or_else(odd)?;
    *rest = after;
    Ok(taken)
}

/// A text that ends with a zero.
fn text(rest: &mut &[u8]) -> io::Result<String> {
    let end = rest.iter().position(|byte| *byte == 0).ok_or_else(odd)?;
    let text = String::from_utf8_lossy(take(rest, end)?).into_owned();
    take(rest, 1)?;
    Ok(text)
}

/// A number of one to nine bytes; `None` stands for `NULL`.
fn length(rest: &mut &[u8]) -> io::Result<Option<usize>> {
    Ok(Some(match number(take(rest, 1)?) {
        0xfb => return Ok(None),
        0xfc => number(take(rest, 2)?),
        0xfd => number(take(rest, 3)?),
        0xfe => number(take(rest, 8)?),
        small => small,
    }))
}

fn number(bytes: &[u8]) -> usize {
    let bytes = bytes.iter().rev();
    bytes.fold(0, |sum, byte| sum << 8 | usize::from(*byte))
}

fn odd() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "this is not the MySQL protocol")
}

pub(super) const PASSWORD: &str = "MYSQL_PWD";
/// Login methods that every server has.
const SHA1: &str = "mysql_native_password";
const SHA256: &str = "caching_sha2_password";
/// Features that client and server agree on.
const WITH_DATABASE: u32 = 1 << 3;
const PROTOCOL_41: u32 = 1 << 9;
const ENCRYPTED: u32 = 1 << 11;
const SECURE: u32 = 1 << 15;
const PLUGINS: u32 = 1 << 19;
/// The encoding in which bytes stay as they are.
const BINARY: u8 = 63;
/// How messages begin.
const OK: u8 = 0;
const MORE: u8 = 1;
const QUERY: u8 = 3;
const END: u8 = 0xfe;
const SWITCH: u8 = 0xfe;
const ERROR: u8 = 0xff;
/// What the server says of a scrambled password.
const ACCEPTED: u8 = 3;
const PASSWORD_NEEDED: u8 = 4;
/// Longer messages are sent in parts.
const MOST_AT_ONCE: u32 = 0x00ff_ffff;
const LONGEST: u32 = 1 << 30;
