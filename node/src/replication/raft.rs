//! Raft: a leader orders all writes of a partition in a log, and a write is committed once a majority of the hosts has stored it.
//!
//! Reference: Ongaro and Ousterhout, In search of an understandable consensus algorithm, USENIX ATC 2014; Ongaro, Consensus:
//! bridging theory and practice, 2014, §9.6 (pre-vote).

use super::log::{AllLogOptions, Election, Log, PROMISES};
use super::{Build, Replication};
use crate::seat::Seat;
use tidemark_proto::registry::{Entry, OptionError, Options, schema};

/// See the module.
pub(super) const ENTRY: Entry<Build> = Entry {
    name: "raft",
    about: "a leader orders each partition's writes in a log; any host that misses the leader starts an election",
    promises: PROMISES,
    resolve: AllLogOptions::resolve,
    schema: schema::<AllLogOptions>,
    build,
};

fn build(options: &Options, seat: Seat) -> Result<Box<dyn Replication>, OptionError> {
    let options = AllLogOptions::parse(options)?;
    let election = match options.base.pre_vote {
        true => Election::PreVote,
        false => Election::Plain,
    };
    Ok(Box::new(Log::new(options, election, seat)?))
}
