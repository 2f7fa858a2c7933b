//! Figures over the time of the runs, with faults and named spans shaded.

use super::curves::{ASPECT, curves};
use super::facets::{Facets, Panel, PlotAxis, figures};
use super::page::{FAINT, LINE, Page};
use super::scale::{Scale, is_log};
use super::view::Datum;
use super::words;
use crate::plot::sheet::{FAULT, MUTED, TextAnchor};
use tidemark_sweep::over_time::TimePoint;

pub(super) fn draw(page: &mut Page<'_>) {
    let view = page.view;
    let middle = |it: &TimePoint| f64::midpoint(it.from_s, it.until_s);
    let all = || {
        view.cells
            .iter()
            .flat_map(|it| it.over_time.iter().flatten())
    };
    let log = Scale::log(&Vec::from_iter(all().map(middle)))
        .filter(|_| is_log(view.options.x_scale, false));
    let first = all().map(|it| it.from_s).reduce(f64::min).unwrap_or(0.0);
    let scale =
        log.unwrap_or_else(|| Scale::linear(first, all().map(|it| it.until_s).fold(0.0, f64::max)));
    let label = view
        .options
        .x_label
        .clone()
        .unwrap_or_else(|| words::label("time", "s", &scale));
    Facets::new(page, &PlotAxis { scale, label }, &figures(view), ASPECT).draw(
        page,
        |page, panel| {
            shade(page, panel);
            let line = |series| {
                let points = view
                    .line(panel.number, series)
                    .into_iter()
                    .flat_map(|it| &it.over_time[panel.figure]);
                points
                    .map(|it| Some((middle(it), Datum::of(&it.estimate, &view.y[panel.figure])?)))
                    .collect()
            };
            curves(
                page,
                panel,
                &Vec::from_iter((0..view.series.len()).map(line)),
                MARKERS,
            );
        },
    );
    if view.options.grey {
        page.sheet.remove_colours();
    }
}

/// Shades each moment once, however many cells have a fault then. Named phases may overlap, so they also have edges.
fn shade(page: &mut Page<'_>, panel: &Panel<'_>) {
    let cells = page.view.cells.iter().filter(|it| it.panel == panel.number);
    let mut spans = Vec::from_iter(cells.flat_map(|it| &it.spans));
    spans.sort_by(|one, other| {
        other
            .is_fault
            .cmp(&one.is_fault)
            .then(one.from_s.total_cmp(&other.from_s))
    });
    spans.dedup();
    let ((left, top), (right, bottom)) = (panel.corner, panel.at((1.0, 0.0)));
    let (mut shaded, mut names, mut rows) =
        ([left; 2], Vec::new(), <[Vec<(f64, f64)>; 3]>::default());
    for span in spans {
        let [from, until] = [span.from_s, span.until_s].map(|at| panel.point(at, 0.0).0);
        let (until, shaded) = (
            until.max(from + 1.0),
            &mut shaded[usize::from(span.is_fault)],
        );
        if until > *shaded {
            let (colour, opacity) = if span.is_fault {
                (FAULT, 0.18)
            } else {
                (MUTED, 0.07)
            };
            page.sheet
                .bar((from.max(*shaded), top), (until, bottom), colour, opacity);
            *shaded = until;
        }
        for edge in [from, until].into_iter().filter(|_| !span.is_fault) {
            page.sheet.line(&[(edge, top), (edge, bottom)], MUTED, 0.5);
        }
        let room = page.sheet.room(&span.name, FAINT);
        let start = if span.is_fault {
            f64::midpoint(from, until) - room / 2.0
        } else {
            from + 2.0
        };
        let start = start.max(left).min(right - room);
        // Names stand above the panel, as far as they fit. That of a phase may move into it.
        let usable = &mut rows[..if span.is_fault { 1 } else { 3 }];
        let is_free = |row: &Vec<(f64, f64)>| {
            row.iter()
                .all(|it| it.1 <= start || start + room + 6.0 <= it.0)
        };
        if let Some(row) = usable
            .iter()
            .position(is_free)
            .filter(|_| !names.contains(&&span.name))
        {
            page.sheet.text(
                (start, top + LINE * (row as f64 - 0.5)),
                &span.name,
                TextAnchor::Start,
                FAINT,
            );
            usable[row].push((start, start + room + 6.0));
            names.push(&span.name);
        }
    }
}

/// More would hide the line.
const MARKERS: usize = 5;
