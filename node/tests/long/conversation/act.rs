//! The actions of clients, the network and nodes. A conversation is a random sequence of them.

use proptest::prelude::*;
use proptest::sample::Index;

#[derive(Clone, Debug)]
pub(crate) enum Act {
    Get {
        client: u8,
        key: u8,
        via: Index,
    },
    Put {
        client: u8,
        key: u8,
        via: Index,
        seen: Seen,
    },
    /// Always has a context. Without one, only the coordinator would know which versions were deleted.
    Delete {
        client: u8,
        key: u8,
        via: Index,
    },
    /// A client sends one of its writes again, through any node.
    Retry {
        write: Index,
        via: Index,
    },
    Deliver(Index),
    Duplicate(Index),
    Drop(Index),
    Wait(u64),
    Crash(Index),
}

/// The context that a client writes with.
#[derive(Clone, Debug)]
pub(crate) enum Seen {
    Nothing,
    Once(Index),
    Newest,
}

/// The faults that messages and nodes may suffer.
#[derive(Clone, Copy)]
pub(crate) enum Network {
    /// Messages are reordered and duplicated, but nothing times out.
    Disorderly,
    /// Messages are also lost, and time passes.
    Lossy,
    /// Nodes also crash and restart.
    LossyWithCrashes,
}

pub(crate) fn acts(network: Network) -> impl Strategy<Value = Vec<Act>> {
    let asked = || (0..CLIENTS, 0..KEYS, any::<Index>());
    let seen = prop_oneof![
        Just(Seen::Nothing),
        any::<Index>().prop_map(Seen::Once),
        Just(Seen::Newest),
    ];
    let lossy = u32::from(!matches!(network, Network::Disorderly));
    let crashes = u32::from(matches!(network, Network::LossyWithCrashes));
    let act = prop_oneof![
        4 => asked().prop_map(|(client, key, via)| Act::Get { client, key, via }),
        6 => (asked(), seen)
            .prop_map(|((client, key, via), seen)| Act::Put { client, key, via, seen }),
        1 => asked().prop_map(|(client, key, via)| Act::Delete { client, key, via }),
        2 => any::<[Index; 2]>().prop_map(|[write, via]| Act::Retry { write, via }),
        20 => any::<Index>().prop_map(Act::Deliver),
        2 => any::<Index>().prop_map(Act::Duplicate),
        3 * lossy => any::<Index>().prop_map(Act::Drop),
        lossy => (0..400u64).prop_map(Act::Wait),
        crashes => any::<Index>().prop_map(Act::Crash),
    ];
    prop::collection::vec(act, 0..80)
}

const CLIENTS: u8 = 3;
/// The client that reads and writes last.
pub(crate) const FINAL: u8 = CLIENTS;
pub(crate) const KEYS: u8 = 2;
