//! Plots of a run, a sweep, a prediction or a layout, as SVG, PNG or PDF. Plots with nothing to show are left out, and those of a
//! run that would show percentages of fewer than [`FEW`](tidemark_stats::rate::FEW) operations.

mod availability;
mod axis;
mod cells;
mod choices;
mod clock_distance;
mod font;
mod freshness;
mod grid;
mod latency;
mod load;
mod overlay;
mod paint;
mod pdf;
mod ring;
mod seen;
mod sheet;
mod siblings;
mod staleness;

pub use cells::MOST_CELLS;

use overlay::family::Group;
use sheet::{NARROW, SIZE, Sheet};
use tidemark_metrics::figures::Figures;
use tidemark_metrics::ring::RingFigures;
use tidemark_sweep::overlay::{Overlay, groups};
use tidemark_sweep::sweep::SweepFigures;
use tidemark_sweep::sweep::choice::Choices;

/// A finished plot.
#[derive(Clone, Debug, PartialEq)]
pub struct Plot {
    /// The file name without its extension.
    pub name: String,
    sheet: Sheet,
    narrow: Option<Sheet>,
}

impl Plot {
    /// Draws the plot as SVG, for the web.
    #[must_use]
    pub fn svg(&self) -> String {
        paint::svg(&self.sheet)
    }

    /// Draws the plot as SVG for the screen of a phone, if it has such a form.
    #[must_use]
    pub fn narrow_svg(&self) -> Option<String> {
        self.narrow.as_ref().map(paint::svg)
    }

    /// Draws the plot as PNG, with two pixels per logical pixel.
    #[must_use]
    pub fn png(&self) -> Vec<u8> {
        paint::png(&self.sheet)
    }

    /// Draws the plot as PDF, for papers.
    #[must_use]
    pub fn pdf(&self) -> Vec<u8> {
        pdf::pdf(&self.sheet)
    }
}

/// Draws all plots of a run that have something to show.
#[must_use]
pub fn render(figures: &Figures) -> Vec<Plot> {
    drawn(KINDS, figures)
}

/// The file of a run that [`render_clock_distance`] draws.
#[doc(hidden)]
pub const CLOCK_DISTANCE_FILE: &str = tidemark_metrics::metric::clock_distance::FILE;

/// Draws clock distance over time from the content of [`CLOCK_DISTANCE_FILE`]. `None` if no read lagged behind.
#[doc(hidden)]
#[must_use]
pub fn render_clock_distance(figures: &Figures, table: &str) -> Option<Plot> {
    let kind = Kind {
        name: "clock-distance",
        applies: clock_distance::applies,
        size: |_| SIZE,
        narrow: Some(|_| NARROW),
        draw: clock_distance::draw,
    };
    drawn(&[kind], &clock_distance::Series::read(figures, table)).pop()
}

/// Draws how likely a read has a write, from pairs of the write's age in milliseconds and that share. `None` for fewer than two.
#[doc(hidden)]
#[must_use]
pub fn render_seen(curve: &[(f64, f64)]) -> Option<Plot> {
    let kind = Kind {
        name: "freshness",
        applies: |curve: &&[(f64, f64)]| curve.len() > 1,
        size: |_| SIZE,
        narrow: Some(|_| NARROW),
        draw: |sheet, curve| seen::draw(sheet, curve),
    };
    drawn(&[kind], &curve).pop()
}

/// Draws all plots of a sweep that have something to show.
#[must_use]
pub fn render_sweep(figures: &SweepFigures) -> Vec<Plot> {
    let mut plots = drawn(SWEEP_KINDS, figures);
    if let Some(choices) = Choices::of(figures) {
        let kind = Kind {
            name: "choices",
            applies: choices::applies,
            size: choices::size,
            narrow: None,
            draw: choices::draw,
        };
        plots.splice(..0, drawn(&[kind], &choices));
        return plots;
    }
    let views = [
        ("overview", figures.overview()),
        ("third-axis", figures.by_third_axis()),
    ];
    for (name, view) in views {
        let plot = view.and_then(|view| drawn(&SWEEP_KINDS[..1], &view).pop());
        let name = name.to_owned();
        plots.extend(plot.map(|plot| Plot { name, ..plot }));
    }
    plots.extend(render_predicted(figures));
    plots
}

#[doc(hidden)]
pub fn render_overlay(overlay: &Overlay) -> Vec<Plot> {
    drawn(OVERLAY_KINDS, overlay)
}

/// Draws a plot for each predicted group of cells, named after the group in characters that are safe in a path.
pub(crate) fn render_predicted(figures: &SweepFigures) -> Vec<Plot> {
    let plan = &figures.facts.plan;
    let kind = Kind {
        name: "family",
        applies: |group: &Group<'_>| group.cells.iter().any(|cell| cell.predicted().is_some()),
        size: |_| overlay::family::SIZE,
        narrow: None,
        draw: |sheet, group| overlay::family::draw(sheet, group),
    };
    let groups = groups(&figures.overlays)
        .into_iter()
        .flat_map(|(name, cells)| {
            let (title, file) = match name {
                "" => (plan.clone(), plan.as_str()),
                name => (format!("{plan}: {name}"), name),
            };
            let words = file.split(|c: char| !c.is_alphanumeric());
            let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
            let name = words.join("-");
            drawn(std::slice::from_ref(&kind), &Group { title, cells })
                .into_iter()
                .map(move |plot| Plot {
                    name: name.clone(),
                    ..plot
                })
        });
    groups.collect()
}

/// Draws a layout, if it has nodes.
#[must_use]
pub fn render_ring(figures: &RingFigures) -> Option<Plot> {
    drawn(RING_KINDS, figures).pop()
}

fn drawn<F>(kinds: &[Kind<F>], figures: &F) -> Vec<Plot> {
    kinds
        .iter()
        .filter(|kind| (kind.applies)(figures))
        .map(|kind| kind.plot(figures))
        .collect()
}

type Size<F> = fn(&F) -> (u32, u32);

struct Kind<F> {
    name: &'static str,
    applies: fn(&F) -> bool,
    size: Size<F>,
    /// The size for the screen of a phone. `None` if the plot needs more room.
    narrow: Option<Size<F>>,
    draw: fn(&mut Sheet, &F),
}

impl<F> Kind<F> {
    fn plot(&self, figures: &F) -> Plot {
        let drawn = |size: Size<F>| {
            let mut sheet = Sheet::new(size(figures));
            (self.draw)(&mut sheet, figures);
            sheet
        };
        Plot {
            name: self.name.to_owned(),
            sheet: drawn(self.size),
            narrow: self.narrow.map(drawn),
        }
    }
}

macro_rules! kind {
    ($name:ident, $size:expr, $narrow:expr) => {
        Kind {
            name: stringify!($name),
            applies: $name::applies,
            size: $size,
            narrow: $narrow,
            draw: |sheet, figures| $name::draw(sheet, figures),
        }
    };
}

const KINDS: &[Kind<Figures>] = &[
    kind!(staleness, |_| SIZE, Some(|_| NARROW)),
    kind!(
        availability,
        |figures| availability::size(figures, SIZE),
        Some(|figures| availability::size(figures, NARROW))
    ),
    kind!(freshness, |_| SIZE, Some(|_| NARROW)),
    kind!(latency, |_| SIZE, Some(|_| NARROW)),
    kind!(siblings, |_| SIZE, Some(|_| NARROW)),
];
const RING_KINDS: &[Kind<RingFigures>] = &[kind!(ring, |_| SIZE, None)];
const OVERLAY_KINDS: &[Kind<Overlay>] = &[Kind {
    name: "freshness",
    applies: overlay::freshness::applies,
    size: |_| SIZE,
    narrow: None,
    draw: |sheet, overlay| overlay::freshness::draw(sheet, overlay),
}];
const SWEEP_KINDS: &[Kind<SweepFigures>] = &[
    Kind {
        name: "cells",
        applies: cells::applies,
        size: |figures| cells::size(figures, SIZE.0),
        narrow: Some(|figures| cells::size(figures, NARROW.0)),
        draw: |sheet, figures| cells::draw(sheet, figures),
    },
    Kind {
        name: "detection",
        applies: grid::applies,
        size: grid::size,
        narrow: None,
        draw: |sheet, figures| grid::draw(sheet, figures),
    },
    Kind {
        name: "load",
        applies: load::applies,
        size: |_| load::size(),
        narrow: None,
        draw: |sheet, figures| load::draw(sheet, figures),
    },
];

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_metrics::ring::{Movement, NodeShares, Shares};
    use tidemark_metrics::sample;
    use tidemark_proto::id::NodeId;
    use tidemark_sweep::sweep::made;

    #[test]
    fn every_plot_is_a_well_formed_file_of_its_size() {
        let plots = render(&sample::figures());
        assert_eq!(
            plots.len(),
            KINDS.len(),
            "the sample has data for every plot"
        );
        for plot in plots {
            let svg = plot.svg();
            let document = roxmltree::Document::parse(&svg).expect(&plot.name);
            let root = document.root_element();
            assert_eq!(root.attribute("width"), Some("800"), "{}", plot.name);
            let drawn = root.descendants().filter(|node| node.is_element()).count();
            assert!(drawn > 20, "{} shows only {drawn} things", plot.name);

            let pixels = plot.png();
            let reader = png::Decoder::new(pixels.as_slice())
                .read_info()
                .expect(&plot.name);
            assert_eq!(
                (reader.info().width, reader.info().height),
                (1_600, 840),
                "{}",
                plot.name
            );
        }
    }

    #[test]
    fn a_sweep_has_a_dot_for_each_cell_and_panel_and_no_more_rows_than_can_be_read() {
        let mut figures = made::figures();
        let circles = |figures: &SweepFigures| {
            let plots = render_sweep(figures);
            plots
                .first()
                .map(|plot| plot.svg().matches("<circle").count())
        };
        // The legend has two more dots.
        assert_eq!(circles(&figures), Some(2 * 4 + 2));
        figures.facts.axes.remove(0);
        assert_eq!(circles(&figures), Some(2 * 4));
        let cell = figures.facts.cells[0].clone();
        figures.facts.cells.extend(std::iter::repeat_n(cell, 64));
        assert_eq!(circles(&figures), None);
    }

    #[test]
    fn a_layout_has_three_bars_a_node_or_one_if_there_are_many() {
        let shares = Shares {
            first: 0.01,
            ..Shares::default()
        };
        let mut figures = RingFigures {
            plan: "quickstart".to_owned(),
            kind: "token-ring".to_owned(),
            seed: 7,
            replicas: 3,
            keys: 1_000,
            nodes: Vec::new(),
            max_over_mean: shares,
            changes: vec![Movement {
                change: "n6 joins".to_owned(),
                nodes: 6,
                moved: 0.2,
                ideal: 0.1667,
                copied: 0.17,
            }],
        };
        assert_eq!(render_ring(&figures), None);
        // The sheet itself and the bar of what moves are two more.
        for (nodes, bars) in [(5, 3 * 5 + 2), (100, 100 + 2)] {
            let node = |number| NodeShares {
                node: NodeId::node(number),
                shares,
            };
            figures.nodes = (1..=nodes).map(node).collect();
            let svg = render_ring(&figures).expect("it has nodes").svg();
            assert_eq!(svg.matches("<rect").count(), bars);
        }
    }

    #[test]
    fn texts_begin_on_the_sheet_however_long_they_are() {
        let mut figures = sample::figures();
        figures.phases[1].name = "a name that goes on ".repeat(20);
        figures.faults[0].name = figures.phases[1].name.clone();
        for plot in render(&figures) {
            let svg = plot.svg();
            let document = roxmltree::Document::parse(&svg).expect(&plot.name);
            for text in document
                .descendants()
                .filter(|node| node.has_tag_name("text"))
            {
                let [x, y] = ["x", "y"]
                    .map(|name| text.attribute(name).and_then(|at| at.parse::<u32>().ok()));
                let inside = x.is_some_and(|x| x < SIZE.0 * 4) && y.is_some_and(|y| y < SIZE.1 * 4);
                assert!(
                    inside,
                    "{:?} of {} is off the sheet",
                    text.text(),
                    plot.name
                );
            }
        }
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
        figures.whole.stale = sample::rate(3, 15);
        figures.whole.availability = sample::rate(26, 28);
        for bin in &mut figures.freshness.curve {
            bin.fresh = sample::rate(1, 2);
        }
        for row in &mut figures.latency {
            row.ms.count = 16;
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
