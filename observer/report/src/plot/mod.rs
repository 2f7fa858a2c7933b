//! Plots of a run, a sweep, a prediction or a ring layout, as SVG, PNG or PDF.
//!
//! Each kind of plot builds a `Chart`, which knows nothing of pixels. `lay_out` turns any chart into a `Drawing`, a list of shapes that
//! the modules `svg`, `png` and `pdf` write out.
//!
//! Plots with nothing to show are left out. So are plots of a run that would show percentages of fewer than
//! [`FEW`](tidemark_stats::rate::FEW) operations.

// From a chart to a file.
mod chart;
mod colour;
mod font;
mod layout;
mod pdf;
mod png;
mod scale;
mod sheet;
mod style;
mod svg;

// The kinds of plot.
mod availability;
mod choices;
mod clock_distance;
mod freshness;
mod grid;
mod lag;
mod latency;
mod over_time;
mod overlay;
mod overview;
mod requests;
mod ring;
mod siblings;
mod staleness;
mod sweep;

pub use requests::Requests;
pub use sweep::{default_options, render_chosen, render_planned, render_report};

use crate::doubts;
use crate::replicas::LagSamples;
use chart::Chart;
use layout::{Layout, lay_out};
use maud::Markup;
use sheet::{Drawing, Shape};
use std::collections::BTreeSet;
use tidemark_metrics::measured::Figures;
use tidemark_metrics::ring::RingFigures;
use tidemark_metrics::sweep::choice::ChoiceTable;
use tidemark_metrics::sweep::overlay::{PredictionOverlay, groups};
use tidemark_metrics::sweep::plot::PlotOptions;
use tidemark_metrics::sweep::shown::ShownFigures;
use tidemark_metrics::sweep::{RunsByCell, SweepFigures};
use tidemark_metrics::timeline::Timeline;

/// A finished plot.
#[derive(Clone, Debug, PartialEq)]
pub struct Plot {
    /// The file name without its extension.
    pub name: String,
    sheet: Drawing,
    /// The version for the screen of a phone, if there is one.
    narrow: Option<Drawing>,
    /// The drawing for PDF output; `None` if PDF uses the ordinary drawing in `sheet`.
    paper: Option<Drawing>,
    caption: String,
    chapter: ReportSection,
    csv: Option<String>,
    /// The table of the sweep that has the numbers of a plot without `csv`.
    shared_table: &'static str,
}

/// The part of a sweep's report in which a plot belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportSection {
    Results,
    Distributions,
    /// The chapter that compares predictions with measurements, which draws its plots itself.
    Prediction,
}

impl Plot {
    fn new(name: &str, chart: &Chart, width: u32) -> Self {
        Self::of_layout(name, lay_out(chart, Drawing::new(width)))
    }

    fn of_layout(name: &str, Layout { sheet, caption }: Layout) -> Self {
        Self {
            name: name.to_owned(),
            sheet,
            narrow: None,
            paper: None,
            caption,
            chapter: ReportSection::Results,
            csv: None,
            shared_table: "summary.csv",
        }
    }

    /// Draws a chart twice: in the usual width, and for the screen of a phone.
    fn in_two_widths(name: &str, chart: &Chart) -> Self {
        Self {
            narrow: Some(lay_out(chart, Drawing::new(NARROW_WIDTH)).sheet),
            ..Self::new(name, chart, WIDTH)
        }
    }

    /// Says what the plot shows, and what its bands or bars are.
    #[must_use]
    pub fn caption(&self) -> &str {
        &self.caption
    }

    /// The chapter of a sweep's report in which the plot belongs.
    #[must_use]
    pub fn chapter(&self) -> ReportSection {
        self.chapter
    }

    /// True if a plan describes the plot.
    #[must_use]
    pub fn is_planned(&self) -> bool {
        self.paper.is_some()
    }

    /// The files of a sweep that hold this plot and its numbers, each with its label, and relative to the sweep's report.
    pub(crate) fn files(&self) -> [(&'static str, String); 3] {
        let own = |extension| format!("plots/{}.{extension}", self.name);
        let numbers = match self.csv {
            Some(_) => own("csv"),
            None => self.shared_table.to_owned(),
        };
        [
            ("SVG", own("svg")),
            ("PNG", own("png")),
            ("numbers", numbers),
        ]
    }

    /// The plot's data as CSV. `None` for a plot with a fixed layout, and for a distribution that nobody asked for.
    #[must_use]
    pub fn csv(&self) -> Option<&str> {
        self.csv.as_deref()
    }

    /// Draws the plot as an SVG file.
    #[must_use]
    pub fn svg(&self) -> String {
        svg::svg(&self.sheet, Some(svg::NAMESPACE)).into_string() + "\n"
    }

    /// Draws the plot as an element of an HTML page.
    pub(crate) fn markup(&self) -> Markup {
        svg::svg(&self.sheet, None)
    }

    /// Like [`Plot::markup`], for the screen of a phone, if the plot has such a form.
    pub(crate) fn narrow_markup(&self) -> Option<Markup> {
        self.narrow.as_ref().map(|sheet| svg::svg(sheet, None))
    }

    /// Draws the plot as PNG, with two pixels per logical pixel.
    #[must_use]
    pub fn png(&self) -> Vec<u8> {
        png::png(&self.sheet)
    }

    /// Draws the plot as PDF, for papers.
    #[must_use]
    pub fn pdf(&self) -> Vec<u8> {
        pdf::pdf(self.paper.as_ref().unwrap_or(&self.sheet))
    }
}

/// Draws all plots of a run that have something to show.
#[must_use]
pub fn render(figures: &Figures) -> Vec<Plot> {
    let charts = [
        ("staleness", staleness::chart(figures)),
        ("availability", availability::chart(figures)),
        ("freshness", freshness::of_run(figures)),
        ("latency", latency::chart(figures)),
        ("siblings", siblings::chart(figures)),
    ];
    let plots = charts.map(|(name, chart)| Some(Plot::in_two_widths(name, &chart?)));
    plots.into_iter().flatten().collect()
}

/// Draws the plot that opens a run's report. It is not among those of [`render`], so that no run spends time on a PNG file of it. `None`
/// if the run has too little to show.
pub(crate) fn render_overview(figures: &Figures, counts: &Timeline) -> Option<Plot> {
    let chart = overview::chart(figures, counts)?;
    Some(Plot {
        narrow: Some(lay_out(&chart, Drawing::new(overview::NARROW_WIDTH)).sheet),
        ..Plot::new("over-time", &chart, overview::WIDTH)
    })
}

/// The file of a run that [`render_clock_distance`] draws.
pub const CLOCK_DISTANCE_FILE: &str = tidemark_metrics::metric::clock_distance::FILE;

/// Plots the clock distance of reads over time: how far a read's vector clock lags behind the completed writes. `table` is the content of
/// [`CLOCK_DISTANCE_FILE`]. `None` if no read lagged behind.
#[must_use]
pub fn render_clock_distance(figures: &Figures, table: &str) -> Option<Plot> {
    clock_distance::chart(figures, table).map(|chart| Plot::in_two_widths("clock-distance", &chart))
}

/// Plots the share of reads that saw a write against the write's age. `curve` has pairs of (age in ms, share). `None` for fewer than two
/// points.
#[must_use]
pub fn render_visibility_curve(curve: &[(f64, f64)]) -> Option<Plot> {
    (curve.len() > 1).then(|| Plot::in_two_widths("freshness", &freshness::of_curve(curve)))
}

/// Draws the latency of each request of a test over time. `None` without requests.
#[must_use]
pub fn render_requests(requests: &Requests) -> Option<Plot> {
    requests::chart(requests).map(|chart| Plot::in_two_widths("requests", &chart))
}

/// The name of the plot that [`render_lag`] draws.
pub(crate) const LAG_PLOT: &str = "lag";

/// Draws the lag of each replica of a measurement over time. `None` if no lag is known.
#[must_use]
pub fn render_lag(samples: &LagSamples) -> Option<Plot> {
    lag::chart(samples).map(|chart| Plot::in_two_widths(LAG_PLOT, &chart))
}

/// Draws a plot with a fixed layout, if one suits the sweep. A sweep with an axis named `choice` gets a comparison of the alternatives on
/// that axis. Any other sweep may get the grid of figures on failure detection.
fn render_fixed(
    figures: &SweepFigures,
    samples: &RunsByCell,
    options: &PlotOptions,
) -> Option<Plot> {
    if ChoiceTable::of(figures).is_none() && !grid::applies(figures) {
        return None;
    }
    let doubts = doubts::of_sweep(&figures.figures, samples);
    let figures = &ShownFigures::new(figures, &doubts);
    match figures.choices() {
        Some(choices) => choices::chart(&choices, options)
            .map(|chart| Plot::new(CHOICES, &chart, choices::WIDTH)),
        None => {
            grid::applies(figures).then(|| Plot::new("detection", &grid::chart(figures), WIDTH))
        }
    }
}

/// Draws freshness by age for one cell, with a curve for each back-end and for the prediction.
pub fn render_overlay(overlay: &PredictionOverlay) -> Vec<Plot> {
    Vec::from_iter(overlay::of_cell(overlay).map(|chart| Plot::new("freshness", &chart, WIDTH)))
}

/// Draws the plots that compare predictions with measurements, one for each group of cells that has a prediction. Each plot is named after
/// its group, in characters that are safe in a path.
pub(crate) fn render_predicted(figures: &SweepFigures) -> Vec<Plot> {
    let plan = &figures.facts.plan;
    let mut plots = Vec::new();
    for (name, cells) in groups(&figures.overlays) {
        if cells.iter().all(|cell| cell.predicted().is_none()) {
            continue;
        }
        let (title, file) = match name {
            "" => (plan.clone(), plan.as_str()),
            name => (format!("{plan}: {name}"), name),
        };
        let words = file.split(|c: char| !c.is_alphanumeric());
        let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
        let chart = overlay::of_group(&title, &cells);
        plots.push(Plot {
            chapter: ReportSection::Prediction,
            shared_table: OVERLAY_TABLE,
            ..Plot::new(&words.join("-"), &chart, overlay::GROUP_WIDTH)
        });
    }
    plots
}

/// Draws each node's share of the keys in a ring layout. `None` without nodes.
#[must_use]
pub fn render_ring(figures: &RingFigures) -> Option<Plot> {
    ring::chart(figures).map(|chart| Plot::new("ring", &chart, WIDTH))
}

/// A warning that names the letters of these plots that PDF and PNG cannot show. `None` if the font has them all.
#[must_use]
pub fn missing_letters(plots: &[Plot]) -> Option<String> {
    let sheets = plots
        .iter()
        .flat_map(|plot| plot.paper.iter().chain([&plot.sheet]));
    let mut missing = BTreeSet::new();
    for mark in sheets.flat_map(|sheet| &sheet.marks) {
        if let Shape::Text { text, look, .. } = mark {
            missing.extend(text.chars().filter(|letter| look.lacks(*letter)));
        }
    }
    let letters: String = missing.into_iter().collect();
    (!letters.is_empty()).then(|| format!(
        "the font of plots lacks the letters {letters:?}, so PDF and PNG show boxes instead; use SVG, which a browser draws with its own \
         fonts and can print as PDF"
    ))
}

/// The table of a sweep that has the numbers of its predictions and their measurements.
pub(crate) const OVERLAY_TABLE: &str = "overlay.csv";
const CHOICES: &str = "choices";
/// The width of most plots, in logical pixels.
const WIDTH: u32 = 800;
/// The width of plots for the screen of a phone.
const NARROW_WIDTH: u32 = 440;

#[cfg(test)]
mod tests {
    use super::layout::tests::assert_legible;
    use super::*;
    use tidemark_core::id::NodeId;
    use tidemark_metrics::ring::{KeyMovement, NodeShares, OwnershipShares};
    use tidemark_test_support::figures as sample;

    #[test]
    fn every_plot_is_a_well_formed_file_of_its_size() {
        let plots = render(&sample::figures());
        assert_eq!(plots.len(), 5, "the sample has data for every plot");
        for plot in plots {
            let svg = plot.svg();
            let document = roxmltree::Document::parse(&svg).expect(&plot.name);
            let root = document.root_element();
            assert_eq!(root.attribute("width"), Some("800"), "{}", plot.name);
            let drawn = root.descendants().filter(|node| node.is_element()).count();
            assert!(drawn > 20, "{} shows only {drawn} things", plot.name);

            let pixels = plot.png();
            let reader = ::png::Decoder::new(pixels.as_slice())
                .read_info()
                .expect(&plot.name);
            assert_eq!(
                (reader.info().width, reader.info().height),
                (1_600, 2 * plot.sheet.size.1),
                "{}",
                plot.name
            );
        }
    }

    #[test]
    fn a_layout_has_three_bars_a_node_or_one_if_there_are_many() {
        let shares = OwnershipShares {
            first: 0.01,
            ..OwnershipShares::default()
        };
        let mut figures = RingFigures {
            plan: "quickstart".to_owned(),
            kind: "token-ring".to_owned(),
            seed: 7,
            replicas: 3,
            keys: 1_000,
            nodes: Vec::new(),
            max_over_mean: shares,
            changes: vec![KeyMovement {
                change: "n6 joins".to_owned(),
                nodes: 6,
                moved: 0.2,
                ideal: 0.1667,
                copied: 0.17,
            }],
        };
        assert_eq!(render_ring(&figures), None);
        for (nodes, bars) in [(5, 3 * 5), (24, 3 * 24), (100, 100)] {
            let node = |number| NodeShares {
                node: NodeId::node(number),
                shares,
            };
            figures.nodes = (1..=nodes).map(node).collect();
            let chart = ring::chart(&figures).expect("it has nodes");
            let series = chart.blocks[0].panels[0].series.iter();
            let series = series.filter(|series| series.form == chart::Form::Bars);
            assert_eq!(
                series.map(|series| series.points.len()).sum::<usize>(),
                bars
            );
            assert_legible(&render_ring(&figures).unwrap().sheet, "ring");
        }
    }

    /// If this fails, a plot of a run has a text that is cut off, or on top of another.
    #[test]
    fn the_plots_of_a_run_are_legible_however_long_its_names_are() {
        for name in ["cut".to_owned(), "a name that goes on ".repeat(20)] {
            let mut figures = sample::figures();
            figures.phases[1].name.clone_from(&name);
            figures.faults[0].name = name;
            let overview = render_overview(&figures, &Timeline::default());
            for plot in render(&figures).into_iter().chain(overview) {
                assert_legible(&plot.sheet, &plot.name);
                assert_legible(&plot.narrow.unwrap(), &plot.name);
            }
        }
    }

    /// If this fails, a plot of a prediction or of a test's requests has a text that is cut off, or on top of another.
    #[test]
    fn the_plots_of_predictions_and_requests_are_legible() {
        let mut figures = tidemark_test_support::sweeps::figures();
        figures.overlays = tidemark_test_support::overlays::overlays();
        figures.overlays[0].case = "a name that goes on ".repeat(10);
        let requests = Requests {
            by_outcome: [vec![(0.0, 0.0), (9.0, 4.0)], Vec::new(), vec![(5.0, 5e3)]],
            faults: vec![(1.0, 2.0), (8.0, 30.0)],
        };
        let mut plots = render_predicted(&figures);
        plots.extend(figures.overlays.iter().flat_map(render_overlay));
        plots.extend(render_requests(&requests));
        plots.extend(render_visibility_curve(&[(0.0, 0.2), (50.0, 1.0)]));
        assert_eq!(plots.len(), 2 + 3 + 2);
        for plot in plots {
            assert_legible(&plot.sheet, &plot.name);
        }
    }

    /// If this fails, the calm between the occurrences of a repeating fault is shaded too.
    #[test]
    fn each_occurrence_of_a_fault_has_its_own_shade() {
        let mut figures = sample::figures();
        figures.faults[0].occurrences_s = vec![(7.2, 8.2), (9.7, 10.7), (12.2, 13.2)];
        let shades = |plot: &Plot| {
            let is_shade = |mark: &&Shape| {
                matches!(
                    mark,
                    Shape::Bar {
                        colour: colour::FAULT,
                        ..
                    }
                )
            };
            plot.sheet.marks.iter().filter(is_shade).count()
        };
        assert_eq!(shades(&render(&figures)[0]), 3);
        let three_strips = render_overview(&figures, &Timeline::default()).unwrap();
        assert_eq!(shades(&three_strips), 3 * 3);
    }

    /// If this fails, the line of fresh reads runs above its points where older writes are missed more often.
    #[test]
    fn the_line_of_fresh_reads_goes_through_the_measured_shares() {
        let mut figures = sample::figures();
        for bin in &mut figures.freshness.curve {
            bin.fresh = sample::rate(750, 1_000);
            bin.isotonic = 0.98;
        }
        let chart = freshness::of_run(&figures).unwrap();
        let from_reads = chart
            .series()
            .filter(|series| series.name != "from arrivals");
        let mut points = from_reads.flat_map(|series| series.points.iter().flatten());
        assert!(points.all(|point| point.y.value == 75.0));
    }

    #[test]
    fn a_run_without_data_has_no_plots() {
        let mut figures = sample::figures();
        figures.over_time.clear();
        figures.phases.clear();
        figures.freshness.curve.clear();
        figures.latency.clear();
        figures.siblings.retain(|count| count.versions == 1);
        assert_eq!(render(&figures), []);
    }

    /// If this fails, a plot shows percentages of a handful of operations.
    #[test]
    fn a_run_of_few_operations_has_no_plots() {
        let mut figures = sample::figures();
        sample::set(&mut figures, "stale", sample::rate(3, 15));
        sample::set(&mut figures, "availability", sample::rate(26, 28));
        for bin in &mut figures.freshness.curve {
            bin.fresh = sample::rate(1, 2);
        }
        for curve in figures.latency.clone() {
            let mut few = figures.spread(&curve.mean()).unwrap();
            few.count = 16;
            sample::set(
                &mut figures,
                &curve.mean(),
                tidemark_metrics::measured::Value::Spread(Some(few)),
            );
        }
        for count in &mut figures.siblings {
            count.reads = 4;
        }
        assert_eq!(render(&figures), []);
    }

    #[test]
    fn a_fault_is_named_in_its_shade_and_markup_in_a_name_is_text() {
        let mut figures = sample::figures();
        figures.faults[0].name = "n3 & <n4>".to_owned();
        let staleness = render(&figures)[0].svg();
        let document = roxmltree::Document::parse(&staleness).expect("well-formed");
        let mut texts = document.descendants().filter_map(|node| node.text());
        assert!(texts.any(|text| text.trim() == "n3 & <n4>"));
    }
}
