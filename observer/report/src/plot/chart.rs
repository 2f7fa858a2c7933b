//! What a plot shows, in the units of its data and without any pixels.
//!
//! A [`Chart`] has blocks. A [`Block`] is a pair of axes with the panels that share them, and a [`Panel`] has series and shaded spans.

use super::scale::{Datum, Scale};
use super::style::Style;
use tidemark_metrics::definition::{FigureDefinition, Unit};
use tidemark_metrics::sweep::over_time::NamedSpan;

/// The content of one plot.
#[derive(Default)]
pub(super) struct Chart {
    pub(super) title: String,
    /// The first sentence of the caption, which says what is plotted. It is not drawn.
    pub(super) subject: String,
    /// The words before the legend, which lists the series that have a name.
    pub(super) legend_heading: String,
    pub(super) blocks: Vec<Block>,
    /// What the intervals rest on, such as "over 3 seeds".
    pub(super) interval_basis: Option<String>,
    /// Sentences for the caption and the note below the plot. They follow those that explain the marks.
    pub(super) remarks: Vec<String>,
    /// The user's own note, which replaces the usual one.
    pub(super) note: Option<String>,
    pub(super) panel_shape: PanelShape,
    /// The number of consecutive panels that belong together, and should stay in one row.
    pub(super) panels_per_group: Option<usize>,
    pub(super) labelled_points: LabelledPoints,
    /// True if faults are shaded in grey. Series have their own styles.
    pub(super) is_grey: bool,
}

/// Panels that share both axes. If the y axis has categories, each of them is a row, as in a dot plot.
#[derive(Clone)]
pub(super) struct Block {
    pub(super) x: Axis,
    pub(super) y: Axis,
    pub(super) panels: Vec<Panel>,
}

#[derive(Clone)]
pub(super) struct Axis {
    pub(super) scale: Scale,
    pub(super) label: String,
}

#[derive(Clone, Default)]
pub(super) struct Panel {
    pub(super) title: String,
    pub(super) series: Vec<Series>,
    /// The faults and phases to shade, along the x axis, or along the rows if there are any. A span's name may be empty.
    pub(super) spans: Vec<NamedSpan>,
}

/// Points that are drawn alike.
#[derive(Clone)]
pub(super) struct Series {
    /// The series' entry in the legend; empty if it has none.
    pub(super) name: String,
    pub(super) style: Style,
    pub(super) form: Form,
    /// The points in the order in which a line joins them. A `None` interrupts the line.
    pub(super) points: Vec<Option<DataPoint>>,
}

/// A position in a panel, with its intervals. On an axis of categories, a value is the index of its category.
#[derive(Clone)]
pub(super) struct DataPoint {
    pub(super) x: Datum,
    pub(super) y: Datum,
    /// The text beside the point; empty if it has none.
    pub(super) label: String,
}

/// How a series is drawn.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Form {
    /// Markers with error bars.
    Points,
    /// Markers with error bars, joined by a line.
    Path,
    /// Markers joined by a line, with a band for the intervals of y.
    Curve,
    /// A curve of so many points that only a few of them get a marker.
    Trend,
    /// A line without markers.
    Line,
    /// A line that stays level up to each point, and rises there.
    Stairs,
    /// Bars from 0 to the values.
    Bars,
    /// A rectangle with the point's label in it, on two axes of categories.
    Tile { opacity: f64 },
}

/// The proportions of a panel whose y axis has numbers.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum PanelShape {
    #[default]
    Wide,
    /// Nearly square, which leaves room for the labels of points.
    Tall,
    /// So low that several fit on one screen, above each other.
    Strip,
}

/// Which points get their label.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum LabelledPoints {
    /// Every point whose label fits. Where necessary, a line connects the label to its point.
    #[default]
    Every,
    /// Only points whose label crosses no line, and needs no line to its point. This suits a curve of rising load, where a reader can
    /// identify the other points by their order.
    WhereClear,
}

impl Chart {
    pub(super) fn new(title: &str, blocks: Vec<Block>) -> Self {
        Self {
            title: title.to_owned(),
            blocks,
            ..Self::default()
        }
    }

    /// Adds a sentence to the note, if it applies.
    pub(super) fn remark_if(mut self, applies: bool, sentence: &str) -> Self {
        self.remarks.extend(applies.then(|| sentence.to_owned()));
        self
    }

    pub(super) fn series(&self) -> impl Iterator<Item = &Series> {
        let panels = self.blocks.iter().flat_map(|block| &block.panels);
        panels.flat_map(|panel| &panel.series)
    }
}

impl Block {
    /// A block with a single panel.
    pub(super) fn new(x: Axis, y: Axis, series: Vec<Series>) -> Self {
        let panels = vec![Panel {
            series,
            ..Panel::default()
        }];
        Self { x, y, panels }
    }

    /// Shades these spans in the first panel.
    pub(super) fn shaded(mut self, spans: Vec<NamedSpan>) -> Self {
        self.panels[0].spans = spans;
        self
    }

    /// Swaps the axes, which turns categories along the x axis into rows.
    pub(super) fn transposed(mut self) -> Self {
        std::mem::swap(&mut self.x, &mut self.y);
        let series = self.panels.iter_mut().flat_map(|panel| &mut panel.series);
        for point in series.flat_map(|series| series.points.iter_mut().flatten()) {
            std::mem::swap(&mut point.x, &mut point.y);
        }
        self
    }

    pub(super) fn has_rows(&self) -> bool {
        self.y.scale.categories().is_some()
    }
}

impl Axis {
    /// An axis with a label such as "period (ms, log scale)". The unit may be empty.
    pub(super) fn new(title: &str, unit: &str, scale: Scale) -> Self {
        let label = match (unit, scale.is_log()) {
            ("", false) => title.to_owned(),
            ("", true) => format!("{title} (log\u{a0}scale)"),
            (_, false) => format!("{title}\u{a0}({unit})"),
            (_, true) => format!("{title} ({unit},\u{a0}log\u{a0}scale)"),
        };
        Self { scale, label }
    }

    /// The axis of a figure, with its unit unless the name already says it.
    pub(super) fn of_figure(figure: &FigureDefinition<'_>, scale: Scale) -> Self {
        let title = figure.about().replace("side ", "side\u{a0}");
        let unit = match figure.unit {
            Unit::Share => "%",
            Unit::Points => "percentage points",
            Unit::Milliseconds => "ms",
            Unit::Seconds => "s",
            Unit::PerSecond if !title.contains("second") => "per second",
            Unit::PerMinute if !title.contains("minute") => "per minute",
            Unit::PerSecond | Unit::PerMinute | Unit::Count => "",
        };
        Self::new(&title, unit, scale)
    }

    pub(super) fn of_categories(title: &str, names: Vec<String>) -> Self {
        Self::new(title, "", Scale::of_categories(names))
    }

    /// Replaces the label with the user's, if there is one.
    pub(super) fn relabelled(self, label: Option<&String>) -> Self {
        let label = label.cloned().unwrap_or(self.label);
        Self { label, ..self }
    }
}

impl Series {
    /// A series without a name, from points or from optional points.
    pub(super) fn new<P>(style: Style, form: Form, points: impl IntoIterator<Item = P>) -> Self
    where
        P: Into<Option<DataPoint>>,
    {
        Self {
            name: String::new(),
            style,
            form,
            points: points.into_iter().map(Into::into).collect(),
        }
    }

    pub(super) fn named(mut self, name: &str) -> Self {
        name.clone_into(&mut self.name);
        self
    }
}

/// The coordinates of all points of these series on one axis, which `axis` selects.
pub(super) fn coordinates(series: &[Series], axis: fn(&DataPoint) -> Datum) -> Vec<Datum> {
    let points = series.iter().flat_map(|series| &series.points);
    points.flatten().map(axis).collect()
}

impl DataPoint {
    pub(super) fn new(x: impl Into<Datum>, y: impl Into<Datum>) -> Self {
        Self {
            x: x.into(),
            y: y.into(),
            label: String::new(),
        }
    }

    pub(super) fn labelled(self, label: String) -> Self {
        Self { label, ..self }
    }
}

impl Form {
    pub(super) fn has_line(self) -> bool {
        !matches!(self, Self::Points | Self::Bars | Self::Tile { .. })
    }
}
