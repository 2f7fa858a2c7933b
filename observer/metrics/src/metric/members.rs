//! Membership changes: how long each took, how much moved, and how much had to.
//!
//! A copy has moved if a node that held nothing of an older key comes to hold it during the change. The ideal is what consistent
//! hashing moves if keys are spread evenly (Karger et al., STOC 1997): a node that joins n members takes over 1 / (n + 1) of all
//! copies, and one that leaves or is replaced had 1 / n. The first members are the nodes that held something then.
//!
//! A ring that heals itself begins changes that no plan lists. They end when a node first adopts a later configuration without a change.

use super::{Metric, ObservedEvent, RunContext};
use crate::figures::{MaybeMeasured, MemberChange};
use crate::replica_contents::KeyReplicas;
use crate::tally::deflated;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{DetailLevel, Event, FaultSpan, FaultTargets};
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::{MaintenanceEvent, MaintenanceKind};
use tidemark_core::message::Method;
use tidemark_stats::lookup::grown;

#[derive(Default)]
pub(crate) struct MembershipChanges {
    born: Vec<Option<Duration>>,
    /// N and the members when the first change began.
    before: Option<(usize, BTreeSet<NodeId>)>,
    /// By the start of the change.
    moved: BTreeMap<Duration, MovedKeys>,
    /// The changes that the ring began itself, each with the number of the configuration that announces it.
    unplanned: Vec<(FaultSpan, u64)>,
}

#[derive(Default)]
struct MovedKeys {
    /// The copies that moved, each by its new node and its key.
    copies: BTreeSet<(NodeId, Bytes)>,
    sent: (u64, u64),
}

impl Metric for MembershipChanges {
    type Figures = Vec<MemberChange>;

    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        match seen.event {
            Event::Fault(span) if span.is_change_of_members() => self.note_members(seen),
            Event::Upkeep(upkeep) if let Some(span) = unplanned_change(upkeep) => {
                self.note_members(seen);
                self.unplanned.push((span, upkeep.count));
            }
            Event::Upkeep(upkeep) if upkeep.kind == MaintenanceKind::MembersChanged => {
                let open = self.unplanned.iter_mut().rev();
                for (span, first) in open.take_while(|(span, _)| span.targets.has_failed) {
                    let is_complete = upkeep.count > *first && is_at_rest(upkeep);
                    (span.until, span.targets.has_failed) = (upkeep.at, !is_complete);
                }
            }
            Event::Stored(stored) if let Some((key, _)) = seen.holdings.current() => {
                let at = stored.at;
                let born = *grown(&mut self.born, key).get_or_insert(at);
                let is_new = seen.holdings.before().is_empty() && !stored.versions.is_empty();
                // A node that reports what it holds after its start already held it before.
                if is_new
                    && stored.method != Method::FetchReply
                    && let Some(from) = self.under_way(seen, at)
                    && born < from
                {
                    let moved = self.moved.entry(from).or_default();
                    moved.copies.insert((stored.node, stored.key.clone()));
                }
            }
            Event::Upkeep(upkeep) if upkeep.kind == MaintenanceKind::HandedOver => {
                // A node that was away hands over its keys after the change.
                let latest = self.unplanned.last().map(|(span, _)| span.from);
                if let Some(from) = self.under_way(seen, upkeep.at).or(latest) {
                    let sent = &mut self.moved.entry(from).or_default().sent;
                    *sent = (sent.0 + upkeep.count, sent.1 + upkeep.bytes);
                }
            }
            _ => {}
        }
    }

    fn report(&self, run: &RunContext<'_>) -> Vec<MemberChange> {
        let spans = run.faults.iter();
        let spans = spans.filter(|span| span.is_change_of_members());
        let mut spans: Vec<_> = spans.collect();
        for (span, _) in &self.unplanned {
            spans.insert(spans.partition_point(|it| it.from <= span.from), span);
        }
        let (n, mut members) = self.before.clone().unwrap_or_default();
        let nothing = MovedKeys::default();
        let change = |span: &FaultSpan| {
            let count = members.len() as u64;
            let targets = &span.targets.nodes;
            let holders = if span.kind == "join" {
                count + 1
            } else {
                count
            };
            let is_complete = !span.targets.has_failed;
            for node in targets.iter().filter(|_| is_complete) {
                // A joining node was no member, and a leaving one was; of the two nodes in a replacement, one was.
                if !members.remove(node) {
                    members.insert(*node);
                }
            }
            let moved = self.moved.get(&span.from).unwrap_or(&nothing);
            let is_older = |born: &&Duration| **born < span.from;
            let copies = self.born.iter().flatten().filter(is_older).count() * n;
            MemberChange {
                name: span.name.clone(),
                kind: span.kind.clone(),
                about: span.about.clone(),
                from_s: span.from.as_secs_f64(),
                until_s: span.until.as_secs_f64(),
                is_complete,
                members: count,
                moved: match run.lacks(DetailLevel::Arrivals) {
                    Some(reason) => MaybeMeasured::Missing(reason),
                    None => {
                        let moved = moved.copies.len() as u64;
                        MaybeMeasured::Known(deflated((moved, copies as u64), 1.0))
                    }
                },
                ideal: 1.0 / holders.max(1) as f64,
                sent_keys: moved.sent.0,
                sent_bytes: moved.sent.1,
            }
        };
        spans.into_iter().map(change).collect()
    }
}

impl MembershipChanges {
    fn note_members(&mut self, seen: &ObservedEvent<'_>) {
        self.before.get_or_insert_with(|| {
            let holders = || seen.holdings.keys().iter().map(KeyReplicas::holders);
            let n = holders().map(|holders| holders.len()).max();
            (n.unwrap_or(0), holders().flatten().collect())
        });
    }

    /// The start of the change that is under way at a time. A planned one may wait for an unplanned one.
    fn under_way(&self, seen: &ObservedEvent<'_>, at: Duration) -> Option<Duration> {
        let open = self.unplanned.last().filter(|it| it.0.targets.has_failed);
        let spans = seen.phases.spans().iter().rev();
        let mut spans = spans.filter(|span| span.is_change_of_members());
        let planned = || spans.find(|span| span.from <= at && at <= span.until);
        Some(open.map(|(span, _)| span).or_else(planned)?.from)
    }
}

/// The change that an event begins. It counts as failed until it is complete.
fn unplanned_change(upkeep: &MaintenanceEvent) -> Option<FaultSpan> {
    let node = upkeep.peer?;
    let (kind, name) = match upkeep.kind {
        MaintenanceKind::RemovalBegan => ("leave", format!("removal of {node}")),
        MaintenanceKind::RejoinBegan => ("join", format!("return of {node}")),
        _ => return None,
    };
    Some(FaultSpan {
        name,
        kind: kind.to_owned(),
        from: upkeep.at,
        until: upkeep.at,
        about: node.to_string(),
        series: None,
        targets: FaultTargets {
            nodes: vec![node],
            has_failed: true,
        },
    })
}

/// Whether no change is under way in the configuration that a node of a self-healing ring has adopted. Its number cannot tell, because
/// a conflict between registrars skips numbers.
fn is_at_rest(adoption: &MaintenanceEvent) -> bool {
    #[derive(serde::Deserialize)]
    struct Configuration {
        under_way: Option<serde::de::IgnoredAny>,
    }
    serde_json::from_slice::<Configuration>(&adoption.key)
        .is_ok_and(|config| config.under_way.is_none())
}
