//! What the network did with a message.

use std::time::Duration;
use tidemark_core::event::{DeliveryOutcome, FaultSpan, MessageRecord};
use tidemark_stats::packed::PackedDuration;

#[derive(Clone)]
pub(super) struct MessageFate {
    /// `None` if it never arrived.
    pub(super) arrives: Option<PackedDuration>,
    /// The first fault whose rule touched the message, as an index into `Evidence::faults`.
    pub(super) fault: Option<u32>,
    pub(super) is_faulty: bool,
}

impl MessageFate {
    pub(super) fn of(record: &MessageRecord, faults: &[FaultSpan]) -> Self {
        // Only the rules of faults have spans.
        let rules = record
            .faulty
            .then(|| record.rules.split('+'))
            .into_iter()
            .flatten();
        let mut places =
            rules.filter_map(|rule| faults.iter().position(|fault| fault.name == rule));
        Self {
            arrives: match record.verdict {
                DeliveryOutcome::Delivered | DeliveryOutcome::Duplicated => Some(
                    PackedDuration::of(record.at + record.achieved.unwrap_or(record.intended)),
                ),
                DeliveryOutcome::Lost | DeliveryOutcome::Answered | DeliveryOutcome::Reset => None,
            },
            fault: places.next().map(|index| index as u32),
            is_faulty: record.faulty,
        }
    }

    /// Like `of`, but blames a lost message on the rule that lost it, which is the last one that touched it.
    pub(super) fn of_last_rule(record: &MessageRecord, faults: &[FaultSpan]) -> Self {
        let mut fate = Self::of(record, faults);
        if fate.is_lost() {
            let last = record.rules.rsplit('+').next();
            let fault = faults.iter().position(|fault| Some(&*fault.name) == last);
            fate.fault = fault.map(|index| index as u32);
        }
        fate
    }

    /// Whether the message had not arrived by this time.
    pub(super) fn is_missing(&self, at: Duration) -> bool {
        self.arrives.is_none_or(|arrives| arrives.time() > at)
    }

    pub(super) fn is_lost(&self) -> bool {
        self.arrives.is_none()
    }
}
