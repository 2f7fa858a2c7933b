//! The findings of a run that need a sentence, because they are no single figure: warnings, notes and the fate of hints.

use crate::caveats::{clocks, gaps, timed_by_nodes, unjudged_multi_key_operations, unjudged_reads};
use crate::{doubts, losses};
use tidemark_history::manifest::Manifest;
use tidemark_metrics::catalog::LOST_WRITES;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::measured::{Figures, LAST_READS, Value, WorstOccurrence};
use tidemark_metrics::metric::multi_key::HOW_KEYS_COUNT;
use tidemark_stats::rate::Rate;
use tidemark_stats::words::{count, counted, milliseconds, seconds, sentence};

/// What a reader must know before the figures: anomalies that no correct store shows, lost writes, and holes in the history.
pub(crate) fn warnings(figures: &Figures) -> Vec<String> {
    let mut sentences = Vec::new();
    sentences.extend(wrong(figures));
    sentences.extend(duplicates(figures));
    sentences.extend(losses::sentences(&figures.loss_episodes));
    sentences.extend(holes(figures));
    sentences
}

/// What the history lacks: reads that could not be judged, and missing events.
pub(crate) fn holes(figures: &Figures) -> Vec<String> {
    let mut sentences = Vec::from_iter(figures.unjudged_reads.as_ref().map(unjudged_reads));
    sentences.extend(unjudged_multi_key_operations(figures));
    if lacks_events(figures) {
        sentences.extend(gaps(figures));
    }
    sentences
}

/// What limits the precision of the figures, without making them doubtful.
pub(crate) fn notes(figures: &Figures) -> Vec<String> {
    let mut sentences = Vec::from_iter(figures.worst_occurrences.iter().map(worst_occurrence));
    if figures.multi_key.is_some() {
        sentences.push(HOW_KEYS_COUNT.to_owned());
    }
    sentences.extend(timed_by_nodes(figures));
    sentences.extend(clocks(&figures.clocks));
    if !lacks_events(figures) {
        sentences.extend(gaps(figures));
    }
    sentences
}

/// Says which occurrence of a repeating fault was the worst, and what clients saw of it.
fn worst_occurrence(worst: &WorstOccurrence) -> String {
    let about = (worst.about.as_ref()).map_or_else(String::new, |about| format!(" ({about})"));
    let stale = match worst.stale {
        0 => String::new(),
        reads => format!(", {} returned stale data,", counted(reads, "reads")),
    };
    format!(
        "“{}” struck {} times, and was worst at {}{about}: {} of {} failed{stale} and the slowest took {}.",
        worst.fault,
        count(worst.occurrences),
        seconds(worst.from_s),
        count(worst.failed),
        counted(worst.operations, "operations"),
        milliseconds(worst.slowest_ms)
    )
}

fn lacks_events(figures: &Figures) -> bool {
    figures.gaps.iter().any(|gap| gap.missing > 0)
}

/// Identifies the run in one line.
#[must_use]
pub fn facts(figures: &Figures, manifest: &Manifest) -> String {
    let run = &figures.run;
    let measured = seconds(run.until_s - run.from_s);
    let operations = counted(figures.operations(), "operations");
    let backend = backend(figures);
    format!(
        "{backend} · seed {} · {measured} measured · {operations} · {}",
        run.seed, manifest.started_utc
    )
}

/// How the run was carried out, such as "simulated".
pub(crate) fn backend(figures: &Figures) -> &str {
    tidemark_metrics::sweep::words::backend_in_words(&figures.run.backend)
}

/// Says how many writes were stored as hints, and what became of the hints.
pub(crate) fn hints(figures: &Figures) -> String {
    let others = [
        ("merged into earlier ones", figures.count("hints_merged")),
        ("passed on", figures.count("hints_passed_on")),
        ("lost with a node's storage", figures.count("hints_lost")),
    ];
    let others = others.into_iter().filter(|(_, number)| *number > 0);
    let counts = [
        ("delivered", figures.count("hints_delivered")),
        ("expired", figures.count("hints_expired")),
        ("still kept at the end", figures.count("hints_outstanding")),
    ];
    let fates: Vec<_> = counts
        .into_iter()
        .chain(others)
        .map(|(fate, number)| format!("{} {fate}", count(number)))
        .collect();
    let dropped = match figures.count("hints_dropped") {
        0 => String::new(),
        dropped => format!("; {} more were dropped", count(dropped)),
    };
    let kept = count(figures.count("hints_kept"));
    format!(
        "writes stored as hints: {kept} (one hint can hold several writes). Hints: {}{dropped}",
        fates.join(", ")
    )
}

/// Says whether and when all replicas became equal after the load.
pub(crate) fn convergence(figures: &Figures) -> String {
    let number_of_keys = figures.observations("keys_diverged_at_heal");
    let keys = count(number_of_keys);
    let all = match number_of_keys {
        1 => "the one key".to_owned(),
        _ => format!("all {keys} keys"),
    };
    match figures.number("converged_after_heal_s") {
        _ if number_of_keys == 0 => "no key was written".to_owned(),
        Some(_) if figures.count("keys_diverged_at_heal") == 0 => {
            format!("all replicas of {all} were equal when the load ended")
        }
        Some(after) => format!(
            "all replicas of {all} were equal {} after the load ended",
            seconds(after)
        ),
        None => format!(
            "the replicas of {} of {keys} keys still differed at the end",
            count(figures.count("keys_diverged_at_end"))
        ),
    }
}

/// Says whether the replicas of an external store were equal when they were read at the end of the run. `None` if those reads were not
/// made, or failed.
pub(crate) fn last_reads(figures: &Figures) -> Option<String> {
    let keys = counted(figures.value(LAST_READS)?.count(), "keys");
    Some(match figures.count("keys_diverged_at_end") {
        0 => format!("all replicas of {keys} were equal at the end"),
        diverged => format!(
            "the replicas of {} of {keys} still differed at the end",
            count(diverged)
        ),
    })
}

/// Says how many acknowledged writes were lost. Adds a warning if the run suggests further losses that the count cannot include.
pub(crate) fn lost(figures: &Figures) -> String {
    let lost = figures.share(LOST_WRITES);
    let run = doubts::summary(figures, "", 1.0).unwrap_or_default();
    let Some(doubt) = doubts::of_run(&run, [LOST_WRITES]).remove(LOST_WRITES) else {
        return counted_losses(figures);
    };
    let all = counted(lost.of, "acknowledged writes");
    let cause = &doubt.cause;
    match losses::at_least(lost.count, lost.of, &doubt) {
        0 => format!("The check at the end found no loss among {all}, but {cause}."),
        lost => format!("The store lost at least {} of {all}: {cause}.", count(lost)),
    }
}

fn counted_losses(figures: &Figures) -> String {
    let Rate {
        count: lost, of, ..
    } = figures.share(LOST_WRITES);
    let overwritten = figures.share("overwritten_unseen").count;
    let all = counted(of, "acknowledged writes");
    let were = if lost == 1 { "was" } else { "were" };
    let text = match lost {
        0 if of == 0 => "No write was acknowledged.".to_owned(),
        0 => format!("None of {all} was lost."),
        _ if overwritten == 0 => format!("{} of {all} {were} lost.", count(lost)),
        _ => format!(
            "{} of {all} {were} lost, {} of them overwritten by clients that had not seen them.",
            count(lost),
            count(overwritten)
        ),
    };
    match figures.share("lost_with_storage").count {
        0 => text,
        gone => format!(
            "{text} {} of them were lost with a node's storage.",
            count(gone)
        ),
    }
}

/// Sentences about anomalies that a correct store never shows, for those that occurred.
pub(crate) fn wrong(figures: &Figures) -> impl Iterator<Item = String> {
    figures.values.iter().filter_map(|named| {
        let figure = FigureDefinition::named(&named.name)
            .filter(|figure| figure.is_wrong && figure.phase().or(figure.site()).is_none())?;
        match named.value.known()? {
            Value::Share { rate, .. } if rate.count > 0 => {
                let found = count(rate.count);
                let of = count(rate.of);
                Some(sentence(&format!("{}: {found} of {of}", figure.about())))
            }
            _ => None,
        }
    })
}

/// Says how many reads returned a write twice. Only for sets: a register may rightly keep a retried write as two siblings.
pub(crate) fn duplicates(figures: &Figures) -> Option<String> {
    let reads = figures.count("duplicates");
    (reads > 0 && figures.shows_every_loss).then(|| {
        format!(
            "Reads that returned an element more than once: {}.",
            count(reads)
        )
    })
}

/// The warning on times that a program measured on a real clock, if it was not a release build.
pub const DEV_BUILD_WARNING: &str = "These times were not measured with a release build, so Tidemark's own slowness adds to them. To measure, run `cargo build --release`, and use target/release/tidemark.";
