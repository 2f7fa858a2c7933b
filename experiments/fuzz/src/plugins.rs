//! Draws plans with the strategies that a program has registered.

use super::faults::FaultContext;
use super::levels::{SITES, lag, wander};
use super::options::OptionBias;
use super::plan_schema::forms;
use super::random::{RandomChoices, span};
use serde_json::{Value, json};
use std::time::Duration;
use tidemark_replica::plugin::registered;
use xxhash_rust::xxh3::xxh3_64;

pub(super) fn exist() -> bool {
    !registered().is_empty()
}

/// What tells this build of a program with strategies of its own from other builds of the same commit; empty without any.
pub(super) fn build_identity() -> String {
    let program = exist().then(|| std::fs::read(std::env::current_exe().ok()?).ok());
    (program.flatten()).map_or_else(String::new, |bytes| format!(" {:x}", xxh3_64(&bytes)))
}

/// Puts one of them into a drawn plan with quorums. `beat` is the round-trip time.
pub(super) fn convert(
    dice: &mut RandomChoices,
    plan: &mut Value,
    (seam, name): (&str, &str),
    mut scene: FaultContext,
    beat: Duration,
) {
    let kind = forms().kinds(seam).iter().find(|kind| kind.name == name);
    let habit = OptionBias {
        share: dice.one_of(&[0.0, 0.5, 1.0]),
        unit: beat,
        nodes: scene.nodes,
    };
    let choice = habit.choice(
        dice,
        std::slice::from_ref(kind.expect("the seam has it")),
        &json!({}),
    );
    match (seam, &mut plan[seam]) {
        ("replication", _) => with_protocol(dice, plan, choice, &mut scene, beat),
        (_, Value::Array(repairs)) => {
            // Mostly alone, because another repair would cover its mistakes.
            repairs.retain(|it| it["kind"] != name && dice.happens(0.3));
            repairs.push(choice);
        }
        (_, place) => *place = choice,
    }
    if seam == "selection" {
        plan["replication"]["read_set"] = dice.one_of(&["quorum", "digest", "speculative"]).into();
    }
}

pub(super) fn with_protocol(
    dice: &mut RandomChoices,
    plan: &mut Value,
    protocol: Value,
    scene: &mut FaultContext,
    beat: Duration,
) {
    scene.nodes = dice.one_of(&[3, 3, 4, 6]);
    let sites = &SITES[..dice.one_of(&[2, 3])];
    plan["cluster"] = json!({ "nodes": scene.nodes });
    if dice.happens(0.7) {
        plan["cluster"]["sites"] = sites.into();
    }
    if dice.happens(0.9) {
        plan["storage"] = json!({ "kind": "lsm" });
    }
    plan["replication"] = protocol;
    plan["repair"] = json!([]);
    plan["versioning"] = json!({ "kind": "vector" });
    plan["deletion"] = json!({ "kind": "keep" });
    plan["settle"] = span(scene.load + 40 * beat).into();
    let has_updates = ["conditional", "increments"].map(|kind| plan["workload"]["kind"] == kind);
    let keys = dice.one_of(&[1, 2, 5]);
    if dice.happens(0.3) {
        plan["workload"] =
            json!({ "kind": "references", "keys": keys, "reads": 0.6, "value_bytes": 1 });
    } else if has_updates.contains(&true) {
        plan["workload"] = json!({ "kind": "uniform", "keys": keys, "reads": 0.5, "deletes": 0.1, "value_bytes": 1 });
    }
    wander(dice, plan);
    lag(dice, plan, scene, sites);
}
