//! Causal consistency: the checker agrees with the definitions of the bad patterns, and with the paper on its own histories.

use crate::checkers::random::{Shape, drafts, law, register};
use crate::checkers::script::{Story, stories};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use tidemark_checker::causal::{CausalReport, Consistency, Pattern, check};
use tidemark_checker::recording::{Call, RecordedOperation, Recording, TimeBase, Value};
use tidemark_checker::{Budget, Model, UnknownReason, Verdict};
use tidemark_core::event::Outcome;

fn checked(recording: &Recording, initial: &Value) -> CausalReport {
    let mut never = || false;
    check(recording, initial, &mut Budget::new(usize::MAX, &mut never))
}

/// `relation[a][b]` says whether operation `a` is related to operation `b`.
type Relation = Vec<Vec<bool>>;

/// A literal implementation of the definitions.
struct Definition {
    /// Process, key and call.
    operations: Vec<(u64, String, Call)>,
    order: Relation,
    co: Relation,
    initial: Call,
}

impl Definition {
    fn new(recording: &Recording, initial: &Value) -> Self {
        let returned = |operation: &RecordedOperation| match &operation.call {
            Call::Read(Some(value)) if operation.outcome == Outcome::Ok => Some(value.clone()),
            _ => None,
        };
        let is_read = |write: &RecordedOperation, value: &Value| {
            recording
                .operations
                .iter()
                .any(|read| read.key == write.key && returned(read).as_ref() == Some(value))
        };
        let counts = |operation: &&RecordedOperation| match &operation.call {
            Call::Write(value) => {
                operation.outcome == Outcome::Ok
                    || operation.outcome == Outcome::Unknown && is_read(operation, value)
            }
            _ => returned(operation).is_some(),
        };
        let counted: Vec<_> = recording.operations.iter().filter(counts).collect();
        let operations: Vec<_> = counted
            .iter()
            .map(|one| (one.process, one.key.to_string(), one.call.clone()))
            .collect();
        let mut definition = Self {
            order: vec![],
            co: vec![],
            initial: Call::Read(Some(initial.clone())),
            operations,
        };
        definition.order = definition.relation(|a, b| {
            a < b && counted[a].process == counted[b].process && counted[a].outcome == Outcome::Ok
        });
        definition.co = closed(
            definition.relation(|a, b| definition.order[a][b] || definition.is_source(a, b)),
        );
        definition
    }

    fn relation(&self, holds: impl Fn(usize, usize) -> bool) -> Relation {
        let all = 0..self.operations.len();
        all.clone()
            .map(|a| all.clone().map(|b| holds(a, b)).collect())
            .collect()
    }

    fn is_source(&self, a: usize, b: usize) -> bool {
        match (&self.operations[a], &self.operations[b]) {
            ((_, key, Call::Write(written)), (_, other, Call::Read(Some(read)))) => {
                key == other && written == read
            }
            _ => false,
        }
    }

    fn is_write_of(&self, write: usize, key: &str) -> bool {
        let (_, of, call) = &self.operations[write];
        of == key && matches!(call, Call::Write(_))
    }

    /// Whether a read returned the initial value although the relation puts a write of its key before it.
    fn has_write_before_initial(&self, read: usize, relation: &Relation) -> bool {
        let (_, key, call) = &self.operations[read];
        *call == self.initial
            && (0..self.operations.len())
                .any(|write| self.is_write_of(write, key) && relation[write][read])
    }

    fn patterns(&self) -> Vec<Pattern> {
        let all = || 0..self.operations.len();
        let same_key = |a: usize, b: usize| self.operations[a].1 == self.operations[b].1;
        let is_write = |a: usize| self.is_write_of(a, &self.operations[a].1);
        let mut patterns = Vec::new();
        let has_source = |read: usize| all().any(|write| self.is_source(write, read));
        if all().any(|read| {
            !is_write(read) && self.operations[read].2 != self.initial && !has_source(read)
        }) {
            patterns.push(Pattern::ThinAirRead);
        }
        if is_cyclic(&self.co) {
            patterns.push(Pattern::CyclicCo);
        }
        if all().any(|read| self.has_write_before_initial(read, &self.co)) {
            patterns.push(Pattern::WriteCoInitRead);
        }
        let between = |own: usize, write: usize, read: usize| {
            own != write
                && is_write(write)
                && same_key(own, write)
                && self.is_source(own, read)
                && self.co[own][write]
                && self.co[write][read]
        };
        if all().any(|own| all().any(|write| all().any(|read| between(own, write, read)))) {
            patterns.push(Pattern::WriteCoRead);
        }
        let conflicts = |a: usize, b: usize| {
            a != b
                && is_write(a)
                && is_write(b)
                && same_key(a, b)
                && all().any(|read| self.is_source(b, read) && self.co[a][read])
        };
        if is_cyclic(&closed(
            self.relation(|a, b| self.co[a][b] || conflicts(a, b)),
        )) {
            patterns.push(Pattern::CyclicCf);
        }
        for of in all() {
            let hb = self.happened_before(of);
            let is_up_to = |read: usize| read == of || self.order[read][of];
            if all().any(|read| is_up_to(read) && self.has_write_before_initial(read, &hb)) {
                patterns.push(Pattern::WriteHbInitRead);
            }
            if is_cyclic(&hb) {
                patterns.push(Pattern::CyclicHb);
            }
        }
        patterns.sort_unstable();
        patterns.dedup();
        patterns
    }

    /// The happened-before relation (HB) of an operation.
    fn happened_before(&self, of: usize) -> Relation {
        let all = || 0..self.operations.len();
        let in_past = |a: usize| a == of || self.co[a][of];
        let mut hb = self.relation(|a, b| self.co[a][b] && in_past(a) && in_past(b));
        loop {
            let is_forced = |a: usize, b: usize| {
                let (_, key, _) = &self.operations[a];
                a != b
                    && self.is_write_of(a, key)
                    && self.is_write_of(b, key)
                    && all().any(|read| {
                        self.is_source(b, read)
                            && (read == of || self.order[read][of])
                            && hb[a][read]
                    })
            };
            let next = closed(self.relation(|a, b| hb[a][b] || is_forced(a, b)));
            if next == hb {
                return hb;
            }
            hb = next;
        }
    }
}

fn closed(mut relation: Relation) -> Relation {
    for middle in 0..relation.len() {
        let after = relation[middle].clone();
        for row in &mut relation {
            if row[middle] {
                row.iter_mut()
                    .zip(&after)
                    .for_each(|(reached, after)| *reached |= after);
            }
        }
    }
    relation
}

fn is_cyclic(relation: &Relation) -> bool {
    (0..relation.len()).any(|index| relation[index][index])
}

/// An operation to be made: process, key, whether it is a write, outcome, and which value a read returns.
type Draft = (u64, usize, bool, u8, u8);

/// Makes an operation. Written values are unique; reads mostly return an earlier one, but sometimes a later one or none of them.
fn operation(
    number: usize,
    draft: &Draft,
    others: &[RecordedOperation],
    initial: &Value,
) -> RecordedOperation {
    let (process, key, is_write, outcome, which) = *draft;
    let key: Arc<str> = ["x", "y", "z"][key].into();
    let written = |other: &RecordedOperation| match &other.call {
        Call::Write(value) if other.key == key => Some((other.start, value.clone())),
        _ => None,
    };
    let read = match which {
        0 => Value::Integer(-1),
        3..8 => initial.clone(),
        which => {
            let mut values: Vec<_> = others.iter().filter_map(written).collect();
            values.retain(|(start, _)| which < 3 || *start < number as u64);
            let chosen = usize::from(which).checked_rem(values.len());
            chosen.map_or(initial, |index| &values[index].1).clone()
        }
    };
    RecordedOperation {
        line: number as u64 + 1,
        name: None,
        process,
        key,
        call: match is_write {
            true => Call::Write(Value::Integer(100 + number as i64)),
            false => Call::Read(Some(read)),
        },
        start: number as u64,
        end: number as u64 + 1,
        outcome: match outcome {
            0 => Outcome::Failed,
            1 => Outcome::Unknown,
            _ => Outcome::Ok,
        },
    }
}

fn recording(drafts: &[Draft], initial: &Value) -> Recording {
    let mut operations = Vec::new();
    // Writes first, because reads may return a value that is written later.
    for kind in [true, false] {
        for (number, draft) in drafts
            .iter()
            .enumerate()
            .filter(|(_, draft)| draft.2 == kind)
        {
            operations.push(operation(number, draft, &operations, initial));
        }
    }
    operations.sort_by_key(|operation| operation.start);
    Recording {
        operations,
        times: TimeBase::Order,
    }
}

/// Whether a consistency is violated. Patterns up to `WriteCoRead` violate all three, and those in `also` only this one.
fn is_broken(patterns: &[Pattern], also: &[Pattern]) -> bool {
    patterns
        .iter()
        .any(|pattern| *pattern <= Pattern::WriteCoRead || also.contains(pattern))
}

#[test]
fn bad_patterns_are_those_of_the_definition() {
    let tally = Tally::default();
    let draft = (0_u64..3, 0_usize..3, any::<bool>(), 0_u8..40, 0_u8..60);
    law(8_000, &vec(draft.clone(), 4..=13), |drafts| {
        agrees(&recording(&drafts, &Value::Nil), &Value::Nil, &tally)
    });
    // The paper's histories, with up to three more operations.
    let told = stories(include_str!("../histories/causal.txt"));
    let more = vec((any::<Index>(), draft), 0..=3);
    law(4_000, &(any::<Index>(), more), |(story, more)| {
        let initial = Value::Integer(0);
        let mut recording = told[story.index(told.len())].recording.clone();
        for (place, draft) in more {
            let index = place.index(recording.operations.len() + 1);
            for (start, operation) in (0..).zip(&mut recording.operations) {
                operation.start = start + u64::from(start >= index as u64);
            }
            let operation = operation(index, &draft, &recording.operations, &initial);
            let is_new = recording
                .operations
                .iter()
                .all(|other| other.call != operation.call);
            if is_new || matches!(operation.call, Call::Read(_)) {
                recording.operations.insert(index, operation);
            }
        }
        agrees(&recording, &initial, &tally)
    });
    let met = tally.met.into_inner();
    assert_eq!(met.len(), 7, "every pattern is met: {met:?}");
    for kept in tally.kept.into_inner() {
        assert!((2_400..9_600).contains(&kept), "{kept} of 12000 were kept");
    }
}

/// If this fails, `check` calls a history linearizable, and in the next line not causal, or it needs a search to tell.
#[test]
fn a_linearizable_history_is_causal() {
    // A third of the outcomes are unknown, and processes go on after them.
    let draft = (0_u64..2, 0_usize..2, any::<bool>(), 1_u8..4, 3_u8..60);
    let with_late_writes = Cell::new(0);
    law(6_000, &vec(draft, 3..=9), |drafts| {
        let mut recording = recording(&drafts, &Value::Nil);
        for operation in &mut recording.operations {
            operation.start *= 2;
            operation.end = match operation.outcome {
                Outcome::Unknown => u64::MAX,
                Outcome::Ok | Outcome::Failed => operation.start + 1,
            };
        }
        let mut never = || false;
        let mut budget = Budget::new(usize::MAX, &mut never);
        let register = Model::new("register", None).unwrap();
        let report = tidemark_checker::check(&recording, &register, &mut budget).unwrap();
        if report.valid != Verdict::True {
            return Ok(());
        }
        prop_assert!(is_causal_without_search(&recording, &Value::Nil));

        // Count the histories that are causal only because a write took effect after its process had gone on.
        for operation in &mut recording.operations {
            if matches!(operation.call, Call::Write(_)) {
                operation.outcome = Outcome::Ok;
            }
        }
        let needs_late_write = checked(&recording, &Value::Nil).cc.verdict == Verdict::False;
        with_late_writes.set(with_late_writes.get() + u32::from(needs_late_write));
        Ok(())
    });
    assert!(with_late_writes.get() > 100, "{with_late_writes:?}");
}

/// True if all three levels are shown to hold without memory for the pasts of the operations.
fn is_causal_without_search(recording: &Recording, initial: &Value) -> bool {
    let mut never = || false;
    let report = check(recording, initial, &mut Budget::new(0, &mut never));
    let mut kinds = report.kinds().into_iter();
    kinds.all(|(_, consistency)| consistency.verdict == Verdict::True)
}

/// If this fails, a correct history with concurrent operations and timeouts takes minutes to check. Or a history counts as causal because
/// it is linearizable, although equal or overlapping times hide the order of a process's operations.
#[test]
fn linearizability_saves_the_search_but_does_not_replace_it() {
    let shape = Shape {
        most: 12,
        span: 8,
        length: 4,
        wrong: 0.05,
    };
    let (initial, tally, not_causal) = (Value::Integer(0), Tally::default(), Cell::new(0));
    let model = Model::new("register", Some(initial.clone())).unwrap();
    law(4_000, &drafts(shape), |drafts| {
        let mut recording = register(&drafts);
        let mut never = || false;
        let mut budget = Budget::new(usize::MAX, &mut never);
        let report = tidemark_checker::check(&recording, &model, &mut budget).unwrap();
        let is_linearizable = report.valid == Verdict::True;
        // So far, each operation has a process of its own.
        prop_assert!(!is_linearizable || is_causal_without_search(&recording, &initial));

        for operation in &mut recording.operations {
            operation.process %= 2;
        }
        let is_broken = checked(&recording, &initial).cc.verdict == Verdict::False;
        not_causal.set(not_causal.get() + u32::from(is_linearizable && is_broken));
        agrees(&recording, &initial, &tally)
    });
    assert!(not_causal.get() > 100, "{not_causal:?}");
}

#[derive(Default)]
struct Tally {
    met: RefCell<BTreeMap<Pattern, u32>>,
    kept: RefCell<[u32; 3]>,
}

fn agrees(recording: &Recording, initial: &Value, tally: &Tally) -> Result<(), TestCaseError> {
    let CausalReport { cc, ccv, cm } = checked(recording, initial);
    let patterns = Definition::new(recording, initial).patterns();
    let consistencies = [
        (&cc, &[][..]),
        (&ccv, &[Pattern::CyclicCf][..]),
        (&cm, &[Pattern::WriteHbInitRead, Pattern::CyclicHb][..]),
    ];
    for (index, (found, also)) in consistencies.into_iter().enumerate() {
        let is_kept = found.verdict == Verdict::True;
        prop_assert_eq!(
            is_kept,
            !is_broken(&patterns, also),
            "{:?} {:?}",
            found,
            patterns
        );
        prop_assert_eq!(is_kept, found.violation.is_none());
        tally.kept.borrow_mut()[index] += u32::from(is_kept);
        if let Some(violation) = &found.violation {
            prop_assert!(
                patterns.contains(&violation.pattern),
                "{:?} {:?}",
                violation,
                patterns
            );
            prop_assert!(!violation.witness.is_empty());
            *tally.met.borrow_mut().entry(violation.pattern).or_default() += 1;
        }
    }
    let is_implied =
        |other: &Consistency| cc.verdict == Verdict::True || other.verdict == Verdict::False;
    prop_assert!(
        is_implied(&ccv) && is_implied(&cm),
        "{:?} {:?} {:?}",
        cc,
        ccv,
        cm
    );
    Ok(())
}

fn words(consistency: &Consistency) -> String {
    match &consistency.violation {
        None => format!("{:?}", consistency.verdict).replace("True", "kept"),
        Some(violation) => {
            let numbers = violation
                .witness
                .iter()
                .map(|index| (index + 1).to_string());
            [violation.pattern.name().to_owned()]
                .into_iter()
                .chain(numbers)
                .collect::<Vec<_>>()
                .join(" ")
        }
    }
}

#[test]
fn histories_are_what_the_paper_says() {
    for Story {
        title,
        recording,
        initial,
        expected,
        ..
    } in stories(include_str!("../histories/causal.txt"))
    {
        let report = checked(&recording, &initial.unwrap_or(Value::Integer(0)));
        for (name, expected) in expected {
            let found = match name.as_str() {
                "cc" => &report.cc,
                "ccv" => &report.ccv,
                "cm" => &report.cm,
                other => panic!("{other} is no consistency"),
            };
            assert_eq!(words(found), expected.join(" "), "{title}, {name}");
        }
    }
}

#[test]
fn without_time_memory_or_unique_values_nothing_is_said() {
    let drafts: Vec<Draft> = (0..20_000)
        .map(|index| (index % 7, 0, index % 2 == 0, 2, 4))
        .collect();
    let doubts = |recording: &Recording, memory: usize, is_over: bool| {
        let mut asked = || is_over;
        let report = check(recording, &Value::Nil, &mut Budget::new(memory, &mut asked));
        [report.cc, report.ccv, report.cm].map(|consistency| consistency.verdict)
    };
    let large = recording(&drafts, &Value::Nil);
    assert_eq!(
        doubts(&large, usize::MAX, true),
        [Verdict::Unknown(UnknownReason::Time); 3]
    );
    assert_eq!(
        doubts(&large, 1_000, false),
        [Verdict::Unknown(UnknownReason::Memory(1_000)); 3]
    );
    let mut twice = recording(&[(0, 0, true, 2, 4); 2], &Value::Nil);
    twice.operations[1].call = twice.operations[0].call.clone();
    assert_eq!(
        doubts(&twice, usize::MAX, false),
        [Verdict::Unknown(UnknownReason::ValueRepeats(2)); 3]
    );
}
