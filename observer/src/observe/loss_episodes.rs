//! When the writes that another store has lost disappeared, and which faults were in force then.
//!
//! A write disappeared after it began and after the last read that found it, and before the next read of its key. Without such a read, any
//! time up to the end of the run is possible.

use crate::metric::RunContext;
use crate::metric::lifecycle::{Lifecycle, LossEpisode};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::id::OperationId;
use tidemark_core::time::nanoseconds;
use tidemark_history::Key;
use tidemark_stats::literal;

/// The name of the table of lost writes in a run's folder.
pub(super) const FILE: &str = "lost.csv";

/// The lost writes of a run.
pub(super) struct Losses {
    /// The writes grouped by the faults around them, the largest group first.
    pub(super) episodes: Vec<LossEpisode>,
    /// The contents of [`FILE`], with one row for each write.
    pub(super) table: String,
}

/// A lost write. Ordered by its start.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Loss<'a> {
    begun: Duration,
    id: OperationId,
    key: &'a Bytes,
}

/// Finds the writes that another store has lost, and the faults that were in force when each disappeared. `None` for Tidemark's own nodes,
/// and if no write is known to be lost.
pub(super) fn find(reads: &Lifecycle, run: &RunContext<'_>) -> Option<Losses> {
    if run.holdings.inventory().is_none() || run.lacks_holdings().is_some() {
        return None;
    }

    let mut episodes = BTreeMap::new();
    let mut csv = csv::Writer::from_writer(Vec::new());
    let mut write_row = |cells: [&str; 6]| csv.write_record(cells).expect("memory takes every row");
    write_row([
        "op",
        "key",
        "invoked_ns",
        "last_found_ns",
        "missing_since_ns",
        "faults",
    ]);

    let missed_by_last_reads = BTreeMap::from_iter(reads.lost());
    for Loss { begun, id, key } in lost_writes(run) {
        let missed = missed_by_last_reads.get(&id);
        let last_found = missed.and_then(|write| Some(write.present?.time()));
        let missing_since = missed.map(|write| write.absent_since.time());
        let from = last_found.unwrap_or(begun);
        let until = missing_since.map_or(Duration::MAX, |at| at + LAG);
        let faults = faults_between(run, from, until);
        let fault_names = faults.join(" + ");

        write_row([
            &id.to_string(),
            &Key(key).cell(),
            &time_cell(Some(begun)),
            &time_cell(last_found),
            &time_cell(missing_since),
            &literal::cell(&fault_names),
        ]);

        let episode = episodes.entry(fault_names).or_insert_with(|| LossEpisode {
            faults,
            writes: 0,
            from_s: begun.as_secs_f64(),
            until_s: 0.0,
            examples: Vec::new(),
        });
        episode.writes += 1;
        episode.until_s = begun.as_secs_f64();
        if episode.examples.len() < EXAMPLES {
            let key = Key(key).to_string();
            episode.examples.push(format!("{id} of {key}"));
        }
    }
    if episodes.is_empty() {
        return None;
    }

    let mut episodes = Vec::from_iter(episodes.into_values());
    episodes.sort_by_key(|episode| std::cmp::Reverse(episode.writes));
    let table = csv.into_inner().expect("memory takes every row");
    Some(Losses {
        episodes,
        table: String::from_utf8_lossy(&table).into_owned(),
    })
}

/// The acknowledged writes that no node holds at the end, in the order in which they began.
fn lost_writes<'a>(run: &RunContext<'a>) -> Vec<Loss<'a>> {
    let mut losses = Vec::new();
    for key in run.judge.keys() {
        let (writes, _) = run.judge.lost(key, &run.holdings.versions(key));
        losses.extend(writes.into_iter().map(|lost| Loss {
            begun: lost.begun,
            id: lost.write,
            key,
        }));
    }
    losses.sort();
    losses
}

/// The names of the faults that were in force at some time from `from` to `until`, each name once.
fn faults_between(run: &RunContext<'_>, from: Duration, until: Duration) -> Vec<String> {
    let mut names = Vec::new();
    for fault in run.course.faults().during(from..=until) {
        if !names.contains(&fault.name) {
            names.push(fault.name.clone());
        }
    }
    names
}

/// A time as a CSV cell in nanoseconds; empty for `None`.
fn time_cell(at: Option<Duration>) -> String {
    at.map(|at| nanoseconds(at).to_string()).unwrap_or_default()
}

/// A margin for blaming faults for a lost write. A fault is still a suspect if it begins up to this long after a read missed the write,
/// because that read may only have reached a lagging replica.
const LAG: Duration = Duration::from_millis(500);
const EXAMPLES: usize = 3;
