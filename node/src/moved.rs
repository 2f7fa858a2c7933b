//! Modules under the paths that they had in release 4c88252, so that programs written for it still find them.

pub mod coordinator {
    pub use crate::replication::quorum::{
        Coordinator, Quorums, Route, Routing, Side, Target, Targets,
    };
}

pub mod disk {
    pub use crate::storage::Disk;
}

pub mod dot_set {
    pub use crate::versioning::dot_set::{
        Dot, contains, covers, describe, is_valid, join, last, with, without,
    };
}

pub mod forest {
    pub use crate::shelf::forest::{Forest, ReplicaSet, place_of};
}

pub mod phi {
    pub use crate::membership::phi::{Intervals, Phi, phi};
}

pub mod rumour {
    pub use crate::membership::rumour::{Kind, Packet, Rumour};
}

pub mod sealed {
    pub use crate::storage::sealed::{open, seal};
}
