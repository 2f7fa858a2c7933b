//! The methods of [`Network`] that exist for the public API of earlier releases, and return the types of that API.

use crate::schedule::Network;
use tidemark_proto::compat::released;
use tidemark_proto::event::FaultSpan;

impl Network {
    /// Returns the period of each fault.
    pub fn spans(&self) -> Vec<FaultSpan> {
        self.fault_spans().into_iter().map(released).collect()
    }
}
