//! What `tidemark test` adds to a run: it keeps every message, and stops at a mistake that a run would only count as a failure.

use super::World;
use super::dialect::lacks_value;
use super::journal::{Entry, Journal, ms};
use super::message::{clipped, text};
use super::mistakes::{Suspicions, is_meant_for, is_unsupported, stray};
use super::post::OpenCall;
use anyhow::anyhow;
use serde_json::Value;
use std::borrow::Cow;
use std::time::Duration;
use tidemark_proto::id::{NodeId, OperationId};
use tidemark_support::exit::{Class, Classed as _};

pub(super) struct Scrutiny {
    pub(super) journal: Journal,
    pub(super) suspicions: Suspicions,
}

impl World<'_> {
    /// Writes a message into the journal. `delay` is `None` if it is lost.
    pub(super) fn keep(
        &mut self,
        (from, to): (NodeId, NodeId),
        operation: Option<OperationId>,
        body: &Value,
        delay: Option<Duration>,
    ) -> anyhow::Result<()> {
        let Some(scrutiny) = &mut self.scrutiny else {
            return Ok(());
        };
        scrutiny.journal.write(&Entry {
            sent_ms: ms(self.now),
            arrives_ms: delay.map(|delay| ms(self.now + delay)),
            from: from.to_string().into(),
            dest: to.to_string().into(),
            operation: operation.map(|operation| operation.to_string()),
            body: Cow::Owned(serde_json::value::to_raw_value(body)?),
        })
    }

    /// Looks at a message that answers no request.
    pub(super) fn suspect(&mut self, (node, to): (NodeId, NodeId), body: &Value, line: &str) {
        let Some(scrutiny) = &mut self.scrutiny else {
            return;
        };
        let id = body["in_reply_to"].as_u64();
        let mut calls = self.calls.iter().rev();
        let meant = calls.find(|(attempt, call)| {
            (call.client == to || id == Some(**attempt)) && is_meant_for(call.kind, body)
        });
        if let Some((attempt, call)) = meant {
            let [node, to, client] = [node, to, call.client].map(|id| id.to_string());
            let mistake = || stray(&node, line, (&to, body), (&client, *attempt));
            scrutiny.suspicions.raise(self.now, call.kind, mistake);
        }
    }

    /// Looks at the answer to a request.
    pub(super) fn examine(
        &mut self,
        node: NodeId,
        call: &OpenCall,
        body: &Value,
        line: &str,
    ) -> anyhow::Result<()> {
        let Some(Scrutiny { suspicions, .. }) = &mut self.scrutiny else {
            return Ok(());
        };
        let kind = call.kind;
        let mistake = |expected: &str| {
            format!(
                "{node} answered {kind:?} with {}\n{expected}",
                clipped(line)
            )
        };
        let value = body.get("value");
        match text(body, "type") {
            // Some nodes refuse like this until they have a leader.
            _ if is_unsupported(body) => suspicions.raise(self.now.max(self.plan.warmup.0), kind, || mistake(OTHER_WORKLOAD)),
            _ if !is_meant_for(kind, body) => {
                let expected = format!("Expected the type \"{kind}_ok\" or \"error\".");
                return Err(anyhow!(mistake(&expected))).class(Class::Missed);
            }
            "read_ok" if lacks_value(body) => suspicions.raise(self.now, VALUE, || {
                mistake("Expected the field \"value\"; for a key without one, the error 20. To test another workload, name it with -w.")
            }),
            "read_ok" if let Some(why) = value.and_then(|value| self.dialect.invented(value)) => {
                return Err(anyhow!(mistake(&why))).class(Class::Missed);
            }
            _ => value.map(|_| VALUE).into_iter().chain([kind]).for_each(|it| suspicions.clear(it)),
        }
        Ok(())
    }
}

/// What is suspected until a read has returned a value.
const VALUE: &str = "value";
const OTHER_WORKLOAD: &str = "Without -w, clients send \"read\" and \"write\". Name the program's workload, like -w broadcast.";
