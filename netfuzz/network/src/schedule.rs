//! The network of a run: its rules, when each is in force, and the fate of every message.

mod connections;
mod names;
mod scheduled_rule;

use crate::draw::{LaneSeed, MessageRng};
use crate::fate::{Fate, RuleSet};
use crate::packet::{Packet, travel};
use crate::rule::{ActivePeriod, DrawScope, LinkState, PartitionSide, Rule};
use crate::schedule::scheduled_rule::ScheduledRule;
use crate::selector::{LONGEST_NAME, Selector, check_name};
use crate::spec::{NetworkSpec, PlanSection, SpecError};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{Direction, FaultSpan, MessageRecord};
use tidemark_core::id::NodeId;
use tidemark_core::message::Method;
use tidemark_core::registry::OptionError;

/// Decides the fate of every message of a run. A fate depends on the seed, the rules, the time and the message. Only rules that limit a
/// link's rate depend on earlier messages too.
pub struct Network {
    seed: u64,
    rules: Vec<ScheduledRule>,
    lanes: Vec<Lane>,
    known: BTreeMap<(NodeId, NodeId, Direction), Vec<LaneId>>,
    /// What rules that count bytes remember of earlier messages, by rule, sender and receiver.
    lines: BTreeMap<(usize, NodeId, NodeId), LinkState>,
    draws_by_time: bool,
}

/// Identifies a lane, one direction of one method on one link, within a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LaneId(u32);

/// What a link carries.
#[derive(Clone, Copy)]
pub enum PayloadKind {
    /// A message. A request and its reply share the number `request`, which is 0 for a one-way message.
    Message { request: u64 },
    /// Bytes of a TCP connection. Each retransmission has its own `k`, and so its own random draws, but `first` and `every` select by
    /// the number of the message, which stays the same.
    Tcp { message: u64 },
}

type RuleFn =
    fn(&(dyn Rule + 'static), &Packet, &mut MessageRng, &mut LinkState, &mut Fate) -> bool;

impl Network {
    /// Creates a network with these rules: first those of `network`, then those of `fault`.
    pub fn new(seed: u64, spec: &NetworkSpec) -> Result<Self, SpecError> {
        if !(spec.time_scale > 0.0 && spec.time_scale.is_finite()) {
            return Err(SpecError {
                part: None,
                rule: "network".to_owned(),
                error: OptionError::new(format!(
                    "time_scale is {}, but must be above 0",
                    spec.time_scale
                )),
            });
        }
        let mut rules: Vec<ScheduledRule> = Vec::new();
        let network = spec.network.iter().enumerate();
        let fault = spec.fault.iter().enumerate();
        let listed = (network.map(|(index, rule)| (rule, PlanSection::Network, index)))
            .chain(fault.map(|(index, rule)| (rule, PlanSection::Fault, index)));
        let mut numbers = BTreeMap::<&str, usize>::new();
        for (rule, part, index) in listed {
            let number = numbers.entry(&rule.kind).or_default();
            *number += 1;
            let name = rule
                .name
                .clone()
                .unwrap_or_else(|| format!("{}-{number}", rule.kind));
            let shown: String = name.chars().take(LONGEST_NAME).collect();
            let refuse = |error| SpecError {
                part: Some((part, index)),
                rule: format!("{part} {shown:?}"),
                error,
            };
            if rules.len() == RuleSet::LIMIT {
                let reason = format!("one rule too many; the limit is {}", RuleSet::LIMIT);
                return Err(refuse(OptionError::new(reason)));
            }
            check_name(&name).map_err(refuse)?;
            if name.contains('+') {
                let reason = format!("name is {name:?}, but must not contain a +");
                return Err(refuse(OptionError::of("name", reason)));
            }
            if rules.iter().any(|other| other.name == name) {
                let reason = format!("name is {name:?}, but another rule has the same name");
                return Err(refuse(OptionError::of("name", reason)));
            }
            let placed =
                ScheduledRule::new(name.clone(), part, rule, spec, seed).map_err(refuse)?;
            rules.push(placed);
        }
        Ok(Self {
            seed,
            rules,
            lanes: Vec::new(),
            known: BTreeMap::new(),
            lines: BTreeMap::new(),
            draws_by_time: false,
        })
    }

    /// Lets random draws depend on when a message is sent, instead of its number.
    #[doc(hidden)]
    #[must_use]
    pub fn drawing_by_time(self, draws_by_time: bool) -> Self {
        Self {
            draws_by_time,
            ..self
        }
    }

    /// Replaces all rules. Lanes keep their ids.
    pub fn replace(&mut self, spec: &NetworkSpec) -> Result<(), SpecError> {
        let old = std::mem::replace(self, Self::new(self.seed, spec)?);
        for lane in old.lanes {
            self.lane(lane.from, lane.to, &lane.method, lane.direction);
        }
        Ok(())
    }

    /// Creates a network with one rule, which is always in force.
    #[doc(hidden)]
    pub fn of(rule: Box<dyn Rule>) -> Self {
        Self {
            seed: 0,
            rules: vec![ScheduledRule {
                name: "test".into(),
                part: PlanSection::Network,
                kind: "test",
                selector: Selector::default(),
                links: String::new(),
                period: ActivePeriod::ALWAYS,
                rule,
            }],
            lanes: Vec::new(),
            known: BTreeMap::new(),
            lines: BTreeMap::new(),
            draws_by_time: false,
        }
    }

    /// Returns the lane of one direction of `method` on a link. Tidemark's own methods have short names (`Store`), all others
    /// are named by their full path.
    pub fn lane(&mut self, from: NodeId, to: NodeId, method: &str, direction: Direction) -> LaneId {
        let siblings = self.known.entry((from, to, direction)).or_default();
        let same = |lane: &&LaneId| self.lanes[lane.0 as usize].method == method;
        if let Some(lane) = siblings.iter().find(same) {
            return *lane;
        }
        let id = LaneId(u32::try_from(self.lanes.len()).expect("fewer lanes than 2³²"));
        siblings.push(id);
        let (sender, receiver) = travel(from, to, direction);
        let concerned = |(index, rule): (usize, &ScheduledRule)| {
            let concerned = rule.selector.concerns(from, to, method, direction)
                && rule.rule.concerns(sender, receiver)
                && (direction == Direction::Request || rule.rule.spares_responses().is_none());
            let seed = || match rule.rule.covers() {
                DrawScope::Messages => {
                    LaneSeed::new(self.seed, &rule.name, from, to, method, direction)
                }
                DrawScope::RoundTrips => {
                    let (from, to, method) = asked(from, to, method);
                    LaneSeed::new(self.seed, &rule.name, from, to, method, Direction::Request)
                }
            };
            concerned.then(|| (index, seed()))
        };
        let rules = self.rules.iter().enumerate();
        let rules: Vec<_> = rules.filter_map(concerned).collect();
        let mut places = rules.iter().map(|(index, _)| *index);
        self.lanes.push(Lane {
            from,
            to,
            direction,
            method: method.parse().map_or_else(
                |_| Cow::Owned(method.to_owned()),
                |known: Method| Cow::Borrowed(known.name()),
            ),
            counts_bytes: places.any(|index| self.rules[index].rule.counts_bytes()),
            rules,
        });
        id
    }

    /// Returns `true` if the fate of a message on this lane depends on its size.
    #[must_use]
    pub fn counts_bytes(&self, lane: LaneId) -> bool {
        self.lanes[lane.0 as usize].counts_bytes
    }

    /// Returns `true` if the fate of a message on this lane depends on which request it makes or answers.
    #[must_use]
    pub fn has_round_trips(&self, lane: LaneId) -> bool {
        let mut rules = self.lanes[lane.0 as usize].rules.iter();
        rules.any(|(index, _)| self.rules[*index].rule.covers() == DrawScope::RoundTrips)
    }

    /// Returns the fate of message `k` on a lane, with `size` bytes of payload, sent at `at`. Only a lane that
    /// [counts bytes](Self::counts_bytes) needs the size. A request between nodes and its reply share the number `request`, which is 0 for
    /// other messages.
    pub fn fate(&mut self, at: Duration, lane: LaneId, k: u64, size: usize, request: u64) -> Fate {
        self.decide(at, lane, k, size, PayloadKind::Message { request })
    }

    /// Like [`fate`](Self::fate), for anything that a link can carry.
    #[doc(hidden)]
    pub fn decide(
        &mut self,
        at: Duration,
        lane: LaneId,
        k: u64,
        size: usize,
        carried: PayloadKind,
    ) -> Fate {
        let (selected, request, apply): (_, _, RuleFn) = match carried {
            PayloadKind::Message { request } => (k, request, Rule::apply),
            PayloadKind::Tcp { message } => (message, 0, Rule::apply_to_tcp),
        };
        let lane = &self.lanes[lane.0 as usize];
        let mut fate = Fate::delivered();
        let packet = Packet {
            from: lane.from,
            to: lane.to,
            direction: lane.direction,
            k,
            size,
            at,
        };
        for (index, seed) in &lane.rules {
            let ScheduledRule {
                rule,
                selector,
                period,
                ..
            } = &self.rules[*index];
            if at >= period.until {
                continue;
            }
            let number = match rule.covers() {
                DrawScope::RoundTrips if request != 0 => request,
                DrawScope::Messages if self.draws_by_time => tidemark_core::time::nanoseconds(at),
                DrawScope::RoundTrips | DrawScope::Messages => k,
            };
            let mut draw = MessageRng::new(*seed, number);
            if !selector.takes(selected, &mut draw) {
                continue;
            }
            let touched = if at >= period.from && rule.counts_bytes() {
                let line = (*index, packet.sender(), packet.receiver());
                let line = self.lines.entry(line).or_default();
                apply(&**rule, &packet, &mut draw, line, &mut fate)
            } else if at >= period.from {
                apply(
                    &**rule,
                    &packet,
                    &mut draw,
                    &mut LinkState::default(),
                    &mut fate,
                )
            } else {
                rule.foresee(&packet, *period, &mut fate)
            };
            if touched {
                fate.touched_by.insert(*index);
            }
        }
        fate
    }

    /// Returns the lowest rate in bytes per second to which a rule limits this lane, and how long earlier messages still keep that line
    /// busy. `None` if no rule limits it.
    #[doc(hidden)]
    pub fn pace(&self, at: Duration, lane: LaneId) -> Option<(f64, Duration)> {
        let lane = &self.lanes[lane.0 as usize];
        let (sender, receiver) = travel(lane.from, lane.to, lane.direction);
        let paces = lane.rules.iter().filter_map(|(index, _)| {
            let ScheduledRule { rule, period, .. } = &self.rules[*index];
            let rate = rule.rate().filter(|_| period.contains(at))?;
            let line = self.lines.get(&(*index, sender, receiver));
            Some((
                rate,
                line.map_or(Duration::ZERO, |line| line.free_at.saturating_sub(at)),
            ))
        });
        paces.min_by(|one, other| one.0.total_cmp(&other.0))
    }

    /// Returns `true` if a partition stops everything on this lane.
    #[must_use]
    pub fn is_cut(&self, at: Duration, lane: LaneId) -> bool {
        self.cut_by(at, lane).is_some()
    }

    /// Returns the report about a message and its fate.
    #[must_use]
    pub fn passage(
        &self,
        at: Duration,
        lane: LaneId,
        k: u64,
        size: usize,
        fate: &Fate,
        achieved: Option<Duration>,
    ) -> MessageRecord {
        let lane = &self.lanes[lane.0 as usize];
        MessageRecord {
            at,
            from: lane.from,
            to: lane.to,
            method: lane.method.clone(),
            direction: lane.direction,
            k,
            size: u32::try_from(size).unwrap_or(u32::MAX),
            verdict: fate.verdict(),
            intended: fate.delay(),
            achieved,
            rules: self.names(fate.touched_by),
            faulty: self.is_faulty(fate.touched_by),
        }
    }

    /// Returns the periods in which faults are in force, without those that would begin after the network heals.
    #[must_use]
    #[doc(hidden)]
    pub fn fault_spans(&self) -> Vec<FaultSpan> {
        let faults = self
            .rules
            .iter()
            .filter(|rule| rule.part == PlanSection::Fault);
        faults
            .filter(|rule| rule.period.from < rule.period.until)
            .map(|rule| FaultSpan {
                name: rule.name.to_string(),
                kind: rule.kind.to_owned(),
                from: rule.period.from,
                until: rule.period.until,
                about: rule.about(),
                series: None,
                targets: Default::default(),
            })
            .collect()
    }

    /// Returns `true` if the fault with this index in [`Self::fault_spans`] can affect messages between two participants, in either
    /// direction.
    #[must_use]
    #[doc(hidden)]
    pub fn fault_affects(&self, index: usize, one: NodeId, other: NodeId) -> bool {
        let mut faults = self
            .rules
            .iter()
            .filter(|rule| rule.part == PlanSection::Fault && rule.period.from < rule.period.until);
        faults
            .nth(index)
            .is_some_and(|fault| fault.selector.concerns_any(&*fault.rule, &[one, other]))
    }

    /// Returns each rule's kind, what it does to which messages, and for a fault its period.
    #[doc(hidden)]
    pub fn summaries(
        &self,
    ) -> impl Iterator<Item = (&str, String, Option<crate::rule::ActivePeriod>)> {
        (self.rules.iter()).map(|rule| {
            (
                rule.kind,
                rule.summary(),
                (rule.part == PlanSection::Fault).then_some(rule.period),
            )
        })
    }

    /// Returns the sides into which faults split the cluster, with the names of the faults.
    #[must_use]
    pub fn sides(&self) -> Vec<(&str, PartitionSide)> {
        let faults = self
            .rules
            .iter()
            .filter(|rule| rule.part == PlanSection::Fault);
        let sides = faults.flat_map(|rule| {
            let sides = rule.rule.sides().into_iter();
            sides.map(move |side| (&*rule.name, side))
        });
        sides.collect()
    }

    /// Ends all faults at `at`. The base network stays as it is.
    pub fn heal(&mut self, at: Duration) {
        for rule in &mut self.rules {
            if rule.part == PlanSection::Fault {
                rule.period.until = rule.period.until.min(at);
            }
        }
    }

    /// Returns the names of the rules in force at a time, in their order.
    #[must_use]
    pub fn in_force(&self, at: Duration) -> Vec<&str> {
        let in_force = self.rules.iter().filter(|rule| rule.period.contains(at));
        in_force.map(|rule| &*rule.name).collect()
    }

    /// Returns the names of these rules, joined by `+`.
    #[must_use]
    pub fn names(&self, rules: RuleSet) -> Cow<'static, str> {
        let mut places = rules.places();
        if let (Some(only), None) = (places.next(), places.next()) {
            return self.rules[only].name.clone();
        }
        let mut names = String::new();
        for index in rules.places() {
            if !names.is_empty() {
                names.push('+');
            }
            names.push_str(&self.rules[index].name);
        }
        names.into()
    }

    /// Returns `true` if one of these rules belongs to a fault.
    #[must_use]
    pub fn is_faulty(&self, rules: RuleSet) -> bool {
        rules
            .places()
            .any(|index| self.rules[index].part == PlanSection::Fault)
    }
}

/// Returns the caller, the callee and the method of the request that a lane carries or answers.
fn asked(from: NodeId, to: NodeId, method: &str) -> (NodeId, NodeId, &str) {
    let answered = method.parse().ok().and_then(Method::answers);
    answered.map_or((from, to, method), |request| (to, from, request.name()))
}

struct Lane {
    from: NodeId,
    to: NodeId,
    direction: Direction,
    method: Cow<'static, str>,
    rules: Vec<(usize, LaneSeed)>,
    /// Whether fates depend on the sizes of messages.
    counts_bytes: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::{Value, json};
    use tidemark_core::event::DeliveryOutcome;

    const N1: NodeId = NodeId::node(1);
    const N2: NodeId = NodeId::node(2);
    const N3: NodeId = NodeId::node(3);
    const C1: NodeId = NodeId::client(1);
    const MS: Duration = Duration::from_millis(1);

    fn spec(network: Value, fault: Value) -> NetworkSpec {
        let participants = [N1, N2, N3, C1];
        let spec = json!({ "participants": participants, "network": network, "fault": fault });
        serde_json::from_value(spec).unwrap_or_else(|error| panic!("{error}"))
    }

    fn build(network: Value, fault: Value) -> Network {
        Network::new(7, &spec(network, fault)).unwrap_or_else(|error| panic!("{error}"))
    }

    fn fate(network: &mut Network, at: Duration, from: NodeId, to: NodeId, k: u64) -> Fate {
        let lane = network.lane(from, to, "Store", Direction::Request);
        network.fate(at, lane, k, 100, 0)
    }

    #[test]
    fn rules_fold_in_the_order_in_which_they_are_written() {
        let mut network = build(
            json!([
                { "links": "peers", "latency": { "constant": "2ms" } },
                { "links": ["n1 -> *"], "latency": { "constant": "3ms" } },
            ]),
            json!([{ "name": "cut", "at": "1s", "for": "1s", "partition": { "isolate": "n3" } }]),
        );
        for (at, to, copies, names, faulty) in [
            (0, N2, vec![5], "latency-1+latency-2", false),
            (0, N3, vec![5], "latency-1+latency-2", false),
            (999, N3, vec![5], "latency-1+latency-2", false),
            (1000, N2, vec![5], "latency-1+latency-2", false),
            (1000, N3, vec![], "latency-1+latency-2+cut", true),
            (1999, N3, vec![], "latency-1+latency-2+cut", true),
            (2000, N3, vec![5], "latency-1+latency-2", false),
        ] {
            let fate = fate(&mut network, at * MS, N1, to, 1);
            let delays: Vec<_> = fate
                .copies
                .iter()
                .map(|copy| copy.delay.as_millis())
                .collect();
            assert_eq!(delays, copies, "{at}");
            assert_eq!(network.names(fate.touched_by), names, "{at}");
            assert_eq!(network.is_faulty(fate.touched_by), faulty, "{at}");
        }
        assert!(fate(&mut network, MS, C1, N1, 1).touched_by.is_empty());
        assert_eq!(network.in_force(MS), ["latency-1", "latency-2"]);
        assert_eq!(
            network.in_force(1000 * MS),
            ["latency-1", "latency-2", "cut"]
        );
    }

    /// If this fails, a round trip is the sum of two draws, and has a different tail than the plan asks for.
    #[test]
    fn a_request_and_its_answer_share_a_draw() {
        let mut network = build(
            json!([{ "round-trip": { "exponential": "8ms" } }]),
            json!([]),
        );
        let mut delay = |from, to, method, direction, k, request| {
            let lane = network.lane(from, to, method, direction);
            assert!(network.has_round_trips(lane));
            network.fate(MS, lane, k, 100, request).delay()
        };
        let (ask, answer) = (Direction::Request, Direction::Response);
        let mut seen = Vec::new();
        for request in 1..=10_000 {
            let there = delay(N1, N2, "Store", ask, request + 5, request);
            // Replies overtake each other, and another node uses the same numbers.
            assert_eq!(
                delay(N2, N1, "StoreReply", ask, 3 * request, request),
                there
            );
            assert_ne!(delay(N2, N1, "Store", ask, request + 5, request), there);
            seen.push(2.0 * there.as_secs_f64());
        }
        let mean = seen.iter().sum::<f64>() / seen.len() as f64;
        assert!((mean * 1e3 - 8.0).abs() < 0.3, "{mean} s");
        // A client's call has the same number in both directions.
        assert_eq!(
            delay(C1, N1, "Put", ask, 7, 0),
            delay(C1, N1, "Put", answer, 7, 0)
        );
        assert_ne!(
            delay(C1, N1, "Put", ask, 7, 0),
            delay(C1, N1, "Put", ask, 8, 0)
        );
    }

    #[test]
    fn partitions_cut_the_links_that_they_name() {
        let links = [(N1, N2), (N2, N1), (N1, N3), (N3, N1), (C1, N3)];
        for (partition, cut, about) in [
            (
                json!({ "isolate": "n3" }),
                [0, 0, 1, 1, 0],
                "n3 cut off from all peers",
            ),
            (
                json!({ "isolate": ["n3"], "clients": true }),
                [0, 0, 1, 1, 1],
                "n3 cut off from everybody",
            ),
            (
                json!({ "groups": [["n1"], ["n2"]] }),
                [1, 1, 0, 0, 0],
                "n1 | n2",
            ),
            (
                json!({ "groups": [["n1", "n2"], ["n3"]] }),
                [0, 0, 1, 1, 0],
                "n1, n2 | n3",
            ),
            (json!({ "split": "halves" }), [1, 1, 1, 1, 0], "n1 | n2, n3"),
            (
                json!({ "split": "bridge" }),
                [0, 0, 1, 1, 0],
                "n1 | n3, connected by n2",
            ),
            (
                json!({ "one_way": ["n1 -> *"] }),
                [1, 0, 1, 0, 0],
                "no message n1 -> *",
            ),
            (
                json!({ "one_way": ["* -> n3"], "clients": true }),
                [0, 0, 1, 0, 1],
                "no message * -> n3",
            ),
        ] {
            let fault = json!([{ "at": "0s", "for": "1s", "partition": partition }]);
            let mut network = build(json!([]), fault);
            let seen = links.map(|(from, to)| {
                i32::from(fate(&mut network, MS, from, to, 1).verdict() == DeliveryOutcome::Lost)
            });
            assert_eq!(seen, cut, "{partition}");
            assert_eq!(network.fault_spans()[0].about, about);
        }
    }

    /// If this fails, duplicates do not make up for losses, as they do on a real network.
    #[test]
    fn each_copy_of_a_duplicated_message_is_lost_on_its_own() {
        let mut network = build(json!([{ "duplicate": 1.0 }, { "loss": 0.5 }]), json!([]));
        let mut copies = [0; 3];
        for k in 0..10_000 {
            copies[fate(&mut network, MS, N1, N2, k).copies.len()] += 1;
        }
        // By hand: a quarter, a half and a quarter, with a standard error of 43 to 50.
        for (seen, expected) in copies.iter().zip([2_500_i32, 5_000, 2_500]) {
            assert!((seen - expected).abs() < 250, "{copies:?}");
        }
    }

    #[test]
    fn a_message_that_is_held_back_is_overtaken() {
        let reorder = json!({ "probability": 0.1, "by": "5ms" });
        let mut network = build(json!([{ "reorder": reorder }]), json!([]));
        let arrivals: Vec<_> = (1..=10_001)
            .map(|k| {
                let at = k as u32 * MS;
                at + fate(&mut network, at, N1, N2, k).delay()
            })
            .collect();
        let overtaken = arrivals.windows(2).filter(|pair| pair[0] > pair[1]);
        let overtaken = overtaken.count();
        // By hand: a tenth is held back, and nine tenths of the next messages are not. The standard error is 29.
        assert!(overtaken.abs_diff(900) < 150, "{overtaken}");
    }

    #[test]
    fn a_wave_multiplies_what_earlier_rules_add() {
        let wave = json!({ "shape": "step", "period": "2s", "peak": 3 });
        let latency = json!({ "constant": "2ms" });
        let rules = json!([{ "latency": latency }, { "wave": wave }, { "latency": latency }]);
        let mut network = build(rules, json!([]));
        for (at, expected) in [(0, 4), (999, 4), (1000, 8), (1999, 8), (2000, 4)] {
            let delay = fate(&mut network, at * MS, N1, N2, 1).delay();
            assert_eq!(delay, expected * MS, "{at}");
        }
    }

    /// If this fails, a node that refuses connections answers, or a node learns what only a client can.
    #[test]
    fn a_refused_call_fails_at_once_and_a_refused_message_is_lost() {
        let mut network = build(json!([{ "refuse": 1 }]), json!([]));
        let mut verdict = |from, direction| {
            let lane = network.lane(from, N2, "Store", direction);
            network.fate(MS, lane, 1, 0, 0).verdict()
        };
        assert_eq!(verdict(C1, Direction::Request), DeliveryOutcome::Answered);
        assert_eq!(verdict(C1, Direction::Response), DeliveryOutcome::Delivered);
        assert_eq!(verdict(N1, Direction::Request), DeliveryOutcome::Lost);
    }

    /// If this fails, sizes are computed that no rule needs, or are missing where one does.
    #[test]
    fn only_throttled_lanes_count_bytes() {
        let rules = json!([{ "loss": 0.1 }, { "links": "clients", "throttle": 1000 }]);
        let mut network = build(rules, json!([]));
        for (from, expected) in [(C1, true), (N1, false)] {
            let lane = network.lane(from, N2, "Store", Direction::Request);
            assert_eq!(network.counts_bytes(lane), expected, "{from}");
        }
    }

    #[test]
    fn a_split_tells_its_sides_and_what_they_reach() {
        let split = |split: &str| json!({ "name": split, "at": "0s", "for": "1s", "partition": { "split": split } });
        let isolated = json!({ "at": "0s", "for": "1s", "partition": { "isolate": "n3" } });
        let network = build(
            json!([]),
            json!([split("halves"), isolated, split("bridge")]),
        );
        let side = |nodes: &[NodeId], reached: &[NodeId]| PartitionSide {
            nodes: nodes.to_vec(),
            reached: reached.to_vec(),
        };
        let expected = [
            ("halves", side(&[N1], &[N1])),
            ("halves", side(&[N2, N3], &[N2, N3])),
            ("bridge", side(&[N1], &[N1, N2])),
            ("bridge", side(&[N2], &[N1, N2, N3])),
            ("bridge", side(&[N3], &[N2, N3])),
        ];
        assert_eq!(network.sides(), expected);
    }

    #[test]
    fn a_response_travels_against_its_link() {
        let one_way = json!({ "one_way": ["n1 -> c1"], "clients": true });
        let mut network = build(
            json!([]),
            json!([{ "at": "0s", "for": "1s", "partition": one_way }]),
        );
        let lost = [Direction::Request, Direction::Response].map(|direction| {
            let lane = network.lane(C1, N1, "Get", direction);
            network.fate(MS, lane, 1, 0, 0).copies.is_empty()
        });
        assert_eq!(lost, [false, true]);
    }

    #[test]
    fn a_cut_takes_what_is_in_flight_only_if_told_to() {
        for (in_flight, lost) in [("delivered", [0, 0, 0, 1, 0]), ("lost", [0, 1, 1, 1, 0])] {
            let partition = json!({ "isolate": "n3", "in_flight": in_flight });
            let mut network = build(
                json!([{ "latency": { "constant": "10ms" } }]),
                json!([{ "at": "100ms", "for": "5ms", "partition": partition }]),
            );
            let seen = [89, 90, 94, 100, 105]
                .map(|at| i32::from(fate(&mut network, at * MS, N1, N3, 1).copies.is_empty()));
            assert_eq!(seen, lost, "{in_flight}");
        }
    }

    #[test]
    fn healing_ends_faults_and_leaves_the_weather() {
        let mut network = build(
            json!([{ "latency": { "constant": "1ms" } }]),
            json!([
                { "name": "early", "at": "1s", "for": "4s", "loss": 1.0 },
                { "name": "late", "at": "3s", "until": "4s", "loss": 1.0 },
            ]),
        );
        network.heal(2000 * MS);
        assert_eq!(
            fate(&mut network, 1999 * MS, N1, N2, 1).verdict(),
            DeliveryOutcome::Lost
        );
        assert_eq!(fate(&mut network, 3500 * MS, N1, N2, 1).delay(), MS);
        let spans = network.fault_spans();
        assert_eq!(spans.len(), 1, "{spans:?}");
        assert_eq!(
            (spans[0].name.as_str(), spans[0].until),
            ("early", 2000 * MS)
        );
    }

    #[test]
    fn the_time_scale_stretches_delays_and_spans() {
        let mut spec = spec(
            json!([{ "latency": { "constant": "1ms" } }]),
            json!([{ "at": "1s", "for": "1s", "loss": { "probability": 1 } }]),
        );
        spec.time_scale = 10.0;
        let mut network = Network::new(7, &spec).unwrap();
        assert_eq!(
            fate(&mut network, Duration::ZERO, N1, N2, 1).delay(),
            10 * MS
        );
        let span = &network.fault_spans()[0];
        assert_eq!((span.from, span.until), (10_000 * MS, 20_000 * MS));
        assert_eq!((span.name.as_str(), span.kind.as_str()), ("loss-1", "loss"));
    }

    #[test]
    fn what_cannot_be_is_refused_by_name_and_value() {
        let rule = json!({ "loss": 0.5 });
        for (network, fault, parts) in [
            (
                json!([{ "loss": 1.5 }]),
                json!([]),
                ["network \"loss-1\"", "probability is 1.5"],
            ),
            (
                json!([{ "loss": 1, "links": ["n9 -> *"] }]),
                json!([]),
                ["no n9", "n1 to n3, c1"],
            ),
            (
                json!([{ "name": "a+b", "loss": 1 }]),
                json!([]),
                ["\"a+b\"", "+"],
            ),
            (
                json!([{ "name": "a", "loss": 1 }, { "name": "a", "loss": 1 }]),
                json!([]),
                ["\"a\"", "same name"],
            ),
            (
                json!([{ "at": "1s", "for": "1s", "loss": 1 }]),
                json!([]),
                [": at: ", "always"],
            ),
            (
                json!([]),
                json!([{ "loss": 1 }]),
                ["fault \"loss-1\"", "at is missing"],
            ),
            (
                json!(vec![rule; 65]),
                json!([]),
                ["\"loss-65\"", "the limit is 64"],
            ),
            (
                json!([{ "partition": {} }]),
                json!([]),
                ["partition: give", "isolate, groups, split, one_way"],
            ),
            (
                json!([{ "partition": { "isolate": "n9" } }]),
                json!([]),
                ["no n9", "n1 to n3, c1"],
            ),
            (
                json!([{ "partition": { "isolate": 3 } }]),
                json!([]),
                ["partition.isolate:", "like \"n3\""],
            ),
            (
                json!([{ "partition": { "isolate": "c1" } }]),
                json!([]),
                ["c1 is a client", "clients is false"],
            ),
            (
                json!([{ "partition": { "groups": [["n1"]] } }]),
                json!([]),
                ["groups has 1", "2 or more"],
            ),
            (
                json!([{ "partition": { "groups": [["n1"], ["n1"]] } }]),
                json!([]),
                ["n1 is listed twice", "partition"],
            ),
            (
                json!([{ "partition": { "isolat": "n1" } }]),
                json!([]),
                ["isolat", "isolate"],
            ),
            (
                json!([{ "latency": { "poisson": "1ms" } }]),
                json!([]),
                ["latency: unknown", "exponential"],
            ),
            (
                json!([{ "reorder": { "probability": 0.1, "by": "0s" } }]),
                json!([]),
                ["reorder.by is 0s", "above 0"],
            ),
            (
                json!([{ "wave": { "shape": "sine", "period": "0s", "peak": 2 } }]),
                json!([]),
                ["wave.period is 0s", "above 0"],
            ),
            (
                json!([{ "wave": { "shape": "sine", "period": "1s", "peak": -2 } }]),
                json!([]),
                ["wave.peak is -2", "above 0"],
            ),
            (
                json!([{ "refuse": 1, "direction": "response" }]),
                json!([]),
                ["refuse affects only requests", "gets no response"],
            ),
        ] {
            let Err(error) = Network::new(1, &spec(network.clone(), fault)) else {
                panic!("{network} was taken");
            };
            let error = error.to_string();
            assert!(parts.iter().all(|part| error.contains(part)), "{error}");
        }
    }

    #[test]
    fn the_fates_are_those_that_results_were_made_with() {
        let mut network = build(
            json!([{ "name": "peer legs", "links": "peers", "latency": { "exponential": "5ms" } }]),
            json!([{ "at": "0s", "for": "1s", "loss": 0.2 }]),
        );
        let seen: Vec<_> = (1..=6)
            .map(|k| {
                fate(&mut network, MS, N1, N2, k)
                    .copies
                    .first()
                    .map(|copy| copy.delay.as_nanos())
            })
            .collect();
        let golden = [
            Some(1_357_665),
            Some(5_032_549),
            Some(12_412_950),
            None,
            Some(2_852_348),
            Some(7_585_603),
        ];
        assert_eq!(seen, golden);
    }

    proptest! {
        #[test]
        fn the_order_of_asking_does_not_matter(
            mut asked in prop::collection::vec((0u64..3000, 1u16..4, 1u16..4, 0u64..50), 1..40),
            seed: u64,
        ) {
            let spec = spec(
                json!([
                    { "latency": { "exponential": "5ms" }, "probability": 0.7 },
                    { "loss": 0.1, "every": 2 },
                ]),
                json!([{ "at": "1s", "for": "1s", "partition": { "isolate": "n3", "in_flight": "lost" } }]),
            );
            let ask = |asked: &[(u64, u16, u16, u64)]| {
                let mut network = Network::new(seed, &spec).unwrap();
                let mut fates: Vec<_> = asked
                    .iter()
                    .map(|(at, from, to, k)| {
                        let (from, to) = (NodeId::node(*from), NodeId::node(*to));
                        let fate = fate(&mut network, Duration::from_millis(*at), from, to, *k);
                        ((*at, from, to, *k), format!("{fate:?}"))
                    })
                    .collect();
                fates.sort();
                fates
            };
            let forwards = ask(&asked);
            asked.reverse();
            prop_assert_eq!(forwards, ask(&asked));
        }
    }

    /// If this fails, a plan runs with half of its latency, or none, and meets goals that it should miss.
    #[test]
    fn methods_must_fit_the_links_and_cover_whole_round_trips() {
        for (links, methods, advice) in [
            ("peers", &["Put"][..], Some("writes are Store")),
            ("clients", &["Fetch"], Some("clients send Get")),
            ("peers", &["Store"], Some("add StoreReply")),
            ("peers", &["Store", "StoreReply"], None),
            ("clients", &["Put"], None),
        ] {
            let rule =
                json!({ "links": links, "methods": methods, "round-trip": { "constant": "2ms" } });
            let mut spec =
                NetworkSpec::perfect(vec![NodeId::node(1), NodeId::node(2), NodeId::client(1)]);
            spec.network.push(serde_json::from_value(rule).unwrap());
            let error = Network::new(1, &spec).err().map(|error| error.to_string());
            assert_eq!(error.is_some(), advice.is_some(), "{methods:?}: {error:?}");
            assert!(
                error
                    .unwrap_or_default()
                    .contains(advice.unwrap_or_default()),
                "{methods:?}"
            );
        }
    }
}
