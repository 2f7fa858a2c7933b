//! Collects what plugins say and send, for the explanation of a run.

use super::world::World;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Message;

impl World {
    pub(super) fn collect_notes(&mut self, node: NodeId, operation: OperationId) {
        if let Some((trace, remarks)) = &mut self.remarks {
            let notes = trace.take_notes().into_iter();
            remarks
                .notes
                .extend(notes.map(|text| (self.now, node, operation, text)));
            let position = remarks.earlier_events + self.events.len();
            remarks.note_positions.resize(remarks.notes.len(), position);
        }
    }

    pub(super) fn collect_content(&mut self, from: NodeId, to: NodeId, k: u64, message: &Message) {
        if let Some((trace, remarks)) = &mut self.remarks {
            remarks.contents.extend(
                trace
                    .content(message)
                    .map(|text| ((from, to, message.method(), k), text)),
            );
        }
    }
}
