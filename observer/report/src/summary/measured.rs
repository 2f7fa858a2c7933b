//! What `tidemark measure` found, for the terminal.

use crate::replicas::MeasuredServers;
use crate::setup::SetupRow;
use crate::style::{BOLD, ColourMode, DIM, YELLOW, hanging};
use crate::table::{Table, table};
use crate::terminal::{
    block, heading, held_claims, incidents, indented, joined, open_claims, warnings, wrapped,
};
use crate::uncertainty::INTERVAL;
use tidemark_core::event::Outcome;
use tidemark_metrics::measured::{Figures, MaybeMeasured};
use tidemark_stats::rate::{AgeBin, FEW};
use tidemark_stats::words::{count, counted, kind, level, milliseconds, percent, seconds, share};
use tidemark_verdict::Verdict;

/// Everything that the summary of a measurement shows.
#[derive(Clone, Copy)]
pub struct MeasurementOverview<'a> {
    /// What the measurement asks.
    pub question: &'a str,
    /// The servers and their lag; `None` if not recorded.
    pub servers: Option<&'a MeasuredServers>,
    /// The figures of the probes; `None` if the measurement was read-only.
    pub probes: Option<&'a Figures>,
    /// The incidents, and how the goals and the checks ended.
    pub verdict: &'a Verdict,
    /// Formatted text that follows the tables, such as notes on how the measurement was carried out.
    pub appendix: &'a str,
    /// Where the measurement's files are.
    pub folder: &'a str,
    /// The command that repeats the measurement.
    pub replay: &'a str,
}

/// Returns the summary of a measurement, with a line break after each line.
#[must_use]
pub fn measured(overview: MeasurementOverview<'_>, style: ColourMode) -> String {
    let MeasurementOverview {
        servers, probes, ..
    } = overview;
    let title = match probes {
        Some(_) => "measure · with writes of its own",
        None => "measure · read-only",
    };
    let mut head = vec![heading(title, style)];
    head.extend(wrapped(overview.question, usize::MAX));

    let mut problems = incidents(overview.verdict, style);
    let failures = servers.map(MeasuredServers::failures).unwrap_or_default();
    problems.extend(painted(&failures, 0, YELLOW, style));
    problems.extend(warnings(&probes.map(failed).unwrap_or_default(), style));

    let setup = servers.map(setup_rows).unwrap_or_default();
    let mut blocks = vec![
        head,
        Vec::from_iter(setup.iter().flat_map(|row| row.terminal_lines(style))),
        problems,
    ];
    if let Some(servers) = servers {
        blocks.extend([
            painted(&servers.verdict(), 2, BOLD, style),
            indented(&servers.table(), style),
            painted(&lag_legend(servers), 2, DIM, style),
        ]);
    }
    if let Some(figures) = probes {
        blocks.extend([
            painted(&freshness(figures), 2, BOLD, style),
            by_age(figures, style),
            indented(&latency(figures), style),
        ]);
    }
    let remarks = servers.map(MeasuredServers::remarks).unwrap_or_default();
    blocks.extend([
        painted(&remarks, 0, PLAIN, style),
        block(overview.appendix),
        block(&held_claims(overview.verdict, style)),
        vec![
            format!("report  {}/report.html", overview.folder),
            format!("repeat  {}", overview.replay),
        ],
        block(&open_claims(overview.verdict, style)),
    ]);
    joined(blocks)
}

/// The store, its servers, and the load that the measurement has put on them.
fn setup_rows(servers: &MeasuredServers) -> Vec<SetupRow> {
    let primaries = servers.primaries.iter().map(|server| &*server.name);
    let replicas = servers.replicas.iter().map(|replica| &*replica.server.name);
    let replicas = if servers.has_replica() {
        Vec::from_iter(replicas).join(", ")
    } else {
        "none, so the primary itself was read".to_owned()
    };
    let mut load = vec![servers.load()];
    if servers.poll_ms.is_none() {
        load.push(format!(
            "each probe writes a key, waits for up to {} (--ages), and reads it",
            milliseconds(servers.ages_ms)
        ));
    }
    let length = (servers.length_s > 0.0).then(|| seconds(servers.length_s));
    let row = SetupRow::without_empty_lines;
    vec![
        row("store", vec![servers.versions()]),
        row("primary", vec![Vec::from_iter(primaries).join(", ")]),
        row("replicas", vec![replicas]),
        row("load", load),
        row("duration", Vec::from_iter(length)),
    ]
}

/// What the columns of the table of replicas mean.
fn lag_legend(servers: &MeasuredServers) -> Vec<String> {
    let mut legend = vec![format!("lag: {}", servers.meaning())];
    if servers.poll_ms.is_some() {
        legend.push("position: how far a server has come in the stream of writes".to_owned());
    }
    let own = servers.own_figure.iter();
    legend.extend(own.map(|name| format!("store's own median: the median of {name}")));
    legend
}

/// Says how many reads and writes failed, if any did.
fn failed(figures: &Figures) -> Vec<String> {
    let kinds = [
        ("reads", figures.share("reads_available")),
        ("writes", figures.share("writes_available")),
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

/// Says how many of the probes' reads were stale and, if any were, how soon after a write reads were fresh.
fn freshness(figures: &Figures) -> Vec<String> {
    let stale = &figures.share("stale");
    let reads = counted(stale.of, "answered reads");
    match stale.count {
        _ if stale.of == 0 => vec!["No read could be judged as fresh or stale.".to_owned()],
        0 => vec![format!(
            "No read was stale: none of {reads} missed the write before it."
        )],
        stale_reads => {
            let part = if stale.is_thin() {
                count(stale_reads)
            } else {
                share(stale)
            };
            vec![
                format!("Stale reads: {part} of {reads} missed the write before them."),
                visibility(figures),
            ]
        }
    }
}

/// A sentence on t-visibility at the highest probability for which it is known, such as “A read 25 ms after a write was fresh in
/// 99% of cases.”
fn visibility(figures: &Figures) -> String {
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

/// The table of fresh reads by the age of the write, with its legend. Empty if no age has enough reads.
fn by_age(figures: &Figures, style: ColourMode) -> Vec<String> {
    let bins = &figures.freshness.curve;
    let shown = bins.iter().filter(|bin| !bin.fresh.is_thin());
    let rows: Vec<_> = shown.map(age_cells).collect();
    if rows.is_empty() {
        return Vec::new();
    }
    let heads = ["time since the write", "reads", "fresh", INTERVAL];
    let mut lines = indented(&table(heads, rows), style);
    let mut legend = vec!["fresh: the read returned the write, or a newer one".to_owned()];
    if (bins.iter()).any(|bin| bin.fresh.of > 0 && bin.fresh.is_thin()) {
        legend.push(format!(
            "Times with fewer than {FEW} reads are only in the report."
        ));
    }
    lines.push(String::new());
    lines.extend(painted(&legend, 2, DIM, style));
    lines
}

fn age_cells(bin: &AgeBin) -> [String; 4] {
    let until = milliseconds(bin.until_ms);
    let age = match bin.from_ms {
        0.0 => format!("up to {until}"),
        from => format!("{} to {until}", milliseconds(from)),
    };
    let fresh = &bin.fresh;
    let interval = format!("{} to {}", percent(fresh.low), percent(fresh.high));
    [age, count(fresh.of), share(fresh), interval]
}

fn latency(figures: &Figures) -> Table {
    let successful = figures
        .latency
        .iter()
        .filter(|row| row.outcome == Outcome::Ok);
    let rows = successful.filter_map(|row| {
        let ms = figures.spread(&row.mean())?;
        let [p50, p99, p999, max] = [ms.p50, ms.p99, ms.p999, ms.max].map(milliseconds);
        Some([kind(row.kind).to_owned(), p50, p99, p999, max])
    });
    table(["latency", "median", "p99", "p99.9", "longest"], rows)
}

/// Wraps texts into lines that begin at the column `indent`, and colours them.
fn painted(texts: &[String], indent: usize, colour: &str, style: ColourMode) -> Vec<String> {
    let lines = texts.iter().flat_map(|text| hanging(text, indent));
    let lines = lines.map(|line| style.paint(colour, &format!("{:indent$}{line}", "")));
    lines.collect()
}

/// The ANSI style of text without a colour.
const PLAIN: &str = "0";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::claims;
    use crate::replicas::{Replica, Server};
    use crate::style::COLUMNS;
    use tidemark_stats::words::SPACE;
    use tidemark_test_support::figures as sample;

    fn said(levels: &[(usize, f64)]) -> String {
        let mut figures = sample::figures();
        for level in &mut figures.freshness.t_visibility {
            level.from_reads_ms = MaybeMeasured::Missing("never".to_owned());
        }
        for (index, ms) in levels {
            figures.freshness.t_visibility[*index].from_reads_ms = MaybeMeasured::Known(*ms);
        }
        visibility(&figures).replace(SPACE, " ")
    }

    /// If this fails, the verdict scrolls away, or a server's message breaks the layout.
    #[test]
    fn the_setup_comes_first_and_the_verdict_last() {
        let primary = Server {
            address: "db1:6379".to_owned(),
            name: "db1:6379".to_owned(),
            version: "Redis 7.0".to_owned(),
            ..Server::default()
        };
        let trouble = format!("is down:\u{1b}[2J {}", "for a long reason ".repeat(9));
        let servers = MeasuredServers {
            primaries: vec![primary],
            replicas: vec![Replica::unreachable("db2:6379", &trouble)],
            ..MeasuredServers::default()
        };
        let figures = sample::figures();
        let mut verdict = Verdict::default();
        claims::of_measurement(&mut verdict, None, &servers);
        let overview = MeasurementOverview {
            question: "How long?",
            servers: Some(&servers),
            probes: Some(&figures),
            verdict: &verdict,
            appendix: "",
            folder: "results/1",
            replay: "tidemark measure",
        };
        let text = measured(overview, ColourMode::Plain);
        let parts = [
            "How long?",
            "  store    Redis 7.0\n  primary  db1:6379\n  replicas db2:6379\n",
            "No wait after a write",
            "  replica  ",
            "  latency  ",
            "report  results/1/report.html",
            "To decide it, measure again",
        ];
        let places = parts.map(|part| text.find(part).unwrap_or_else(|| panic!("{part}: {text}")));
        assert!(places.is_sorted(), "{places:?} in {text}");
        assert!(text.lines().all(|line| line.chars().count() <= COLUMNS));
    }

    /// If this fails, a range from milliseconds to seconds has one unit for both ends, as in "6800 to 10 s".
    #[test]
    fn both_ends_of_an_age_have_their_unit() {
        let bin = AgeBin {
            from_ms: 6_800.0,
            until_ms: 10_000.0,
            ..sample::figures().freshness.curve[0]
        };
        assert_eq!(age_cells(&bin)[0].replace(SPACE, " "), "6,800 ms to 10 s");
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
