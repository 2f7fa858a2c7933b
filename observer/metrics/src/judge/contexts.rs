//! Finds out what each write supersedes: from its context when it begins, or from its reply if the store read the key itself.

use super::answers::ReturnedVersions;
use super::writes::{AnswerVersions, Write, WriteContext};
use super::{ConflictModel, StalenessJudge, WriteIndices};
use smallvec::smallvec;
use tidemark_core::event::{Invocation, Operation, OperationKind, Outcome};
use tidemark_stats::packed::PackedDuration;

impl StalenessJudge {
    pub(super) fn begin_write(&mut self, invocation: &Invocation) {
        if invocation.kind == OperationKind::Get || self.answers.get(invocation.id).is_some() {
            return;
        }
        let place = self.place(&invocation.key);
        let source = (invocation.context_from).filter(|source| *source != invocation.id);
        let source_answer = source.and_then(|source| self.answers.get(source));
        let source_answer = source_answer.filter(|answer| answer.place == place);
        let context = match (source, source_answer) {
            (None, _) if invocation.context_from.is_none() => WriteContext::Absent,
            (None, _) => WriteContext::ReadByStore,
            (Some(_), Some(answer)) => self.context_of(answer),
            (Some(source), None) if !source.is_none() && self.is_forgotten(source) => {
                WriteContext::Forgotten(WriteIndices::new())
            }
            // A context of another key is unknown too: the store accepts it, and it may cover versions of this key by chance.
            (Some(_), None) => WriteContext::Unknown(WriteIndices::new()),
        };
        let read_at = match source_answer {
            Some(answer) => answer.read_at,
            None => source.map(|_| PackedDuration::of(invocation.invoked)),
        };
        let has_forgotten = matches!(context, WriteContext::Forgotten(_));
        self.forgotten += u64::from(has_forgotten);

        let writes = &mut self.keys[place as usize].1;
        let index = writes.begin(invocation, &context);
        writes.date_context(index, read_at);
        let answer = ReturnedVersions {
            place,
            is_write: true,
            has_forgotten,
            has_unmatched: false,
            read_at,
            versions: smallvec![index],
        };
        self.remember(invocation.id, answer);
    }

    pub(super) fn end_write(&mut self, operation: &Operation) {
        if self.answers.is_forgotten(operation.id) {
            self.forgotten += 1;
            return;
        }
        // The history may lack its start.
        self.begin_write(&operation.invocation());
        let place = self.place(&operation.key);
        let mut listed = self.versions(place, &operation.versions);
        let answer = self.answers.get_mut(operation.id);
        let Some(answer) = answer.filter(|answer| answer.is_write && answer.place == place) else {
            return;
        };
        let index = answer.versions[0];
        listed.indices.retain(|version| *version != index);
        answer.has_forgotten |= listed.has_forgotten;
        answer.has_unmatched = listed.has_unmatched;
        // The context of the reply covers the write itself, and the versions that the reply lists.
        answer.versions.extend_from_slice(&listed.indices);

        let found = AnswerVersions {
            versions: &listed.indices,
            has_forgotten: answer.has_forgotten,
        };
        let writes = &mut self.keys[place as usize].1;
        let is_update = operation.context_from == Some(operation.id);
        if is_update {
            writes.resolve_update(index, &found, operation);
            answer.read_at = Some(PackedDuration::of(operation.returned));
            writes.date_context(index, answer.read_at);
        }
        // A store that keeps one value orders a delete like a put, whatever the delete had found.
        let is_resolved_delete =
            self.view == ConflictModel::Siblings && lists_what_it_deleted(operation);
        if is_resolved_delete {
            // The reply is that of the last attempt, and an earlier one may have found other versions.
            let is_exact = operation.attempts <= 1 && !found.has_forgotten && !listed.has_unmatched;
            writes.resolve_delete(index, &found, is_exact);
            self.forgotten += u64::from(listed.has_forgotten);
        }
        if listed.has_unmatched && (is_update || is_resolved_delete) {
            writes.note_unknown_ancestor(index);
        }
        writes.end(index, operation.returned, operation.outcome);
        self.has_unknown_delete |= writes.expect_late_delete(index, operation);
    }

    /// What the context of a recorded answer covers.
    fn context_of(&self, answer: &ReturnedVersions) -> WriteContext {
        let writes = &self.keys[answer.place as usize].1;
        // An update that did not apply wrote no version, so its context covers only what it read.
        let wrote_nothing = answer.is_write
            && writes
                .get(answer.versions[0])
                .is_some_and(Write::has_failed);
        let versions = WriteIndices::from_slice(&answer.versions[usize::from(wrote_nothing)..]);
        let is_forgotten = |version: &u32| writes.get(*version).is_none();
        if answer.has_forgotten || versions.iter().any(is_forgotten) {
            WriteContext::Forgotten(versions)
        } else if answer.has_unmatched {
            WriteContext::Unknown(versions)
        } else {
            WriteContext::Known(versions)
        }
    }
}

/// Whether this is an acknowledged delete without a context whose reply says what it superseded. A delete that found nothing lists only
/// itself, so an empty list means that the store did not say.
fn lists_what_it_deleted(operation: &Operation) -> bool {
    operation.kind == OperationKind::Delete
        && operation.outcome == Outcome::Ok
        && operation.context_from.is_none()
        && !operation.versions.is_empty()
}
