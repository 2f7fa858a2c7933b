//! Counts fractured and non-snapshot reads in `ops.csv`, straight from the definitions in the manual.
//!
//! It shares no code with the metric: it sees the whole table at once, and keeps plain sets instead of ranges and vector clocks. It knows
//! gets and puts, whose contexts come from reads.

use crate::workbench::Row;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Counts {
    pub(super) reads: u64,
    pub(super) fractured: u64,
    /// The fractured reads that only the order of concurrent writes gives away.
    pub(super) without_order: u64,
    pub(super) non_snapshot: u64,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Store {
    Siblings,
    OneValue,
}

pub(super) fn recount(rows: &[Row], store: Store) -> Counts {
    let history = History::new(rows, store);
    let mut counts = Counts::default();
    for parts in history.wholes.values() {
        let parts = parts.iter().map(|part| &history.parts[*part]);
        let answers: Vec<_> = parts.filter(|part| part.is_read && part.is_ok).collect();
        if answers.len() < 2 {
            continue;
        }
        let has_older_part = history.has_older_part(&answers);
        let has_no_order =
            !has_older_part && store == Store::OneValue && !history.has_order(&answers);
        counts.reads += 1;
        counts.fractured += u64::from(has_older_part || has_no_order);
        counts.without_order += u64::from(has_no_order);
        counts.non_snapshot += u64::from(history.misses_dependency(&answers));
    }
    counts
}

/// A row of the table. Rows refer to each other by their positions.
struct Part<'a> {
    client: &'a str,
    number: u64,
    key: &'a str,
    whole: &'a str,
    is_read: bool,
    is_ok: bool,
    is_preload: bool,
    is_retried: bool,
    invoked: u64,
    returned: u64,
    versions: Vec<usize>,
    context: Option<usize>,
}

impl Part<'_> {
    fn ended_before(&self, other: &Self) -> bool {
        let was_issued_first = self.client == other.client && self.number < other.number;
        self.returned < other.invoked || (self.returned == other.invoked && was_issued_first)
    }
}

struct History<'a> {
    store: Store,
    /// In the order of their starts.
    parts: Vec<Part<'a>>,
    wholes: BTreeMap<&'a str, Vec<usize>>,
    /// For each write, the writes that it supersedes.
    ancestors: Vec<BTreeSet<usize>>,
    /// For each write, the writes that it depends on.
    dependencies: Vec<BTreeSet<usize>>,
}

impl<'a> History<'a> {
    fn new(rows: &'a [Row], store: Store) -> Self {
        let mut history = Self {
            store,
            parts: parse(rows),
            wholes: BTreeMap::new(),
            ancestors: Vec::new(),
            dependencies: Vec::new(),
        };
        for (index, part) in history.parts.iter().enumerate() {
            if !part.whole.is_empty() {
                history.wholes.entry(part.whole).or_default().push(index);
            }
            let replaced = part
                .context
                .map(|read| history.parts[read].versions.clone());
            let ancestors = closure(replaced.unwrap_or_default(), &history.ancestors);
            history.ancestors.push(ancestors);
            let known = if part.is_read {
                Vec::new()
            } else {
                history.known_before(part)
            };
            let dependencies = closure(known, &history.dependencies);
            history.dependencies.push(dependencies);
        }
        history
    }

    /// The writes that the client of `write` had read, or had made itself.
    fn known_before(&self, write: &Part) -> Vec<usize> {
        let mut known = Vec::new();
        for (index, earlier) in self.parts.iter().enumerate() {
            if !(earlier.is_ok && earlier.client == write.client && earlier.ended_before(write)) {
                continue;
            }
            if earlier.is_read {
                known.extend(&earlier.versions);
            } else if !earlier.is_preload {
                known.push(index);
            }
        }
        known
    }

    fn is_older(&self, answer: &Part, write: usize) -> bool {
        answer.versions.iter().all(|&version| match self.store {
            Store::Siblings => version != write && !self.ancestors[version].contains(&write),
            Store::OneValue if self.parts[version].is_retried => {
                self.parts[version].is_ok && self.parts[version].ended_before(&self.parts[write])
            }
            Store::OneValue => {
                self.ancestors[write].contains(&version)
                    || self.finished_before(version, &self.parts[write])
            }
        })
    }

    /// A write without an acknowledgement has finished once a read has returned it.
    fn finished_before(&self, write: usize, other: &Part) -> bool {
        if self.parts[write].is_ok {
            return self.parts[write].ended_before(other);
        }
        let mut reads = self.parts.iter().filter(|part| part.is_read);
        reads.any(|read| read.versions.contains(&write) && read.ended_before(other))
    }

    /// The part for `key` of the multi-key write that made `version`.
    fn part_beside(&self, version: usize, key: &str) -> Option<usize> {
        let parts = self.wholes.get(self.parts[version].whole)?;
        parts
            .iter()
            .copied()
            .find(|part| self.parts[*part].key == key)
    }

    fn has_older_part(&self, answers: &[&Part]) -> bool {
        any_pair(answers, |version, other| {
            self.part_beside(version, other.key)
                .is_some_and(|write| self.is_older(other, write))
        })
    }

    /// Builds an order from its end. A write can be the last if the read returned it for all keys that no later write has taken.
    fn has_order(&self, answers: &[&Part]) -> bool {
        let mut left: Vec<_> = answers
            .iter()
            .flat_map(|answer| answer.versions.clone())
            .collect();
        let can_be_last = |version, left: &[usize]| {
            left.iter().all(|&other| {
                self.part_beside(version, self.parts[other].key)
                    .is_none_or(|own| own == other)
            })
        };
        while let Some(last) = left.iter().position(|version| can_be_last(*version, &left)) {
            left.remove(last);
        }
        left.is_empty()
    }

    fn misses_dependency(&self, answers: &[&Part]) -> bool {
        any_pair(answers, |version, other| {
            let mut causes = self.dependencies[version]
                .iter()
                .filter(|cause| self.parts[**cause].key == other.key);
            causes.any(|&cause| {
                let depends_on_answer = other.versions.iter().all(|old| {
                    !self.parts[*old].is_retried && self.dependencies[cause].contains(old)
                });
                self.is_older(other, cause) || (self.store == Store::OneValue && depends_on_answer)
            })
        })
    }
}

/// True if `conflicts` holds for a version in one answer, and the answer for another key.
fn any_pair(answers: &[&Part], conflicts: impl Fn(usize, &Part) -> bool) -> bool {
    answers.iter().any(|answer| {
        let mut others = answers.iter().filter(|other| other.key != answer.key);
        others.any(|other| {
            answer
                .versions
                .iter()
                .any(|version| conflicts(*version, other))
        })
    })
}

/// The `direct` writes, and all that `earlier` lists for them.
fn closure(direct: Vec<usize>, earlier: &[BTreeSet<usize>]) -> BTreeSet<usize> {
    let mut all = BTreeSet::new();
    // The newest writes bring most of the others along.
    for write in direct.into_iter().rev() {
        if all.insert(write) {
            all.append(&mut earlier[write].clone());
        }
    }
    all
}

fn parse(rows: &[Row]) -> Vec<Part<'_>> {
    let time = |row: &Row, column: &str| row[column].parse::<u64>().unwrap();
    let mut rows: Vec<_> = rows.iter().collect();
    rows.sort_by_key(|row| time(row, "invoked_ns"));
    let positions: BTreeMap<_, _> = rows
        .iter()
        .map(|row| row["operation"].as_str())
        .zip(0..)
        .collect();
    let parts = rows.iter().map(|row| {
        let (client, number) = row["operation"].split_once('.').unwrap();
        Part {
            client,
            number: number.parse().unwrap(),
            key: &row["key"],
            whole: &row["part_of"],
            is_read: row["kind"] == "get",
            is_ok: row["outcome"] == "ok",
            is_retried: row["attempts"].parse::<u32>().unwrap() > 1,
            is_preload: row["purpose"] == "preload",
            invoked: time(row, "invoked_ns"),
            returned: time(row, "returned_ns"),
            versions: row["versions"]
                .split_whitespace()
                .map(|name| positions[name])
                .collect(),
            context: positions.get(row["context_from"].as_str()).copied(),
        }
    });
    parts.collect()
}
