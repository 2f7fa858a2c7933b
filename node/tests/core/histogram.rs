//! The data type `histogram`. Its percentiles are compared with those of a sorted list.

use crate::log::net::{Net, n};
use bytes::Bytes;
use serde_json::json;
use tidemark_core::id::{Actor, NodeId};
use tidemark_core::time::Timestamp;
use tidemark_core::wire::StoredVersion;
use tidemark_replica::datatype::{self, UpdateEffect, UpdateWrite};
use tidemark_replica::random::{below, stream};
use tidemark_replica::request::{Refusal, Reply, Update};

/// If this fails, a partition loses or doubles numbers, or a percentile is further from the exact one than the manual says.
#[test]
fn both_sides_of_a_partition_end_with_the_percentiles_of_all_numbers() {
    let mut net = Net::new(3, json!({ "kind": "strict", "r": 1, "w": 1 }));
    let mut rng = stream(1, "histogram", n(1));
    let mut all = Vec::new();
    for round in 0..60 {
        if round == 10 {
            net.cut_off(&[3]);
        }
        // Each node has its own range, so that no side of the partition has the right percentiles alone.
        let node = 1 + round % 3;
        let scale = [-1e-3, 1.0, 1e6][usize::from(node) - 1];
        let numbers = [(); 100].map(|()| scale * 1.0001_f64.powi(below(&mut rng, 100_000) as i32));
        send(&mut net, n(node), command("record", &numbers));
        all.extend(numbers);
    }
    assert!(largest_error(&mut net, n(3), &mut all) > 1.0);

    // This cluster has no repair, so each side passes its state on with a write.
    net.heal();
    for node in [1, 2, 3] {
        all.push(0.0);
        send(&mut net, n(node), command("record", &[0.0]));
    }
    net.run(10);
    for node in [1, 2, 3] {
        assert_eq!(net.cluster.held(n(node), KEY), net.cluster.held(n(1), KEY));
        let error = largest_error(&mut net, n(node), &mut all);
        println!("the largest error at n{node} is {error}");
        assert!(error < 0.01, "{error}");
    }
}

/// If this fails, the bound on the error does not hold at the edge of a bucket, or at an end of the range.
#[test]
fn the_error_is_below_one_percent_at_every_magnitude() {
    for power in -66..66 {
        for factor in [1.0, 1.007_812, 1.007_813, 1.992_187, 1.992_188, -1.007_813] {
            let number = factor * 2.0_f64.powi(power);
            let median = percentiles(&[recorded(&[-1e20, number, 1e20], 0)], &[50.0])[0];
            assert!((median / number - 1.0).abs() < 0.0084, "{number}: {median}");
        }
    }
}

/// If this fails, a rank is off by one.
#[test]
fn small_integers_have_exact_percentiles() {
    let numbers = Vec::from_iter((1..=100).map(f64::from));
    assert_eq!(percentiles(&[recorded(&numbers, 0)], &numbers), numbers);
    assert_eq!(percentiles(&[], &[50.0]), [0.0; 0]);
}

/// If this fails, a replica that has missed a delete hides the numbers that were recorded after it.
#[test]
fn numbers_after_a_delete_survive_a_merge_with_the_deleted_state() {
    let before = recorded(&[5.0, 5.0], 1);
    let after = recorded(&[5.0], 2);
    let effect = apply(&[before, after], &command("record", &[5.0]), 3).unwrap();
    assert_eq!(effect.outcome.values, ["4"]);
}

/// If this fails, a command is accepted although its result would be wrong.
#[test]
fn numbers_out_of_range_are_refused() {
    for (name, numbers, reason) in [
        ("record", &[1.0, f64::NAN][..], "NaN cannot be recorded"),
        ("record", &[f64::INFINITY], "inf cannot be recorded"),
        ("record", &[-1e-21], "-1e-21 cannot be recorded"),
        ("record", &[], "argument 1 is missing"),
        ("percentiles", &[100.5], "choose 0 to 100"),
    ] {
        let refusal = apply(&[], &command(name, numbers), 0).unwrap_err();
        assert!(refusal.message.contains(reason), "{refusal:?}");
    }
}

/// The largest relative error among the percentiles 0.1, 0.2, …, 100 that a node returns.
fn largest_error(net: &mut Net, node: NodeId, numbers: &mut [f64]) -> f64 {
    numbers.sort_by(f64::total_cmp);
    let percents = Vec::from_iter((1..=1_000).map(|tenths| f64::from(tenths) / 10.0));
    let estimates = send(net, node, command("percentiles", &percents));
    assert_eq!(estimates.len(), percents.len());
    let errors = (1_usize..).zip(estimates).map(|(tenths, estimate)| {
        let exact = numbers[(numbers.len() * tenths).div_ceil(1_000) - 1];
        (estimate - exact).abs() / exact.abs().max(f64::MIN_POSITIVE)
    });
    errors.fold(0.0, f64::max)
}

fn command(name: &str, numbers: &[f64]) -> Update {
    Update::Command {
        name: format!("histogram.{name}"),
        arguments: numbers
            .iter()
            .map(|number| number.to_string().into())
            .collect(),
    }
}

fn send(net: &mut Net, node: NodeId, update: Update) -> Vec<f64> {
    let request = net.update(KEY, update);
    match net.call(node, request) {
        Reply::Updated(updated) => parse(&updated.outcome.values),
        other => panic!("the command returned {other:?}"),
    }
}

fn apply(
    siblings: &[StoredVersion],
    update: &Update,
    wall_clock: u64,
) -> Result<UpdateEffect, Refusal> {
    datatype::apply(
        update,
        &siblings.to_vec(),
        Actor::new(n(1), 1, 0),
        Timestamp(wall_clock),
    )
}

/// A new histogram with these numbers.
fn recorded(numbers: &[f64], wall_clock: u64) -> StoredVersion {
    let effect =
        apply(&[], &command("record", numbers), wall_clock).expect("the numbers are valid");
    let UpdateWrite::Value(state) = effect.write else {
        panic!("nothing was recorded");
    };
    StoredVersion {
        value: Some(state),
        ..StoredVersion::default()
    }
}

fn percentiles(siblings: &[StoredVersion], percents: &[f64]) -> Vec<f64> {
    let effect =
        apply(siblings, &command("percentiles", percents), 0).expect("the percentiles are valid");
    parse(&effect.outcome.values)
}

fn parse(reply: &[Bytes]) -> Vec<f64> {
    let numbers = reply.iter().map(|word| {
        String::from_utf8_lossy(word)
            .parse()
            .expect("it is a number")
    });
    numbers.collect()
}

const KEY: &str = "latency";
