//! Says what a measurement would do to servers that have been checked, or is about to do.

use super::Measurement;
use super::follow::POSITIONS_PER_SECOND;
use serde_json::json;
use std::sync::Arc;
use tidemark_stats::words::{counted, number};
use tidemark_store::{MonitoredCluster, Role, ServerStatus, SurveyedServer, WriteBudget};

/// What is written to a shard, in a sentence.
pub(super) fn intent(
    measuring: &Measurement,
    (index, shard): (usize, &dyn MonitoredCluster),
    verb: &str,
) -> String {
    let (survey, length) = (shard.survey(), measuring.length);
    match survey.is_read_only {
        true => format!(
            "It {verb} ask each server for its replication position for {length}, and write nothing. \
             That takes at most {} queries a second at the primary, and {POSITIONS_PER_SECOND} at a replica.",
            number(measuring.polls_per_second().ceil())
        ),
        false => format!(
            "It {verb} write {} times a second for {length}, to {}.",
            number(measuring.writes_per_second(index)),
            survey.intent
        ),
    }
}

/// What the writes take of the budget, and how to do without them.
pub(super) fn cost(measuring: &Measurement, shards: usize, budget: &WriteBudget) -> String {
    format!(
        "That takes {}. With --read-only, it writes nothing.",
        budget.share(measuring.writes(shards))
    )
}

pub(super) fn text(
    measuring: &Measurement,
    shards: &[Arc<dyn MonitoredCluster>],
    budget: &WriteBudget,
) -> String {
    let mut lines = vec!["All servers passed the checks. Nothing was written.".to_owned()];
    for (place, survey) in shards.iter().map(|shard| shard.survey()).enumerate() {
        lines.push(String::new());
        for (
            index,
            SurveyedServer {
                address,
                behind,
                connections,
                ..
            },
        ) in survey.servers.iter().enumerate()
        {
            let verb = if index == 0 && !survey.is_read_only {
                "write to "
            } else {
                "read from"
            };
            let about: Vec<_> = behind.iter().map(about).collect();
            let connections = counted(*connections as u64, "connections");
            lines.push(format!(
                "{verb}  {}, on at most {connections}: {}",
                address.place(),
                about.join("; ")
            ));
        }
        lines.extend(
            survey
                .down
                .iter()
                .map(|place| format!("leave out  {place}, which is down")),
        );
        lines.extend([
            String::new(),
            intent(measuring, (place, &*shards[place]), "would"),
        ]);
        let others = survey.leftovers.iter().map(|left| {
            format!(
                "It would remove what {} has written, if that measurement has ended.",
                left.mark
            )
        });
        lines.extend(others.chain(survey.notes.iter().cloned()));
    }
    if !shards[0].survey().is_read_only {
        lines.push(cost(measuring, shards.len(), budget));
    }
    lines.join("\n") + "\n"
}

pub(super) fn json(measuring: &Measurement, shards: &[Arc<dyn MonitoredCluster>]) -> String {
    let shards = shards.iter().map(|shard| shard.survey()).enumerate().map(|(place, survey)| {
        let servers = survey.servers.iter().map(|server| {
            let behind: Vec<_> = server.behind.iter().map(about).collect();
            json!({ "address": server.address.place(), "connections": server.connections, "behind": behind })
        });
        let others: Vec<_> = survey.leftovers.iter().map(|left| left.mark.to_string()).collect();
        json!({
            "servers": servers.collect::<Vec<_>>(),
            "writes": survey.intent,
            "writes_per_second": if survey.is_read_only { 0.0 } else { measuring.writes_per_second(place) },
            "other_measurements": others,
            "down": survey.down,
            "notes": survey.notes,
        })
    });
    format!("{:#}\n", json!({ "shards": shards.collect::<Vec<_>>() }))
}

fn about(facts: &ServerStatus) -> String {
    let role = match facts.role {
        Role::Primary => "primary",
        Role::Replica => "replica",
        Role::Subscriber => "logical subscriber",
        Role::Detached | Role::Peer | Role::Unknown => "server",
    };
    let parts = [
        Some(format!("{} {role}", facts.version).trim().to_owned()),
        (!facts.delay.is_zero())
            .then(|| format!("set to lag by {}", tidemark_core::span::Span(facts.delay))),
        facts.stopped.clone(),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}
