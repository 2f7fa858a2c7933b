//! The main figures on how the store looked after its data: lost writes, convergence, hints, membership changes and failure detection.

use super::{MainFigure, NONE, Topic};
use crate::losses;
use tidemark_metrics::catalog::LOST_WRITES;
use tidemark_metrics::measured::{Figures, LAST_READS, MemberChange};
use tidemark_metrics::sweep::doubt::Doubts;
use tidemark_stats::words::{count, counted, milliseconds, number, percent, seconds};

/// The row for acknowledged writes that were lost. `None` if the load has no writes.
pub(super) fn lost_writes(figures: &Figures, doubts: &Doubts) -> Option<MainFigure> {
    let has_writes = figures.share("writes_available").of > 0;
    let lost = figures.share(LOST_WRITES);
    if lost.of == 0 {
        let reason = figures
            .missing(LOST_WRITES)
            .unwrap_or("no write was acknowledged");
        return has_writes.then(|| unknown(Topic::LostWrites, reason));
    }
    let doubt = doubts.get(LOST_WRITES);
    let value = match doubt.map_or(lost.count, |doubt| {
        losses::at_least(lost.count, lost.of, doubt)
    }) {
        0 => NONE.to_owned(),
        lost => count(lost),
    };
    let base = format!("of {}", counted(lost.of, "acknowledged writes"));
    let mut row = MainFigure::new(Topic::LostWrites, value, base);
    row.is_alarming = lost.count > 0 || doubt.is_some();
    for (lost, how) in [
        (
            figures.share("overwritten_unseen"),
            "overwritten by a client that had not seen them",
        ),
        (
            figures.share("lost_with_storage"),
            "lost with a node's storage",
        ),
    ] {
        if lost.count > 0 {
            row.details.push(format!("{} {how}", count(lost.count)));
        }
    }
    row.details.extend(doubt.map(|doubt| doubt.cause.clone()));
    Some(row)
}

/// Whether all replicas of each key were equal in the end. `None` if no key was written.
pub(super) fn convergence(figures: &Figures) -> Option<MainFigure> {
    // The replicas of another store are compared by reading them all once more at the end. Tidemark's own nodes report what they hold.
    let Some(at_end) = figures
        .value("keys_diverged_at_end")
        .filter(|value| value.number().is_some())
    else {
        let reason = figures
            .missing(LAST_READS)
            .or(figures.missing("keys_diverged_at_heal"));
        return Some(unknown(Topic::Convergence, reason?));
    };
    let (keys, diverged) = (at_end.count(), figures.count("keys_diverged_at_end"));
    let when = match figures.number("converged_after_heal_s") {
        _ if figures.number("keys_diverged_at_heal") == Some(0.0) => {
            "when the load ended".to_owned()
        }
        Some(after) => format!("{} after the load ended", seconds(after)),
        None => "at the end".to_owned(),
    };
    if keys == 0 {
        return None;
    }
    let keys = counted(keys, "keys");
    if diverged == 0 {
        let detail = format!("all replicas of {keys} were equal {when}");
        return Some(MainFigure::new(Topic::Convergence, "yes", detail));
    }
    let diverged = count(diverged);
    let detail = format!("the replicas of {diverged} of {keys} still differed at the end");
    Some(MainFigure {
        is_alarming: true,
        ..MainFigure::new(Topic::Convergence, "no", detail)
    })
}

/// The row for hinted handoff. `None` if no node kept a hint.
pub(super) fn hints(figures: &Figures) -> Option<MainFigure> {
    if figures.count("hints_kept") + figures.count("hints_dropped") == 0 {
        return None;
    }
    let detail = "writes were kept by another node for a replica that was out of reach";
    let mut row = MainFigure::new(Topic::Hints, count(figures.count("hints_kept")), detail);

    // Delivered hints are not counted here: one hint can hold several writes, so their number would seem not to add up.
    for (number, fate) in [
        (figures.count("hints_dropped"), "dropped"),
        (figures.count("hints_expired"), "expired"),
        (figures.count("hints_lost"), "lost with a node's storage"),
        (
            figures.count("hints_outstanding"),
            "not yet delivered at the end",
        ),
    ] {
        if number > 0 {
            row.details
                .push(format!("{} {fate}", counted(number, "hints")));
        }
    }
    Some(row)
}

/// The row for membership changes. `None` if the members never changed.
pub(super) fn membership_changes(figures: &Figures) -> Option<MainFigure> {
    let changes = &figures.member_changes;
    if changes.is_empty() {
        return None;
    }

    // Incomplete changes come first, so that they are never among those left out.
    let mut listed: Vec<_> = changes.iter().collect();
    listed.sort_by_key(|change| change.is_complete);
    let listed = listed.into_iter().take(MAX_CHANGES);
    let mut details: Vec<_> = listed.map(describe_change).collect();
    if changes.len() > MAX_CHANGES {
        let others = changes.len() - MAX_CHANGES;
        details.push(format!("and {others} more, which the report lists"));
    }
    if let Some(missed) = figures.rate("false_not_found") {
        details.push(format!(
            "{} of {} found no value although the key had one",
            count(missed.count),
            counted(missed.of, "reads")
        ));
    }
    Some(MainFigure {
        topic: Topic::MembershipChanges,
        value: counted(changes.len() as u64, "changes"),
        details,
        is_alarming: changes.iter().any(|change| !change.is_complete),
    })
}

fn describe_change(change: &MemberChange) -> String {
    let name = &change.name;
    if !change.is_complete {
        return format!("“{name}” did not complete");
    }
    let took = seconds(change.took_s());
    match change.moved.known().and_then(|moved| moved.share) {
        Some(moved) => {
            let moved = percent(moved);
            let ideal = percent(change.ideal);
            format!("“{name}” took {took}, and moved {moved} of all copies (ideal: {ideal})")
        }
        None => format!("“{name}” took {took}"),
    }
}

/// The row for the time to detect a crash. `None` if no node crashed, or if nodes do not watch each other.
pub(super) fn crash_detection(figures: &Figures) -> Option<MainFigure> {
    if figures.count("watched_crashes") == 0 {
        return None;
    }
    let Some(each) = figures.spread("time_to_detect_mean_ms") else {
        let detail = "no node noticed that another had crashed";
        return Some(MainFigure::new(Topic::CrashDetection, "never", detail));
    };
    let mut detail = "median time until a node noticed that another had crashed".to_owned();
    if figures.spread("time_to_detect_all_mean_ms").is_none() {
        detail += "; some never did";
    }
    Some(MainFigure::new(
        Topic::CrashDetection,
        milliseconds(each.p50),
        detail,
    ))
}

/// The row for false suspicions, in which a node took a running node for dead. `None` if there were none.
pub(super) fn false_alarms(figures: &Figures) -> Option<MainFigure> {
    let per_minute = figures.number("false_positives_per_minute")?;
    let detail = format!(
        "in which a node took a running node for down: {} a minute",
        number(per_minute)
    );
    let alarms = figures.observations("false_positives_per_minute");
    (alarms > 0).then(|| MainFigure::new(Topic::FalseAlarms, count(alarms), detail))
}

/// The row of a figure that could not be measured.
fn unknown(topic: Topic, reason: &str) -> MainFigure {
    MainFigure::new(topic, "unknown", reason)
}

/// How many membership changes get a line of their own.
const MAX_CHANGES: usize = 3;
