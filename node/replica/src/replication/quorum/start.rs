//! How a request begins: which node coordinates it, and whether it starts with a read or a write.

use super::Coordinator;
use super::after_read::{AfterRead, WriteKind};
use super::quorums::{CoordinatorPolicy, WriteQuorum};
use super::request_state::RequestState;
use super::route::Route;
use super::write::UnstampedWrite;
use crate::context::Context;
use crate::level::Level;
use crate::partitioner::PreferenceList;
use crate::replication::requester::Requester;
use crate::replication::{admission, answer};
use crate::request::{
    ReadQuorumOptions, Refusal, Reply, Request, RequestKind, ReturnSiblings, StatusCode,
    SupportedOptions,
};
use crate::versioning::Versions;
use bytes::Bytes;
use tidemark_core::id::{NodeId, Role};
use tidemark_core::message::Method;

impl Coordinator {
    /// The node that coordinates a client's request.
    pub(super) fn coordinator(
        &self,
        context: &Context<'_>,
        request: &Request,
        level: Option<Level>,
        route: &Route,
    ) -> Result<NodeId, Refusal> {
        let (id, view, options) = (context.id, &*context.view, &self.options);
        let (usual, method) = (options.quorums.coordinator, request.method());
        let is_target = || route.targets.iter().any(|target| target.node == id);
        let (place, must_be_up) = match request.call {
            RequestKind::Probe
            | RequestKind::Changes { .. }
            | RequestKind::Scan(_)
            | RequestKind::Watch(_) => return Ok(id),
            // Only a replica is sure to see its own earlier updates.
            RequestKind::Update { .. }
                if usual == CoordinatorPolicy::Any && route.replicas.contains(&id) =>
            {
                return Ok(id);
            }
            RequestKind::Update { .. } => (CoordinatorPolicy::First, true),
            RequestKind::Put { .. } | RequestKind::Delete { .. }
                if usual == CoordinatorPolicy::Any
                    && options.quorums.forward_writes
                    && !is_target() =>
            {
                (CoordinatorPolicy::First, true)
            }
            RequestKind::Get { .. } | RequestKind::Put { .. } | RequestKind::Delete { .. } => {
                (usual, options.quorums.skip_down)
            }
        };
        // A local level is about the site of the node that the client asked.
        let level = level.or(if method == Method::Get {
            options.r
        } else {
            options.w
        });
        let is_local = level.is_some_and(Level::is_local);
        let is_near = |node: &NodeId| !is_local || view.sites.are_together(*node, id);
        let (coordinator, otherwise) = match place {
            CoordinatorPolicy::Any => return Ok(id),
            CoordinatorPolicy::Gateway if id.role() == Role::Gateway => return Ok(id),
            CoordinatorPolicy::First => {
                let mut near = route.targets.iter().map(|it| it.node).filter(is_near);
                let first = near.find(|node| !must_be_up || view.is_up(*node));
                (first, "no eligible coordinator is up")
            }
            CoordinatorPolicy::Gateway => {
                let near: Vec<_> = view.gateways().iter().copied().filter(is_near).collect();
                let otherwise = match view.gateways() {
                    [] => "no node may coordinate: the cluster has no gateway",
                    _ => "no node may coordinate: the site has no gateway",
                };
                (route.gateway(&near), otherwise)
            }
        };
        coordinator.ok_or(Refusal::new(StatusCode::FailedPrecondition, otherwise))
    }

    /// The nodes that may coordinate an update, most preferred first. `None` for other requests, and if there is no choice.
    pub(super) fn candidates(
        &self,
        context: &Context<'_>,
        request: &Request,
        route: &Route,
    ) -> Option<PreferenceList> {
        let is_update = matches!(request.call, RequestKind::Update { .. });
        if !is_update || self.options.quorums.coordinator == CoordinatorPolicy::First {
            return None;
        }
        let (view, level) = (&*context.view, request.options.level.or(self.options.w));
        let is_near =
            |node| !level.is_some_and(Level::is_local) || view.sites.are_together(node, context.id);
        let nodes = route.targets.iter().map(|it| it.node);
        let nodes: PreferenceList = nodes.filter(|it| view.is_up(*it) && is_near(*it)).collect();
        (nodes.len() > 1).then_some(nodes)
    }

    /// Routes a request again, by the current members.
    pub(super) fn route(&self, context: &Context<'_>, header: &mut RequestState) {
        let route = (self.routing)(context.view, &header.key, self.options.quorums.n);
        header.follow(route, self.options.quorums.share_fallbacks);
        header.members_version = context.view.members_config().number;
    }

    pub(super) fn start(
        &mut self,
        context: &mut Context<'_>,
        requester: Requester,
        request: Request,
        route: Route,
    ) -> Result<(), Refusal> {
        let options = &self.options;
        let takes = SupportedOptions {
            levels: true,
            sessions: self.sessions.is_some(),
            timestamps: request.options.timestamp.is_none()
                || context.local_store.versioning.takes_timestamps(),
        };
        request.options.check(&request.call, takes)?;
        let session = self
            .sessions
            .map(|it| it.open(context, &request.options.session).map(Box::new));
        let mut header = RequestState {
            operation: request.operation,
            may_repeat: request.may_repeat,
            key: request.key,
            session: session.transpose()?,
            timestamp: request.options.timestamp,
            members_version: context.view.members_config().number,
            deadline: context.now.elapsed + request.timeout.unwrap_or(options.quorums.timeout.0),
            requester: Some(requester),
            ..RequestState::default()
        };
        header.follow(route, options.quorums.share_fallbacks);
        let level = request.options.level;
        let (needs, quorum, write_kind) = match request.call {
            RequestKind::Probe => {
                let reply = Reply::Got(answer::known_here(context, &header.key, header.operation)?);
                requester.answer(context, header.operation, reply);
                return Ok(());
            }
            RequestKind::Get { needs } => {
                let reading = options.reading(context, &mut header, needs, level)?;
                self.read(context, header, reading, AfterRead::Reply);
                return Ok(());
            }
            RequestKind::Put {
                value,
                context: seen,
                needs,
                siblings,
                checksum: _,
            } => {
                let writing = options.writing(context, &header, needs, level)?;
                return self.put(context, header, writing, (Some(value), &seen), siblings);
            }
            RequestKind::Delete {
                context: Some(seen),
                needs,
                ..
            } => {
                let writing = options.writing(context, &header, needs, level)?;
                return self.put(
                    context,
                    header,
                    writing,
                    (None, &seen),
                    ReturnSiblings::Omitted,
                );
            }
            RequestKind::Delete {
                context: None,
                read_quorum,
                needs,
            } => (needs, read_quorum, WriteKind::Delete),
            RequestKind::Update { update, needs } => (needs, None, WriteKind::Update(update)),
            RequestKind::Scan(_) | RequestKind::Watch(_) => return Err(Refusal::not_forwarded()),
            RequestKind::Changes { .. } => {
                return Err(Refusal::new(
                    StatusCode::FailedPrecondition,
                    admission::NO_LOG,
                ));
            }
        };
        let writing = options.writing(context, &header, needs, level)?;
        let needs = ReadQuorumOptions {
            quorum,
            ..ReadQuorumOptions::default()
        };
        // A local write must not wait for another site to read.
        let level = level.filter(|level| level.is_local() && quorum.is_none());
        let reading = options.reading(context, &mut header, needs, level)?;
        self.read(
            context,
            header,
            reading,
            AfterRead::Write(writing, Box::new(write_kind)),
        );
        Ok(())
    }

    /// Starts a write that has its context. If its session has used the key, a read comes first.
    fn put(
        &mut self,
        context: &mut Context<'_>,
        mut header: RequestState,
        writing: WriteQuorum,
        (value, seen): (Option<Bytes>, &Bytes),
        siblings: ReturnSiblings,
    ) -> Result<(), Refusal> {
        let seen = admission::opened(context, &header.key, seen)?;
        if !(header.session.as_ref()).is_some_and(|session| session.knows(&header.key)) {
            let (seen, read) = (&seen[..], Versions::new());
            return self.write(
                context,
                header,
                writing,
                UnstampedWrite { value, seen, read },
                siblings,
            );
        }
        let needs = ReadQuorumOptions {
            quorum: Some(1),
            primaries: Some(0),
            nodes: Some(0),
            not_found_ok: Some(true),
            basic_quorum: Some(false),
        };
        let mut reading = self.options.reading(context, &mut header, needs, None)?;
        reading.want = reading.need;
        let write_kind = Box::new(WriteKind::Follow {
            value,
            seen,
            siblings,
        });
        self.read(
            context,
            header,
            reading,
            AfterRead::Write(writing, write_kind),
        );
        Ok(())
    }
}
