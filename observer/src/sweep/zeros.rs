//! Gives each run a 0 for the counts that other runs have, and that it lacks only because nothing happened.
//!
//! A run has no row for a strategy's counter that was never raised, or for a phase that did not occur. It cannot tell these names from
//! mistyped ones, but the other runs of its sweep can.

use super::{RunSummary, RunsByCell};
use crate::definition::{FigureDefinition, FigureName};
use std::borrow::Cow;
use tidemark_stats::lookup::FastSet;

/// Returns the runs with a 0 added for each count that a run lacks only because nothing happened. Copies them only if there is such a
/// count.
#[must_use]
pub fn with_zeros(samples: &RunsByCell) -> Cow<'_, RunsByCell> {
    let runs = || samples.iter().flat_map(|cell| cell.values());
    let mut names = FastSet::default();
    for run in runs() {
        names.extend(run.measured_names().map(|name| (name, run.replication())));
    }

    let mut filled = Cow::Borrowed(samples);
    for (name, replication) in names {
        let is_optional = |figure: &FigureDefinition<'_>| {
            figure.is_counter() || figure.is_sum() && figure.phase().is_some()
        };
        let Some(figure) = FigureDefinition::named(name).filter(is_optional) else {
            continue;
        };
        for (index, cell) in samples.iter().enumerate() {
            for (seed, run) in cell {
                if is_zero(run, &figure, replication)
                    && let Some(run) = filled.to_mut()[index].get_mut(seed)
                {
                    run.set_to_zero(name);
                }
            }
        }
    }
    filled
}

/// True if `run` has no value for the figure, which is a counter or a sum, only because nothing happened, so that the value is really 0.
/// Another run does have the figure, and `replication` names that run's replication strategy.
fn is_zero(run: &RunSummary, figure: &FigureDefinition<'_>, replication: &str) -> bool {
    if run.known(figure.name).0.is_some() {
        return false;
    }
    let lacks_the_phase = figure.phase().is_some_and(|phase| !run.has_phase(phase));
    if figure.is_counter() {
        // A different replication strategy may not have this counter at all. A run without `offered_load` has recorded no counters.
        let would_count = run.replication() == replication && run.known("offered_load").0.is_some();
        // There is no rate in a phase that did not occur.
        return would_count && (figure.is_sum() || !lacks_the_phase);
    }
    let of_whole_run = FigureName::parse(figure.name).without_phase().to_string();
    lacks_the_phase && run.known(&of_whole_run).0.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a sweep leaves out the runs in which nothing happened, or invents a 0 for one that measured nothing.
    #[test]
    fn a_count_that_another_run_has_is_zero_where_it_was_measured() {
        let run = |replication: &str, values: &[(&str, f64)]| {
            let run = RunSummary::made(values, &[]).with_replication(replication.to_owned());
            [(1, run)].into()
        };
        let eventful = [
            ("counter.votes", 3.0),
            ("counter.votes.per_second", 0.3),
            ("counter.votes.per_second during cut", 0.5),
            ("messages during cut", 7.0),
            ("stale during cut", 0.1),
        ];
        let quiet = [("offered_load", 1.0), ("messages", 9.0), ("stale", 0.0)];
        let samples = vec![
            run("mine", &eventful),
            run("mine", &quiet),
            run("raft", &quiet),
            run("mine", &[("stale", 0.0)]),
        ];
        // A second pass must change nothing.
        let once = with_zeros(&samples);
        let filled = with_zeros(&once);
        let values = |cell: usize| eventful.map(|(name, _)| filled[cell][&1].known(name).0);
        assert_eq!(values(0), eventful.map(|(_, value)| Some(value)));
        assert_eq!(values(1), [Some(0.0), Some(0.0), None, Some(0.0), None]);
        assert_eq!(values(2), [None, None, None, Some(0.0), None]);
        assert_eq!(values(3), [None; 5]);
    }
}
