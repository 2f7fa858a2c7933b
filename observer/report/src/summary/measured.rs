//! What `tidemark measure` found, for the terminal.

use super::{ended, heading, incidents};
use crate::replicas::MeasuredServers;
use crate::style::{BOLD, COLUMNS, ColourMode, DIM, YELLOW};
use crate::table::{Table, table};
use tidemark_core::event::Outcome;
use tidemark_history::manifest::Manifest;
use tidemark_metrics::figures::{Figures, LatencyRow, MaybeMeasured, WHOLE};
use tidemark_stats::rate::AgeBin;
use tidemark_stats::words::{count, kind, level, milliseconds, percent, rate, share};
use tidemark_verdict::Verdict;

/// Returns how fresh reads were by the age of the write, in a sentence and in tables.
#[must_use]
pub fn measured(
    figures: &Figures,
    (verdict, servers): (&Verdict, Option<&MeasuredServers>),
    question: &str,
    manifest: &Manifest,
    style: ColourMode,
) -> String {
    let mut lines = vec![heading(question, style), String::new()];
    lines.extend(incidents(verdict, style));
    if let Some(servers) = servers {
        let ages = milliseconds(servers.ages_ms);
        lines.extend(lag(servers, style));
        lines.push(format!(
            "Probes read their writes at ages of up to {ages} (--ages)."
        ));
    }
    let stale = &figures.whole.stale;
    let failed = failed(figures);
    let reads = if failed.is_empty() {
        "reads"
    } else {
        "answered reads"
    };
    lines.extend(failed.iter().map(|line| style.paint(YELLOW, line)));
    if stale.of == 0 {
        lines.push("No read could be judged.".to_owned());
    } else if stale.count == 0 && failed.is_empty() {
        lines.push(format!(
            "All {} reads were fresh, at each of these ages.",
            count(stale.of)
        ));
    } else if stale.count == 0 {
        lines.push(format!(
            "None of the {} {reads} was stale.",
            count(stale.of)
        ));
    } else {
        lines.push(sentence(figures));
        let part = match stale.is_thin() {
            true => count(stale.count),
            false => share(stale),
        };
        lines.push(format!(
            "In all, {part} of {} {reads} were stale.",
            count(stale.of)
        ));
    }
    lines.push(String::new());
    let bins = figures.freshness.curve.iter();
    let rows: Vec<_> = bins.filter(|bin| !bin.fresh.is_thin()).map(row).collect();
    if !rows.is_empty() {
        let ages = table(["age of the write", "fresh", "reads"], rows);
        lines.extend(ages.lines(COLUMNS, style));
        lines.push(String::new());
    }
    lines.extend(latency(figures).lines(COLUMNS, style));
    lines.push(String::new());
    let meanings = servers
        .into_iter()
        .flat_map(meanings)
        .chain(MEANINGS.map(str::to_owned));
    lines.extend(meanings.map(|line| style.paint(DIM, &line)));
    lines.push(String::new());
    lines.extend(servers.map(|servers| format!("load    {}", servers.load())));
    lines.extend([
        format!("report  {}/report.html", manifest.folder),
        format!("repeat  {}", manifest.replay),
    ]);
    ended(&lines)
}

/// Returns the summary of a read-only measurement of replication lag. `replay` is the command that repeats the measurement.
#[must_use]
pub fn lag_alone(
    question: &str,
    (verdict, servers): (&Verdict, &MeasuredServers),
    (folder, replay): (&str, &str),
    style: ColourMode,
) -> String {
    let mut lines = vec![heading(question, style), String::new()];
    lines.extend(incidents(verdict, style));
    lines.extend(lag(servers, style));
    lines.extend(meanings(servers).map(|line| style.paint(DIM, &line)));
    lines.extend([
        String::new(),
        format!("load    {}", servers.load()),
        format!("report  {folder}/report.html"),
        format!("repeat  {replay}"),
    ]);
    ended(&lines)
}

fn meanings(servers: &MeasuredServers) -> impl Iterator<Item = String> {
    let own = servers
        .own_figure
        .iter()
        .map(|name| format!("own    {name}"));
    [format!("lag    {}", servers.meaning())]
        .into_iter()
        .chain(own)
}

/// The lines about replication lag: how long to wait after a write, the table of replicas, and what went wrong.
fn lag(servers: &MeasuredServers, style: ColourMode) -> Vec<String> {
    // Servers choose these words.
    let tame = |line: String| line.replace(char::is_control, " ");
    let verdict = servers.verdict().into_iter().map(tame);
    let mut lines: Vec<_> = verdict.map(|line| style.paint(BOLD, &line)).collect();
    lines.push(String::new());
    lines.extend(servers.table().lines(usize::MAX, style));
    let failures = servers
        .failures()
        .into_iter()
        .map(|line| style.paint(YELLOW, &tame(line)));
    let notes: Vec<_> = failures
        .chain(servers.remarks().into_iter().map(tame))
        .collect();
    lines.extend((!notes.is_empty()).then(String::new));
    lines.extend(notes);
    lines.push(String::new());
    lines
}

/// Says how many reads and writes failed, if any did.
fn failed(figures: &Figures) -> Vec<String> {
    let whole = &figures.whole;
    let kinds = [
        ("reads", whole.reads_available),
        ("writes", whole.writes_available),
    ];
    let kinds = kinds
        .into_iter()
        .filter(|(_, succeeded)| succeeded.count < succeeded.of);
    let lines = kinds.map(|(kind, succeeded)| {
        let failed = succeeded.of - succeeded.count;
        let share = percent(failed as f64 / succeeded.of as f64);
        let (failed, all) = (count(failed), count(succeeded.of));
        format!("{failed} of {all} {kind} failed ({share}). The figures below leave them out.")
    });
    lines.collect()
}

/// A sentence on t-visibility at the highest probability for which it is known, such as “A read 25 ms after a write was fresh in
/// 99% of cases.”
fn sentence(figures: &Figures) -> String {
    let levels = figures.freshness.t_visibility.iter().rev();
    let mut known = levels.filter_map(|level| Some((level.p, *level.from_reads_ms.known()?)));
    match known.next() {
        Some((p, 0.0)) => format!(
            "Reads right after a write were fresh in {} of cases.",
            level(p)
        ),
        Some((p, ms)) => {
            let (ms, p) = (milliseconds(ms), level(p));
            format!("A read {ms} after a write was fresh in {p} of cases.")
        }
        None => {
            let levels = &figures.freshness.t_visibility;
            let why = levels.first().and_then(|level| match &level.from_reads_ms {
                MaybeMeasured::Missing(why) => Some(why.as_str()),
                MaybeMeasured::Known(_) => None,
            });
            format!(
                "Reads did not become reliably fresh at these ages ({}).",
                why.unwrap_or("no reads")
            )
        }
    }
}

fn latency(figures: &Figures) -> Table {
    let whole = |row: &&LatencyRow| row.phase == WHOLE && row.outcome == Outcome::Ok;
    let rows = figures.latency.iter().filter(whole).map(|row| {
        let [p50, p99, p999, max] =
            [row.ms.p50, row.ms.p99, row.ms.p999, row.ms.max].map(milliseconds);
        [kind(row.kind).to_owned(), p50, p99, p999, max]
    });
    table(["latency", "p50", "p99", "p99.9", "max"], rows)
}

fn row(bin: &AgeBin) -> [String; 3] {
    let until = milliseconds(bin.until_ms);
    let age = match bin.from_ms {
        0.0 => format!("up to {until}"),
        from => format!("{from} to {until}"),
    };
    [age, rate(&bin.fresh), count(bin.fresh.of)]
}

const MEANINGS: [&str; 2] = [
    "fresh  share of reads that returned the write, or a newer one [95% interval]",
    "       ages with fewer than 30 reads are only in the report",
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::measured;
    use tidemark_testing::figures as sample;

    fn said(levels: &[(usize, f64)]) -> String {
        let mut figures = sample::figures();
        for level in &mut figures.freshness.t_visibility {
            level.from_reads_ms = MaybeMeasured::Missing("never".to_owned());
        }
        for available in [
            &mut figures.whole.reads_available,
            &mut figures.whole.writes_available,
        ] {
            available.count = available.of;
        }
        for (index, ms) in levels {
            figures.freshness.t_visibility[*index].from_reads_ms = MaybeMeasured::Known(*ms);
        }
        let text = measured(&figures, "How?", &sample::manifest(), ColourMode::Plain);
        text.lines().nth(2).unwrap_or_default().to_owned()
    }

    #[test]
    fn its_sentence_has_the_highest_level_that_is_known() {
        assert_eq!(
            said(&[(0, 20.0), (1, 25.0)]),
            "A read 25 ms after a write was fresh in 90% of cases."
        );
        assert_eq!(
            said(&[(0, 0.0)]),
            "Reads right after a write were fresh in 50% of cases."
        );
        assert_eq!(
            said(&[]),
            "Reads did not become reliably fresh at these ages (never)."
        );
    }
}
