//! What a run saw of each node of another store from outside: how many requests it was sent, and how many it answered.

use super::tables::with_legend;
use crate::table::{Table, table};
use maud::{Markup, html};
use tidemark_metrics::measured::{Figures, NodeRequests};
use tidemark_stats::words::count;

/// The table of requests per node of an external store. Empty for Tidemark's own nodes.
pub(super) fn section(figures: &Figures) -> Markup {
    let nodes = figures.nodes_of_other_store();
    html! {
        @if !nodes.is_empty() {
            (with_legend(&requests(&nodes)))
            p.note {
                "Failed requests include those with an unknown outcome. The last column counts the successful requests that this node answered, \
                 even if they were meant for another node. That can happen with a client program, whose driver may choose the node itself."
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
