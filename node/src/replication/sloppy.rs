//! Sloppy quorum: requests go to the first N healthy nodes of the preference list. A fallback keeps each write as a hint for the replica
//! that it stands in for, and answers reads from its hints.
//!
//! Reference: DeCandia et al., Dynamo, SOSP 2007, §4.6. Each coordinator has its own beliefs about which nodes are healthy, so two
//! coordinators may ask disjoint sets of nodes.

use super::{Build, Replication};
use crate::replication::quorum::{Coordinator, Quorums, Route, Side, Target};
use crate::seat::Seat;
use crate::view::View;
use tidemark_proto::registry::{Entry, OptionError, Options, parse, resolve, schema};

/// See the module.
pub(super) const ENTRY: Entry<Build> = Entry {
    name: "sloppy",
    about: "uses the first N nodes that are up; a node that stands in for a replica keeps a hint for it",
    promises: &[],
    resolve: resolve::<Quorums>,
    schema: schema::<Quorums>,
    build,
};

fn build(options: &Options, seat: Seat) -> Result<Box<dyn Replication>, OptionError> {
    let quorums: Quorums = parse(options)?;
    quorums.check(1)?;
    Ok(Box::new(Coordinator::new(seat, quorums, route)))
}

fn route(view: &View, key: &[u8], n: usize) -> Route {
    let replicas = view.preference(key, n);
    let is_up = |node: &&_| view.is_up(**node);
    if replicas.iter().all(|node| view.is_up(*node)) {
        return Route::to_all(replicas);
    }
    let all = view.preference(key, view.nodes().len());
    let up = replicas.iter().filter(is_up);
    let down = replicas.iter().filter(|node| !view.is_up(**node));
    let fallbacks = all[replicas.len()..].iter().filter(is_up);
    let stand_in = fallbacks.zip(down).map(|(node, replica)| Target {
        node: *node,
        stands_for: Some(*replica),
        side: Side::Both,
    });
    Route {
        targets: up.copied().map(Target::replica).chain(stand_in).collect(),
        replicas,
    }
}
