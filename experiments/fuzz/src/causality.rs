//! Checks causal convergence in a history whose clients have several operations in flight.
//!
//! An operation depends on those of its client that had succeeded when it began, and a read on the write that it returned. Every read
//! orders the writes of its key: those in its past come before the one that it returned. Both orders together must have no cycle.
//!
//! A read that finds nothing does not say which delete it met. If only one can explain it, the read returned that one. If several can, a
//! placeholder stands for the right one: it follows the writes in the read's past, and precedes the read.
//!
//! Reference: Bouajjani, Enea, Guerraoui and Hamza, On verifying causal consistency, POPL 2017, §5 (CCv).

use super::check_result::CheckResult;
use std::collections::{BTreeMap, BTreeSet};
use tidemark_core::event::{Event, Operation, OperationKind, Outcome};
use tidemark_verdict::{NotJudgedReason, ReasonKind};

/// Which dependencies count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DependencyScope {
    EachKey,
    AllKeys,
}

pub(super) fn causality(events: &[Event], scope: DependencyScope) -> CheckResult {
    let mut histories: BTreeMap<&[u8], Vec<&Operation>> = BTreeMap::new();
    for event in events {
        if let Event::Returned(it) = event
            && (it.outcome == Outcome::Ok
                || it.kind != OperationKind::Get && it.outcome == Outcome::Unknown)
        {
            let key = if scope == DependencyScope::EachKey {
                &it.key[..]
            } else {
                &[]
            };
            histories.entry(key).or_default().push(it);
        }
    }
    let mut unlisted = BTreeMap::new();
    for event in events {
        match event {
            Event::Invoked(it) if it.kind == OperationKind::Delete => {
                _ = unlisted.insert(it.id, &it.key[..])
            }
            Event::Returned(it) => _ = unlisted.remove(&it.id),
            _ => {}
        }
    }
    let open_deletes = unlisted.into_values().collect();
    let mut record = CheckResult::default();
    for history in histories.values() {
        if history.len() > MOST_OPERATIONS {
            record.obstacle = Some(NotJudgedReason::new(
                ReasonKind::SearchLimit,
                TOO_LONG,
                "shorten the run",
            ));
            continue;
        }
        record.broken = record
            .broken
            .or_else(|| violation(history, &open_deletes).err());
        record.chances += history
            .iter()
            .filter(|it| it.kind == OperationKind::Get)
            .count() as u64;
    }
    record
}

/// `history` is in the order in which operations returned. It lacks a delete of each key in `open_deletes`.
fn violation(history: &[&Operation], open_deletes: &BTreeSet<&[u8]>) -> Result<(), String> {
    let places: BTreeMap<_, _> = (0..history.len()).map(|it| (history[it].id, it)).collect();
    let sources = |it: &Operation| {
        it.versions
            .iter()
            .filter_map(|id| places.get(id).copied())
            .collect::<Vec<_>>()
    };
    let mut causes: Vec<Vec<usize>> = history.iter().map(|it| sources(it)).collect();
    for (index, it) in history.iter().enumerate() {
        causes[index].retain(|source| *source != index);
        let mut latest_begun = None;
        for (before, earlier) in history[..index].iter().enumerate().rev() {
            if earlier.id.issuer() != it.id.issuer() || earlier.outcome != Outcome::Ok {
                continue;
            }
            // Whatever had returned when a cause began is in the past of that cause.
            if latest_begun > Some(earlier.returned) {
                break;
            }
            if (earlier.returned, earlier.id) < (it.invoked, it.id) {
                causes[index].push(before);
                latest_begun = latest_begun.max(Some(earlier.invoked));
            }
        }
    }
    let in_cycle = |index: usize| {
        format!(
            "no order of the writes explains the reads around {}",
            history[index % history.len()].id
        )
    };
    let missed = |read: usize, write: usize| {
        format!(
            "{} missed {}, on which it depends",
            history[read].id, history[write].id
        )
    };
    let (reads, changes): (Vec<_>, Vec<_>) =
        (0..history.len()).partition(|it| history[*it].kind == OperationKind::Get);
    let mut writes: BTreeMap<&[u8], Vec<usize>> = BTreeMap::new();
    for index in changes {
        writes.entry(&history[index].key).or_default().push(index);
    }
    let writes_of = |read: usize| {
        writes
            .get(&history[read].key[..])
            .into_iter()
            .flatten()
            .copied()
    };
    let mut returned: Vec<_> = history
        .iter()
        .map(|it| sources(it).first().copied())
        .collect();
    let pasts = CausalPasts::of(&causes).map_err(in_cycle)?;
    // For each key, the reads with a placeholder. Its index is that of the read, plus the length of the history.
    let mut unclear: BTreeMap<&[u8], Vec<usize>> = BTreeMap::new();
    for &index in reads.iter().filter(|it| history[**it].versions.is_empty()) {
        let read = history[index];
        let known: Vec<_> = writes_of(index)
            .rev()
            .filter(|it| pasts.is_before(*it, index))
            .collect();
        let Some(&latest) = known.first() else {
            continue;
        };
        let mut deletes = writes_of(index).rev().filter(|it| {
            history[*it].kind == OperationKind::Delete
                && history[*it].invoked <= read.returned
                && !pasts.is_before(index, *it)
                && !known.iter().any(|later| pasts.is_before(*it, *later))
        });
        match (
            deletes.next(),
            deletes.next(),
            open_deletes.contains(&read.key[..]),
        ) {
            (None, _, false) => return Err(missed(index, latest)),
            (Some(only), None, false) => {
                returned[index] = Some(only);
                causes[index].push(only);
            }
            _ => unclear.entry(&read.key).or_default().push(index),
        }
    }
    drop(pasts);
    let pasts = CausalPasts::of(&causes).map_err(in_cycle)?;
    causes.resize(2 * history.len(), Vec::new());
    for &read in unclear.values().flatten() {
        causes[read].push(history.len() + read);
        causes[history.len() + read]
            .extend(writes_of(read).filter(|it| pasts.is_before(*it, read)));
    }
    for read in reads {
        let Some(source) = returned[read] else {
            // The deletes that other reads returned may have added to this read's past.
            let Operation { key, versions, .. } = history[read];
            let is_initial = versions.is_empty()
                && !open_deletes.contains(&key[..])
                && writes_of(read).all(|it| history[it].kind == OperationKind::Put);
            match writes_of(read).find(|it| is_initial && pasts.is_before(*it, read)) {
                Some(write) => return Err(missed(read, write)),
                None => continue,
            }
        };
        let is_news = |it: &usize| {
            *it != source && pasts.is_before(*it, read) && !pasts.is_before(*it, source)
        };
        for write in writes_of(read).filter(is_news) {
            if pasts.is_before(source, write) {
                return Err(missed(read, write));
            }
            causes[source].push(write);
        }
        if history[source].kind == OperationKind::Put {
            let empty = unclear
                .get(&history[read].key[..])
                .into_iter()
                .flatten()
                .copied();
            causes[source].extend(empty.filter(is_news).map(|it| history.len() + it));
        }
    }
    sorted(&causes).map(drop).map_err(in_cycle)
}

/// For each operation, a bit for each one that it depends on.
struct CausalPasts(Vec<Vec<u64>>);

impl CausalPasts {
    /// Fails with an operation that is in a cycle.
    fn of(causes: &[Vec<usize>]) -> Result<Self, usize> {
        let mut pasts = vec![vec![0_u64; causes.len().div_ceil(64)]; causes.len()];
        for index in sorted(causes)? {
            let mut past = std::mem::take(&mut pasts[index]);
            for cause in &causes[index] {
                past.iter_mut()
                    .zip(&pasts[*cause])
                    .for_each(|(own, its)| *own |= its);
                past[cause / 64] |= 1 << (cause % 64);
            }
            pasts[index] = past;
        }
        Ok(Self(pasts))
    }

    fn is_before(&self, one: usize, other: usize) -> bool {
        self.0[other][one / 64] >> (one % 64) & 1 == 1
    }
}

/// An order in which causes come first. Fails with an operation that is in a cycle.
fn sorted(causes: &[Vec<usize>]) -> Result<Vec<usize>, usize> {
    let (mut order, mut is_begun, mut is_done) = (
        Vec::new(),
        vec![false; causes.len()],
        vec![false; causes.len()],
    );
    let mut path: Vec<(usize, usize)> = (0..causes.len()).rev().map(|index| (index, 0)).collect();
    while let Some((index, next)) = path.pop() {
        if is_done[index] {
            continue;
        }
        if next == 0 && std::mem::replace(&mut is_begun[index], true) {
            return Err(index);
        }
        match causes[index].get(next) {
            Some(cause) => path.extend([(index, next + 1), (*cause, 0)]),
            None => {
                is_done[index] = true;
                order.push(index);
            }
        }
    }
    Ok(order)
}

/// The check needs a bit for each pair of operations: 200 MB for this many.
const MOST_OPERATIONS: usize = 40_000;
const TOO_LONG: &str = "the history has more than 40,000 operations";
