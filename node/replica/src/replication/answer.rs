//! Builds the answer to a client from the versions that replicas hold.

use crate::context::Context;
use crate::datatype::{lapsed, visible};
use crate::request::{Answer, Refusal, ReturnedVersion, StatusCode};
use crate::versioning::Versions;
use bytes::Bytes;
use tidemark_core::id::{NodeId, OperationId, Role};
use tidemark_core::wire::StoredVersion;

/// Builds an answer that lists `versions` with the context `covered`. A retried write that was stamped twice is listed once. Expired values
/// are left out.
pub(crate) fn answer(
    context: &Context<'_>,
    key: &[u8],
    versions: &Versions,
    covered: Bytes,
    answered: Vec<NodeId>,
) -> Answer {
    let lapsed = lapsed(versions, context.now.wall);
    let versions = visible(versions, context.now.wall);
    let mut listed: Vec<&StoredVersion> = Vec::with_capacity(versions.len());
    for version in versions.iter().filter(|version| version.value.is_some()) {
        if listed
            .iter()
            .all(|other| other.operation != version.operation)
        {
            listed.push(version);
        }
    }
    let has_siblings = listed.len() > 1;
    let told = listed.into_iter().filter_map(|version| {
        Some(ReturnedVersion {
            value: version.value.clone()?,
            operation: OperationId::from_bits(version.operation),
            clock: match has_siblings {
                true => context
                    .local_store
                    .versioning
                    .describe_sibling(&version.clock),
                false => context.local_store.versioning.describe(&version.clock),
            },
        })
    });
    Answer {
        versions: told.collect(),
        lapsed,
        covered_writes: Vec::new(),
        clock: context.local_store.versioning.describe(&covered),
        context: context.local_store.versioning.seal(key, covered),
        answered,
        coordinator: Some(context.id),
        session: Default::default(),
        is_off_replica: false,
    }
}

/// Answers from this node's local data only.
pub(crate) fn known_here(
    context: &mut Context<'_>,
    key: &Bytes,
    operation: OperationId,
) -> Result<Answer, Refusal> {
    if context.id.role() == Role::Gateway {
        let message = format!("{} holds no keys; name a node that does", context.id);
        return Err(Refusal::new(StatusCode::FailedPrecondition, message));
    }
    let known = context.known(key, operation)?;
    let covered = context.local_store.versioning.resolve(&known);
    let replicas = context.view.preference(key, context.replicas);
    Ok(Answer {
        is_off_replica: !replicas.contains(&context.id),
        ..answer(context, key, &known, covered, vec![context.id])
    })
}
