//! One node of a Dynamo-style store, for programs that embed it.
//!
//! New programs need [`config::Config`], and then either `server::serve` for a node on a socket, or [`replica::Replica`] with [`input`] and
//! [`request`] for a loop of their own. A `Replica` does no I/O: it turns inputs into outputs. The other modules stay for programs that
//! were written against earlier releases.
//!
//! ```
//! use std::time::Duration;
//! use tidemark_node::config::{Config, storage};
//! use tidemark_node::input::{Input, Output};
//! use tidemark_node::replica::Replica;
//! use tidemark_node::request::{Reply, Ticket};
//! use tidemark_proto::time::{Now, Timestamp};
//! use tidemark_proto::wire::{GetRequest, PutRequest};
//!
//! let config: Config = serde_json::from_value(serde_json::json!({
//!     "seed": 1, "nodes": ["n1"], "gateways": [], "repair": [], "limits": {},
//!     "replication": { "kind": "strict", "n": 1, "r": 1, "w": 1 },
//!     "partitioner": { "kind": "token-ring" }, "versioning": { "kind": "vector" },
//!     "membership": { "kind": "fixed" }, "storage": { "kind": "memory" },
//! }))?;
//! let id = config.nodes[0];
//! let mut node = Replica::new(&config, id, 1, storage(&config, id, None)?)?;
//!
//! let put = PutRequest { key: "cart".into(), value: "milk".into(), ..Default::default() };
//! let get = GetRequest { key: "cart".into(), ..Default::default() };
//! let (now, mut out) = (Now::at(Timestamp(0), Duration::ZERO), Vec::new());
//! for input in [Input::Request(Ticket(1), put.into()), Input::Request(Ticket(2), get.into())] {
//!     node.handle(now, Duration::ZERO, input, &mut out);
//!     node.end_batch(now.elapsed, &mut out)?;
//! }
//! let Some(Output::Reply(Ticket(2), Reply::Got(answer))) = out.last() else { panic!("{out:?}") };
//! assert_eq!(answer.versions[0].value, "milk");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! This crate lists what is public. The working code is in `replica/` and `server/`, and is free to change.

#![warn(missing_docs)]

mod compat;

/// Bugs that are planted on purpose, to test that the fuzzer finds them.
pub mod planted {
    pub use crate::compat::planted::{BUGS, Bug, OF_LOGS};
    pub use tidemark_replica::planted::{VARIABLE, plant};
}

/// Admission control: a node detects overload from its queueing delay, and refuses some requests before all of them become late.
/// Background work is postponed at a lower threshold.
pub mod admission {
    pub use tidemark_replica::admission::{
        AdmissionControl as Admission, AdmissionOptions, BackgroundThrottle as Turn,
        OverloadPolicy as Policy, RequestOutcome as Answered,
    };
}

/// Repeatable random numbers: each participant has its own seeded generator for each purpose.
pub mod chance {
    pub use tidemark_replica::random::{below, draw, stream};
}

/// Faults of the machine under a node: its clocks, its syncs and its disk.
pub mod conditions {
    pub use tidemark_replica::conditions::{
        MachineConditions as Conditions, SharedConditions as Shared,
    };
}

/// A node's configuration: a strategy for each component, chosen by name, and its limits.
pub mod config {
    pub use crate::compat::config::{
        Choice, Config, Limits, partitioner, partitioner_of, simulated_storage, storage,
    };
    pub use tidemark_replica::config::ConfigError;
}

/// Everything that a strategy may see and touch while it handles one input.
pub mod context {
    pub use crate::compat::context::Context;
    pub use tidemark_replica::versioning::{bytes_of, digest};
}

/// The interface of data types. A data type defines how a value changes and how concurrent values merge. All functions here are pure.
pub mod datatype {
    pub use crate::compat::update::apply;
    pub use tidemark_replica::datatype::{
        DataType, ENTRIES, PLAIN, TypeMismatch as Mismatch, TypedValue as Held,
        UpdateEffect as Applied, UpdateWrite as Write, Value, integer, is_encoded, lapsed, plain,
        read, visible,
    };
}

/// When tombstones are collected: the interface of deletion strategies.
pub mod deletion {
    pub use crate::compat::deletion::{Build, Deletion, ENTRIES};
    pub use tidemark_replica::deletion::DEFAULT;
    pub use tidemark_replica::versioning::Tombstone;
}

/// Group commit: when writes reach the engine and the disk, and which outputs may be sent before then.
pub mod durability {
    pub use crate::compat::replica::claims_durability;
    pub use tidemark_replica::durability::{
        BATCH, DiskAction as Due, Durability, SyncPolicy as Sync, default_interval,
    };
}

/// Reading many keys and following their changes: scans, watches and subscriptions.
pub mod feed {

    /// A subscriber's place in the logs of all partitions. It decides what to poll and turns replies into changes, without I/O.
    pub mod cursor {
        pub use crate::compat::request::{Cursor, Poll};
        pub use tidemark_replica::feed::cursor::{
            Position, PositionError as NotAPosition, StartPosition as Start,
        };
    }
}

/// Elasticity: members come and go while clients read and write, and keys move with ownership.
pub mod handover {
    pub use tidemark_replica::handover::{
        ChangeRefusal as CannotChange, Handover, HandoverOptions,
    };
}

/// The inputs and outputs of a node.
pub mod input {
    pub use crate::compat::replica::{Input, Output};
}

/// Consistency levels: names for how many replicas must answer a request.
pub mod level {
    pub use tidemark_replica::level::Level;
}

/// Limits on the tables and queues of a node.
pub mod limits {
    pub use crate::compat::config::Limits;
    pub use tidemark_replica::limits::FeedLimits;
}

/// The interface of membership strategies, which track the nodes in the cluster and whether they are up.
pub mod membership {
    pub use crate::compat::membership::{Build, ENTRIES, Membership};
    pub use tidemark_replica::identity::NodeIdentity as Seat;
}

/// Notifications inside a node, which its strategies react to.
pub mod news {
    pub use tidemark_replica::notification::{FinishedRead, Notification as News};
}

/// Which nodes hold a key: the interface of partitioners.
pub mod partitioner {
    pub use crate::compat::config::PARTITIONERS as ENTRIES;
    pub use tidemark_replica::partitioner::{
        Build, ChangeError, MemberList as Roster, MembershipChange as Change, Partitioner,
        PreferenceList,
    };
}

/// A table with fast lookup by key, ordered by the hashes of the keys.
pub mod placed {
    pub use tidemark_replica::hash_ordered_map::{
        HashOrderedMap as Placed, place, records, write_record,
    };
}

/// The guarantees (*promises*) that a cluster's strategies make together. A promise holds only if those that it depends on hold too.
pub mod promises {
    pub use crate::compat::config::{level_promises, promises};
    pub use tidemark_replica::promises::LevelPromise;
}

/// How replicas are made equal again: the interface of repair strategies. A node may run several.
pub mod repair {
    pub use crate::compat::repair::{Build, ENTRIES, Repair};
    pub use tidemark_replica::notification::{FinishedRead, Notification as News};
}

/// The core of a node or gateway: it turns inputs into outputs, and leaves all I/O to the code that runs it.
pub mod replica {
    pub use crate::compat::replica::{Input, Output, Replica};
}

/// How a write reaches its replicas and a read finds them: the interface of replication strategies.
pub mod replication {
    pub use crate::compat::replication::{Build, ENTRIES, Replication};

    /// A replicated log for each partition: the options that Raft and Harpoon share.
    pub mod log {
        pub use crate::compat::config::{LogOptions, Placement};
        pub use crate::compat::log::{Collection, Kind};
        pub use tidemark_replica::replication::log::{CollectionMode as Mode, ReadMode as Reads};
    }

    /// Quorum replication: a coordinator sends each request to the key's replicas, and waits for R or W of them.
    pub mod quorum {
        pub use crate::compat::config::Quorums;
        pub use crate::compat::replication::Coordinator;
        pub use tidemark_replica::replication::quorum::{
            CoordinatorPolicy as Place, FailedWrite, MigrationSide as Side, ReadSet, Route,
            RoutingFn as Routing, Target, Targets,
        };
    }
}

/// Client requests and replies, as the core represents them.
pub mod request {
    pub use crate::compat::log::{Change, Changes};
    pub use crate::compat::replica::Enrolled;
    pub use crate::compat::request::{Answer, Reply, Request, Scanned, ScannedKey, Updated};
    pub use crate::compat::update::{Call, Update};
    pub use tidemark_replica::request::{
        CallId as Ticket, Condition, ConditionalPut as Assign, Expiry, ListEnd as End, ListUpdate,
        MapUpdate, ReadQuorumOptions as ReadNeeds, Refusal, RequestOptions as Terms,
        ReturnSiblings as Siblings, ReturnedVersion as AnsweredVersion, Scan, ScanFrom, ScanValues,
        SetUpdate, StatusCode as Code, UpdateOutcome as Outcome, Watch, WatchBatch as Watched,
        WatchEvent as WatchedChange, WriteQuorumOptions as WriteNeeds,
    };
}

/// The membership configuration, here called `Roll`: the agreed list of members, and the change that is in progress.
pub mod roll {
    pub use tidemark_replica::membership_config::{
        ChangePhase as Step, MembershipConfig as Roll, PendingChange as UnderWay,
    };
}

/// The identity of the node that a strategy is built for.
pub mod seat {
    pub use tidemark_replica::identity::NodeIdentity as Seat;
}

/// The I/O around a replica: the thread that runs it, a link to every other node, and the server that clients and peers connect to.
#[cfg(feature = "server")]
pub mod server {
    pub use crate::compat::server::{Notes, Settings, serve};
    pub use tidemark_server::{
        DurableFuture as Settled, FrontEnds as Fronts, FrontOptions, Protocol, ServeError,
        SiblingPolicy,
    };
}

/// Everything that a node holds: versions in storage, hints for other nodes, and hash trees over its keys.
pub mod shelf {
    pub use tidemark_replica::local_store::LocalStore as Shelf;

    /// Hints: versions that a node keeps for unreachable nodes, separately from its own data.
    pub mod hints {
        pub use tidemark_replica::local_store::hints::{
            Hint, HintLimits, HintStore as Hints, OverflowPolicy as Overflow,
        };
    }

    /// A hash tree over the keys that nodes share: where hashes match, the keys below match too and need not be sent.
    pub mod merkle {
        pub use tidemark_replica::local_store::merkle::{
            LeafHash, MOST_LEAVES, MerkleTree as Tree, TreeShape as Shape,
        };
    }
}

/// The interface of storage engines, which hold a replica's versions.
pub mod storage {
    pub use crate::compat::config::STORAGES as ENTRIES;
    pub use tidemark_replica::hash_ordered_map::place;
    pub use tidemark_replica::storage::FaultyDisk as Disk;
    pub use tidemark_replica::storage::{
        Build, CorruptData as Damage, CrashSurvival as Kept, DiskFull as Full, KeyListing, Storage,
        StorageError as Failed, modelled,
    };
}

/// The interface of versioning strategies, which decide whether one version is newer than another.
pub mod versioning {
    pub use crate::compat::versioning::{Build, ENTRIES, Versioning};
    pub use tidemark_replica::versioning::{
        NewWrite as Write, StampedWrite as Updated, Tombstone, Versions, WriteActor as Stamp,
        bytes_of, digest, operations,
    };
}

/// A node's view of the cluster: the members, the gateways, which nodes it believes to be up, and where keys belong.
pub mod view {
    pub use tidemark_replica::view::{
        ClusterView as View, PartitionerFactory as BuildLists, PeerStatus as Belief,
    };
}

/// The quorum coordinator, under its path in an earlier release.
#[doc(hidden)]
pub mod coordinator {
    pub use crate::compat::config::Quorums;
    pub use crate::compat::replication::Coordinator;
    pub use tidemark_replica::replication::quorum::{
        MigrationSide as Side, Route, RoutingFn as Routing, Target, Targets,
    };
}

/// The disk that injects faults. This module keeps the Rust path that the type had in an earlier release.
#[doc(hidden)]
pub mod disk {
    pub use tidemark_replica::storage::FaultyDisk as Disk;
}

/// Sets of dots for version clocks, under their path in an earlier release.
#[doc(hidden)]
pub mod dot_set {
    pub use tidemark_replica::versioning::dot_set::{
        Dot, contains, covers, describe, is_valid, join, last, with, without,
    };
}

/// The Merkle trees of a node, under their path in an earlier release.
#[doc(hidden)]
pub mod forest {
    pub use tidemark_replica::local_store::forest::{
        MerkleForest as Forest, ReplicaSet, position_of as place_of,
    };
}

/// The phi accrual failure detector, under its path in an earlier release.
#[doc(hidden)]
pub mod phi {
    pub use tidemark_replica::membership::phi::{ArrivalWindow as Intervals, Phi, phi};
}

/// The packets of the SWIM membership protocol, under their path in an earlier release.
#[doc(hidden)]
pub mod rumour {
    pub use tidemark_replica::membership::rumour::{
        PacketKind as Kind, Rumour, SwimPacket as Packet,
    };
}

/// Adds a checksum to stored values, and verifies it when they are read. This module keeps the path of an earlier release.
#[doc(hidden)]
pub mod sealed {
    pub use tidemark_replica::storage::sealed::{open, seal};
}

/// Hints: versions that a node keeps for unreachable nodes, separately from its own data.
#[doc(hidden)]
pub mod hints {
    pub use tidemark_replica::local_store::hints::{
        Hint, HintLimits, HintStore as Hints, OverflowPolicy as Overflow,
    };
}

/// A hash tree over the keys that nodes share: where hashes match, the keys below match too and need not be sent.
#[doc(hidden)]
pub mod merkle {
    pub use tidemark_replica::local_store::merkle::{
        LeafHash, MOST_LEAVES, MerkleTree as Tree, TreeShape as Shape,
    };
}
