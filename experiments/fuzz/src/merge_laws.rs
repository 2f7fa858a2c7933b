//! Checks the merge of a data type from another crate, on the concurrent states that replicas have held.
//!
//! Replicas keep such states as siblings in one order, so they become equal even if the merge is wrong. Only its laws show that.
//!
//! Reference: Shapiro, Preguiça, Baquero, Zawirski, A comprehensive study of convergent and commutative replicated data types, 2011.

use super::check_result::{CheckResult, outside};
use super::exclusions::{bit_rot, rollbacks};
use super::features::says;
use super::guarantee::MergeLaw;
use super::random::RandomChoices;
use super::trial_run::TrialRun;
use bytes::Bytes;
use std::collections::BTreeMap;
use tidemark_plan::{Plan, workload};
use tidemark_replica::datatype::{Author, CustomType};

impl MergeLaw {
    pub(super) fn check(self, trial: &TrialRun<'_>) -> CheckResult {
        let (Some(merge), Some(aftermath)) = (Merge::of(trial.plan), &trial.aftermath) else {
            let cause = "a history does not hold the states of a data type";
            return CheckResult::not_judged(outside(cause, "use --backend sim"));
        };
        let (mut record, dice) = (
            CheckResult::default(),
            &mut RandomChoices::new(trial.plan.seed),
        );
        // Only states of one key fit together: other keys use the same actors for other commands.
        let mut earlier = BTreeMap::<_, Vec<&Bytes>>::new();
        for (key, siblings) in &aftermath.concurrent_states {
            let earlier = earlier.entry(key).or_default();
            earlier.extend(siblings);
            let thirds = [
                siblings.last(),
                earlier.iter().rev().nth(siblings.len()).copied(),
                Some(dice.one_of(earlier)),
            ];
            for (a, b) in siblings.iter().zip(&siblings[1..]) {
                match self {
                    Self::Commutative => record.add(|| merge.commutes(a, b)),
                    Self::Associative => {
                        for c in thirds.into_iter().flatten().filter(|c| ![a, b].contains(c)) {
                            let orders = [
                                [a, b, c],
                                [b, c, a],
                                [c, a, b],
                                [b, a, c],
                                [a, c, b],
                                [c, b, a],
                            ];
                            record.add(|| orders.into_iter().find_map(|it| merge.associates(it)));
                        }
                    }
                    Self::Idempotent => {
                        let states = || [a.clone(), b.clone(), (merge.join)(a, b)];
                        record.add(|| states().iter().find_map(|it| merge.is_idempotent(it)));
                    }
                    Self::Inflationary => {
                        merge.check_commands((merge.join)(a, b), dice, &mut record)
                    }
                }
            }
        }
        // After pruning, damage or a rollback, an actor can miss its own commands, and then makes states that do not fit together.
        let prunes = ["writes", "everywhere"]
            .iter()
            .any(|it| says(&trial.plan.versioning, "prune", it));
        let cause = "a pruned clock can replace a concurrent state";
        record
            .unless(|| prunes.then(|| outside(cause, "set versioning.prune = \"off\"")))
            .unless(|| Some(bit_rot(trial).or_else(|| rollbacks(trial))?.obstacle))
            .needing(
                "replicas held too few concurrent states to try the merge on",
                "add a partition, or send more commands to fewer keys",
            )
    }
}

/// The merge of the type that a plan's workload uses. Each of its checks returns how a law is broken.
pub(super) struct Merge {
    data_type: &'static CustomType,
    join: fn(&Bytes, &Bytes) -> Bytes,
}

impl Merge {
    /// `None` if the plan never merges, as on a log.
    pub(super) fn of(plan: &Plan) -> Option<Self> {
        let data_type = workload::data_type(&plan.workload)?;
        let join = data_type.merge().filter(|_| plan.log().is_none())?;
        Some(Self { data_type, join })
    }

    fn commutes(&self, a: &Bytes, b: &Bytes) -> Option<String> {
        let (one, other) = ((self.join)(a, b), (self.join)(b, a));
        self.differ(&[
            ("a", a),
            ("b", b),
            ("merge(a, b)", &one),
            ("merge(b, a)", &other),
        ])
    }

    fn associates(&self, [a, b, c]: [&Bytes; 3]) -> Option<String> {
        let join = self.join;
        let (one, other) = (join(&join(a, b), c), join(a, &join(b, c)));
        self.differ(&[
            ("a", a),
            ("b", b),
            ("c", c),
            ("merge(merge(a, b), c)", &one),
            ("merge(a, merge(b, c))", &other),
        ])
    }

    fn is_idempotent(&self, a: &Bytes) -> Option<String> {
        self.differ(&[("a", a), ("merge(a, a)", &(self.join)(a, a))])
    }

    /// Has a new actor apply a few commands, later than any of the run.
    fn check_commands(&self, mut state: Bytes, dice: &mut RandomChoices, record: &mut CheckResult) {
        let CustomType {
            commands,
            draw,
            apply,
            ..
        } = self.data_type;
        for turn in 0..COMMANDS {
            let command = &commands[dice.up_to(commands.len()) - 1];
            let arguments = draw(command, 5, &mut |limit| {
                dice.up_to(limit as usize) as u64 - 1
            });
            let effect = apply(
                &state,
                command,
                &arguments,
                Author::new(u64::MAX, LATE_NS + turn),
            );
            let Some(after) = effect.ok().and_then(|it| it.state) else {
                continue;
            };
            record.add(|| {
                let words = arguments
                    .iter()
                    .map(|it| format!(" {}", String::from_utf8_lossy(it)));
                let name = format!("b, after \"{command}{}\"", String::from_iter(words));
                self.differ(&[
                    ("a", &state),
                    (&name, &after),
                    ("merge(a, b)", &(self.join)(&state, &after)),
                ])
            });
            state = after;
        }
    }

    /// Lists the states if the last two differ.
    fn differ(&self, states: &[(&str, &Bytes)]) -> Option<String> {
        let [.., (_, one), (_, other)] = states else {
            return None;
        };
        let line = |(name, state): &(&str, &Bytes)| {
            format!("{name} = {}", (self.data_type.describe)(state))
        };
        (!(self.data_type.are_equal)(one, other))
            .then(|| Vec::from_iter(states.iter().map(line)).join("; "))
    }
}

const COMMANDS: u64 = 4;
/// In the year 2116.
const LATE_NS: u64 = 1 << 62;
