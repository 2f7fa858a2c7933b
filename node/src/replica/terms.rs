//! What travels beside a request and its reply: the request's terms, and the reply's session token.

use super::Replica;
use crate::request::{Terms, Ticket};
use bytes::Bytes;

impl Replica {
    /// Sets the terms of the next input, which is a request.
    pub fn expect(&mut self, terms: Terms) {
        self.terms = terms;
    }

    /// Takes the session token that belongs to a reply; empty if it has none. In a cluster with sessions, call this for every reply.
    pub fn token(&mut self, ticket: Ticket) -> Bytes {
        self.tokens.remove(&ticket).unwrap_or_default()
    }
}
