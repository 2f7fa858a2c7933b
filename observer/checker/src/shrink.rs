//! Shortens a history that is not linearizable to the operations that show it.

use super::{Budget, Model, Verdict, check};
use crate::recording::{RecordedOperation, Recording};

/// Shortens the history of one key by leaving operations out, as long as the rest is still not linearizable. A write is only left out
/// together with the reads that returned its value.
pub fn shrink(
    recording: &Recording,
    key: &str,
    model: &Model,
    budget: &mut Budget<'_>,
) -> Recording {
    let of_key = recording
        .operations
        .iter()
        .filter(|operation| &*operation.key == key);
    let mut shortest = Recording {
        operations: of_key.cloned().collect(),
        times: recording.times,
    };

    // Try to remove large chunks first, and halve their size down to single operations.
    let mut chunk_size = shortest.operations.len().div_ceil(2);
    loop {
        let mut begin = 0;
        while begin < shortest.operations.len() {
            let end = shortest.operations.len().min(begin + chunk_size);
            let shorter = without(&shortest, begin, end);
            let report = check(&shorter, model, budget);
            if report.is_ok_and(|report| report.valid == Verdict::False) {
                shortest = shorter;
            } else {
                begin += chunk_size;
            }
        }
        if chunk_size <= 1 {
            return shortest;
        }
        chunk_size = chunk_size.div_ceil(2);
    }
}

/// A copy of the recording without the operations in `begin..end`, and without the reads that returned a value written by them.
fn without(recording: &Recording, begin: usize, end: usize) -> Recording {
    let operations = &recording.operations;
    let dropped = &recording.operations[begin..end];
    let is_dropped = |read: &RecordedOperation| {
        let value = read.returned();
        value.is_some() && dropped.iter().any(|write| write.written() == value)
    };
    let rest = operations[..begin].iter().chain(&operations[end..]);
    Recording {
        operations: rest
            .filter(|operation| !is_dropped(operation))
            .cloned()
            .collect(),
        times: recording.times,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recording::{Call, TimeBase, Value};
    use proptest::prelude::*;
    use tidemark_core::event::Outcome;

    fn operation(index: usize, call: Call, start: u64, length: u64) -> RecordedOperation {
        RecordedOperation {
            line: index as u64,
            name: None,
            process: index as u64,
            key: "k".into(),
            call,
            start,
            end: start + length,
            outcome: Outcome::Ok,
        }
    }

    proptest! {
        /// If this fails, the shown history is valid, or still has operations that explain nothing.
        #[test]
        fn what_is_left_is_wrong_and_nothing_in_it_can_be_spared(
            calls in prop::collection::vec((any::<bool>(), 0i64..6, 0u64..100, 1u64..20), 1..30)
        ) {
            let mut written = 0;
            let operations = calls.into_iter().enumerate().map(|(index, (is_write, value, start, length))| {
                let call = if is_write || written == 0 {
                    written += 1;
                    Call::Write(Value::Integer(written))
                } else {
                    Call::Read(Some(Value::Integer(1 + value % written)))
                };
                operation(index, call, start, length)
            });
            let mut operations: Vec<_> = operations.collect();
            operations.sort_by_key(|operation| operation.start);
            let recording = Recording { operations, times: TimeBase::Nanoseconds };
            let model = Model::new("register", None).unwrap();
            let mut is_over = || false;
            let mut budget = Budget::new(1 << 20, &mut is_over);
            let mut is_wrong = |recording: &Recording| {
                check(recording, &model, &mut budget).unwrap().valid == Verdict::False
            };
            prop_assume!(is_wrong(&recording));
            let mut is_over = || false;
            let mut shrink_budget = Budget::new(1 << 20, &mut is_over);
            let short = shrink(&recording, "k", &model, &mut shrink_budget);
            prop_assert!(is_wrong(&short));
            for index in 0..short.operations.len() {
                prop_assert!(!is_wrong(&without(&short, index, index + 1)), "{short:?}");
            }
        }
    }
}
