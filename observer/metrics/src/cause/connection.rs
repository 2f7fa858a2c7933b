//! When cuts kept simulated connections closed. A node that knows of this sends nothing, so no message shows it.

use super::fate::MessageFate;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{Event, FaultSpan};
use tidemark_core::id::NodeId;

/// By sender and receiver.
#[derive(Default)]
pub(super) struct ClosedConnections(BTreeMap<(NodeId, NodeId), Vec<ClosedPeriod>>);

struct ClosedPeriod {
    from: Duration,
    /// `None` until the connection is seen to work. The sender may dial long after the cut has ended.
    until: Option<Duration>,
    way: MessageFate,
}

impl ClosedConnections {
    pub(super) fn observe(&mut self, event: &Event, faults: &[FaultSpan]) {
        let healed = |period: &ClosedPeriod| {
            let cut = period.way.fault.map(|cut| &faults[cut as usize]);
            cut.map_or(period.from, |cut| cut.until)
        };
        match event {
            Event::Fate(record) if record.is_closing() => {
                let periods = self.0.entry((record.from, record.to)).or_default();
                if let Some(last) = periods.last_mut() {
                    last.until.get_or_insert(record.at);
                }
                periods.push(ClosedPeriod {
                    from: record.at,
                    until: None,
                    way: MessageFate::of(record, faults),
                });
            }
            Event::Received { at, from, to, .. } => {
                let last = self.0.get_mut(&(*from, *to)).and_then(|it| it.last_mut());
                // What was under way at the start of the cut still arrives.
                if let Some(last) = last.filter(|last| healed(last) <= *at) {
                    last.until.get_or_insert(*at);
                }
            }
            // From then on, the crash keeps the connection closed.
            Event::Machine { at, node, change } if change.is_death() => {
                let own = self.0.iter_mut();
                let own = own.filter(|((from, to), _)| from == node || to == node);
                for last in own.filter_map(|(_, periods)| periods.last_mut()) {
                    last.until = last.until.or(Some(healed(last).max(*at)));
                }
            }
            _ => {}
        }
    }

    /// The cut that kept a connection from one of the senders closed at some time in a period.
    pub(super) fn during(
        &self,
        senders: &[NodeId],
        to: NodeId,
        (from, until): (Duration, Duration),
    ) -> Option<&MessageFate> {
        let periods = senders.iter().filter_map(|it| self.0.get(&(*it, to)));
        let overlaps = |it: &&ClosedPeriod| it.from <= until && it.until.is_none_or(|it| from < it);
        periods.flatten().rfind(overlaps).map(|it| &it.way)
    }
}
