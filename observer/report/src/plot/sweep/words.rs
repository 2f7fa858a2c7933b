//! The labels of a plot's axes, its caption, and the note below it.

use super::page::Page;
use super::scale::Scale;
use super::view::{CellPosition, PlotView};
use tidemark_metrics::figure::{FigureDefinition, Unit};
use tidemark_stats::words::{count, counted};
use tidemark_sweep::plot::{Distribution, Geometry, NumericAxis, axis_title, case_title};

/// The label of an axis: "period (ms, log scale)".
pub(super) fn label(title: &str, unit: &str, scale: &Scale) -> String {
    match (unit, scale.is_log()) {
        ("", false) => title.to_owned(),
        ("", true) => format!("{title} (log\u{a0}scale)"),
        (_, false) => format!("{title}\u{a0}({unit})"),
        (_, true) => format!("{title} ({unit},\u{a0}log\u{a0}scale)"),
    }
}

pub(super) fn figure_label(figure: &FigureDefinition<'_>, scale: &Scale) -> String {
    let title = figure.about();
    let unit = match figure.unit {
        Unit::Share => "%",
        Unit::Points => "percentage points",
        Unit::Milliseconds => "ms",
        Unit::Seconds => "s",
        Unit::PerSecond if !title.contains("second") => "per second",
        Unit::PerMinute if !title.contains("minute") => "per minute",
        Unit::PerSecond | Unit::PerMinute | Unit::Count => "",
    };
    label(&title, unit, scale)
}

/// The time that a distribution is about, and what has such a time.
pub(super) fn of_distribution(distribution: Distribution) -> (&'static str, &'static str) {
    match distribution {
        Distribution::TStaleness => ("t-staleness", "stale reads"),
        Distribution::ReadLatency => ("read latency", "successful reads"),
        Distribution::WriteLatency => ("write latency", "successful writes"),
    }
}

/// The first sentence of the caption, which says what is plotted.
pub(super) fn subject(view: &PlotView<'_>) -> String {
    let figures = listed(view.y.iter().map(FigureDefinition::about).collect());
    let mut others = [&view.mapping.series[..], &view.mapping.panels].concat();
    let shown = match &view.mapping.geometry {
        Geometry::Curves(axis, _) => format!("{figures} against {}", title(view, *axis)),
        Geometry::Time => format!("{figures} over time"),
        Geometry::Points(axis) => {
            others.insert(0, *axis);
            figures
        }
        Geometry::Dots(rows) => {
            others.splice(..0, rows.iter().copied());
            figures
        }
        Geometry::TradeOff { along, .. } => {
            others.splice(..0, *along);
            let x = view
                .x
                .as_ref()
                .map(FigureDefinition::about)
                .unwrap_or_default();
            format!("{figures} against {x}")
        }
        Geometry::Cdf(distribution) => {
            let (time, _) = of_distribution(*distribution);
            format!("the cumulative distribution of {time}")
        }
    };
    let by = match listed(others.iter().map(|axis| title(view, *axis)).collect()) {
        axes if axes.is_empty() => axes,
        axes => format!(", by {axes}"),
    };
    // The letter of t-staleness or k-staleness stays small.
    let mut letters = shown.chars();
    let first = letters.next().unwrap_or_default();
    match letters.as_str() {
        rest if rest.starts_with('-') => format!("{shown}{by}."),
        rest => format!("{}{rest}{by}.", first.to_uppercase()),
    }
}

/// Says which cases a finished page shows, what its marks mean, and what it lacks.
pub(super) fn remarks(page: &Page<'_>) -> String {
    let view = page.view;
    let labels = match view.mapping.geometry {
        Geometry::TradeOff { along, .. } => along,
        _ => None,
    };
    let sentences = [
        only(view),
        labels.map(|axis| format!("Labels: {}.", title(view, axis))),
        (page.unlabelled > 0).then(|| {
            let points = counted(page.unlabelled as u64, "points");
            format!("There is no room for the label of {points}.")
        }),
        match view.options.distribution {
            Some(distribution) => observations(view, distribution),
            None => intervals(page),
        },
        bins(view),
        page.has_arrows
            .then(|| "Arrows: the interval is open, or ends beyond the axis.".to_owned()),
        missing(view),
    ];
    let sentences: Vec<_> = sentences.into_iter().flatten().collect();
    sentences.join(" ")
}

/// Says what a point over time covers, and what is shaded.
fn bins(view: &PlotView<'_>) -> Option<String> {
    let (least, step) = view.time_steps()?;
    let spans = || view.cells.iter().flat_map(|it| &it.spans);
    let kinds = [(true, "faults"), (false, "named phases")]
        .into_iter()
        .filter(|kind| spans().any(|it| it.is_fault == kind.0));
    let names = |cell: &CellPosition| {
        Vec::from_iter(
            cell.spans
                .iter()
                .map(|it| ((it.until_s / step).round(), (it.from_s / step).round())),
        )
    };
    let differ = view.cells.iter().any(|one| {
        view.cells
            .iter()
            .any(|other| one.panel == other.panel && names(one) != names(other))
    });
    let whose = if differ { " of any series" } else { "" };
    let shaded = match listed(kinds.map(|it| it.1.to_owned()).collect()) {
        kinds if kinds.is_empty() => kinds,
        kinds if view.cells.iter().any(|it| it.has_random_spans) => {
            format!(" Shaded: {kinds}{whose}, with the first seed.")
        }
        kinds => format!(" Shaded: {kinds}{whose}."),
    };
    Some(match least == step {
        true => format!("A point covers {step}\u{a0}s.{shaded}"),
        false => format!(
            "A point covers {least} to {step}\u{a0}s, depending on the run's length.{shaded}"
        ),
    })
}

fn only(view: &PlotView<'_>) -> Option<String> {
    let axes = view.axes();
    let each = view.mapping.kept.iter().enumerate();
    // A legend, a title or an axis names the cases of an axis that keeps several.
    let single = each.filter(|(axis, kept)| kept.len() == 1 && axes[*axis].cases.len() > 1);
    let cases = single.map(|(axis, kept)| format!("“{}”", case_title(axes, axis, kept[0])));
    let cases = listed(cases.collect());
    (!cases.is_empty()).then(|| format!("Only the cells with {cases}."))
}

fn intervals(page: &Page<'_>) -> Option<String> {
    let view = page.view;
    let data = view.x.iter().chain(&view.y).flat_map(|it| view.data(it));
    let (with, without): (Vec<_>, Vec<_>) = data.partition(|datum| datum.interval.is_some());
    let marks = match (page.has_bands, page.has_bars) {
        (true, true) => "Bands and bars",
        (true, false) => "Bands",
        (false, true) => "Bars",
        (false, false) => {
            let seeds = range(without.iter().map(|datum| datum.seeds), "seeds")?;
            return Some(format!("Each value rests on {seeds}, and has no interval."));
        }
    };
    let over = match with.iter().all(|datum| datum.seeds <= 1) {
        true => "within one run".to_owned(),
        false => format!("over {}", range(with.iter().map(|it| it.seeds), "seeds")?),
    };
    let lacking = match without.len() as u64 {
        0 => String::new(),
        values => format!(" No interval for {}.", counted(values, "values")),
    };
    Some(format!("{marks}: 95% intervals {over}.{lacking}"))
}

fn observations(view: &PlotView<'_>, distribution: Distribution) -> Option<String> {
    let cells = || view.cells.iter().filter(|placed| !placed.steps.is_empty());
    let counts = cells().filter_map(|placed| Some(placed.steps.last()?.1));
    let counts = range(counts, of_distribution(distribution).1)?;
    let seeds = range(cells().map(|it| view.figures.runs[it.cell]), "seeds")?;
    Some(format!("Each curve pools {counts} from {seeds}."))
}

/// Names the cells that have nothing to show, or counts them if they are many.
fn missing(view: &PlotView<'_>) -> Option<String> {
    let told = |lacks: &dyn Fn(&CellPosition) -> bool| {
        let cells = view.cells.iter().filter(|placed| lacks(placed));
        let labels = cells.map(|it| format!("“{}”", view.figures.facts.cells[it.cell].label));
        match labels.collect::<Vec<_>>() {
            labels if labels.is_empty() => None,
            labels if labels.len() == view.cells.len() => Some("any cell".to_owned()),
            labels if labels.len() <= MOST_NAMED => Some(listed(labels)),
            labels => Some(format!("{} of {} cells", labels.len(), view.cells.len())),
        }
    };
    if let Some(distribution) = view.options.distribution {
        let (_, observations) = of_distribution(distribution);
        let cells = told(&|placed| placed.steps.is_empty())?;
        return Some(format!("No {observations} were recorded in {cells}."));
    }
    let each = view.x.iter().chain(&view.y).filter_map(|figure| {
        let cells = told(&|placed| view.points(placed, figure).is_empty())?;
        Some(format!("No value for {} in {cells}.", figure.about()))
    });
    each.reduce(|before, sentence| format!("{before} {sentence}"))
}

fn title(view: &PlotView<'_>, axis: usize) -> String {
    let title = axis_title(view.axes(), axis);
    NumericAxis::of(&view.axes()[axis]).map_or(title.clone(), |numbers| numbers.title(&title))
}

/// "5 seeds", or "5 to 20 seeds"; `None` without numbers.
fn range(numbers: impl Iterator<Item = u64> + Clone, nouns: &str) -> Option<String> {
    let (least, most) = numbers.clone().min().zip(numbers.max())?;
    Some(match least == most {
        true => counted(most, nouns),
        false => format!("{} to {}", count(least), counted(most, nouns)),
    })
}

fn listed(mut words: Vec<String>) -> String {
    let has_commas = words.iter().any(|word| word.contains(','));
    let last = words.pop().unwrap_or_default();
    match words.len() {
        0 => last,
        2.. if has_commas => format!("{}; and {last}", words.join("; ")),
        _ => format!("{} and {last}", words.join(", ")),
    }
}

const MOST_NAMED: usize = 2;
