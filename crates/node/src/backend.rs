//! Implements the interface through which client protocols use a node.

use crate::StopReason;
use crate::durations::histogram;
use crate::handle::NodeHandle;
use crate::limits::LOG_QUEUE_BYTES_MAX;
use crate::members::Roster;
use crate::requests::{Waiter, proposal_result, read_only_result};
use crate::shared_status::SharedGroup;
use std::future::Future;
use synod_auth::{Caller, Change};
use synod_backend::{
    Administration, AlarmChange, Answer, Backend, BackupSource, BroadcastMessage, ClusterEvent,
    ClusterVersions, Context, Failure, Identity, InboundStream, KeySpace, KeySpaceChange,
    KeySpaceExport, KeySpaceRestore, Leadership, Member, MemberChange, NodeMetrics, NodeView,
    Opening, Peers, PlacementPlan, Refused, Route, Service, SharedAccounts, SharedAlarms, Status,
    Unknown, adds_data,
};
use synod_catalog::REPLICAS;
use synod_consensus::{GroupId, Membership, Protocol, StoreId};
use synod_group::Proposal;
use synod_mvcc::{
    Applied, Command, IntentOwner, LeaseId, LeaseQuestion, LeaseTime, Reader, RenewAll, Renewals,
    RightsCheck,
};
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tracing::warn;

impl NodeHandle {
    fn begin_propose(
        &self,
        context: &Context,
        command: &Command,
    ) -> Result<oneshot::Receiver<Result<Applied, Failure>>, Failure> {
        let group = context.group();
        let hosted = self.hosted(group)?;
        let permit = self.permit()?;
        if self.shared.log.bytes() > LOG_QUEUE_BYTES_MAX {
            return Err(Failure::Refused(Refused::TooManyRequests));
        }
        // Group 0 stays small, and rights must be withdrawn from whoever has filled the disk.
        if group != GroupId::META && adds_data(command) && self.is_over_quota(group) {
            return Err(Failure::Refused(Refused::DiskFull));
        }
        let (sender, receiver) = oneshot::channel();
        let request = self.add_request(Waiter::Propose(sender, permit))?;
        let payload = command.encode_checked(check_to_state(context, &hosted));
        let deadline = self.deadline();
        self.shared.inbox.propose(group, Proposal { request, payload, deadline });
        Ok(receiver)
    }

    fn begin_read(
        &self,
        group: GroupId,
    ) -> Result<oneshot::Receiver<Result<(), Failure>>, Failure> {
        let permit = self.admit(group)?;
        let (sender, receiver) = oneshot::channel();
        let request = self.add_request(Waiter::Read(sender, permit))?;
        self.shared.inbox.read(group, request, self.deadline());
        Ok(receiver)
    }

    fn ask_lessor(&self, context: &Context, question: LeaseQuestion) -> Answer<Option<LeaseTime>> {
        let asked = self.ask(context.group(), question.encode());
        self.explained(async move {
            // An answer that cannot be decoded comes from a node that this one does not understand.
            let unreadable = |_| Failure::Unknown(Unknown::LeaderLost);
            LeaseTime::decode(asked.await?).map_err(unreadable)
        })
    }

    fn ask_renewals(&self, context: &Context, leases: Vec<LeaseId>) -> Answer<Renewals> {
        let asked = self.ask(context.group(), RenewAll(leases).encode());
        self.explained(async move {
            let unreadable = |_| Failure::Unknown(Unknown::LeaderLost);
            Renewals::decode(asked.await?).map_err(unreadable)
        })
    }

    /// Passes on the answer. If the node has stopped by itself, a failure says why.
    fn explained<T: Send + 'static>(
        &self,
        answer: impl Future<Output = Result<T, Failure>> + Send + 'static,
    ) -> Answer<T> {
        let node = self.clone();
        Box::pin(async move { answer.await.map_err(|failure| node.explain(failure)) })
    }

    /// Whether a group counts on this node's vote and does not have it yet. Operators wait for that before they take the next
    /// member down. A key space that moves here has enough votes elsewhere.
    fn has_yet_to_vote(&self) -> bool {
        let votes = |membership: &Membership| membership.has_full_vote(self.store());
        let mut others = self.shared.status.memberships();
        others.retain(|_, membership| !votes(membership));
        if others.is_empty() {
            return false;
        }
        // What cannot be read now is no reason to hurry.
        let (Ok(records), Ok(roster)) = (self.group_records(), self.roster()) else { return true };
        others.iter().any(|(group, membership)| {
            let is_on_few = records.get(*group).is_some_and(|record| record.hosts.is_some());
            let counts =
                |it: &&StoreId| roster.members.contains_key(it) && membership.has_full_vote(**it);
            !is_on_few || membership.voters.iter().filter(counts).count() < REPLICAS
        })
    }

    /// Changes the users, roles or rights that count for a group: see [`Backend::change_accounts`].
    pub(crate) fn change_accounts_of(
        &self,
        group: GroupId,
        change: Change,
        caller: Caller,
    ) -> Answer<()> {
        self.explained(in_task(self.clone().carry_out_accounts(group, change, caller)))
    }

    fn explain(&self, failure: Failure) -> Failure {
        let stopped = matches!(
            failure,
            Failure::Refused(Refused::Stopped) | Failure::Unknown(Unknown::ConnectionLost)
        );
        match self.stop_reason() {
            Some(reason) if stopped && reason != StopReason::Requested => {
                Failure::Fatal(reason.to_string())
            }
            _ => failure,
        }
    }

    /// Transfers every group that this node leads, and `last` after the others: when `to` leads it,
    /// this node leads nothing.
    async fn transfer_all(self, last: GroupId, to: StoreId) -> Result<(), Failure> {
        let own = self.store();
        let leads = |group: &GroupId| self.leader_of(*group) == Some(own);
        self.hosted(last)?;
        if !leads(&last) {
            return Err(Failure::Refused(Refused::NotLeader));
        }
        for (group, membership) in self.shared.status.memberships() {
            if group == last || !leads(&group) {
                continue;
            }
            // A group on few members may not be on that one.
            let other = || membership.voters.iter().find(|it| **it != own && self.reaches(**it));
            let next = if membership.voters.contains(&to) { Some(&to) } else { other() };
            self.transfer(group, *next.unwrap_or(&to)).await?;
        }
        self.transfer(last, to).await
    }
}

/// Carries something out in a task of its own: once it has begun, it goes on without the client.
fn in_task<T: Send + 'static>(
    work: impl Future<Output = Result<T, Failure>> + Send + 'static,
) -> impl Future<Output = Result<T, Failure>> + Send + 'static {
    let task = tokio::spawn(work);
    async move { task.await.expect("it is never aborted, and a panic must not be hidden") }
}

/// What a command says of its check. One of the node itself says nothing until the group requires
/// something: the first release could not read it.
fn check_to_state(context: &Context, group: &SharedGroup) -> RightsCheck {
    match context.check() {
        RightsCheck::BY_NODE if group.reader().required_rights() == 0 => RightsCheck::NONE,
        check => check,
    }
}

impl Backend for NodeHandle {
    fn propose(&self, context: &Context, command: &Command) -> Answer<Applied> {
        let begun = self.begin_propose(context, command);
        self.explained(async move { proposal_result(begun?).await })
    }

    fn linearize(&self, context: &Context) -> Answer<()> {
        let begun = self.begin_read(context.group());
        self.explained(async move { read_only_result(begun?).await })
    }

    fn reader(&self, context: &Context) -> Result<Reader, Failure> {
        Ok(self.hosted(context.group())?.reader())
    }

    fn revision_changed(&self, context: &Context) -> Result<watch::Receiver<u64>, Failure> {
        Ok(self.hosted(context.group())?.revision_changed())
    }

    fn resolve_intent(&self, context: &Context, owner: IntentOwner) -> Answer<()> {
        let resolution = self.resolve_intent_in(context.group(), owner);
        self.explained(resolution)
    }

    fn renew(&self, context: &Context, lease: LeaseId) -> Answer<Option<LeaseTime>> {
        self.ask_lessor(context, LeaseQuestion::Renew(lease))
    }

    fn renew_all(&self, context: &Context, leases: Vec<LeaseId>) -> Answer<Renewals> {
        self.ask_renewals(context, leases)
    }

    fn time_to_live(&self, context: &Context, lease: LeaseId) -> Answer<Option<LeaseTime>> {
        self.ask_lessor(context, LeaseQuestion::TimeToLive(lease))
    }

    fn move_leader(&self, context: &Context, to: StoreId) -> Answer<()> {
        self.explained(self.clone().transfer_all(context.group(), to))
    }

    fn defragment(&self, context: &Context) -> Answer<()> {
        // A client that gives up early can ask again for the result.
        self.explained(in_task(self.clone().free_history(context.group())))
    }

    fn members(&self, _context: &Context) -> Vec<Member> {
        let roster = self.roster().unwrap_or_else(|error| {
            warn!("cannot read the members: {error}");
            Roster::default()
        });
        roster.list()
    }

    fn cluster_versions(&self, _context: &Context) -> Answer<ClusterVersions> {
        self.explained(self.clone().survey_versions())
    }

    fn accounts(&self) -> SharedAccounts {
        self.shared.realms.cluster().accounts.clone()
    }

    fn confirm_accounts(&self) -> Answer<()> {
        self.explained(self.clone().catch_up_accounts(GroupId::META))
    }

    fn change_accounts(&self, change: Change, caller: Caller) -> Answer<()> {
        self.change_accounts_of(GroupId::META, change, caller)
    }

    fn alarms(&self) -> SharedAlarms {
        self.shared.realms.cluster().alarms.clone()
    }

    fn change_alarm(&self, context: &Context, change: AlarmChange) -> Answer<bool> {
        self.explained(in_task(self.clone().carry_out_alarm(context.group(), change)))
    }

    fn backup_source(&self) -> Result<Option<BackupSource>, Failure> {
        self.describe_for_backup().map(Some)
    }

    fn leadership(&self, context: &Context) -> Leadership {
        let Ok(group) = self.hosted(context.group()) else { return Leadership::default() };
        group.with_status(|status| {
            let soft_state = status.group.soft_state;
            let leader = soft_state.leader.map(|leader| leader.0);
            Leadership { leader, term: soft_state.ballot.round }
        })
    }

    fn status(&self, context: &Context) -> Status {
        let protocol = match self.bootstrap_record().consensus {
            Protocol::Raft => "raft",
            Protocol::Paxos => "paxos",
        };
        let bytes = self.size_of(context.group());
        let node = Status {
            database_bytes: bytes,
            database_used_bytes: bytes,
            is_over_quota: self.is_over_quota(context.group()),
            cluster_version: self.cluster_version().number(),
            protocol,
            errors: self.stop_reason().map(|reason| reason.to_string()).into_iter().collect(),
            ..Status::default()
        };
        let group = match self.hosted(context.group()) {
            Ok(group) => group.with_status(|status| status.group.clone()),
            Err(failure) => return Status { errors: vec![failure.to_string()], ..node },
        };
        let stopped = group.stopped.map(str::to_owned);
        Status {
            committed_index: group.committed.0,
            applied_index: group.applied.0,
            learner: if context.group() < GroupId::FIRST_CREATED {
                self.has_yet_to_vote()
            } else {
                !group.membership.has_full_vote(self.store())
            },
            errors: node.errors.into_iter().chain(stopped).take(1).collect(),
            ..node
        }
    }

    fn metrics(&self, context: &Context) -> NodeMetrics {
        let group = self.hosted(context.group());
        let (proposals_pending, proposals_failed) = self.shared.requests.proposals();
        NodeMetrics {
            leader_changes: group.map_or(0, |group| group.leader_changes()),
            proposals_pending,
            proposals_failed,
            log_queue_bytes: self.shared.log.bytes() as u64,
            log_syncs: histogram(&self.shared.log_syncs),
        }
    }

    fn identity(&self) -> Identity {
        Identity { cluster_id: self.cluster().0, member_id: self.store().0 }
    }

    fn administration(&self) -> Result<&dyn Administration, Failure> {
        Ok(self)
    }
}

impl Administration for NodeHandle {
    fn change_members(&self, _context: &Context, change: MemberChange) -> Answer<u64> {
        self.explained(in_task(self.clone().carry_out_on_members(change)))
    }

    fn upgrade_cluster(&self, _context: &Context) -> Answer<ClusterVersions> {
        self.explained(self.clone().raise_version())
    }

    fn key_spaces(&self) -> Answer<Vec<KeySpace>> {
        self.explained(self.clone().list_key_spaces())
    }

    fn export_key_space(&self, name: String) -> Answer<KeySpaceExport> {
        self.explained(self.clone().export_named(name))
    }

    fn restore_key_space(&self, restore: KeySpaceRestore) -> Answer<()> {
        let (waiting, caller) = oneshot::channel();
        let restored = in_task(self.clone().carry_out_restore(restore, caller));
        self.explained(async move {
            let _waiting = waiting;
            restored.await
        })
    }

    fn change_key_spaces(&self, change: KeySpaceChange) -> Answer<()> {
        self.explained(in_task(self.clone().carry_out_on_key_spaces(change)))
    }

    fn plan_placement(&self, begins: bool) -> Answer<PlacementPlan> {
        self.explained(in_task(self.clone().make_plan(begins)))
    }

    fn drain_member(&self, member: u64, drains: bool) -> Answer<()> {
        self.explained(in_task(self.clone().set_member_draining(member, drains)))
    }

    fn events(&self) -> Answer<Vec<ClusterEvent>> {
        let collected = self.clone().collect_events();
        Box::pin(async move { Ok(collected.await) })
    }

    fn nodes(&self) -> Result<Vec<NodeView>, Failure> {
        Ok(self.view_nodes())
    }

    fn broadcast(&self, message: BroadcastMessage, route: Route) -> Answer<()> {
        self.explained(self.clone().send_broadcast(message, route))
    }

    fn listen(&self) -> Result<broadcast::Receiver<BroadcastMessage>, Failure> {
        Ok(self.listen_to_broadcasts())
    }
}

impl Peers for NodeHandle {
    fn store(&self) -> StoreId {
        self.shared.store
    }

    fn leader(&self) -> watch::Receiver<Option<StoreId>> {
        self.shared.status.meta().leader_changed()
    }

    fn open_stream(&self, to: StoreId, service: Service) -> Opening {
        Box::pin(self.shared.streams.open(self.shared.store, to, service))
    }

    fn take_streams(&self, service: Service) -> mpsc::Receiver<(StoreId, InboundStream)> {
        self.shared.streams.services().offer(service)
    }
}
