//! What the rules mean for TCP connections: which links have them, when cuts close them, and the fate of what is sent again.

use super::{LaneId, Network, PayloadKind};
use crate::fate::Fate;
use crate::rule::{Tcp, partition};
use crate::schedule::scheduled_rule::ScheduledRule;
use std::time::Duration;
use tidemark_core::event::MessageRecord;

#[doc(hidden)]
impl Network {
    /// How a lane behaves like TCP; `None` if no rule says that it does.
    #[must_use]
    pub fn tcp(&self, lane: LaneId) -> Option<&Tcp> {
        self.rules_of(lane).find_map(|placed| placed.rule.tcp())
    }

    /// The first time from `at` on at which a cut closes the connections of a lane.
    #[must_use]
    pub fn closed_from(&self, at: Duration, lane: LaneId) -> Option<Duration> {
        let closing = self.rules_of(lane).filter(|placed| placed.rule.closes());
        let times = closing.map(|placed| (placed.period.from.max(at), placed.period.until));
        times
            .filter(|(from, until)| from < until)
            .map(|(from, _)| from)
            .min()
    }

    /// Returns `true` if a cut keeps the connections of a lane closed.
    #[must_use]
    pub fn is_closed(&self, at: Duration, lane: LaneId) -> bool {
        self.closed_from(at, lane) == Some(at)
    }

    /// The report of the reset with which a cut closes the connection of a lane; `None` if no such cut is in force.
    #[must_use]
    pub fn reset(&self, at: Duration, lane: LaneId) -> Option<MessageRecord> {
        let rules = self.lanes[lane.0 as usize].rules.iter();
        let cut = rules.map(|(index, _)| *index).find(|index| {
            let placed = &self.rules[*index];
            placed.rule.closes() && placed.period.contains(at)
        })?;
        let mut fate = Fate::delivered();
        fate.reset = true;
        fate.touched_by.insert(cut);
        Some(MessageRecord {
            method: MessageRecord::CLOSING.into(),
            ..self.passage(at, lane, 0, 0, &fate, None)
        })
    }

    /// When the cuts begin that close connections.
    pub fn closings(&self) -> impl Iterator<Item = Duration> {
        let closing = self.rules.iter().filter(|placed| placed.rule.closes());
        closing.map(|placed| placed.period.from)
    }

    /// The periods in which a lane refuses every new connection.
    #[doc(hidden)]
    pub fn refusals(&self, lane: LaneId) -> impl Iterator<Item = crate::rule::ActivePeriod> {
        let refuses =
            |placed: &&ScheduledRule| placed.rule.refuses_all() && placed.selector.takes_all();
        self.rules_of(lane)
            .filter(refuses)
            .map(|placed| placed.period)
    }

    /// The index of the first partition that stops everything on a lane, for a [`RuleSet`](crate::fate::RuleSet).
    #[must_use]
    pub fn cut_by(&self, at: Duration, lane: LaneId) -> Option<usize> {
        let rules = self.lanes[lane.0 as usize].rules.iter();
        rules.map(|(index, _)| *index).find(|index| {
            let rule = &self.rules[*index];
            rule.kind == partition::ENTRY.name && rule.period.contains(at)
        })
    }

    /// The fate of message `k` when TCP sends it again. `attempt` counts from 1, and chooses the random draws.
    pub fn fate_again(
        &mut self,
        at: Duration,
        lane: LaneId,
        (k, attempt): (u64, u32),
        size: usize,
    ) -> Fate {
        let number = k.wrapping_add(u64::from(attempt) << 40);
        self.decide(at, lane, number, size, PayloadKind::Tcp { message: k })
    }

    fn rules_of(&self, lane: LaneId) -> impl Iterator<Item = &ScheduledRule> {
        let rules = self.lanes[lane.0 as usize].rules.iter();
        rules.map(|(index, _)| &self.rules[*index])
    }
}
