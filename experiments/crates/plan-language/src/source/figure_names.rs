//! Finds the figure that a typed text names. If the text stands for a family of figures, such as `t-staleness`, the error lists them.

use std::collections::BTreeSet;
use tidemark_console::program::program;
use tidemark_console::suggestion::{Aliases, Fit, aliased, best, meant, singular, words};
use tidemark_metrics::definition::{
    FRESH_AFTER, FigureDefinition, FigureName, STATISTICS, Unit, Visibility,
};
use tidemark_metrics::lookup;
use tidemark_stats::inequality::Sign;

/// Returns the name of the only figure whose name or label has the words of `text`. Capitals, punctuation and the position of a statistic
/// such as `p99` do not matter.
pub(super) fn with_words_of(text: &str) -> Option<String> {
    let typed = Words::of(text);
    let mut figures = figures(&typed);
    figures.retain(|figure| figure.is_called(&typed));
    match &figures[..] {
        [only] => Some(only.name.clone()),
        _ => None,
    }
}

/// The error for a `text` that names no single figure. After `; `, it says which figures the user may have meant.
pub(super) fn refusal(text: &str) -> String {
    let typed = Words::of(text).singular();
    let figures = figures(&typed);
    if typed == Words::of(CATCH_UP) {
        let related = list(&of_topic("time to converge", &figures));
        return format!(
            "only the report of a single run has the {CATCH_UP}; for the time until the replicas agree, choose one of: {related}"
        );
    }
    let members = family(&typed, &figures);
    let has_known_statistic = typed.statistic.is_none() || typed.statistic_rank().is_some();
    if members.len() > 1 && has_known_statistic {
        let members = list(&members);
        return format!("there are several figures for {text:?}; choose one of: {members}");
    }
    let remedy = match &similar(&typed, &figures)[..] {
        [] => choices(),
        [only] => format!("did you mean {}?", only.name),
        several => format!("choose one of: {}", list(several)),
    };
    format!("there is no metric {text:?}; {remedy}")
}

/// The error for a goal on the unknown figure `text`, if figures that resemble it count the opposite, as `availability` does for `error
/// rate`. Their names alone would reverse the goal, so the error has whole goals, with the `sign` and the `share` mirrored.
pub(crate) fn refusal_of_opposite(text: &str, sign: Sign, share: Option<f64>) -> Option<String> {
    let worded = FigureName::splits(text)
        .next()
        .filter(|_| suggestions(text).is_none());
    let typed = Words::of(worded.as_ref().map_or(text, |worded| worded.figure)).singular();
    let figures = figures(&typed);
    let similar = similar(&typed, &figures);

    // A user who has only misspelt a name knows which way its figure goes.
    let is_misspelt = |figure: &&Figure| {
        let fits = [&figure.name, &figure.label].map(|name| Fit::of(text, name, ""));
        fits.iter().any(|fit| matches!(fit, Some(Fit::Misspelt(_))))
            && words(text).len() == figure.name_words.terms.len()
    };
    let is_opposite =
        |figure: &FigureDefinition<'_>| figure.is_better_when_higher() == Some(sign.is_upper);
    let definitions = similar
        .iter()
        .filter_map(|figure| FigureDefinition::named(&figure.name));
    let definitions = Vec::from_iter(definitions.filter(|figure| figure.unit == Unit::Share));
    if !definitions.iter().any(is_opposite) || similar.iter().any(is_misspelt) {
        return None;
    }
    let share = share.filter(|share| (0.0..=1.0).contains(share))?;
    let goal = |figure: &FigureDefinition<'_>| {
        let (is_upper, share) = if is_opposite(figure) {
            (!sign.is_upper, 1.0 - share)
        } else {
            (sign.is_upper, share)
        };
        let symbol = Sign { is_upper, ..sign }
            .symbol()
            .replace('≤', "<=")
            .replace('≥', ">=");
        let name = worded.as_ref().map_or_else(
            || figure.name.to_owned(),
            |worded| worded.with_figure(figure.name),
        );
        // Rounding removes the floating-point error of the subtraction.
        format!("'{name} {symbol} {}%'", (share * 1e11).round() / 1e9)
    };
    let goals = Vec::from_iter(definitions.iter().take(MAX_LISTED).map(goal));
    Some(format!(
        "there is no metric {text:?}; write the goal as {}",
        goals.join(" or ")
    ))
}

/// Lists the figures that a user may have meant by `text`; `None` if it resembles none.
pub(crate) fn suggestions(text: &str) -> Option<String> {
    let typed = Words::of(text).singular();
    let figures = figures(&typed);
    let similar = similar(&typed, &figures);
    (!similar.is_empty()).then(|| list(&similar))
}

/// A figure, with the words by which it can be typed.
struct Figure {
    name: String,
    label: String,
    meaning: &'static str,
    name_words: Words,
    label_words: Words,
}

impl Figure {
    fn of(definition: &FigureDefinition<'_>) -> Self {
        let label = definition.about();
        Self {
            name: definition.name.to_owned(),
            name_words: Words::of(definition.name),
            label_words: Words::of(&label),
            label,
            meaning: definition.meaning,
        }
    }

    fn is_called(&self, typed: &Words) -> bool {
        // Some labels leave out the word "mean", which only the name has.
        let has_statistic_of_name =
            typed.terms == self.label_words.terms && typed.statistic == self.name_words.statistic;
        has_statistic_of_name || [&self.name_words, &self.label_words].contains(&typed)
    }

    /// How well the figure matches the singular `terms`; `None` if it lacks one of them.
    fn closeness(&self, terms: &[String]) -> Option<Closeness> {
        let label = self.label_words.singular().terms;
        let name = self.name_words.singular().terms;
        let has_all = |words: &[String]| terms.iter().all(|term| words.contains(term));
        if label == terms || name == terms {
            Some(Closeness::SameWords)
        } else if label.starts_with(terms) {
            Some(Closeness::SameBeginning)
        } else {
            (has_all(&label) || has_all(&name)).then_some(Closeness::HasAllWords)
        }
    }
}

/// How well a figure matches some typed words, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Closeness {
    SameWords,
    SameBeginning,
    HasAllWords,
}

/// The words of a name or a label, in lower case.
#[derive(Clone, PartialEq, Eq)]
struct Words {
    /// The words that say what is measured.
    terms: Vec<String>,
    /// The word for a statistic, as names write it, such as `p999`. It may be a percentile that no figure has.
    statistic: Option<String>,
}

impl Words {
    fn of(text: &str) -> Self {
        let words = words(&text.to_lowercase().replace("p99.9", "p999"));
        let mut terms = Vec::new();
        let mut statistic = None;
        for word in &words {
            match statistic_called(word) {
                Some(name) if statistic.is_none() => statistic = Some(name.to_owned()),
                Some(_) | None => terms.push(word.to_owned()),
            }
        }
        Self { terms, statistic }
    }

    /// The words without the ending of a plural. The `N` that `tidemark list figures` prints for a number becomes 1.
    fn singular(&self) -> Self {
        let singular = |term: &String| if term == "n" { "1" } else { singular(term) }.to_owned();
        Self {
            terms: self.terms.iter().map(singular).collect(),
            statistic: self.statistic.clone(),
        }
    }

    /// The position of the statistic among those that runs report; `None` if there is no statistic, or runs do not report it.
    fn statistic_rank(&self) -> Option<usize> {
        let name = self.statistic.as_deref()?;
        STATISTICS.iter().position(|known| known.name == name)
    }
}

/// The word that names use for a statistic; `None` if `word` is no statistic.
fn statistic_called(word: &str) -> Option<&str> {
    let percent = word.strip_prefix('p');
    match word {
        "median" => Some("p50"),
        "mean" | "average" | "avg" => Some("mean"),
        "max" | "maximum" => Some("max"),
        _ => percent?.parse::<u32>().is_ok().then_some(word),
    }
}

/// Every figure with a fixed name. A figure about a numbered side or replica gets the number in `typed`, or else 1.
fn figures(typed: &Words) -> Vec<Figure> {
    let mut numbers = typed.terms.iter().filter_map(|term| term.parse().ok());
    let number: u16 = numbers.next().unwrap_or(1);
    let statistics = lookup::distributions().iter();
    let statistics =
        statistics.flat_map(|family| STATISTICS.map(|statistic| family.name(statistic.name)));
    let singles = lookup::singles().map(|figure| figure.name.to_owned());
    let patterns = singles
        .chain(statistics)
        .filter(|name| name.contains("_N_"));
    let numbered = patterns.filter_map(|pattern| {
        let name = pattern.replace("_N_", &format!("_{number}_"));
        FigureDefinition::named(&name).as_ref().map(Figure::of)
    });
    let mut names = BTreeSet::new();
    let all = FigureDefinition::known().map(Figure::of).chain(numbered);
    all.filter(|figure| names.insert(figure.name.clone()))
        .collect()
}

/// The figures that the singular words in `typed` stand for.
fn family<'a>(typed: &Words, figures: &'a [Figure]) -> Vec<&'a Figure> {
    let mut members = match aliased(TOPICS, &typed.terms.join(" ")).next() {
        Some(families) => of_topic(families, figures),
        None if typed.terms.is_empty() && typed.statistic.is_none() => Vec::new(),
        None => closest(&typed.terms, figures),
    };
    let has_statistic = |figure: &&Figure| figure.name_words.statistic == typed.statistic;
    if typed.statistic.is_some() && (typed.terms.is_empty() || members.iter().any(has_statistic)) {
        members.retain(has_statistic);
    }
    members
}

/// The figures of each of these families, which commas separate.
fn of_topic<'a>(families: &str, figures: &'a [Figure]) -> Vec<&'a Figure> {
    let members = |family: &str| match figures.iter().find(|figure| figure.name == family) {
        Some(figure) => vec![figure],
        None => closest(&Words::of(family).singular().terms, figures),
    };
    families.split(", ").flat_map(members).collect()
}

/// The figures that match the singular `terms` best.
fn closest<'a>(terms: &[String], figures: &'a [Figure]) -> Vec<&'a Figure> {
    let matches = figures.iter().filter_map(|figure| figure.closeness(terms));
    let best = matches.min();
    let is_best = |figure: &&Figure| best.is_some() && figure.closeness(terms) == best;
    figures.iter().filter(is_best).collect()
}

/// The family of `typed`, after each misspelt word has been corrected. Whole names are not compared, because the names of different
/// measures can be alike, as `t_staleness` and `k_staleness` are. If that finds nothing, the figures whose meaning has these words.
fn similar<'a>(typed: &Words, figures: &'a [Figure]) -> Vec<&'a Figure> {
    let members = family(typed, figures);
    if !members.is_empty() {
        return members;
    }
    let spellings = figures
        .iter()
        .flat_map(|figure| [&figure.name_words, &figure.label_words]);
    let of_topics = TOPICS.iter().flat_map(|(_, names)| words(names));
    let known = BTreeSet::from_iter(
        spellings
            .flat_map(|words| words.singular().terms)
            .chain(of_topics),
    );
    let corrected = |term: &String| {
        let alike = known.iter().map(String::as_str);
        let alike = alike.filter(|word| word.chars().next() == term.chars().next());
        let is_likely = |word: &&str| Fit::of(term, word, "") >= Some(Fit::Beginning);
        meant(term, alike)
            .filter(is_likely)
            .unwrap_or(term)
            .to_owned()
    };
    let corrected = Words {
        terms: typed.terms.iter().map(corrected).collect(),
        statistic: typed.statistic.clone(),
    };
    let members = family(&corrected, figures);
    if !members.is_empty() || typed.terms.len() < 2 {
        return members;
    }
    let text = typed.terms.join(" ");
    let (_, described) = best(figures, |figure| Fit::of(&text, "", figure.meaning));
    // The last word is often the measure itself, as in "total errors" and "update latency p95".
    let mut last = typed.clone();
    last.terms.drain(..typed.terms.len() - 1);
    let is_topic = aliased(TOPICS, &last.terms[0]).next().is_some();
    if last.statistic.is_some() || is_topic && described.is_empty() {
        return family(&last, figures);
    }
    described
}

/// The labels of these figures, in quotes. Of a large family, only the most common figures are listed.
fn list(figures: &[&Figure]) -> String {
    let mut listed: Vec<_> = figures.iter().take(MAX_LISTED).collect();
    // Keep the statistics of one distribution together, and in their usual order.
    listed.sort_by_key(|figure| {
        let is_relative = |other: &&Figure| other.label_words.terms == figure.label_words.terms;
        let first_relative = figures.iter().position(is_relative);
        (first_relative, figure.name_words.statistic_rank())
    });
    let labels = listed.iter().map(|figure| format!("\"{}\"", figure.label));
    let labels = Vec::from_iter(labels).join(", ");
    match figures.len() - listed.len() {
        0 => labels,
        more => format!("{labels}, or {more} more from `{} list figures`", program()),
    }
}

/// A help text that lists the most common figures, and says how to list the others.
fn choices() -> String {
    let common = FigureDefinition::all().filter(|figure| figure.shown == Visibility::Always);
    let names: Vec<_> = common.map(|figure| figure.name).collect();
    format!(
        "choose one of: {}, {FRESH_AFTER}50ms, or a strategy's counter.NAME; `{} list figures` shows all",
        names.join(", "),
        program()
    )
}

/// Subjects of reports or of the manual, whose figures have other words in their labels. Each has the names of its figures, or the words
/// that the labels of a family have in common, and then its own words in the singular.
const TOPICS: &Aliases = &[
    ("k-staleness", "missed_write"),
    ("stale, t_staleness_p99_ms, k_staleness_p99", "staleness"),
    ("stale", "stale_rate stale_read_rate stale_fraction"),
    ("fresh at", "freshness fresh fresh_read"),
    (
        "stale, keys_linearizable, inconsistency window",
        "consistency inconsistency",
    ),
    (
        "keys_linearizable, gamma_positive",
        "linearizable linearizability",
    ),
    (
        "read_your_writes_broken, monotonic_reads_broken, monotonic_writes_broken, writes_follow_reads_broken",
        "session_guarantee",
    ),
    ("effect_before_cause", "causality"),
    ("non_snapshot_reads", "causal_snapshot"),
    (
        "keys_diverged_at_end, keys_diverged, time to converge",
        "convergence convergence_time divergence",
    ),
    ("siblings, siblings_at_end_mean", "conflict"),
    (
        "crashes_detected, detection time",
        "crash_detection failure_detection",
    ),
    (
        "false_positives_per_minute, false positive duration",
        "false_alarm",
    ),
    (
        "availability, reads_available, writes_available",
        "error error_rate failure_rate success_rate uptime downtime",
    ),
    ("served_load", "throughput"),
    ("read latency, write latency", "response_time"),
    ("lost_writes", "data_loss durability"),
    ("anti-entropy", "merkle merkle_repair"),
];

/// A row in the summary of a run that is no figure.
const CATCH_UP: &str = "time to catch up";
/// The most figures that an error lists: the statistics of two distributions.
const MAX_LISTED: usize = 12;
