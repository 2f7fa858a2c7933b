//! The second count of the figures about what replicas hold: convergence and lost writes.

use super::Counted;
use super::reads::Writes;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Deserialize)]
pub(super) struct EventRow {
    at_ns: u64,
    event: String,
    node: String,
    method: String,
    key: String,
    versions: String,
    digest: String,
    word: String,
}

#[derive(Deserialize)]
pub(super) struct UpkeepRow {
    node: String,
    chore: String,
    count: u64,
}

/// The state of the nodes at the end of a run.
#[derive(Default)]
pub(super) struct Replicas {
    /// The replicas of each key.
    placements: BTreeMap<String, Vec<String>>,
    /// The last report on each copy, by key and node.
    copies: BTreeMap<(String, String), EventRow>,
    /// The nodes that are down, each with the word for its fault.
    down: BTreeMap<String, String>,
    healed_ns: u64,
    /// Since when no key has had differing replicas; `None` while one has.
    equal_since_ns: Option<u64>,
    have_members_changed: bool,
    have_hints: bool,
}

impl Replicas {
    pub(super) fn of(events: &[EventRow], upkeep: &[UpkeepRow]) -> Self {
        let of_hints = upkeep.iter().filter(|row| row.chore.starts_with("hint"));
        let hints = BTreeMap::from_iter(of_hints.map(|row| (&row.node, row.count)));
        let mut replicas = Self {
            have_hints: hints.values().any(|count| *count > 0),
            have_members_changed: (upkeep.iter())
                .any(|row| ["members-changed", "reshaped"].contains(&&*row.chore) && row.count > 0),
            ..Self::default()
        };
        for row in events {
            replicas.apply(row);
            if replicas.healed_ns > 0 && ["stored", "machine", "milestone"].contains(&&*row.event) {
                let since = replicas.equal_since_ns.unwrap_or(row.at_ns);
                replicas.equal_since_ns = (replicas.diverged_keys() == 0).then_some(since);
            }
        }
        replicas
    }

    pub(super) fn convergence(&self) -> Vec<Counted> {
        let has_keys = !self.placements.is_empty();
        let mut figures = vec![(
            "keys_diverged_at_end",
            has_keys.then(|| self.diverged_keys() as f64),
        )];
        // The history does not say when a key got other replicas.
        if has_keys && !self.have_members_changed {
            let after = self
                .equal_since_ns
                .map(|since| (since - self.healed_ns) as f64 / 1e9);
            figures.push(("converged_after_heal_s", after));
        }
        figures
    }

    /// `None` if hints are still waiting, or if a node holds a version that no client wrote.
    pub(super) fn lost_writes(&self, writes: &Writes<'_>, load_start_ns: u64) -> Option<Counted> {
        let is_explained = |copy: &EventRow| {
            (copy.versions.split_whitespace()).all(|version| writes.is_write_of(version, &copy.key))
        };
        if self.have_hints || !self.copies.values().all(is_explained) {
            return None;
        }
        let (mut lost, mut of_load, mut lost_in_warm_up) = (0, 0, 0);
        for write in &writes.acknowledged {
            let copies = self
                .copies
                .values()
                .filter(|copy| copy.key == write.key && self.may_be_read(copy));
            let versions = Vec::from_iter(copies.flat_map(|copy| copy.versions.split_whitespace()));
            let is_lost = usize::from(writes.is_missing_from(&versions)(write));
            lost += is_lost;
            if write.purpose != "preload" && write.intended_ns >= load_start_ns {
                of_load += 1;
            } else {
                lost_in_warm_up += is_lost;
            }
        }
        let all = if of_load > 0 {
            of_load + lost_in_warm_up
        } else {
            writes.acknowledged.len()
        };
        Some(("lost_writes", (all > 0).then(|| lost as f64 / all as f64)))
    }

    fn apply(&mut self, row: &EventRow) {
        match (&*row.event, &*row.word) {
            ("placed", _) => {
                let nodes = row.node.split_whitespace().map(str::to_owned);
                self.placements.insert(row.key.clone(), nodes.collect());
            }
            ("stored", _) => {
                self.copies
                    .insert((row.key.clone(), row.node.clone()), row.clone());
            }
            ("machine", "crashed" | "lost-power" | "wiped" | "stopped" | "died") => {
                self.down.insert(row.node.clone(), row.word.clone());
            }
            ("machine", "restarted" | "restarted-empty") => {
                self.down.remove(&row.node);
                self.copies.retain(|_, copy| copy.node != row.node);
            }
            ("milestone", "healed") => self.healed_ns = row.at_ns,
            _ => {}
        }
    }

    fn diverged_keys(&self) -> usize {
        let differs = |(key, nodes): &(&String, &Vec<String>)| {
            let copies = || {
                nodes
                    .iter()
                    .map(|node| self.copies.get(&((*key).clone(), node.clone())))
            };
            let is_damaged =
                |copy: &EventRow| copy.method == "FetchReply" && copy.versions.is_empty();
            let digests = copies().map(|copy| {
                copy.filter(|copy| !copy.versions.is_empty())
                    .map(|copy| &copy.digest)
            });
            BTreeSet::from_iter(digests).len() > 1 || copies().flatten().any(is_damaged)
        };
        self.placements.iter().filter(differs).count()
    }

    /// True if a read finds this copy, or may do so once its node has restarted or has handed it over.
    fn may_be_read(&self, copy: &EventRow) -> bool {
        let replicas = self.placements.get(&copy.key);
        let is_replica = replicas.is_none_or(|nodes| nodes.contains(&copy.node));
        let may_stand_in = replicas
            .into_iter()
            .flatten()
            .any(|node| self.down.contains_key(node));
        match self.down.get(&copy.node) {
            Some(fault) => is_replica && fault != "wiped",
            None => is_replica || may_stand_in || self.have_members_changed,
        }
    }
}
