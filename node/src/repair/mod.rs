//! How replicas are made equal again: the seam of repair strategies. A node may run several.

mod hint;
mod pull;
mod read;
pub mod sweep;

use crate::context::Context;
use crate::hints::HintLimits;
use crate::news::News;
use crate::seat::Seat;
use std::time::Duration;
use tidemark_proto::id::NodeId;
use tidemark_proto::message::Message;
use tidemark_proto::registry::{Entry, OptionError, Options};

/// A way of finding replicas that are behind, and bringing them up to date.
pub trait Repair: Send {
    /// Reacts to local news that may call for repair.
    fn hear(&mut self, context: &mut Context<'_>, news: &News);

    /// Handles a repair message from a peer. Returns the message if it belongs to another strategy.
    fn message(
        &mut self,
        _context: &mut Context<'_>,
        _from: NodeId,
        message: Message,
    ) -> Option<Message> {
        Some(message)
    }

    /// Called when the alarm is due.
    fn timeout(&mut self, _context: &mut Context<'_>) {}

    /// When the alarm is due next. A strategy with background work returns zero at the start of a life.
    fn next_timeout(&self) -> Option<Duration> {
        None
    }

    /// Whether a read must repair stale replicas before it replies.
    fn blocks_reads(&self) -> bool {
        false
    }

    /// The limits on hints; `None` if this strategy does not deliver hints.
    fn hint_limits(&self) -> Option<HintLimits> {
        None
    }

    /// Whether it needs every [`News::Stored`] and [`News::Damaged`].
    fn follows_stores(&self) -> bool {
        false
    }
}

/// The constructor of an entry.
pub type Build = fn(&Options, Seat) -> Result<Box<dyn Repair>, OptionError>;

/// Every repair strategy.
pub const ENTRIES: &[Entry<Build>] = &[read::ENTRY, hint::ENTRY, sweep::ENTRY, pull::ENTRY];
