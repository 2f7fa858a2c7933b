//! Tests of whole plots, on made-up sweeps.

use super::*;
use crate::plot::layout::tests::{assert_legible, texts};
use crate::plot::sheet::Shape;
use crate::plot::style::Style;
use crate::testing::render_sweep;
use tidemark_metrics::sweep::plot::{MAX_SERIES, PaperWidth};
use tidemark_metrics::sweep::{Axis, Cell, RunSummary};
use tidemark_test_support::sweeps;

/// A sweep with three seeds. Its figures grow with the number of the cell, and the first cell has no stale reads.
fn sweep(axes: &[(&str, &str)]) -> (SweepFigures, RunsByCell) {
    let mut facts = sweeps::facts();
    let axis = |(name, cases): &(&str, &str)| Axis {
        name: (*name).to_owned(),
        cases: cases.split('|').map(str::to_owned).collect(),
    };
    facts.axes = axes.iter().map(axis).collect();
    let combinations = facts.axes.iter().fold(vec![Vec::new()], |before, axis| {
        let longer = |cases: &Vec<usize>| {
            let each = (0..axis.cases.len()).map(|case| [&cases[..], &[case]].concat());
            each.collect::<Vec<_>>()
        };
        before.iter().flat_map(longer).collect()
    });
    let cell = |(number, cases)| Cell {
        label: format!("cell {number}"),
        slug: format!("cell-{number}"),
        cases,
    };
    facts.cells = combinations.into_iter().enumerate().map(cell).collect();
    let runs = |cell: u64| {
        let run = |seed: u64| {
            let size = (cell * cell * (20 + seed)) as f64;
            let values = [
                ("stale", size / 1e5),
                ("bytes_per_operation", 9e3 + size),
                ("served_load", 100.0 + size),
                ("latency_get_ok_mean_ms", 1.0 + size),
            ];
            let times: Vec<_> = (1..=400).map(|index| index * (cell + 1) + seed).collect();
            let stale = &times[..(cell as usize).min(1) * 400];
            let times = [("latency_get_ok", &times[..]), ("t_staleness", stale)];
            (seed, RunSummary::made(&values, &times))
        };
        (1..=3).map(run).collect()
    };
    let samples: RunsByCell = (0..facts.cells.len() as u64).map(runs).collect();
    (SweepFigures::new(facts, &samples), samples)
}

/// Parses plot options from the members of a JSON object, written with single quotes.
fn options(json: &str) -> PlotOptions {
    serde_json::from_str(&format!("{{{json}}}").replace('\'', "\"")).unwrap()
}

fn plot((figures, samples): &(SweepFigures, RunsByCell), json: &str) -> Plot {
    render_chosen(figures, samples, &options(json)).unwrap()
}

fn has_text(plot: &Plot, text: &str) -> bool {
    texts(&plot.sheet).iter().any(|drawn| drawn.text == text)
}

const LOSS: (&str, &str) = ("fault[0].loss", "loss = 0.01|loss = 0.1|loss = 0.4");
const W: (&str, &str) = ("replication.w", "w = 1|w = 2");
const LONG: (&str, &str) = (
    "the way in which the clients of this experiment read what others wrote",
    "reads that wait for a single replica and return whatever it holds at that time|short|\
     a_name_without_any_blank_that_is_wider_than_a_whole_column_of_a_paper_could_be",
);

#[test]
fn an_axis_of_numbers_gives_curves_whose_caption_says_what_the_bands_are() {
    let (figures, samples) = sweep(&[LOSS, W]);
    let plots = render_report(&figures, &samples, &[]);
    let names: Vec<_> = plots.iter().map(|plot| plot.name.as_str()).collect();
    assert_eq!(names, ["cells", "t-staleness", "read-latency"]);
    assert_eq!(render_sweep(&figures), plots[..1]);
    for text in ["loss (%, log scale)", "40", "W = 2"] {
        assert!(has_text(&plots[0], text), "{text} is missing");
    }
    assert_eq!(
        plots[0].caption(),
        "Stale reads and read latency p99 against loss, by W. Bands: 95% intervals over 3 seeds."
    );
    assert_eq!(
        plots[1].caption(),
        "The cumulative distribution of t-staleness, by loss and W. Each curve pools 1,200 stale reads from 3 seeds. \
         No stale reads were recorded in “cell 0”."
    );
}

/// If this fails, a figure in a paper has texts that are too small, cut off, or on top of each other.
#[test]
fn every_kind_of_plot_is_legible_at_every_width() {
    let many = ("replication.n", "1|2|3|4|5|6|7|8|9|10|11|12");
    for axes in [
        &[LOSS, W][..],
        &[LOSS, W, LONG],
        &[LOSS, many],
        &[LONG, W],
        &[],
    ] {
        let sweep = sweep(axes);
        let last = axes.last().map_or("stale", |(name, _)| name);
        for kind in [
            format!("'title': '{}'", LONG.1),
            "'y': 'stale', 'y_scale': 'log'".to_owned(),
            format!(
                "'x': '{last}', 'y': 'latency_get_ok_p99_ms', 'y_label': '{}'",
                LONG.0
            ),
            "'x': 'bytes_per_operation', 'y': 'stale'".to_owned(),
            "'distribution': 'read-latency'".to_owned(),
            "'distribution': 'read-latency', 'tail': true".to_owned(),
            "'x': 'served_load'".to_owned(),
        ] {
            for width in ["55mm", "column", "page"] {
                let sheet = plot(&sweep, &format!("{kind}, 'width': '{width}'")).sheet;
                let case = format!("{axes:?} {kind} {width}");
                let wide = f64::from(sheet.size.0);
                let mm = wide * sheet.scale * 25.4 / 72.0;
                assert!(
                    (mm - width.parse::<PaperWidth>().unwrap().mm).abs() < 1e-6,
                    "{case}"
                );
                assert_legible(&sheet, &case);
            }
        }
    }
}

#[test]
fn series_differ_without_colour() {
    let marker = |series| {
        let mut sheet = Drawing::new(WIDTH);
        Style::chosen(series, true).marker(&mut sheet, (9.0, 9.0));
        let shapes = sheet.marks.iter().map(|mark| match mark {
            Shape::Area { points, .. } => points.clone(),
            _ => Vec::new(),
        });
        format!("{:?}", shapes.collect::<Vec<_>>())
    };
    let markers: std::collections::BTreeSet<_> = (0..MAX_SERIES).map(marker).collect();
    assert_eq!(markers.len(), MAX_SERIES);
    let grey = plot(&sweep(&[LOSS, W]), "'grey': true");
    let svg = grey.svg();
    for colour in svg.split("=\"#").skip(1) {
        assert!(
            colour[..2] == colour[2..4] && colour[..2] == colour[4..6],
            "{colour}"
        );
    }
    // The legend and two panels each have one dashed line.
    assert_eq!(svg.matches("<polyline stroke-dasharray").count(), 3);
    assert!(grey.png().starts_with(b"\x89PNG") && grey.pdf().starts_with(b"%PDF"));
}

#[test]
fn open_intervals_missing_values_and_unequal_seeds_are_told() {
    let mut sweep = sweep(&[LOSS, W]);
    let stale = sweep.0.figures[0]
        .iter()
        .position(|estimate| estimate.metric == "stale");
    let stale = stale.unwrap();
    sweep.0.figures[1][stale].high = Some(f64::INFINITY);
    sweep.0.figures[1][stale].seeds = 40;
    sweep.0.figures[2][stale].value = None;
    let plot = plot(&sweep, "'y': 'stale', 'y_scale': 'linear'");
    assert_eq!(
        plot.caption(),
        "Stale reads against loss, by W. Bands and bars: 95% intervals over 3 to 40 seeds. \
         Short arrows: too few observations to bound the interval. No value for stale reads in “cell 2”."
    );
    let rows: Vec<_> = plot.csv().unwrap().lines().collect();
    let head =
        "cell,fault[0].loss,replication.w,x,metric,value,low,high,seeds,count,doubt,at_least";
    assert_eq!((rows[0], rows.len()), (head, 7));
    assert!(
        rows[2].starts_with("cell 1,loss = 0.01,w = 2,0.01,stale,0.000"),
        "{}",
        rows[2]
    );
    assert!(rows[2].ends_with(",inf,40,30000,,"), "{}", rows[2]);

    let error = render_chosen(&sweep.0, &sweep.1, &options("'y': ['stale', 'siblings']"));
    let reason = "is \"siblings\", but no cell has a value for it";
    assert_eq!(error.unwrap_err().reason, reason);
}

#[test]
fn a_trade_off_labels_each_point_with_its_case() {
    let periods = ("repair[1].period", "period = 50ms|period = 1s|period = 5s");
    let plot = plot(
        &sweep(&[periods]),
        "'x': 'bytes_per_operation', 'y': 'stale'",
    );
    for text in ["50 ms", "1 s", "5 s"] {
        assert!(has_text(&plot, text), "{text} is missing");
    }
    let caption = "Stale reads against bytes per operation, by period. Bars: 95% intervals over 3 seeds. Labels: period.";
    assert_eq!(plot.caption(), caption);
}

#[test]
fn three_axes_of_categories_open_with_an_overview_that_fits_a_screen() {
    let keys = ("keys", "spread|clustered");
    let trouble = ("trouble", "no fault|more latency|crashes|dropped messages");
    let (mut figures, samples) = sweep(&[keys, trouble, ("repair", "full|no hints|none")]);
    let six = "stale latency_get_ok_p99_ms t_staleness_p99_ms clock_distance_l1_mean siblings availability";
    figures.facts.report = six.split(' ').map(str::to_owned).collect();
    let plots = render_report(&figures, &samples, &[]);
    assert_eq!([&plots[0].name, &plots[1].name], ["overview", "cells"]);
    assert!(plots[0].caption().contains("Only the cells with “full”."));
    let mut bare = options("'name': 'overview', 'only': 'full', 'note': ''");
    bare.y.clone_from(&figures.facts.report);
    let height = render_report(&figures, &samples, &[bare])[0].sheet.size.1;
    assert!(height <= 400, "it is {height} pixels high");
}

#[test]
fn the_plots_of_a_plan_come_first_and_are_not_repeated() {
    let (mut figures, samples) = sweep(&[LOSS, W]);
    figures.facts.report = vec!["stale".to_owned()];
    let planned = [
        options("'name': 'mine', 'x': 'loss', 'y': 'stale', 'width': 'column'"),
        options("'name': 'empty', 'y': 'siblings'"),
        options("'name': 'slow', 'distribution': 'read-latency'"),
    ];
    let plots = render_report(&figures, &samples, &planned);
    let names: Vec<_> = plots.iter().map(|plot| plot.name.as_str()).collect();
    assert_eq!(names, ["mine", "empty", "slow", "t-staleness"]);
    let widths = (
        plots[0].sheet.size.0,
        plots[0].paper.as_ref().unwrap().size.0,
    );
    assert_eq!(widths, (800, 401));
    assert!(
        plots[1]
            .caption()
            .ends_with("No value for reads with siblings in any cell.")
    );
}

/// If this fails, a tail plot claims a percentile that rests on a handful of observations, or lacks one that it could show.
#[test]
fn a_tail_has_only_the_nines_that_its_observations_support() {
    let (figures, _) = sweep(&[]);
    let tail = |times: Vec<u64>| {
        let run = RunSummary::made(&[], &[("latency_get_ok", &times)]);
        render_chosen(
            &figures,
            &vec![[(1, run)].into()],
            &options("'distribution': 'read-latency', 'tail': true"),
        )
    };
    for (count, highest, beyond) in [
        (20, "50%", "90%"),
        (999, "90%", "99%"),
        (1_000, "99%", "99.9%"),
        (10_000, "99.9%", "99.99%"),
    ] {
        for times in [(1..=count).collect(), vec![0; count as usize]] {
            let plot = tail(times).unwrap();
            assert!(
                has_text(&plot, highest) && !has_text(&plot, beyond),
                "{count}"
            );
        }
    }
    let error = tail(vec![1; 19]).unwrap_err();
    assert!(error.reason.contains("a tail needs 20"), "{error:?}");
}

/// If this fails, a result without the data gives an empty plot, or one of only some seeds.
#[test]
fn a_timing_needs_its_histogram_in_every_run_that_reported_it() {
    let (figures, _) = sweep(&[]);
    let mean = [("timing.commit_mean_ms", 2.0)];
    let whole = RunSummary::made(&mean, &[("timing.commit", &[1, 3])]);
    let draw = |second: RunSummary, name: &str| {
        let samples = vec![[(1, whole.clone()), (2, second)].into()];
        render_chosen(
            &figures,
            &samples,
            &options(&format!("'distribution': '{name}'")),
        )
    };
    let plot = draw(RunSummary::default(), "timing.commit").unwrap();
    assert!(has_text(&plot, "commit (ms)"));
    let error = draw(RunSummary::made(&mean, &[]), "timing.commit").unwrap_err();
    assert!(error.reason.contains("run the plan again"), "{error:?}");
    let error = draw(whole.clone(), "timing.commit_p99_ms").unwrap_err();
    assert!(error.reason.ends_with("one of: timing.commit"), "{error:?}");
}

/// If this fails, a sweep over closed-loop clients lacks its main plot, or its lines follow another axis or order.
#[test]
fn closed_loop_clients_give_latency_against_throughput() {
    let clients = ("client.count", "count = 1|count = 64|count = 8");
    let (figures, mut samples) = sweep(&[("replication.n", "2|3|4|5"), clients]);
    assert_eq!(render_report(&figures, &samples, &[])[0].name, "cells");
    for run in samples.iter_mut().flat_map(|cell| cell.values_mut()) {
        run.is_closed_loop = true;
    }
    let plot = render_report(&figures, &samples, &[]).remove(0);
    assert_eq!(plot.name, "throughput");
    for text in [
        "throughput (operations/s)",
        "read latency mean (ms)",
        "N = 5",
    ] {
        assert!(has_text(&plot, text), "{text} is missing");
    }

    // The made-up throughput is highest with 8 clients, so every line bends back.
    let bends_back = |mark: &&Shape| match mark {
        Shape::Line { points, .. } => {
            matches!(points[..], [(one, _), (eight, _), (most, _)] if one < most && most < eight)
        }
        _ => false,
    };
    assert_eq!(plot.sheet.marks.iter().filter(bends_back).count(), 4);

    let planned = [options(
        "'name': 'mine', 'x': 'served_load', 'y': 'latency_get_ok_p99_ms'",
    )];
    let plots = render_report(&figures, &samples, &planned);
    assert!(plots.iter().all(|plot| plot.name != "throughput"));
}

/// If this fails, stores with different options cannot be compared as curves.
#[test]
fn cases_whose_names_agree_up_to_a_comma_are_one_series_of_a_trade_off() {
    let (figures, samples) = sweep(&[("store", "mine, 20ms|Dynamo|mine, 1s")]);
    let options = options("'x': 'bytes_per_operation', 'y': ['stale']");
    let view = view::PlotView::new(&figures, &samples, &options).unwrap();
    assert_eq!(view.series, ["mine", "Dynamo"]);
    assert_eq!(view.places, ["20ms", "", "1s"]);
    assert_eq!(
        Vec::from_iter(view.cells.iter().map(|cell| cell.series)),
        [0, 1, 0]
    );
}

/// If this fails, the plot of choices cuts a text off, puts one on another, or cuts an interval off without an arrow.
#[test]
fn choices_are_legible_and_their_cut_intervals_have_arrows() {
    let many = Vec::from_iter((0..20).map(|number| format!("level {number}"))).join("|");
    for axes in [
        &[("choice", LONG.1), LONG][..],
        &[("choice", &many), W],
        &[("choice", "one|all")],
    ] {
        let (mut figures, samples) = sweep(axes);
        figures.facts.report = ["stale", "latency_get_ok_p99_ms"].map(str::to_owned).into();
        let stale = figures.figures[1]
            .iter_mut()
            .find(|estimate| estimate.metric == "stale");
        stale.unwrap().high = Some(1e3);
        let plot = render_report(&figures, &samples, &[]).remove(0);
        assert_eq!(plot.name, "choices");
        assert_legible(&plot.sheet, &format!("{axes:?}"));
        assert!(
            plot.caption().contains("Arrows at the edge"),
            "{}",
            plot.caption()
        );
    }
}
