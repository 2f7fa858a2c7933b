//! The sentence on why operations failed, for the released function `report::verdict::verdict`.

use std::cmp::Reverse;
use tidemark_stats::rate::FEW;
use tidemark_stats::words::{counted, percent};

/// Names the most frequent causes of failures, given as (number of operations, cause). `scope` is text that follows "failed".
pub(super) fn sentence(mut causes: Vec<(u64, String)>, scope: &str) -> Option<String> {
    causes.retain(|(operations, _)| *operations > 0);
    causes.sort_by_key(|(operations, _)| Reverse(*operations));
    let total: u64 = causes.iter().map(|(operations, _)| operations).sum();
    if causes.len() > MAX_NAMED_CAUSES {
        let others = causes
            .drain(MAX_NAMED_CAUSES..)
            .map(|(operations, _)| operations)
            .sum();
        causes.push((others, "others".to_owned()));
    }

    // With few failures, percentages would suggest a precision that is not there.
    let part = |(operations, cause): &(u64, String)| match total {
        _ if causes.len() == 1 => cause.clone(),
        0..FEW => format!("{operations} × {cause}"),
        _ => format!("{} {cause}", percent(*operations as f64 / total as f64)),
    };
    let parts: Vec<_> = causes.iter().map(part).collect();
    (total > 0).then(|| {
        format!(
            "Why {} failed{scope}: {}.",
            counted(total, "operations"),
            parts.join(", ")
        )
    })
}

/// How many causes a sentence names.
pub(super) const MAX_NAMED_CAUSES: usize = 3;
