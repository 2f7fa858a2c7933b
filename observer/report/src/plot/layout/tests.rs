//! Tests of the laws of the layout, on made-up charts. The tests of each kind of plot call [`assert_legible`] too.

use super::{Layout, lay_out};
use crate::plot::chart::{Axis, Block, Chart, DataPoint, Form, Series};
use crate::plot::colour::FAULT;
use crate::plot::scale::{Datum, Scale};
use crate::plot::sheet::{Drawing, Point, Shape, TextAnchor};
use crate::plot::style::Style;
use tidemark_metrics::sweep::doubt::Bias;
use tidemark_metrics::sweep::over_time::NamedSpan;

/// A text of a drawing, with the edges of its letters.
pub(in crate::plot) struct DrawnText<'a> {
    pub(in crate::plot) text: &'a str,
    left: f64,
    top: f64,
    right: f64,
    bottom: f64,
}

impl DrawnText<'_> {
    fn distance(&self, (x, y): Point) -> f64 {
        (x.clamp(self.left, self.right) - x).hypot(y.clamp(self.top, self.bottom) - y)
    }
}

pub(in crate::plot) fn texts(sheet: &Drawing) -> Vec<DrawnText<'_>> {
    let mut texts = Vec::new();
    for mark in &sheet.marks {
        if let Shape::Text {
            at: (x, y),
            text,
            anchor,
            look,
        } = mark
        {
            let long = look.width(text);
            let thick = look.em();
            let (left, width, height) = match anchor {
                TextAnchor::Start => (*x, long, thick),
                TextAnchor::Middle => (x - long / 2.0, long, thick),
                TextAnchor::End => (x - long, long, thick),
                TextAnchor::Upright => (x - thick / 2.0, thick, long),
            };
            assert!(
                look.em() * sheet.scale >= 7.0,
                "{text} is smaller than 7 pt"
            );
            texts.push(DrawnText {
                text,
                left,
                top: y - height / 2.0,
                right: left + width,
                bottom: y + height / 2.0,
            });
        }
    }
    texts
}

/// Panics if a text leaves the sheet, or covers another. `case` names the plot.
pub(in crate::plot) fn assert_legible(sheet: &Drawing, case: &str) {
    let texts = texts(sheet);
    for (index, one) in texts.iter().enumerate() {
        let is_inside = one.left >= 0.0
            && one.top >= 0.0
            && one.right <= f64::from(sheet.size.0)
            && one.bottom <= f64::from(sheet.size.1);
        assert!(is_inside, "{:?} is cut off: {case}", one.text);
        for other in &texts[..index] {
            let is_apart = one.left >= other.right
                || one.right <= other.left
                || one.top >= other.bottom
                || one.bottom <= other.top;
            assert!(is_apart, "{:?} covers {:?}: {case}", one.text, other.text);
        }
    }
}

/// A panel whose axes both run from 0 to 10.
fn block(form: Form, points: impl IntoIterator<Item = DataPoint>) -> Block {
    let axis = |title| Axis::new(title, "", Scale::linear(0.0, 10.0));
    Block::new(
        axis("x"),
        axis("y"),
        vec![Series::new(Style::of(0), form, points)],
    )
}

fn drawn(block: Block, width: u32) -> Layout {
    lay_out(&Chart::new("", vec![block]), Drawing::new(width))
}

fn lines(sheet: &Drawing) -> impl Iterator<Item = &[Point]> {
    sheet.marks.iter().filter_map(|mark| match mark {
        Shape::Line { points, .. } => Some(points.as_slice()),
        _ => None,
    })
}

/// The centres of the round markers.
fn markers(sheet: &Drawing) -> Vec<Point> {
    let dots = sheet.marks.iter().filter_map(|mark| match mark {
        Shape::Dot { at, .. } => Some(*at),
        _ => None,
    });
    dots.collect()
}

fn fault(name: &str, from_s: f64, until_s: f64) -> NamedSpan {
    NamedSpan {
        name: name.to_owned(),
        from_s,
        until_s,
        is_fault: true,
    }
}

/// If this fails, an interval seems to end where only its axis does, or has an arrow although it ends on the axis.
#[test]
fn an_interval_has_an_arrow_wherever_it_is_cut_off() {
    // The number of arrows that point to lower values, and to higher ones.
    let arrows = |block: Block, rising: Point| {
        let Layout { sheet, caption } = drawn(block, 800);
        let mut found = [0, 0];
        for line in lines(&sheet) {
            if let [barb, tip, _] = line {
                let ahead = (tip.0 - barb.0) * rising.0 + (tip.1 - barb.1) * rising.1;
                found[usize::from(ahead > 0.0)] += 1;
            }
        }
        assert_eq!(caption.contains("Arrows at the edge"), found != [0, 0]);
        found
    };
    let up = (0.0, -1.0);
    let right = (1.0, 0.0);
    for form in [Form::Points, Form::Path, Form::Curve, Form::Trend] {
        for (cut, expected) in [
            ((4.0, 6.0), [0, 0]),
            ((4.0, 50.0), [0, 1]),
            ((-50.0, 6.0), [1, 0]),
            ((-50.0, 50.0), [1, 1]),
        ] {
            // One point among many has this interval. On a trend, that point has no marker.
            let points = (0..40).map(|index| {
                let interval = Some(if index == 3 { cut } else { (4.0, 6.0) });
                DataPoint::new(
                    f64::from(index) / 4.0,
                    Datum {
                        interval,
                        ..5.0.into()
                    },
                )
            });
            let upright = block(form, points);
            assert_eq!(arrows(upright.clone(), up), expected, "{form:?} {cut:?}");
            if matches!(form, Form::Points | Form::Path) {
                let mut lying = upright.transposed();
                assert_eq!(arrows(lying.clone(), right), expected, "{form:?} {cut:?}");
                lying.y = Axis::of_categories("", vec!["row".to_owned(); 11]);
                assert_eq!(arrows(lying, right), expected, "rows: {form:?} {cut:?}");
            }
        }
    }

    // The break in a logarithmic axis cuts an interval off too.
    let y = Datum {
        interval: Some((1e-6, 6.0)),
        ..5.0.into()
    };
    let mut broken = block(Form::Points, [DataPoint::new(5.0, y)]);
    broken.y.scale = Scale::log(&[0.0, 1.0, 10.0]).unwrap();
    assert_eq!(arrows(broken, up), [1, 0]);
}

/// If this fails, labels cover each other or a point, leave the picture, or vanish without a word.
#[test]
fn crowded_labels_stay_apart_or_are_counted() {
    // The points crowd into the upper right corner.
    for (count, spread) in [(5, 10.0), (12, 1.0), (40, 10.0), (40, 0.1)] {
        for width in [260, 440, 800] {
            let points = (0..count).map(|index| {
                let [x, y] = [7, 11].map(|stride| {
                    10.0 - spread * f64::from(index * stride % count) / f64::from(count)
                });
                DataPoint::new(x, y)
                    .labelled(format!("#{index} {}", "word ".repeat(index as usize % 5)))
            });
            let Layout { sheet, caption } = drawn(block(Form::Path, points), width);
            let case = format!("{count} points within {spread}, {width} wide");
            assert_legible(&sheet, &case);
            let labels = Vec::from_iter(
                texts(&sheet)
                    .into_iter()
                    .filter(|text| text.text.contains('#')),
            );
            for marker in markers(&sheet) {
                assert!(
                    labels.iter().all(|label| label.distance(marker) > 3.0),
                    "{case}"
                );
            }
            let named = labels.iter().map(|label| label.text.matches('#').count());
            match count as usize - named.sum::<usize>() {
                0 => assert_eq!(caption, "", "{case}"),
                missing => assert!(
                    caption.contains(&format!("label of {missing} point")),
                    "{case}"
                ),
            }
        }
    }
}

/// If this fails, a reader takes the wrong value for a lower bound.
#[test]
fn a_sign_is_nearest_to_its_own_point_or_joined_to_it() {
    let doubtful = Datum {
        bias: Some(Bias::TooLow),
        ..5.0.into()
    };
    let around = |distance: f64| {
        (0..12).map(move |step| {
            let angle = std::f64::consts::TAU * f64::from(step) / 12.0;
            DataPoint::new(
                5.0 + distance * angle.cos(),
                5.0 + 2.5 * distance * angle.sin(),
            )
        })
    };
    for distance in [0.05, 0.1, 0.2, 0.3, 0.4] {
        let singly = around(distance).map(|neighbour| vec![neighbour]);
        for neighbours in singly.chain([around(distance).collect()]) {
            let points = [DataPoint::new(5.0, doubtful)]
                .into_iter()
                .chain(neighbours);
            let sheet = drawn(block(Form::Points, points), 800).sheet;
            let sign = texts(&sheet)
                .into_iter()
                .find(|text| text.text == "≥")
                .unwrap();
            let markers = markers(&sheet);
            let is_nearest = markers[1..]
                .iter()
                .all(|other| sign.distance(*other) > sign.distance(markers[0]) + 2.0);
            let is_joined =
                lines(&sheet).any(|line| line[0] == markers[0] && sign.distance(line[1]) < 3.0);
            assert!(is_nearest || is_joined, "{markers:?}");
        }
    }
}

/// If this fails, a calm time looks like a fault, a fault like a calm time, or overlapping faults like a worse one.
#[test]
fn exactly_the_times_of_faults_are_shaded_once() {
    let spans = vec![
        fault("cut", 1.0, 2.0),
        fault("cut", 4.0, 5.0),
        fault("cut", 7.0, 8.0),
        fault("crash", 4.2, 6.0),
        fault("late", 9.0, 1e10),
        fault("never", 20.0, 30.0),
    ];
    // The markers show where each time is on the sheet.
    let times = Vec::from_iter((0..10).map(|second| f64::from(second) + 0.5));
    let points = times.iter().map(|time| DataPoint::new(*time, 5.0));
    let sheet = drawn(block(Form::Points, points).shaded(spans), 800).sheet;
    let shades = markers(&sheet).into_iter().map(|(x, _)| {
        let covers = |mark: &&Shape| matches!(mark, Shape::Bar { corners: [from, to], colour: FAULT, .. } if from.0 < x && x < to.0);
        sheet.marks.iter().filter(covers).count()
    });
    assert_eq!(Vec::from_iter(shades), [0, 1, 0, 0, 1, 1, 0, 1, 0, 1]);
    let texts = texts(&sheet);
    let named = |name| texts.iter().filter(|text| text.text == name).count();
    assert_eq!(["cut", "crash", "late", "never"].map(named), [1, 1, 1, 0]);
}

/// If this fails, a shade has no name and nothing says so, or the names cannot be read.
#[test]
fn every_fault_is_named_or_counted() {
    let spans = (0..5).map(|index| {
        fault(
            &format!("#{index}{}", " long".repeat(40 * index)),
            8.0,
            10.0,
        )
    });
    let Layout { sheet, caption } = drawn(block(Form::Points, []).shaded(spans.collect()), 440);
    assert_legible(&sheet, "five faults at once");
    assert_eq!(
        texts(&sheet)
            .iter()
            .filter(|text| text.text.starts_with('#'))
            .count(),
        3
    );
    assert_eq!(caption, "There is no room for the name of 2 shaded spans.");
}
