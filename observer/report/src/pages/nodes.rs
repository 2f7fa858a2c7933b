//! What a run saw of each node from outside: which nodes answered, and whether their last reads agreed.

use crate::table::{Table, table};
use maud::{Markup, html};
use tidemark_metrics::figures::{Figures, MaybeMeasured, NodeRequests};
use tidemark_stats::words::{count, counted, sentence};

/// The table of requests per node of an external store. Empty for Tidemark's own nodes.
pub(super) fn section(figures: &Figures) -> Markup {
    let nodes = figures.nodes_of_other_store();
    html! {
        @if !nodes.is_empty() {
            (requests(&nodes))
            p.note {
                "Failed requests include those with an unknown outcome. Answers: successful requests that the node answered, \
                 whichever node was asked. A client program can name the node that its driver chose."
            }
        }
    }
}

/// A table of how many requests each node was sent, and how they ended.
pub(crate) fn requests(nodes: &[NodeRequests]) -> Table {
    let rows = nodes.iter().map(|node| {
        let [sent, succeeded, failed, answered] =
            [node.sent, node.succeeded, node.failed(), node.answered].map(count);
        [node.node.to_string(), sent, succeeded, failed, answered]
    });
    table(
        ["node", "requests sent", "succeeded", "failed", "answers"],
        rows,
    )
}

/// A sentence if the final reads of an external store found that its replicas differ, or if those reads failed.
pub(super) fn divergence(figures: &Figures) -> Option<String> {
    match figures.last_reads()? {
        MaybeMeasured::Known(result) if result.diverged == 0 => None,
        MaybeMeasured::Known(_) => last_reads(figures).map(|result| sentence(&result)),
        MaybeMeasured::Missing(reason) => Some(format!("Convergence is unknown: {reason}.")),
    }
}

/// Says whether the final reads of an external store found its replicas equal. `None` if there were none, or they failed.
pub(super) fn last_reads(figures: &Figures) -> Option<String> {
    let result = *figures.last_reads()?.known()?;
    let keys = counted(result.keys, "keys");
    Some(match result.diverged {
        0 => format!("all replicas of {keys} were equal at the end"),
        diverged => format!(
            "the replicas of {} of {keys} still differed at the end",
            count(diverged)
        ),
    })
}
