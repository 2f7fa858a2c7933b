//! The words of a sweep's plot: its caption, and the note below it.

use super::tail;
use super::view::{CellPosition, PlotView, is_maximum};
use crate::doubts::legend;
use crate::plot::scale::Datum;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::sweep::plot::{
    Distribution, Geometry, NumericAxis, THROUGHPUT, axis_title, case_title,
};
use tidemark_stats::words::{count, counted};

/// The name of the axis that the series stand for. Titles such as "W = 1" name their axis themselves, and need none.
pub(super) fn legend_heading(view: &PlotView<'_>) -> String {
    match view.mapping.series[..] {
        [axis] if !view.series[0].contains('=') => axis_title(view.axes(), axis) + ":",
        _ => String::new(),
    }
}

/// The name of a figure in a plot.
fn figure_title(view: &PlotView<'_>, figure: &FigureDefinition<'_>) -> String {
    if is_called_throughput(view, figure) {
        "throughput".to_owned()
    } else {
        figure.about()
    }
}

/// True if the plot labels `figure` "throughput", as papers do. That is so for the served load, unless the plot also shows the offered
/// load.
pub(super) fn is_called_throughput(view: &PlotView<'_>, figure: &FigureDefinition<'_>) -> bool {
    let mut shown = view.x.iter().chain(&view.y);
    figure.name == THROUGHPUT && shown.all(|other| other.name != "offered_load")
}

/// The words for a distribution: the name of the time, and of the operations that it is measured on.
pub(super) fn of_distribution(distribution: Distribution) -> (String, &'static str) {
    let observations = match distribution {
        Distribution::TStaleness | Distribution::KStaleness => "stale reads",
        Distribution::ClockDistance => "reads",
        Distribution::ReadLatency => "successful reads",
        Distribution::WriteLatency => "successful writes",
        Distribution::TVisibility
        | Distribution::Other(_)
        | Distribution::Timing(_)
        | Distribution::Scoped(_) => "observations",
    };
    (distribution.label(), observations)
}

/// The first sentence of the caption, which says what is plotted.
pub(super) fn subject(view: &PlotView<'_>) -> String {
    let figures = listed(
        view.y
            .iter()
            .map(|figure| figure_title(view, figure))
            .collect(),
    );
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
                .map(|figure| figure_title(view, figure))
                .unwrap_or_default();
            format!("{figures} against {x}")
        }
        Geometry::Cdf(distribution) => {
            let (time, _) = of_distribution(*distribution);
            let part = if view.options.is_tail() {
                "tail"
            } else {
                "cumulative distribution"
            };
            format!("the {part} of {time}")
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

/// The sentences of the note below a plot: what its values rest on, which cases it shows, and what it lacks.
pub(super) fn remarks(view: &PlotView<'_>) -> Vec<String> {
    let labels = match view.mapping.geometry {
        Geometry::TradeOff { along, .. } => along,
        _ => None,
    };
    let sentences = [
        match view.options.distribution {
            Some(distribution) => observations(view, distribution),
            None => without_intervals(view),
        },
        only(view),
        labels.map(|axis| format!("Labels: {}.", title(view, axis))),
        view.cells
            .iter()
            .any(tail::has_endless_times)
            .then(|| "A curve that ends early has writes that never became visible.".to_owned()),
        maxima(view),
        bins(view),
        doubts(view),
        missing(view),
    ];
    sentences.into_iter().flatten().collect()
}

/// Explains the signs of doubts. A plot over time has no signs, because a doubt is about a whole run, so its note names the figures.
fn doubts(view: &PlotView<'_>) -> Option<String> {
    let mut marked = view.y.iter().chain(&view.x).flat_map(|figure| {
        let doubts = view
            .cells
            .iter()
            .filter_map(|cell| cell.doubts.get(figure.name));
        doubts.map(move |doubt| (figure, doubt))
    });
    if view.is_over_time() {
        let (figure, doubt) = marked.next()?;
        return Some(format!("For {}, {}.", figure.about(), doubt.cause));
    }
    Some(legend(marked).join(" ")).filter(|text| !text.is_empty())
}

/// Says how much time each point covers, and what is shaded. `None` unless the plot is over time.
fn bins(view: &PlotView<'_>) -> Option<String> {
    let (shortest, step) = view.time_steps()?;
    let spans = || view.cells.iter().flat_map(|cell| &cell.spans);
    let kinds = [(true, "faults"), (false, "named phases")]
        .into_iter()
        .filter(|(is_fault, _)| spans().any(|span| span.is_fault == *is_fault));
    let rounded_spans = |cell: &CellPosition| {
        Vec::from_iter(
            cell.spans
                .iter()
                .map(|span| ((span.until_s / step).round(), (span.from_s / step).round())),
        )
    };
    let differ = view.cells.iter().any(|cell| {
        view.cells
            .iter()
            .any(|other| cell.panel == other.panel && rounded_spans(cell) != rounded_spans(other))
    });
    let whose = if differ { " of any series" } else { "" };
    let shaded = match listed(kinds.map(|(_, name)| name.to_owned()).collect()) {
        kinds if kinds.is_empty() => kinds,
        kinds if view.cells.iter().any(|cell| cell.has_random_spans) => {
            format!(" Shaded: {kinds}{whose}, with the first seed.")
        }
        kinds => format!(" Shaded: {kinds}{whose}."),
    };
    Some(if shortest == step {
        format!("A point covers {step}\u{a0}s.{shaded}")
    } else {
        format!(
            "A point covers {shortest} to {step}\u{a0}s, depending on the run's length.{shaded}"
        )
    })
}

/// Names the cases that the plot is limited to. `None` if it is not limited to a single case of any axis.
fn only(view: &PlotView<'_>) -> Option<String> {
    let axes = view.axes();
    let each = view.mapping.kept.iter().enumerate();
    // A legend, a title or an axis names the cases of an axis that keeps several.
    let single = each.filter(|(axis, kept)| kept.len() == 1 && axes[*axis].cases.len() > 1);
    let cases = single.map(|(axis, kept)| format!("“{}”", case_title(axes, axis, kept[0])));
    let cases = listed(cases.collect());
    (!cases.is_empty()).then(|| format!("Only the cells with {cases}."))
}

/// Says how many seeds the intervals come from. `None` if the plot has no interval.
pub(super) fn interval_basis(view: &PlotView<'_>) -> Option<String> {
    let data = estimates(view);
    let seeds = data
        .iter()
        .filter_map(|datum| datum.interval.map(|_| datum.seeds));
    if seeds.clone().max()? <= 1 {
        return Some("within one run".to_owned());
    }
    Some(format!("over {}", range(seeds, "seeds")?))
}

/// Counts the values that lack an interval. If the plot has neither bands nor bars, says how many seeds its values come from.
fn without_intervals(view: &PlotView<'_>) -> Option<String> {
    let data = estimates(view);
    let seeds = range(data.iter().map(|datum| datum.seeds), "seeds")?;
    let lacking = data.iter().filter(|datum| datum.interval.is_none()).count();
    // Over time, an open interval gets a short arrow and no bar.
    let is_drawn =
        |datum: &Datum| datum.interval.is_some() && !(view.is_over_time() && datum.is_open());
    if data.iter().any(is_drawn) {
        (lacking > 0).then(|| format!("No interval for {}.", counted(lacking as u64, "values")))
    } else if lacking == data.len() && view.options.shows_intervals() {
        Some(format!("Each value rests on {seeds}, and has no interval."))
    } else {
        Some(format!("Each value rests on {seeds}."))
    }
}

/// All values of the plot that are not maxima.
fn estimates(view: &PlotView<'_>) -> Vec<Datum> {
    let figures = view.x.iter().chain(&view.y);
    let figures = figures.filter(|figure| !is_maximum(figure));
    figures.flat_map(|figure| view.data(figure)).collect()
}

/// Says how many seeds the maxima come from. `None` if the plot shows no maximum.
fn maxima(view: &PlotView<'_>) -> Option<String> {
    let figures = view.x.iter().chain(&view.y);
    let data = figures
        .filter(|figure| is_maximum(figure))
        .flat_map(|figure| view.data(figure));
    let seeds = range(data.map(|datum| datum.seeds), "seeds")?;
    Some(format!(
        "Each maximum is taken over {seeds}, and has no interval."
    ))
}

/// Builds the caption's sentence on how many observations and seeds each cumulative curve is drawn from. For a plot of a distribution's
/// tail, it also says how many of the longest times are left out.
fn observations(view: &PlotView<'_>, distribution: Distribution) -> Option<String> {
    let has_curve =
        |placed: &&CellPosition| !placed.steps.is_empty() && !tail::is_too_short(view, placed);
    let cells = || view.cells.iter().filter(has_curve);
    let (_, observations) = of_distribution(distribution);
    let counts = range(cells().map(CellPosition::observations), observations)?;
    let seeds = range(cells().map(|cell| view.figures.runs[cell.cell]), "seeds")?;
    let curve = if view.cells.len() == 1 {
        "The curve"
    } else {
        "Each curve"
    };
    Some(if view.options.is_tail() {
        format!(
            "{curve} pools {counts} from {seeds}, and ends before the {} longest times.",
            tail::LEFT_OUT
        )
    } else {
        format!("{curve} pools {counts} from {seeds}.")
    })
}

/// Names the cells that have nothing to show, or counts them if they are many.
fn missing(view: &PlotView<'_>) -> Option<String> {
    let name_cells = |lacks: &dyn Fn(&CellPosition) -> bool| {
        let cells = view.cells.iter().filter(|placed| lacks(placed));
        let labels =
            cells.map(|placed| format!("“{}”", view.figures.facts.cells[placed.cell].label));
        match labels.collect::<Vec<_>>() {
            labels if labels.is_empty() => None,
            labels if labels.len() == view.cells.len() => Some("any cell".to_owned()),
            labels if labels.len() <= MAX_NAMED => Some(listed(labels)),
            labels => Some(format!("{} of {} cells", labels.len(), view.cells.len())),
        }
    };
    if let Some(distribution) = view.options.distribution {
        let (_, observations) = of_distribution(distribution);
        if let Distribution::Timing(name) = distribution
            && !view.has_values()
        {
            return Some(format!(
                "No run reported {name}; summary.csv has the names of the strategy's timings."
            ));
        }
        if view.has_values()
            && let Some(cells) = name_cells(&|placed| tail::is_too_short(view, placed))
        {
            return Some(format!(
                "No curve for {cells}: a tail needs {} {observations}.",
                tail::FEWEST
            ));
        }
        let cells = name_cells(&|placed| placed.steps.is_empty())?;
        return Some(format!("No {observations} were recorded in {cells}."));
    }
    let each = view.x.iter().chain(&view.y).filter_map(|figure| {
        let cells = name_cells(&|placed| view.points(placed, figure).is_empty())?;
        Some(format!("No value for {} in {cells}.", figure.about()))
    });
    each.reduce(|before, sentence| format!("{before} {sentence}"))
}

/// The title of an axis of the sweep, as the plot shows it.
fn title(view: &PlotView<'_>, axis: usize) -> String {
    let title = axis_title(view.axes(), axis);
    NumericAxis::of(&view.axes()[axis]).map_or(title.clone(), |numbers| numbers.title(&title))
}

/// Formats the range of some numbers, as in "5 seeds" or "5 to 20 seeds". `None` without numbers.
fn range(numbers: impl Iterator<Item = u64> + Clone, nouns: &str) -> Option<String> {
    let (min, max) = numbers.clone().min().zip(numbers.max())?;
    Some(if min == max {
        counted(max, nouns)
    } else {
        format!("{} to {}", count(min), counted(max, nouns))
    })
}

/// Joins words as in a sentence, "a, b and c", with semicolons if the words contain commas.
fn listed(mut words: Vec<String>) -> String {
    let has_commas = words.iter().any(|word| word.contains(','));
    let last = words.pop().unwrap_or_default();
    match words.len() {
        0 => last,
        2.. if has_commas => format!("{}; and {last}", words.join("; ")),
        _ => format!("{} and {last}", words.join(", ")),
    }
}

/// How many cells without data are named. More are only counted.
const MAX_NAMED: usize = 2;
