//! The second count of the figures about what reads returned. It compares each read with all writes of its key.

use super::{Counted, OperationRow, client_and_number, mean};
use std::collections::{BTreeMap, BTreeSet};
use tidemark_metrics::judge::ConflictModel;

/// The writes of a history.
pub(super) struct Writes<'a> {
    pub(super) acknowledged: Vec<&'a OperationRow>,
    by_name: BTreeMap<&'a str, &'a OperationRow>,
    /// For each write, the operation that first showed its effect: the write itself if it was acknowledged, or else a read.
    proofs: BTreeMap<&'a str, &'a OperationRow>,
    view: ConflictModel,
}

/// A read that followed an acknowledged write of its key.
pub(super) struct JudgedRead {
    pub(super) due_ns: u64,
    invoked_ns: u64,
    /// For how long the key had not been written.
    age_ns: u64,
    /// When each write that the read missed was acknowledged.
    missed_ns: Vec<u64>,
}

impl<'a> Writes<'a> {
    /// `None` unless every write is a plain put, because deletes and updates leave doubts that only the observer's own rules settle. So
    /// does a version that no client had written when it was read. `all` is in the order in which the operations returned.
    pub(super) fn of(all: &'a [OperationRow], view: ConflictModel) -> Option<Self> {
        let writes = || all.iter().filter(|row| row.kind != "get");
        let acknowledged = Vec::from_iter(writes().filter(|write| write.outcome == "ok"));
        let mut proofs =
            BTreeMap::from_iter(acknowledged.iter().map(|write| (&*write.operation, *write)));
        for read in all {
            for version in read.versions.split_whitespace() {
                proofs.entry(version).or_insert(read);
            }
        }
        let found = Self {
            acknowledged,
            by_name: all.iter().map(|row| (&*row.operation, row)).collect(),
            proofs,
            view,
        };
        let is_plain =
            writes().all(|write| write.kind == "put" && write.context_from != write.operation);
        let is_explained = |row: &OperationRow| {
            row.versions.split_whitespace().all(|version| {
                found.is_write_of(version, &row.key)
                    && (row.operation == version || !precedes(row, found.by_name[version]))
            })
        };
        (is_plain && all.iter().all(is_explained)).then_some(found)
    }

    pub(super) fn is_write_of(&self, version: &str, key: &str) -> bool {
        (self.by_name.get(version)).is_some_and(|write| write.kind == "put" && write.key == key)
    }

    pub(super) fn judge(&self, of_load: &[&OperationRow]) -> Vec<JudgedRead> {
        let answered = (of_load.iter()).filter(|read| read.kind == "get" && read.status == "OK");
        Vec::from_iter(answered.filter_map(|read| {
            let writes = self.acknowledged.iter();
            let complete = writes.filter(|write| write.key == read.key && precedes(write, read));
            let newest = complete.clone().map(|write| write.returned_ns).max()?;
            let returned = Vec::from_iter(read.versions.split_whitespace());
            let is_missing = self.is_missing_from(&returned);
            let missed = complete.filter(|write| is_missing(write));
            Some(JudgedRead {
                due_ns: read.intended_ns,
                invoked_ns: read.invoked_ns,
                age_ns: read.invoked_ns - newest,
                missed_ns: missed.map(|write| write.returned_ns).collect(),
            })
        }))
    }

    /// Returns a test that is true for a write if `versions` have neither it nor one that has replaced it.
    pub(super) fn is_missing_from<'v>(
        &'v self,
        versions: &'v [&'v str],
    ) -> impl Fn(&OperationRow) -> bool {
        // A write has replaced the versions in the reply from which its context came, and all that those have replaced.
        let has_siblings = self.view != ConflictModel::OneValue;
        let mut open = Vec::from_iter(versions.iter().copied().filter(|_| has_siblings));
        let mut covered = BTreeSet::new();
        while let Some(version) = open.pop() {
            if covered.insert(version)
                && let Some(source) = self.by_name.get(&*self.by_name[version].context_from)
            {
                open.extend(source.versions.split_whitespace());
                open.extend((source.kind == "put").then_some(&*source.operation));
            }
        }
        move |write| {
            if has_siblings {
                return !covered.contains(&*write.operation);
            }
            let is_older = |version| {
                self.proofs
                    .get(version)
                    .is_some_and(|proof| precedes(proof, write))
            };
            versions.iter().copied().all(is_older)
        }
    }
}

/// The share of stale reads, and their t- and k-staleness.
pub(super) fn staleness(reads: &[&JudgedRead]) -> Vec<Counted> {
    let stale = || reads.iter().filter(|read| !read.is_fresh());
    let t = || {
        stale().map(|read| (read.invoked_ns - read.missed_ns.iter().min().unwrap()) as f64 / 1e6)
    };
    let k = || stale().map(|read| read.missed_ns.len() as f64);
    vec![
        (
            "stale",
            mean(reads.iter().map(|read| (!read.is_fresh()).into())),
        ),
        ("t_staleness_mean_ms", mean(t())),
        ("t_staleness_max_ms", t().reduce(f64::max)),
        ("k_staleness_mean", mean(k())),
        ("k_staleness_max", k().reduce(f64::max)),
    ]
}

/// The freshness after 100 ms, and the t-visibility at 90%.
pub(super) fn by_age(reads: &[JudgedRead]) -> Vec<Counted> {
    let fresh = |ages: std::ops::RangeInclusive<u64>| {
        let within = reads.iter().filter(|read| ages.contains(&read.age_ns));
        mean(within.map(|read| read.is_fresh().into()))
    };
    // From this age on, 90% of the reads are fresh, up to whichever age one counts. That takes 30 reads to show.
    let ages = BTreeSet::from_iter(reads.iter().map(|read| read.age_ns));
    let is_visible = |from: &&u64| {
        ages.range(**from..)
            .all(|until| fresh(**from..=*until) >= Some(0.9))
    };
    let visible = (ages.iter().find(is_visible))
        .filter(|from| reads.iter().filter(|read| read.age_ns >= **from).count() >= 30)
        .map(|from| {
            if Some(from) == ages.first() {
                0.0
            } else {
                *from as f64 / 1e6
            }
        });
    vec![
        ("fresh_after_100ms", fresh(100_000_000..=u64::MAX)),
        ("visible_by_reads_p90_ms", visible),
    ]
}

/// For how many seconds after `from_ns` reads still missed writes from before then.
pub(super) fn time_to_catch_up(reads: &[JudgedRead], from_ns: u64) -> Option<f64> {
    let is_behind = |read: &&JudgedRead| {
        read.due_ns >= from_ns && read.missed_ns.iter().any(|at| *at < from_ns)
    };
    let last = reads
        .iter()
        .filter(is_behind)
        .map(|read| read.invoked_ns)
        .max()?;
    Some((last - from_ns) as f64 / 1e9)
}

impl JudgedRead {
    fn is_fresh(&self) -> bool {
        self.missed_ns.is_empty()
    }
}

/// True if `first` returned before `second` began. At the same instant, only a client's own order counts.
fn precedes(first: &OperationRow, second: &OperationRow) -> bool {
    let [(first_client, first_number), (second_client, second_number)] =
        [first, second].map(client_and_number);
    let is_own_earlier = first_client == second_client && first_number < second_number;
    first.returned_ns < second.invoked_ns
        || first.returned_ns == second.invoked_ns && is_own_earlier
}
