//! The evidence of a pass: how often a claim could have broken, at which nodes, and under which faults.

use crate::reason::{NotJudgedReason, ReasonKind};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use tidemark_stats::words::counted;

/// The chances that a claim had to break. A node or a fault that was asked for is listed even if it had none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Chances {
    /// What is counted, as a plural.
    pub unit: String,
    /// How many there were in all.
    pub count: u64,
    /// How many each node took part in.
    pub nodes: BTreeMap<String, u64>,
    /// How many came during or after each fault.
    pub faults: BTreeMap<String, u64>,
    /// Why a fault had none, or the whole run (`None`), where more than that is known.
    #[serde(skip)]
    pub(crate) obstacles: BTreeMap<Option<String>, NotJudgedReason>,
}

impl Chances {
    /// So many chances, for a claim that is about no particular node or fault.
    pub fn new(count: u64, unit: &str) -> Self {
        Self {
            unit: unit.to_owned(),
            count,
            ..Self::default()
        }
    }

    /// Adds those of another seed.
    pub fn add(&mut self, more: &Self) {
        if self.unit.is_empty() {
            self.unit.clone_from(&more.unit);
        }
        // A seed with chances that belong to no node had no silent node either.
        let is_served = [&*self, more]
            .iter()
            .any(|it| it.count > 0 && it.nodes.is_empty());
        self.count += more.count;
        for (own, more) in [
            (&mut self.nodes, &more.nodes),
            (&mut self.faults, &more.faults),
        ] {
            for (name, count) in more {
                *own.entry(name.clone()).or_default() += count;
            }
        }
        self.nodes.retain(|_, count| *count > 0 || !is_served);
        self.obstacles.extend(more.obstacles.clone());
    }

    /// Takes back the chances under a fault, or all of them (`None`).
    pub fn withdraw(&mut self, fault: Option<&str>, obstacle: NotJudgedReason) {
        match fault {
            Some(fault) => _ = self.faults.insert(fault.to_owned(), 0),
            None => {
                self.count = 0;
                self.faults.values_mut().for_each(|it| *it = 0);
            }
        }
        self.obstacles.insert(fault.map(str::to_owned), obstacle);
    }

    /// What they leave untested, if anything. This alone decides whether a claim that was not broken has held.
    #[must_use]
    pub fn gap(&self) -> Option<NotJudgedReason> {
        let unit = &self.unit;
        let lacking =
            |all: &BTreeMap<String, u64>| Some(all.iter().find(|it| *it.1 == 0)?.0.clone());
        let known = |fault| self.obstacles.get(&fault).cloned();
        let unused = |cause, remedy| NotJudgedReason::new(ReasonKind::NoOpportunity, cause, remedy);
        if self.count == 0 {
            let remedy = "let clients write keys and read them back, or run for longer";
            return known(None).or_else(|| Some(unused(format!("there were no {unit}"), remedy)));
        }
        if let Some(node) = lacking(&self.nodes) {
            let cause = format!("the node {node} did not serve its requests");
            let remedy = "make it answer, or send it no requests";
            return Some(NotJudgedReason::new(ReasonKind::SilentNode, cause, remedy));
        }
        let fault = lacking(&self.faults)?;
        let cause = format!("there were no {unit} during or after the fault “{fault}”");
        known(Some(fault)).or_else(|| {
            Some(unused(
                cause,
                "begin the fault earlier, or raise `duration`",
            ))
        })
    }

    /// In a few words, like `412 reads at 3 nodes, under 2 faults`.
    #[must_use]
    pub fn words(&self) -> String {
        let part = |before, all: &BTreeMap<_, _>, nouns| match all.len() {
            0 => String::new(),
            number => format!("{before} {}", counted(number as u64, nouns)),
        };
        counted(self.count, &self.unit)
            + &part(" at", &self.nodes, "nodes")
            + &part(", under", &self.faults, "faults")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a claim holds although a node or a fault was never put to the test, or one seed spoils what another has tested.
    #[test]
    fn every_node_and_every_fault_needs_a_chance_with_some_seed() {
        let run = |count, at_n2, under_crash| Chances {
            nodes: [("n1".to_owned(), count), ("n2".to_owned(), at_n2)].into(),
            faults: [("crash".to_owned(), under_crash)].into(),
            ..Chances::new(count, "reads")
        };
        let mut all = Chances::default();
        for (seed, words) in [
            (run(0, 0, 0), "no reads"),
            (run(9, 0, 4), "n2"),
            (run(9, 3, 0), "“crash”"),
        ] {
            assert!(seed.gap().unwrap().cause.contains(words), "{seed:?}");
            all.add(&seed);
        }
        assert_eq!(all.gap(), None);
        assert_eq!(all.words(), "18 reads at 2 nodes, under 1 fault");
    }
}
