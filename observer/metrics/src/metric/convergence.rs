//! Convergence: how long after everything was healed the replicas of all keys became equal and stayed so.
//!
//! After a partition: the time until all keys that differed when it ended have been equal at least once. Replicas are equal
//! if they hold the same versions and clocks, or all nothing. A restarted node holds what it reports, since a power loss
//! may have taken the rest.

use super::{Metric, ObservedEvent, RunContext};
use crate::figures::{Convergence as Figures, MaybeMeasured, NamedValue, ReplicaComparison};
use crate::replica_contents::{ReplicaContents, restarted};
use std::time::Duration;
use tidemark_core::event::{Event, FaultSpan, Milestone};
use tidemark_core::id::NodeId;
use tidemark_core::message::Method;
use tidemark_stats::lookup::FastSet;

#[derive(Default)]
pub(crate) struct Convergence {
    diverged: KeySet,
    healed: Option<Duration>,
    diverged_at_heal: u64,
    was_known_at_heal: bool,
    /// The nodes of which anything is known, and the first that became known only long after healing.
    known_nodes: FastSet<NodeId>,
    late_node: Option<NodeId>,
    equal_since: Duration,
    partitions: Vec<FaultSpan>,
    parted: Option<PartitionAftermath>,
}

/// How long after healing the first answer of a node still counts as what it held then.
const READ_WITHIN: Duration = Duration::from_secs(1);

/// Keys, by their indices in the holdings.
type KeySet = FastSet<usize>;

/// What the last partition to end left behind.
struct PartitionAftermath {
    ended: Duration,
    /// Keys whose replicas have differed ever since.
    keys: KeySet,
    /// When the last of these keys became equal.
    equal: Duration,
}

impl Metric for Convergence {
    type Figures = MaybeMeasured<Figures>;

    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        let was_diverged = !self.diverged.is_empty();
        self.end_partitions(seen.event.at());
        match seen.event {
            Event::Fault(span) if span.kind == "partition" => {
                self.partitions.retain(|other| !other.is_same(span));
                self.partitions.push((**span).clone());
            }
            Event::Placed { .. } => self.compare(seen.holdings),
            Event::Stored(stored) => {
                self.compare(seen.holdings);
                if stored.method == Method::Get
                    && self.known_nodes.insert(stored.node)
                    && self.healed.is_some_and(|at| stored.at > at + READ_WITHIN)
                {
                    self.late_node.get_or_insert(stored.node);
                }
                if let Some(parted) = &mut self.parted
                    && let Some((key, _)) = seen.holdings.current()
                    && !self.diverged.contains(&key)
                    && parted.keys.remove(&key)
                {
                    parted.equal = stored.at;
                }
            }
            Event::Milestone {
                at,
                milestone: Milestone::Healed,
            } => {
                self.healed = Some(*at);
                let mut keys = seen.holdings.keys().iter();
                self.was_known_at_heal = keys.any(|key| !key.replicas.is_empty());
            }
            event if restarted(event).is_some() => {
                let keys = seen.holdings.keys().iter().enumerate();
                let diverged = keys.filter(|(_, key)| !key.is_equal_everywhere());
                self.diverged = diverged.map(|(index, _)| index).collect();
            }
            _ => {}
        }
        // An inventory that is taken when everything is healed follows that milestone.
        if self.healed == Some(seen.event.at()) {
            self.diverged_at_heal = self.diverged.len() as u64;
        }
        if was_diverged && self.diverged.is_empty() {
            self.equal_since = seen.event.at();
        }
    }

    fn report(&self, run: &RunContext<'_>) -> MaybeMeasured<Figures> {
        let (healed, keys) = match settled(run) {
            Ok(settled) => settled,
            Err(reason) => return MaybeMeasured::Missing(reason),
        };
        let is_inventory = run.holdings.inventory().is_some();
        if is_inventory && !self.was_known_at_heal {
            return MaybeMeasured::Missing(
                "the keys could not be read when the faults ended: there were too many, or the nodes did not answer".to_owned(),
            );
        }
        if let Some(node) = self.late_node.filter(|_| self.diverged.is_empty()) {
            return MaybeMeasured::Missing(format!("{node} did not answer when the faults ended"));
        }
        MaybeMeasured::Known(Figures {
            keys,
            diverged_at_heal: self.diverged_at_heal,
            diverged_at_end: self.diverged.len() as u64,
            after_partition_s: (self.parted.as_ref())
                // What replicas held when the partition ended is not in an inventory.
                .filter(|parted| parted.keys.is_empty() && !is_inventory)
                .map(|parted| (parted.equal - parted.ended).as_secs_f64()),
            after_heal_s: (self.diverged.is_empty())
                .then(|| self.equal_since.saturating_sub(healed).as_secs_f64()),
        })
    }
}

impl Convergence {
    pub(crate) fn diverged_keys(&self) -> u64 {
        self.diverged.len() as u64
    }

    /// What the last reads found; `None` if the nodes report what they hold.
    pub(crate) fn last_reads(&self, run: &RunContext<'_>) -> Option<NamedValue> {
        run.holdings.inventory()?;
        let diverged = self.diverged.len() as u64;
        Some(ReplicaComparison::value(&match settled(run) {
            Ok((_, keys)) => MaybeMeasured::Known(ReplicaComparison { keys, diverged }),
            Err(reason) => MaybeMeasured::Missing(reason),
        }))
    }

    fn end_partitions(&mut self, now: Duration) {
        let ended = self.partitions.iter().map(|span| span.until);
        let ended = ended.filter(|until| *until <= now).max();
        self.partitions.retain(|span| span.until > now);
        if let Some(ended) = ended {
            self.parted = Some(PartitionAftermath {
                ended,
                keys: self.diverged.clone(),
                equal: ended,
            });
        }
    }

    /// Compares the replicas of the last event's key.
    fn compare(&mut self, holdings: &ReplicaContents) {
        match holdings.current() {
            Some((index, key)) if key.is_equal_everywhere() => self.diverged.remove(&index),
            Some((index, _)) => self.diverged.insert(index),
            None => false,
        };
    }
}

/// When the run was healed, and how many keys have known replicas. Fails with the reason if replicas cannot be compared at its end.
fn settled(run: &RunContext<'_>) -> Result<(Duration, u64), String> {
    if let Some(reason) = run.lacks_holdings() {
        return Err(reason);
    }
    let healed =
        (run.healed).ok_or("the run was stopped before the replicas had time to settle")?;
    let keys = run.holdings.keys().iter();
    match keys.filter(|key| !key.replicas.is_empty()).count() {
        0 => Err("no replicas are known for any key".to_owned()),
        keys => Ok((healed, keys as u64)),
    }
}
