//! The plot of a ring layout: each node's share of the keys, above the share that moves when nodes join or leave.

use super::chart::{Axis, Block, Chart, DataPoint, Form, Series, coordinates};
use super::scale::Scale;
use super::style::{DASHED, Style};
use tidemark_metrics::ring::{KeyMovement, NodeShares, OwnershipShares, RingFigures};
use tidemark_stats::words::{count, percent};

/// `None` without nodes.
pub(super) fn chart(figures: &RingFigures) -> Option<Chart> {
    let RingFigures {
        plan,
        kind,
        nodes,
        changes,
        replicas,
        seed,
        ..
    } = figures;
    if nodes.is_empty() {
        return None;
    }
    let mut blocks = vec![shares(nodes)];
    blocks.extend((!changes.is_empty()).then(|| movements(changes)));
    let keys = count(figures.keys as u64);
    Some(Chart {
        remarks: vec![format!(
            "{} nodes, N = {replicas}; {keys} keys, seed {seed}.",
            nodes.len()
        )],
        ..Chart::new(
            &format!("{plan}: share of keys per node, partitioner {kind}"),
            blocks,
        )
    })
}

/// A group of bars for each node, and a dashed line at the even share.
fn shares(nodes: &[NodeShares]) -> Block {
    let count = nodes.len() as f64;
    // Many nodes have room neither for their names nor for several bars. They are numbered from 1.
    let (x, first, shown) = if nodes.len() > MAX_GROUPS {
        (Scale::linear(0.5, count + 0.5), 1.0, &SHARES[..1])
    } else {
        let names = nodes.iter().map(|node| node.node.to_string());
        (Scale::of_categories(names.collect()), 0.0, SHARES)
    };
    let bars = shown.iter().enumerate().map(|(index, (name, share))| {
        let places = nodes.iter().enumerate();
        let points = places
            .map(|(place, node)| DataPoint::new(first + place as f64, 100.0 * share(&node.shares)));
        Series::new(Style::of(index), Form::Bars, points).named(name)
    });
    let even = [-0.5, count - 0.5].map(|x| DataPoint::new(first + x, 100.0 / count));
    let even = Series::new(Style::chosen(0, true).with_dashes(DASHED), Form::Line, even)
        .named("even share");
    let series = Vec::from_iter(bars.chain([even]));
    let y = Scale::from_zero(&coordinates(&series, |point| point.y), 0.0);
    Block::new(
        Axis::new("node", "", x),
        Axis::new("share per node", "%", y),
        series,
    )
}

/// A row for each membership change, with the share of keys that moved and the ideal share.
fn movements(changes: &[KeyMovement]) -> Block {
    let bars = |style, name, share: fn(&KeyMovement) -> f64| {
        let rows = changes.iter().enumerate();
        let points = rows.map(|(row, change)| DataPoint::new(100.0 * share(change), row as f64));
        Series::new(style, Form::Bars, points).named(name)
    };
    let series = vec![
        bars(Style::of(SHARES.len()), "moved", |change| change.moved),
        bars(Style::chosen(2, true), "ideal", |change| change.ideal),
    ];
    let x = Scale::from_zero(&coordinates(&series, |point| point.x), 0.0);
    let names = changes.iter().map(|change| {
        let [moved, ideal] = [change.moved, change.ideal].map(percent);
        format!("{}: {moved} (ideal {ideal})", change.change)
    });
    Block::new(
        Axis::new("keys moved", "%", x),
        Axis::of_categories("", names.collect()),
        series,
    )
}

/// The name of a series of bars, and the function that selects its share.
type ShareSelector = (&'static str, fn(&OwnershipShares) -> f64);

const SHARES: &[ShareSelector] = &[
    ("first replicas", |shares| shares.first),
    ("all replicas", |shares| shares.copies),
    ("requests", |shares| shares.load),
];
/// With more nodes than this, only the first series of bars is drawn.
const MAX_GROUPS: usize = 24;
