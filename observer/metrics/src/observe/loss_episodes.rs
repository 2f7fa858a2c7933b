//! When the writes that another store has lost disappeared, and which faults were in force then.
//!
//! A write disappeared after it began and after the last read that found it, and before the next read of its key. Without such a read, any
//! time up to the end of the run is possible.

use crate::figures::LossEpisode;
use crate::metric::RunContext;
use crate::metric::lifecycle::Lifecycle;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::time::nanoseconds;
use tidemark_history::Key;
use tidemark_stats::literal;

pub(super) const FILE: &str = "lost.csv";

/// The lost writes by the faults around them, the most first, and a table of all of them. `None` for Tidemark's own nodes, and if none
/// is known to be lost.
pub(super) fn of(reads: &Lifecycle, run: &RunContext<'_>) -> Option<(Vec<LossEpisode>, String)> {
    run.holdings
        .inventory()
        .filter(|_| run.lacks_holdings().is_none())?;
    let mut lost = Vec::new();
    for key in run.judge.keys() {
        let (writes, _) = run.judge.lost(key, &run.holdings.versions(key));
        lost.extend(writes.into_iter().map(|it| (it.begun, it.write, key)));
    }
    lost.sort();
    let mut episodes = BTreeMap::new();
    let mut csv = csv::Writer::from_writer(Vec::new());
    let mut write = |cells: [&str; 6]| csv.write_record(cells).expect("memory takes every row");
    write([
        "op",
        "key",
        "invoked_ns",
        "last_found_ns",
        "missing_since_ns",
        "faults",
    ]);
    for (begun, id, key) in lost {
        let missed = reads.lost(id);
        let (found, missing) = (
            missed.and_then(|it| it.present),
            missed.map(|it| it.absent_since),
        );
        let (from, until) = (
            found.unwrap_or(begun),
            missing.map_or(Duration::MAX, |it| it + LAG),
        );
        let spans = run
            .faults
            .iter()
            .filter(|it| it.from <= until && from <= it.until);
        let mut faults = Vec::new();
        for span in spans {
            if !faults.contains(&span.name) {
                faults.push(span.name.clone());
            }
        }
        let [invoked, found, missing] = [Some(begun), found, missing]
            .map(|at| at.map(|at| nanoseconds(at).to_string()).unwrap_or_default());
        let names = faults.join(" + ");
        write([
            &id.to_string(),
            &Key(key).cell(),
            &invoked,
            &found,
            &missing,
            &literal::cell(&names),
        ]);
        let key = Key(key).to_string();
        let episode = episodes.entry(names).or_insert_with(|| LossEpisode {
            faults,
            writes: 0,
            from_s: begun.as_secs_f64(),
            until_s: 0.0,
            examples: Vec::new(),
        });
        (episode.writes, episode.until_s) = (episode.writes + 1, begun.as_secs_f64());
        episode
            .examples
            .extend((episode.examples.len() < EXAMPLES).then(|| format!("{id} of {key}")));
    }
    let mut episodes = Vec::from_iter(episodes.into_values());
    episodes.sort_by_key(|it| std::cmp::Reverse(it.writes));
    let table = csv.into_inner().expect("memory takes every row");
    (!episodes.is_empty()).then(|| (episodes, String::from_utf8_lossy(&table).into_owned()))
}

/// A read may miss a write shortly before the fault that destroys it, only because the replica lags.
const LAG: Duration = Duration::from_millis(500);
const EXAMPLES: usize = 3;
