//! Names the writes that a store has lost or may have lost, and the faults around them.

use tidemark_metrics::measured::{Figures, LossEpisode};
use tidemark_metrics::sweep::doubt::Doubt;
use tidemark_stats::words::{count, counted, seconds};
use tidemark_verdict::{AVOID_OVERWRITES, Chance, MissingObservations, ObservationKind};

/// Describes the largest episodes of lost writes, one sentence each, and says which file lists the rest. An episode is a group of writes
/// that disappeared around the same faults. Empty without episodes.
#[must_use]
pub fn sentences(episodes: &[LossEpisode]) -> Vec<String> {
    with_table(episodes, TABLE)
}

/// Describes the lost writes of one run of a sweep, as [`sentences`] does, and names its seed. `folder` is the run's folder, relative to
/// the sweep's.
#[must_use]
pub fn of_seed(episodes: &[LossEpisode], seed: u64, folder: &str) -> Vec<String> {
    let mut sentences = with_table(episodes, &format!("{folder}/{TABLE}"));
    if !sentences.is_empty() {
        sentences.insert(0, format!("The first run that lost any has seed {seed}."));
    }
    sentences
}

/// The writes that a fault may have destroyed in another store, if nothing shows that any write has survived it.
pub(crate) fn unchecked_fault(figures: &Figures) -> Option<MissingObservations> {
    let coverage = figures.coverage.as_ref()?;
    // Another store does not say whether it came back with its data. Only a write that is found again shows that.
    let is_foreign = figures.store.is_some_and(|store| !store.has_own_nodes);
    let checked = coverage.of(Chance::ReadBackWrite).faults;
    let unchecked = figures.faults.iter().find(|fault| {
        is_foreign && fault.fault_type().can_destroy_data() && checked.get(&fault.name) == Some(&0)
    })?;
    let cause = format!(
        "no write from before “{}” was found after it, and a later write hides a loss",
        unchecked.name
    );
    let kind = ObservationKind::WriteSurvival;
    Some(MissingObservations::uncounted(
        kind,
        cause,
        AVOID_OVERWRITES,
    ))
}

/// The number of lost writes, with those that reads have proved. The check at the end found `lost` of `all` acknowledged writes missing.
pub(crate) fn at_least(lost: u64, all: u64, doubt: &Doubt) -> u64 {
    let proved = doubt.at_least.map(|share| (share * all as f64).round());
    proved.map_or(lost, |writes| writes as u64)
}

/// Describes the first few episodes (groups of writes lost around the same faults). If those sentences do not name every lost write, a last
/// one refers to the file `table`.
fn with_table(episodes: &[LossEpisode], table: &str) -> Vec<String> {
    let mut sentences = Vec::from_iter(episodes.iter().take(MAX_NAMED).map(sentence));
    let lost: u64 = episodes.iter().map(|episode| episode.writes).sum();
    let shown = episodes.iter().take(MAX_NAMED);
    let named: u64 = shown.map(|episode| episode.examples.len() as u64).sum();
    if lost > named {
        sentences.push(format!("All of them are in {table}."));
    }
    sentences
}

/// Says which writes were lost in an episode, when they were written, and around which faults.
fn sentence(episode: &LossEpisode) -> String {
    let mut names = Vec::from_iter(
        episode
            .faults
            .iter()
            .take(MAX_NAMED)
            .map(|name| format!("“{name}”")),
    );
    let others = (episode.faults.len() - names.len()) as u64;
    if others > 0 {
        names.push(counted(others, "other faults"));
    }
    let when = if names.is_empty() {
        "while no fault was in force".to_owned()
    } else {
        format!("around {}", names.join(" or "))
    };
    let from = seconds(episode.from_s);
    let until = seconds(episode.until_s);
    let begun = if from == until {
        format!("at {from}")
    } else {
        format!("from {from} to {until}")
    };
    let rest = match episode.writes - episode.examples.len() as u64 {
        0 => String::new(),
        rest => format!(" and {} more", count(rest)),
    };
    format!(
        "Lost {when}: {}{rest}, written {begun}.",
        episode.examples.join(", ")
    )
}

/// The file of a run that lists its lost writes.
pub const TABLE: &str = "lost.csv";
/// The most groups of lost writes that a report describes, and the most faults that it names for each group.
const MAX_NAMED: usize = 3;
