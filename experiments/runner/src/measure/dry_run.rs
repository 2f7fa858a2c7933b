//! Says what a measurement would do to servers that have been checked.

use super::Measuring;
use super::follow::BEATS_PER_SECOND;
use serde_json::json;
use std::sync::Arc;
use tidemark_stats::words::{counted, number};
use tidemark_store::store::{Facts, Followed, Role, Surveyed};

pub(super) fn text(measuring: &Measuring, shards: &[Arc<dyn Followed>]) -> String {
    let mut lines = vec!["All servers passed the checks. Nothing was written.".to_owned()];
    for (place, survey) in shards.iter().map(|shard| shard.survey()).enumerate() {
        lines.push(String::new());
        for (
            index,
            Surveyed {
                address,
                behind,
                connections,
            },
        ) in survey.servers.iter().enumerate()
        {
            let verb = if index == 0 { "write to " } else { "read from" };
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
        let (rate, length) = (number(writes(measuring, place)), measuring.length);
        lines.push(format!(
            "\nIt would write {rate} times a second for {length}, to {}.",
            survey.intent
        ));
        let others = survey.leftovers.iter().map(|left| {
            format!(
                "It would remove what {} has written, if that measurement has ended.",
                left.mark
            )
        });
        lines.extend(others.chain(survey.notes.iter().cloned()));
    }
    lines.join("\n") + "\n"
}

pub(super) fn json(measuring: &Measuring, shards: &[Arc<dyn Followed>]) -> String {
    let shards = shards.iter().map(|shard| shard.survey()).enumerate().map(|(place, survey)| {
        let servers = survey.servers.iter().map(|server| {
            let behind: Vec<_> = server.behind.iter().map(about).collect();
            json!({ "address": server.address.place(), "connections": server.connections, "behind": behind })
        });
        let others: Vec<_> = survey.leftovers.iter().map(|left| left.mark.to_string()).collect();
        json!({
            "servers": servers.collect::<Vec<_>>(),
            "writes": survey.intent,
            "writes_per_second": writes(measuring, place),
            "other_measurements": others,
            "down": survey.down,
            "notes": survey.notes,
        })
    });
    format!("{:#}\n", json!({ "shards": shards.collect::<Vec<_>>() }))
}

/// The writes per second to the shard in this place. A probe writes twice.
fn writes(measuring: &Measuring, place: usize) -> f64 {
    let probes = if place == 0 { measuring.rate } else { 0.0 };
    2.0 * probes + measuring.rate.clamp(1.0, BEATS_PER_SECOND)
}

fn about(facts: &Facts) -> String {
    let role = match facts.role {
        Role::Primary => "primary",
        Role::Replica => "replica",
        Role::Subscriber => "logical subscriber",
        Role::Detached | Role::Any => "server",
    };
    let parts = [
        Some(format!("{} {role}", facts.version).trim().to_owned()),
        (!facts.delay.is_zero())
            .then(|| format!("set to lag by {}", tidemark_proto::span::Span(facts.delay))),
        facts.stopped.clone(),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}
