//! The faults and network rules of a drawn plan.

use super::allowed_words::AllowedWords;
use super::candidate::CandidatePlan;
use super::options::OptionBias;
use super::plan_schema::{FAULT, WeightedKind, forms};
use super::random::{RandomChoices, span};
use serde_json::{Value, json};
use std::time::Duration;
use tidemark_core::id::NodeId;
use tidemark_core::registry::OptionError;
use tidemark_network::{Network, NetworkSpec};
use tidemark_plan::{Fault, Plan};
use tidemark_support::diagnostic::path::Path;

/// What faults depend on.
#[derive(Clone, Debug)]
pub(super) struct FaultContext {
    /// The number of nodes that hold keys, and of those that may join them.
    pub(super) nodes: usize,
    /// Everything that the network connects.
    pub(super) participants: Vec<NodeId>,
    /// How long the load lasts.
    pub(super) load: Duration,
}

impl FaultContext {
    pub(super) fn of(plan: &Plan) -> Self {
        Self {
            nodes: plan.nodes().len() + plan.spares().len(),
            participants: [plan.members(), plan.clients()].concat(),
            load: plan.duration.0,
        }
    }
}

/// Draws the faults of a plan. Each plan leaves most kinds out, so that the others meet more often.
pub(super) fn faults(dice: &mut RandomChoices, scene: &FaultContext) -> Value {
    let kinds = forms().kinds(FAULT).iter();
    let kinds: Vec<&WeightedKind> = kinds.filter(|_| dice.happens(0.3)).collect();
    if kinds.is_empty() {
        return json!([]);
    }
    let count = dice.up_to(6) - 1;
    let faults = (1..=count).map(|number| {
        let kind = dice.one_of(&kinds);
        fault(dice, scene, kind, number)
    });
    faults.collect()
}

/// Draws a rule or a fault, and draws again if it makes no sense by itself.
pub(super) fn fault(
    dice: &mut RandomChoices,
    scene: &FaultContext,
    kind: &WeightedKind,
    number: usize,
) -> Value {
    let mut fault = CandidatePlan(table(dice, scene, kind, number));
    for _ in 0..MOST_DRAWS {
        let Err(error) = check(&fault.0, scene) else {
            break;
        };
        let path: Option<Path> = error.option.as_ref().and_then(|path| path.parse().ok());
        let is_mended = path
            .zip(AllowedWords::of_option_error(&error))
            .is_some_and(|(path, words)| fault.replace_word(dice, &path, &words));
        if !is_mended {
            fault = CandidatePlan(table(dice, scene, kind, number));
        }
    }
    fault.0
}

fn table(
    dice: &mut RandomChoices,
    scene: &FaultContext,
    kind: &WeightedKind,
    number: usize,
) -> Value {
    let habit = OptionBias {
        share: 0.15,
        unit: scene.load / 8,
        nodes: scene.nodes,
    };
    // From microseconds to seconds: whatever waits for a message will sometimes wait in vain.
    let wild = OptionBias {
        share: 0.5,
        unit: Duration::from_secs_f64(dice.between(1e-6, 10.0)),
        ..habit
    };
    let keys = &kind.form["properties"];
    let is_rule = keys.get("links").is_some();
    let links = (is_rule && dice.happens(0.6)).then(|| wild.value(dice, &keys["links"]));
    // A machine fault without a length lasts until everything heals.
    let length = scene.load.mul_f64(dice.between(0.01, 0.35));
    let length = (is_rule || dice.happens(0.8)).then(|| span(length));
    let mut known = json!({
        "name": format!("{} {number}", kind.name),
        "at": span(dice.within(scene.load.mul_f64(0.6))),
        "for": length,
        "restart_after": length,
        "until": null,
        "first": null,
        "links": links.flatten(),
    });
    known[&kind.name] = wild.value(dice, &keys[&kind.name]).unwrap_or_default();
    habit.table(dice, &kind.form, &known).into()
}

/// Checks a network rule by itself. Other faults depend on the whole plan.
fn check(fault: &Value, scene: &FaultContext) -> Result<(), OptionError> {
    let fault = serde_json::from_value::<Fault>(fault.clone());
    let rule = match fault.map_err(|error| OptionError::new(error.to_string()))? {
        Fault::Rule(rule) => *rule,
        Fault::Machine(_) | Fault::Members(_) | Fault::ByRole(_) => return Ok(()),
    };
    let mut spec = NetworkSpec::perfect(scene.participants.clone());
    let rules = match rule.period {
        Some(_) => &mut spec.fault,
        None => &mut spec.network,
    };
    rules.push(rule);
    let network = Network::new(0, &spec);
    network.map(drop).map_err(|error| error.error)
}

const MOST_DRAWS: usize = 10;
