//! The start of a node: it builds the strategies that its configuration names.

use super::Replica;
use crate::admission::AdmissionControl;
use crate::config::{
    Config, ConfigError, PlacementConfig, StrategyChoice, build, check_sessions, partitioner,
};
use crate::datatype::CustomType;
use crate::feed::Feed;
use crate::handover::{Handover, QuorumFeatures, TransferOwner};
use crate::identity::NodeIdentity;
use crate::local_store::LocalStore;
use crate::local_store::collected::CollectedTombstones;
use crate::local_store::forest::MerkleForest;
use crate::local_store::hints::HintStore;
use crate::membership_config::{MembershipConfig, ROLL};
use crate::partitioner::MemberList;
use crate::promises::promises;
use crate::replication::Replication;
use crate::replication::log::check_storage;
use crate::sites::{ReplicasPerSite, Sites};
use crate::storage::Storage;
use crate::view::ClusterView;
use crate::{deletion, membership, negative, repair, replication, selection, versioning};
use std::collections::VecDeque;
use std::time::Duration;
use tidemark_core::id::NodeId;
use tidemark_core::registry::{OptionError, Promise};
use tidemark_core::skew::SteadyClock;

impl Replica {
    /// Starts a node's `life` with the contents of `storage`.
    ///
    /// Lives count from 1. Every start begins a new life, even if the storage survived: a coordinator loses its counters for keys
    /// that it does not store, and peers may already hold versions that a power loss erased here.
    ///
    /// # Errors
    /// A strategy's name is unknown, the strategy rejects its options, or the stored keys are partitioned in another way.
    pub fn new(
        config: &Config,
        id: NodeId,
        life: u32,
        storage: Box<dyn Storage>,
    ) -> Result<Self, ConfigError> {
        let identity = NodeIdentity {
            seed: config.seed,
            id,
            life,
        };
        let repairs = config.repair.iter().map(|choice| {
            build("repair", repair::SEAM.entries(), choice, |build| {
                build(&choice.options, identity)
            })
        });
        let mut repairs: Vec<_> = repairs.collect::<Result<_, _>>()?;
        for (repair, number) in repairs.iter_mut().zip(selection::NUMBER + 1..) {
            repair.set_number(number);
        }
        let partition_by = config.replication.log().map(|it| it.partition_by);
        check_storage(&*storage, partition_by).map_err(|error| ConfigError::Options {
            seam: "storage",
            kind: config.storage.kind.clone(),
            error,
        })?;
        let view = view(config, &*storage)?;
        let chosen = build(
            "versioning",
            versioning::SEAM.entries(),
            &config.versioning,
            |build| build(&config.versioning.options, identity),
        )?;
        let membership = build(
            "membership",
            membership::ENTRIES,
            &config.membership,
            |build| build(&config.membership.options, identity),
        )?;
        let mut replication = build(
            "replication",
            negative::among(
                replication::SEAM.entries(),
                negative::REPLICATION,
                &config.replication.kind,
            ),
            &config.replication,
            |build| build(&config.replication.options, identity),
        )?;
        let deletion = build("deletion", deletion::ENTRIES, &config.deletion, |build| {
            build(&config.deletion.options, identity)
        })?;
        if let Some(choice) = &config.selection {
            select_with(&mut *replication, choice, identity)?;
        }
        replication.start(&config.nodes);
        let versioning = replication.versioning().unwrap_or(chosen);
        check_sessions(config, &*versioning)?;
        let replicas = replication.replicas();
        let mover = match replication.has_moved(&view) {
            _ if replication.has_fixed_members() => TransferOwner::Nobody,
            Some(_) => TransferOwner::Strategy,
            None => TransferOwner::Handover,
        };
        check_healing(config, mover)?;
        let hint_limits = repairs.iter().find_map(|repair| repair.hint_limits());
        let trees = repairs.iter().find_map(|repair| repair.trees());
        let local_store = LocalStore {
            hints: HintStore::new(hint_limits, &*storage),
            collected: CollectedTombstones::new(deletion.remembered_tombstones()),
            forest: trees
                .map(|(shape, leaf_hash)| MerkleForest::new(id, replicas, shape, leaf_hash)),
            storage,
            versioning,
            merges_custom_types: !CustomType::all().is_empty()
                && !promises(config, false).contains(&Promise::NoSiblings),
            index: Default::default(),
            written: None,
            changed: repairs
                .iter()
                .any(|it| it.follows_changes())
                .then(VecDeque::new),
        };
        let mut replica = Self {
            id,
            life,
            clock: SteadyClock::default(),
            limits: config.limits.within(&config.storage.kind),
            admission: AdmissionControl::new(config.admission.clone()),
            detail: config.detail,
            handover: Handover::new(
                config.handover.clone(),
                quorum_features(config),
                view.members_config(),
                life,
                mover,
                config.membership.remove_after(),
            ),
            feed: Feed::new(identity),
            view,
            membership,
            replicas,
            keeps_tombstones: deletion.keeps_tombstones(),
            may_leave_behind: replication.may_leave_behind(),
            replication,
            deletion,
            blocks_reads: repairs.iter().any(|repair| repair.blocks_reads()),
            hint_window: repairs.iter().find_map(|repair| repair.hint_window()),
            repairs,
            durability: local_store.storage.durability(),
            local_store,
            sync_due: None,
            held: Vec::new(),
            news: VecDeque::new(),
            alarm: None,
            has_selection: config.selection.is_some(),
            queue_delay: Duration::ZERO,
        };
        replica.alarm = replica.next_alarm();
        Ok(replica)
    }
}

/// Refuses `remove_after` where no hand-over moves the keys.
fn check_healing(config: &Config, mover: TransferOwner) -> Result<(), ConfigError> {
    let kind = &config.replication.kind;
    let reason = match mover {
        _ if config.membership.remove_after().is_none() => return Ok(()),
        TransferOwner::Handover => return Ok(()),
        TransferOwner::Strategy => format!(
            "remove_after is set, but {kind} replaces dead hosts itself; set replication.reassign_after instead"
        ),
        TransferOwner::Nobody => {
            format!("remove_after is set, but the members of {kind} are fixed; leave it out")
        }
    };
    Err(ConfigError::Options {
        seam: "membership",
        kind: config.membership.kind.clone(),
        error: OptionError::of("remove_after", reason),
    })
}

fn quorum_features(config: &Config) -> QuorumFeatures {
    let options = config.replication.quorums();
    QuorumFeatures {
        has_sessions: config.replication.has_sessions(),
        request_timeout: (options.as_ref())
            .map_or(Duration::ZERO, |options| options.quorums.timeout.0),
        shares_fallbacks: options.is_some_and(|options| options.quorums.share_fallbacks),
    }
}

/// Hands a replication strategy its replica selection.
fn select_with(
    replication: &mut dyn Replication,
    choice: &StrategyChoice,
    identity: NodeIdentity,
) -> Result<(), ConfigError> {
    build("selection", selection::SEAM.entries(), choice, |build| {
        let reason = "selection is set, but this replication has no quorums; leave it out";
        let slot = replication.selection().ok_or(OptionError::new(reason))?;
        *slot = Some(build(&choice.options, identity)?);
        Ok(())
    })
}

/// A node's view at startup. It uses the stored configuration if there is one, and otherwise the plan's initial members.
fn view(config: &Config, storage: &dyn Storage) -> Result<ClusterView, ConfigError> {
    let layout = PlacementConfig::of(config);
    let lists = move |roster: &MemberList| layout.shared(roster).map_err(|error| error.to_string());
    let first = MembershipConfig::of(MemberList::of(config.nodes.iter().copied()));
    let known = storage
        .record(ROLL)
        .and_then(|bytes| MembershipConfig::from_bytes(&bytes));
    let all = config.nodes.iter().chain(&config.spares).copied().collect();
    let view = ClusterView::new(
        known.unwrap_or(first),
        all,
        config.gateways.clone(),
        Box::new(lists),
    );
    let options = config.replication.placement_options();
    let sited = |mut view: ClusterView| {
        view.heals = config.membership.remove_after().is_some();
        view.offers_strays |= view.heals;
        view.sites = Sites::of(options);
        view.is_by_site = ReplicasPerSite::of(options).is_some();
        view
    };
    view.map(sited).map_err(|reason| match partitioner(config) {
        // This error says which option is wrong.
        Err(error) => error,
        Ok(_) => ConfigError::Options {
            seam: "partitioner",
            kind: config.partitioner.kind.clone(),
            error: OptionError::new(reason),
        },
    })
}
