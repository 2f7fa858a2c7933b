//! Where a server listens, as a URL: `redis://user:password@host:6379`.

use super::Tls;
use super::login::Logins;
use super::scheme::{System, schemes};
use percent_encoding::percent_decode_str;
use std::fmt;
use std::net::Ipv6Addr;
use std::num::NonZeroU16;
use std::str::FromStr;

/// The address of a server. It is shown without its password.
#[derive(Clone)]
pub struct Address {
    scheme: &'static str,
    host: String,
    port: u16,
    user: Option<String>,
    password: Option<String>,
    database: Option<String>,
    wants_tls: bool,
    tls: Option<Tls>,
    connections: NonZeroU16,
    logins: Logins,
}

impl Address {
    /// Whether the URL asks for encryption.
    #[must_use]
    pub fn wants_tls(&self) -> bool {
        self.wants_tls
    }

    /// The same address, with encrypted connections.
    #[must_use]
    pub fn encrypted(self, tls: Tls) -> Self {
        let tls = Some(tls);
        Self { tls, ..self }
    }

    /// The same address, with a limit on the connections that a measurement holds.
    #[doc(hidden)]
    pub fn limited(self, connections: NonZeroU16) -> Self {
        Self {
            connections,
            ..self
        }
    }

    #[doc(hidden)]
    pub fn connections(&self) -> NonZeroU16 {
        self.connections
    }

    #[doc(hidden)]
    pub fn logins(&self) -> &Logins {
        &self.logins
    }

    #[doc(hidden)]
    pub fn tls(&self) -> Option<&Tls> {
        self.tls.as_ref()
    }

    /// The kind of store that listens there.
    #[must_use]
    pub fn system(&self) -> &'static System {
        let mut systems = schemes().iter();
        let system = systems.find(|system| system.scheme == self.scheme);
        system.expect("an address is only made for a known system")
    }

    /// Host and port.
    #[must_use]
    pub fn place(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    pub(crate) fn host(&self) -> &str {
        self.host.trim_matches(['[', ']'])
    }

    /// The database in the URL, after the port.
    #[doc(hidden)]
    pub fn database(&self) -> Option<&str> {
        self.database.as_deref()
    }

    #[doc(hidden)]
    pub fn user(&self) -> Option<&str> {
        self.user.as_deref()
    }

    /// The password in the URL, or else in this environment variable.
    #[doc(hidden)]
    pub fn password(&self, variable: &str) -> Option<String> {
        let own = self.password.clone();
        own.or_else(|| std::env::var(variable).ok())
            .filter(|password| !password.is_empty())
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.scheme, self.place())?;
        let mut database = self.database.iter();
        database.try_for_each(|database| write!(f, "/{database}"))
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Address {
    type Err = String;

    /// Errors repeat nothing of the text: in an address that cannot be read, any part may be a password.
    fn from_str(text: &str) -> Result<Self, String> {
        let (scheme, rest) = text.split_once("://").unwrap_or(("", text));
        let (who, place) = match rest.rsplit_once('@') {
            Some((who, place)) => (Some(who), place),
            None => (None, rest),
        };
        let refuse = |why: &str| {
            let example = format!("{}://127.0.0.1:{}", schemes()[0].scheme, schemes()[0].port);
            format!("the address {why}; write an address like {example}")
        };
        let find = |scheme: &str| schemes().iter().find(|system| system.scheme == scheme);
        // As in `rediss://`.
        let encrypted = || find(scheme.strip_suffix('s')?);
        let system = find(scheme).or_else(encrypted).ok_or_else(|| {
            let schemes: Vec<_> = schemes().iter().map(|system| system.scheme).collect();
            refuse(&format!(
                "does not begin with one of {}",
                schemes.join(", ")
            ))
        })?;
        // The `@` may belong to such a password, which then follows a `?`.
        let query = who
            .and_then(|who| who.split_once('?'))
            .map_or("", |(_, query)| query);
        if has_password_option(place) || has_password_option(query) {
            return Err(refuse(
                "has a password as an option, but it belongs before the host, as in user:password@host",
            ));
        }
        let (place, options) = match place.split_once('?') {
            Some((place, options)) if system.has_databases => (place, options),
            _ => (place, ""),
        };
        let options = options.split('&').filter(|option| !option.is_empty());
        let options: Option<Vec<bool>> = options.map(ssl_mode).collect();
        let options = options.ok_or_else(|| {
            refuse("has an unsupported option after the `?`, where only a valid sslmode is allowed")
        })?;
        if place.contains('=') {
            return Err(refuse(
                "has an unsupported option, or a `=` that must be written as %3D",
            ));
        }
        let place = place.trim_end_matches('/');
        let (place, database) = match place.split_once('/') {
            Some((place, database)) if system.has_databases => (place, decoded(database)),
            _ => (place, None),
        };
        let in_brackets = place.ends_with(']');
        let (host, port) = match place.rsplit_once(':') {
            Some((host, port)) if !in_brackets => {
                let port = port.parse().ok().filter(|port| *port > 0);
                (host, port.ok_or_else(|| refuse("has no valid port"))?)
            }
            Some(_) | None => (place, system.port),
        };
        if host.is_empty()
            || host.contains(['/', ' '])
            || host.contains(':') && !host.starts_with('[') && host.parse::<Ipv6Addr>().is_err()
        {
            return Err(refuse("is not a host with a port"));
        }
        let (user, password) = match who.map(|who| who.split_once(':').unwrap_or((who, ""))) {
            Some((user, password)) => (decoded(user), decoded(password)),
            None => (None, None),
        };
        Ok(Self {
            scheme: system.scheme,
            host: host.to_owned(),
            port,
            user,
            password,
            database,
            wants_tls: system.scheme != scheme || options.contains(&true),
            tls: None,
            connections: CONNECTIONS,
            logins: Logins::default(),
        })
    }
}

/// Whether a word of the command line may hold a password.
pub fn may_hold_password(word: &str) -> bool {
    let who = word.rsplit_once('@').map_or("", |(who, _)| who);
    who.contains(':') || word.contains("://") || has_password_option(word)
}

fn has_password_option(text: &str) -> bool {
    let text = text.to_lowercase();
    let mut options = text.split(['?', '&', ';', ',', ' ']);
    options.any(|option| {
        ["password=", "passwd=", "pwd="]
            .iter()
            .any(|name| option.starts_with(name))
    })
}

/// Whether an option like `sslmode=require` (Postgres) or `ssl-mode=REQUIRED` (`MySQL`) asks for encryption; `None` if it is another.
fn ssl_mode(option: &str) -> Option<bool> {
    let (name, mode) = option.split_once('=')?;
    let mode = mode.to_lowercase().replace('_', "-");
    match (name, &*mode) {
        ("sslmode" | "ssl-mode", "disable" | "disabled" | "allow" | "prefer" | "preferred") => {
            Some(false)
        }
        (
            "sslmode" | "ssl-mode",
            "require" | "required" | "verify-ca" | "verify-full" | "verify-identity",
        ) => Some(true),
        _ => None,
    }
}

/// Replaces `%40` by `@`, and so on; `None` for an empty text.
fn decoded(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| percent_decode_str(text).decode_utf8_lossy().into_owned())
}

/// How many connections a measurement holds to a server at most, by default.
pub const CONNECTIONS: NonZeroU16 = NonZeroU16::new(10).expect("it is not 0");
