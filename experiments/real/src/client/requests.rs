//! Turns the request of a client into one for its program, and checks the answer.

use super::{ClientProgram, ProgramReply};
use serde_json::json;
use std::time::Duration;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_harness::client::writer_of;
use tidemark_replica::request::{
    Answer, Refusal, Reply, Request, RequestKind, ReturnedVersion, StatusCode,
};
use tidemark_store::{compared, is_set, updated};

/// What a read may return without that being a mistake of the program.
#[derive(Clone, Copy)]
pub(super) struct AllowedReads {
    pub(super) siblings: bool,
    /// Values that nobody has written.
    pub(super) damage: bool,
}

pub(super) async fn execute(
    program: &ClientProgram,
    (node, request): (NodeId, Request),
    allowed: AllowedReads,
    within: Duration,
) -> Result<Reply, Refusal> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let wrong = |failure: String| {
        program.fail(failure.clone());
        Refusal::new(StatusCode::FailedPrecondition, failure)
    };
    if let Some((expected, value)) = compared(&request.call) {
        let (what, body) = (
            "compare_and_set",
            json!({ "expected": expected.as_deref().map(text), "value": text(&value) }),
        );
        let said = program
            .on_key(what, (node, &request.key), body, within)
            .await?;
        return Ok(updated(node, result(program, what, &said)?));
    }
    let is_set = is_set(&request.key);
    let (what, body) = match &request.call {
        RequestKind::Probe if is_set && program.can("peek_members") => ("peek_members", json!({})),
        RequestKind::Get { .. } | RequestKind::Probe if is_set => ("members", json!({})),
        RequestKind::Put { value, .. } if is_set => ("add", json!({ "value": text(value) })),
        RequestKind::Probe if program.can("peek") => ("peek", json!({})),
        RequestKind::Get { .. } | RequestKind::Probe => ("get", json!({})),
        RequestKind::Put { value, context, .. } => (
            "put",
            json!({ "value": text(value), "context": text(context) }),
        ),
        RequestKind::Delete { context, .. } if program.can("delete") => (
            "delete",
            json!({ "context": text(context.as_deref().unwrap_or_default()) }),
        ),
        RequestKind::Delete { .. } => {
            return Err(wrong(
                "cannot delete, but the workload does; give it a function for that".to_owned(),
            ));
        }
        RequestKind::Update { .. }
        | RequestKind::Changes { .. }
        | RequestKind::Scan(_)
        | RequestKind::Watch(_) => {
            return Err(wrong(
                "cannot do some operations of the workload".to_owned(),
            ));
        }
    };
    let said = program
        .on_key(what, (node, &request.key), body, within)
        .await?;
    let by = said
        .node
        .filter(|by| program.nodes.iter().any(|it| it.name == *by))
        .unwrap_or(node);
    let mut answer = Answer {
        context: said.context.unwrap_or_default().into(),
        answered: vec![by],
        coordinator: Some(by),
        ..Answer::default()
    };
    if matches!(what, "put" | "add" | "delete") {
        return Ok(Reply::Written(answer));
    }
    let (key, mut versions) = (text(&request.key), said.versions.unwrap_or_default());
    // A store may hold a write twice that it has applied twice. Only a client's read of a set reports that.
    versions.sort();
    if !is_set || matches!(request.call, RequestKind::Probe) {
        versions.dedup();
    }
    if versions.len() > 1 && !allowed.siblings && !is_set {
        let count = versions.len();
        return Err(wrong(format!(
            "returned {count} versions of {key}; if the store keeps siblings, set system.siblings = true"
        )));
    }
    for value in versions {
        if writer_of(value.as_bytes()).is_none() && !allowed.damage {
            let shown: String = value.chars().take(60).collect();
            return Err(wrong(format!(
                "returned {shown:?} for {key}, which no client has written; return the value as it was given, as text"
            )));
        }
        answer.versions.push(ReturnedVersion {
            value: value.into(),
            operation: OperationId::NONE,
            clock: Vec::new(),
        });
    }
    Ok(Reply::Got(answer))
}

/// The `result` of an answer, which the program must give.
pub(super) fn result(
    program: &ClientProgram,
    what: &str,
    said: &ProgramReply,
) -> Result<bool, Refusal> {
    said.result.ok_or_else(|| {
        program.fail(format!(
            "answered {what:?} without \"result\"; write true or false"
        ));
        Refusal::new(StatusCode::Unavailable, "the answer has no result")
    })
}
