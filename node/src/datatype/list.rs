//! A list that grows at both ends. Every element has a unique position that never changes, so concurrent pushes all survive, in the
//! same order on every replica. Concurrent pops may return the same element.
//!
//! Reference: Weiss, Urso, Molli, Logoot, ICDCS 2009, §3. Nothing is inserted in the middle, so a position needs only one level.

use super::items::{OrSet, OrSetEntry};
use super::mismatch::TypeMismatch;
use super::stored::decoded;
use super::{DataType, UpdateAuthor, Value};
use crate::datatype::elements::{counted, detached};
use crate::request::{ListEnd, ListUpdate, Refusal, UpdateOutcome};
use bytes::Bytes;

pub(super) const ENTRY: DataType = DataType {
    name: "list",
    about: "a list; concurrent pushes all survive, in the same order everywhere",
    tag: 5,
    merge: Some(OrSet::join),
    value: |body| {
        let items: OrSet = decoded(body);
        let elements = items.latest().map(|item| item.value.clone());
        (!items.is_empty()).then(|| Value::List(elements.collect()))
    },
};

/// Applies an update to a list. As in Redis, a negative index counts from the end.
pub(super) fn update(
    items: &mut OrSet,
    update: &ListUpdate,
    author: UpdateAuthor,
) -> Result<UpdateOutcome, Refusal> {
    let length = items.latest().count() as i64;
    let absolute = |index: i64| if index < 0 { index + length } else { index };
    Ok(match update {
        ListUpdate::Push(end, values) => {
            push(items, *end, values, author);
            UpdateOutcome {
                applied: !values.is_empty(),
                ..counted(length as usize + values.len())
            }
        }
        ListUpdate::Pop(end, count) => {
            let count = *count as usize;
            let elements: Vec<_> = match end {
                ListEnd::Front => items.latest().take(count).cloned().collect(),
                ListEnd::Back => items.latest().rev().take(count).cloned().collect(),
            };
            UpdateOutcome {
                applied: length > 0,
                values: detached(elements.iter().map(|item| &item.value)),
                ..remove(items, &elements)
            }
        }
        ListUpdate::Put(_, _) if length == 0 => {
            return Err(TypeMismatch::NoSuchKey.refusal("there is no list to change"));
        }
        ListUpdate::Put(index, value) => {
            let offset = usize::try_from(absolute(*index)).ok();
            let Some(element) = offset.and_then(|offset| items.latest().nth(offset)) else {
                let detail = format!("it is {index}; choose -{length} to {}", length - 1);
                return Err(TypeMismatch::OutOfRange.refusal(&detail));
            };
            let name = element.name.clone();
            items.put([(name, value.clone())], author);
            counted(1)
        }
        ListUpdate::Remove(count, value) => {
            // A count of 0 removes all matches. A positive count removes that many from the front, and a negative one from the back.
            let matches = items.latest().filter(|item| item.value == value);
            let mut elements = Vec::from_iter(matches.cloned());
            if *count < 0 {
                elements.reverse();
            }
            if *count != 0 {
                elements.truncate(usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX));
            }
            remove(items, &elements)
        }
        ListUpdate::Trim(first, last) => {
            let kept = absolute(*first)..=absolute(*last);
            let outside = (0..)
                .zip(items.latest())
                .filter(|(index, _)| !kept.contains(index));
            let elements = Vec::from_iter(outside.map(|(_, item)| item.clone()));
            remove(items, &elements)
        }
    })
}

/// Adds `values` at one end of the list.
pub(super) fn push(items: &mut OrSet, end: ListEnd, values: &[Bytes], author: UpdateAuthor) {
    let (outermost, step) = match end {
        ListEnd::Front => (items.latest().next(), -1),
        ListEnd::Back => (items.latest().next_back(), 1),
    };

    // An element's name is its position: a rank, then a stamp and an actor, which set apart concurrent pushes with the same rank.
    let outermost_rank = outermost.and_then(|item| item.name.first_chunk());
    let mut rank = outermost_rank.map_or(MIDDLE_RANK, |rank| u64::from_be_bytes(*rank));
    let stamp = items.next_stamp(author);
    let new_elements = values.iter().map(|value| {
        rank = rank.saturating_add_signed(step);
        let position = [rank, stamp, author.actor.bits()].map(u64::to_be_bytes);
        (position.concat().into(), value.clone())
    });
    items.put(new_elements, author);
}

/// Removes these elements from the list. The outcome counts them.
fn remove(items: &mut OrSet, elements: &[OrSetEntry]) -> UpdateOutcome {
    counted(items.remove(elements.iter().map(|item| &item.name)))
}

/// Each list element has a rank, which gives its position. Ranks start from this middle value in an empty list, so that the list can grow
/// at both ends.
const MIDDLE_RANK: u64 = 1 << 63;
