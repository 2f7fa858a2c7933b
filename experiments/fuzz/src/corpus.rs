//! What all calls of `tidemark fuzz` together have tried, and what the seeds reached.

use super::candidate::CandidatePlan;
use super::findings::Findings;
use super::guarantee::{Guarantee, StoredPromise};
use super::plan_schema::{FAULT, NETWORK, SchemaSection, WeightedKind, forms};
use super::promise_tallies::PromiseTallies;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_report::style::ColourMode;
use tidemark_report::table::table;
use tidemark_stats::words::{count, counted};
use tidemark_verdict::{
    Chances, Claim, ClaimKind, ClaimSource, Outcome, ReasonKind, Status, Verdict,
};

/// The seeds that were tried, and what they reached.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Corpus {
    /// The version of the program, and the plan whose faults are drawn.
    subject: String,
    /// The first seed that is still to be tried.
    pub next: u64,
    /// Seeds that reached something new in another version. They are tried before others.
    pub again: Vec<u64>,
    /// How many plans ran.
    pub plans: u64,
    /// How many seeds gave no valid plan.
    pub refused: u64,
    /// What plans had: strategies, rules and faults, and pairs of a strategy and a fault. Also the states that nodes reached.
    reached: BTreeMap<String, CoverageCount>,
    /// The promises that were judged.
    tested: BTreeMap<StoredPromise, CoverageCount>,
    /// Empty if a release that did not count them wrote the corpus.
    #[serde(default)]
    shares: PromiseTallies,
    /// The part of `shares` that was added since the corpus was read.
    #[serde(skip)]
    recent: PromiseTallies,
    /// How many of those plans had each kind of fault that was asked for.
    #[serde(skip)]
    pub(super) requested_faults: BTreeMap<String, u64>,
    /// Whether the search is about one strategy or plan, so that it is not meant to reach the others.
    #[serde(skip)]
    pub(super) is_narrow: bool,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct CoverageCount {
    plans: u64,
    /// How often it occurred, or could have been broken.
    times: u64,
    /// The first seed that reached it.
    first: u64,
}

impl Corpus {
    /// Continues with what is left to try. Another version of the program begins anew, with the seeds that had reached something new.
    pub(super) fn continued(self, subject: String) -> Self {
        if self.subject == subject {
            return self;
        }
        let reached = self.reached.values().chain(self.tested.values());
        let first: BTreeSet<u64> = reached.map(|reached| reached.first).collect();
        Self {
            subject,
            next: 1,
            again: first.into_iter().collect(),
            ..Self::default()
        }
    }

    /// The seeds that a shard has tried, which have no gaps.
    #[must_use]
    pub fn seeds(&self) -> Range<u64> {
        self.next.saturating_sub(self.plans + self.refused)..self.next
    }

    /// Adds what a shard has tried, as if this search had tried it next.
    #[doc(hidden)]
    pub fn absorb(&mut self, shard: Self) {
        self.subject = shard.subject;
        self.next = self.next.max(shard.next);
        self.plans += shard.plans;
        self.refused += shard.refused;
        self.shares.add(&shard.shares);
        self.recent.add(&shard.shares);
        merge_coverage(&mut self.reached, shard.reached);
        merge_coverage(&mut self.tested, shard.tested);
    }

    /// Whether this is the same search, and has come at least as far.
    #[doc(hidden)]
    pub fn is_past(&self, other: &Self) -> bool {
        self.subject == other.subject && self.next >= other.next
    }

    /// Adds a plan that ran.
    pub(super) fn add(&mut self, seed: u64, plan: &CandidatePlan, findings: &Findings) {
        self.plans += 1;
        for (kind, plans) in &mut self.requested_faults {
            *plans += u64::from(findings.fault_kinds.contains(kind));
        }
        let mut times: BTreeMap<String, u64> = BTreeMap::new();
        let faults = kinds_of(&plan.0, FAULT, forms().kinds(FAULT));
        for part in &forms().parts {
            for kind in kinds_of(&plan.0, part.name, &part.kinds) {
                *times.entry(name(part, kind)).or_default() += 1;
                for fault in faults.iter().filter(|_| is_strategy(part)) {
                    *times.entry(pair(part, kind, fault)).or_default() += 1;
                }
            }
        }
        times.extend(
            findings
                .maintenance_kinds
                .iter()
                .map(|kind| (state(*kind), 1)),
        );
        let shares = PromiseTallies::of(seed, findings);
        self.shares.add(&shares);
        self.recent.add(&shares);
        let tested = shares.iter().filter_map(|(promise, tally)| match promise {
            StoredPromise::Known(known) if tally.judged() > 0 => {
                Some((promise.clone(), findings.promises[known].chances))
            }
            _ => None,
        });
        note(&mut self.reached, seed, times);
        note(&mut self.tested, seed, tested);
    }

    /// What no plan has had yet: strategies, rules and faults, then states of nodes and pairs of a strategy and a fault.
    #[must_use]
    pub fn missing(&self) -> [Vec<String>; 2] {
        let alone = forms().parts.iter().flat_map(|part| {
            let kinds = part.kinds.iter();
            kinds.map(move |kind| name(part, kind))
        });
        let is_missing = |name: &String| !self.reached.contains_key(name);
        [
            alone.filter(is_missing).collect(),
            MaintenanceKind::ALL
                .map(state)
                .into_iter()
                .chain(pairs())
                .filter(is_missing)
                .collect(),
        ]
    }

    /// How often each promise could have been broken.
    pub fn chances(&self) -> impl Iterator<Item = (&str, u64)> {
        let tested = self.tested.iter();
        tested.map(|(promise, reached)| (promise.text(), reached.times))
    }

    /// The verdict on the plans of this call, or of the shards that were absorbed, of which `found` broke a promise. Not every search
    /// reaches every promise, so one claim sums them up.
    #[doc(hidden)]
    #[must_use]
    pub fn verdict(&self, found: u64) -> Verdict {
        let mut verdict = Verdict::default();
        // A search with a CRDT is about its merge, so the promises of the store cannot stand in for the laws of that merge.
        let mut open_law = None;
        for (promise, status) in self.statuses() {
            let claim = Claim::new(promise.text(), promise.claim_kind(), status);
            let status = verdict.judge(ClaimSource::Promise, claim);
            if let StoredPromise::Known(law @ Guarantee::OfMerge(_)) = promise
                && matches!(status, Status::NotJudged(_))
            {
                open_law.get_or_insert(law);
            }
        }
        let all = verdict.claims().len();
        let judged = (verdict
            .claims()
            .iter()
            .filter(|it| it.outcome() != Outcome::NotJudged))
        .count();
        let mut chances = self.recent.chances();
        chances.faults.clone_from(&self.requested_faults);
        let status = match (found, judged) {
            (1.., _) => Status::broken(format!("broken promises in {}", counted(found, "plans"))),
            (0, 0) => Status::not_judged(
                ReasonKind::NoOpportunity,
                "no promise was judged",
                "try more seeds",
            ),
            (0, _) if let Some(law) = open_law => Status::not_judged(
                ReasonKind::NoOpportunity,
                format!("no plan had the concurrent states to judge whether {law}"),
                "try more seeds, with commands that change the state on several replicas",
            ),
            (0, _) if self.lacks_shares() => Status::held("", Chances::new(self.plans, "plans")),
            (0, _) => match chances.gap() {
                Some(gap) => Status::NotJudged(gap),
                None => Status::held(
                    format!("{judged} of the {all} that applied were judged"),
                    chances,
                ),
            },
        };
        verdict.sum_up(
            ClaimSource::Check,
            Claim::new("no promise is broken", ClaimKind::Safety, status),
        );
        verdict
    }

    /// The status of each promise. A promise has held if any plan judged it and none broke it.
    fn statuses(&self) -> Vec<(StoredPromise, Status)> {
        if !self.lacks_shares() {
            return self.recent.statuses();
        }
        let held = |(promise, coverage): (&StoredPromise, &CoverageCount)| {
            let chances = Chances::new(coverage.plans, "plans");
            (promise.clone(), Status::held("", chances))
        };
        self.tested.iter().map(held).collect()
    }

    /// Whether its plans were tried by a release that counted only those in which a promise was judged.
    fn lacks_shares(&self) -> bool {
        self.shares.iter().next().is_none() && !self.tested.is_empty()
    }

    /// A line for each promise: the share of plans in which it was judged, the plans to which it applies, and its checks.
    fn promises(&self) -> String {
        let line = |share: &str, plans: &str, checks: &str, promise: &str| {
            format!("{share:>9} {plans:>9} {checks:>11}  {promise}\n")
        };
        let mut text = line("judged in", "of plans", "checks", "promise");
        for (promise, tally) in self.shares.iter() {
            let checks = self.tested.get(promise).map_or(0, |it| it.times);
            text += &line(
                &tally.share(),
                &count(tally.plans()),
                &count(checks),
                promise.text(),
            );
        }
        for (promise, reached) in self.tested.iter().filter(|_| self.lacks_shares()) {
            text += &line(
                &count(reached.plans),
                "?",
                &count(reached.times),
                promise.text(),
            );
        }
        text
    }

    /// Says what was reached and what was not.
    #[must_use]
    pub fn text(&self, style: ColourMode) -> String {
        let row = |title: &str, names: Vec<String>| {
            let plans = names.iter().map(|name| self.reached.get(name));
            let plans: Vec<u64> = plans.map(|it| it.map_or(0, |it| it.plans)).collect();
            let tried = plans.iter().filter(|plans| **plans > 0).count();
            let (least, most) = (plans.iter().min(), plans.iter().max());
            let [least, most] = [least, most].map(|plans| count(plans.copied().unwrap_or(0)));
            [
                title.to_owned(),
                format!("{tried} of {}", count(plans.len() as u64)),
                format!("{least} to {most}"),
            ]
        };
        let parts = forms().parts.iter().map(|part| {
            let names = part.kinds.iter().map(|kind| name(part, kind));
            row(part.name, names.collect())
        });
        let parts = parts.chain([
            row("strategy and fault", pairs().collect()),
            row("node state", MaintenanceKind::ALL.map(state).into()),
        ]);
        let mut text = format!("tried {}", counted(self.plans, "plans"));
        if self.refused > 0 {
            text += &format!("; {} gave no valid plan", counted(self.refused, "seeds"));
        }
        if self.is_narrow {
            let faults = forms().kinds(FAULT).iter().filter_map(|it| {
                Some(format!(
                    "{} {}",
                    it.name,
                    count(self.reached.get(&format!("{FAULT} {}", it.name))?.plans)
                ))
            });
            let faults = Some(Vec::from_iter(faults).join(", ")).filter(|it| !it.is_empty());
            return format!(
                "{text}\nplans with each fault: {}\n\n{}",
                faults.as_deref().unwrap_or("none"),
                self.promises()
            );
        }
        let parts = table(["", "reached", "plans with each"], parts).lines(COLUMNS, style);
        text += &format!("\n\n{}\n\n{}", parts.join("\n"), self.promises());
        for missing in self.missing().iter().filter(|missing| !missing.is_empty()) {
            let rest = match missing.len().saturating_sub(LISTED) {
                0 => String::new(),
                rest => format!(" and {} more", count(rest as u64)),
            };
            let some = &missing[..missing.len().min(LISTED)];
            text += &format!("\nnever reached: {}{rest}\n", some.join(", "));
        }
        text
    }
}

/// Adds the counts of a shard to the totals. An entry that both have keeps its first seed.
fn merge_coverage<K: Ord>(
    totals: &mut BTreeMap<K, CoverageCount>,
    shard: BTreeMap<K, CoverageCount>,
) {
    for (key, added) in shard {
        let add = |total: &mut CoverageCount| {
            total.plans += added.plans;
            total.times += added.times;
        };
        totals.entry(key).and_modify(add).or_insert(added);
    }
}

/// Adds one plan to the totals. `occurrences` says how often the plan reached each entry.
fn note<K: Ord>(
    totals: &mut BTreeMap<K, CoverageCount>,
    seed: u64,
    occurrences: impl IntoIterator<Item = (K, u64)>,
) {
    for (key, times) in occurrences.into_iter().filter(|(_, times)| *times > 0) {
        let total = totals.entry(key).or_insert(CoverageCount {
            first: seed,
            ..CoverageCount::default()
        });
        total.plans += 1;
        total.times += times;
    }
}

/// The kinds that a plan has of a part. A strategy's table names its kind; in that of a fault, the kind is a key.
fn kinds_of<'a>(plan: &Value, part: &str, all: &'a [WeightedKind]) -> Vec<&'a WeightedKind> {
    let tables = match &plan[part] {
        Value::Array(tables) => &tables[..],
        table => std::slice::from_ref(table),
    };
    let kind = |table: &Value| {
        all.iter().find(|kind| match table.get("kind") {
            Some(name) => *name == kind.name,
            None => table.get(&kind.name).is_some(),
        })
    };
    tables.iter().filter_map(kind).collect()
}

fn is_strategy(part: &SchemaSection) -> bool {
    !["workload", NETWORK, FAULT].contains(&part.name)
}

fn name(part: &SchemaSection, kind: &WeightedKind) -> String {
    format!("{} {}", part.name, kind.name)
}

fn state(kind: MaintenanceKind) -> String {
    format!("state {}", json!(kind).as_str().unwrap_or_default())
}

fn pair(part: &SchemaSection, kind: &WeightedKind, fault: &WeightedKind) -> String {
    format!("{} with {}", name(part, kind), fault.name)
}

/// Every pair of a strategy and a fault.
fn pairs() -> impl Iterator<Item = String> {
    let parts = forms().parts.iter().filter(|part| is_strategy(part));
    let strategies = parts.flat_map(|part| part.kinds.iter().map(move |kind| (part, kind)));
    strategies.flat_map(|(part, kind)| {
        let faults = forms().kinds(FAULT).iter();
        faults.map(move |fault| pair(part, kind, fault))
    })
}

/// The width of the tables.
const COLUMNS: usize = 100;
/// How many untried kinds or pairs are listed.
const LISTED: usize = 10;

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, another version does not profit from what this one found, or tries seeds for nothing.
    #[test]
    fn only_another_version_begins_anew_and_then_with_what_was_new() {
        let mut corpus = Corpus::default().continued("one".to_owned());
        let plan = |fault: &str| {
            CandidatePlan(json!({ "versioning": { "kind": "dotted" }, "fault": [{ fault: "n1" }] }))
        };
        for (seed, fault) in [(3, "crash"), (4, "crash"), (5, "pause")] {
            corpus.add(seed, &plan(fault), &Findings::default());
            corpus.next = seed + 1;
        }
        let missing = corpus.missing().concat();
        for (name, expected) in [
            ("versioning dotted", false),
            ("versioning dotted with pause", false),
            ("versioning vector", true),
            ("fault wipe", true),
        ] {
            assert_eq!(missing.iter().any(|one| one == name), expected, "{name}");
        }
        let same = corpus.clone().continued("one".to_owned());
        assert_eq!((same.next, same.plans), (6, 3));
        let other = corpus.continued("two".to_owned());
        assert_eq!(
            (other.next, other.plans, &other.again[..]),
            (1, 0, &[3, 5][..])
        );
    }
}
