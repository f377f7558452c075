//! Implements the interface through which client protocols use a node.

use crate::handle::NodeHandle;
use crate::roster::Roster;
use crate::streams::open_stream;
use std::future::Future;
use std::time::Duration;
use synod_access::{
    Administration, AlarmChange, Backend, BackupRecord, BackupSource, BroadcastMessage, CallFuture,
    ClusterEvent, ClusterVersions, ComparedSlice, Context, Environment, Failure, GroupRoute,
    Identity, InboundStream, KeySpace, KeySpaceChange, KeySpaceRestore, Leadership, LocalGroup,
    Member, MemberChange, NodeMetrics, NodeView, Opening, Overview, Peers, PinnedCluster,
    PlacementPlan, Refused, Route, Service, SharedAccounts, SharedAlarms, Status, TimeChange,
    TimeRefusal, Transactions,
};
use synod_auth::{Caller, Change};
use synod_catalog::{Copies, REPLICAS};
use synod_consensus::{GroupId, Membership, Protocol, StoreId};
use synod_mvcc::{
    Applied, Command, LeaseId, LeaseQuestion, LeaseTime, Reader, Renewals, TransactionId,
};
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tracing::warn;

impl NodeHandle {
    /// Whether a group counts on this node's vote and does not have it yet. Operators wait for that before they take the next
    /// member down. A key space that moves here, or grows to five copies, has enough votes elsewhere.
    fn has_yet_to_vote(&self) -> bool {
        let votes = |membership: &Membership| membership.has_full_vote(self.store());
        let mut others = self.host().status().memberships();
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
    ) -> CallFuture<()> {
        self.host().explained(in_task(self.clone().carry_out_accounts(group, change, caller)))
    }

    /// Transfers every group that this node leads, and `last` after the others: when `to` leads it,
    /// this node leads nothing.
    async fn transfer_all(self, last: GroupId, to: StoreId) -> Result<(), Failure> {
        let own = self.store();
        let leads = |group: &GroupId| self.host().leader_of(*group) == Some(own);
        self.host().hosted(last)?;
        if !leads(&last) {
            return Err(Failure::Refused(Refused::NotLeader));
        }
        for (group, membership) in self.host().status().memberships() {
            if group == last || !leads(&group) {
                continue;
            }
            // A group on few members may not be on that one.
            let other = || membership.voters.iter().find(|it| **it != own && self.reaches(**it));
            let next = if membership.voters.contains(&to) { Some(&to) } else { other() };
            self.host().transfer(group, *next.unwrap_or(&to)).await?;
        }
        self.host().transfer(last, to).await
    }
}

/// Carries something out in a task of its own: once it has begun, it goes on without the client.
fn in_task<T: Send + 'static>(
    work: impl Future<Output = Result<T, Failure>> + Send + 'static,
) -> impl Future<Output = Result<T, Failure>> + Send + 'static {
    let task = tokio::spawn(work);
    async move { task.await.expect("it is never aborted, and a panic must not be hidden") }
}

impl Backend for NodeHandle {
    fn propose(&self, context: &Context, command: &Command) -> CallFuture<Applied> {
        self.host().propose(context, command)
    }

    fn linearize(&self, context: &Context) -> CallFuture<()> {
        self.host().linearize(context.group())
    }

    fn reader(&self, context: &Context) -> Result<Reader, Failure> {
        self.host().read(context.group())
    }

    fn revision_changed(&self, context: &Context) -> Result<watch::Receiver<u64>, Failure> {
        Ok(self.host().hosted(context.group())?.revision_changed())
    }

    fn resolve_intent(&self, context: &Context, owner: TransactionId) -> CallFuture<()> {
        let resolution = self.transactions().resolve_intent(context.group(), owner);
        self.host().explained(resolution)
    }

    fn renew(&self, context: &Context, lease: LeaseId) -> CallFuture<Option<LeaseTime>> {
        self.host().ask_lessor(context.group(), LeaseQuestion::Renew(lease))
    }

    fn renew_all(&self, context: &Context, leases: Vec<LeaseId>) -> CallFuture<Renewals> {
        self.host().ask_renewals(context.group(), leases)
    }

    fn time_to_live(&self, context: &Context, lease: LeaseId) -> CallFuture<Option<LeaseTime>> {
        self.host().ask_lessor(context.group(), LeaseQuestion::TimeToLive(lease))
    }

    fn move_leader(&self, context: &Context, to: StoreId) -> CallFuture<()> {
        self.host().explained(self.clone().transfer_all(context.group(), to))
    }

    fn defragment(&self, context: &Context) -> CallFuture<()> {
        // A client that gives up early can ask again for the result.
        self.host().explained(in_task(self.host().clone().free_history(context.group())))
    }

    fn members(&self, _context: &Context) -> Vec<Member> {
        let roster = self.roster().unwrap_or_else(|error| {
            warn!("cannot read the members: {error}");
            Roster::default()
        });
        roster.list()
    }

    fn cluster_versions(&self, _context: &Context) -> CallFuture<ClusterVersions> {
        self.host().explained(self.clone().survey_versions())
    }

    fn accounts(&self) -> SharedAccounts {
        self.shared.realms.cluster().accounts.clone()
    }

    fn confirm_accounts(&self) -> CallFuture<()> {
        self.host().explained(self.clone().catch_up_accounts(GroupId::META))
    }

    fn change_accounts(&self, change: Change, caller: Caller) -> CallFuture<()> {
        self.change_accounts_of(GroupId::META, change, caller)
    }

    fn alarms(&self) -> SharedAlarms {
        self.shared.realms.cluster().alarms.clone()
    }

    fn change_alarm(&self, context: &Context, change: AlarmChange) -> CallFuture<bool> {
        self.host().explained(in_task(self.clone().carry_out_alarm(context.group(), change)))
    }

    fn backup_source(&self) -> Result<Option<BackupSource>, Failure> {
        self.describe_for_backup().map(Some)
    }

    fn leadership(&self, context: &Context) -> Leadership {
        self.known_leadership(context.group())
    }

    fn status(&self, context: &Context) -> Status {
        let protocol = match self.bootstrap_record().consensus {
            Protocol::Raft => "raft",
            Protocol::Paxos => "paxos",
        };
        let bytes = self.host().size_of(context.group());
        let node = Status {
            database_bytes: bytes,
            database_used_bytes: bytes,
            is_over_quota: self.host().is_over_quota(context.group()),
            cluster_version: self.cluster_version().number(),
            protocol,
            errors: self.stop_reason().map(|reason| reason.to_string()).into_iter().collect(),
            ..Status::default()
        };
        let group = match self.host().hosted(context.group()) {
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
        let others = self.members(context).into_iter().map(|member| StoreId(member.id));
        let others = others.filter(|store| *store != self.store());
        let peers = others.map(|store| self.shared.transport.link_to(store)).collect();
        NodeMetrics { peers, ..self.host().metrics(context.group()) }
    }

    fn environment(&self) -> &Environment {
        &self.shared.environment
    }

    fn identity(&self) -> Identity {
        Identity { cluster_id: self.cluster().0, member_id: self.store().0 }
    }

    fn administration(&self) -> Result<&dyn Administration, Failure> {
        Ok(self)
    }
}

impl Administration for NodeHandle {
    fn change_members(&self, _context: &Context, change: MemberChange) -> CallFuture<u64> {
        self.host().explained(in_task(self.clone().carry_out_on_members(change)))
    }

    fn change_time(&self, change: TimeChange) -> CallFuture<Result<(), TimeRefusal>> {
        self.host().explained(self.clone().carry_out_on_time(change))
    }

    fn upgrade_cluster(&self, _context: &Context) -> CallFuture<ClusterVersions> {
        self.host().explained(self.clone().raise_version())
    }

    fn key_spaces(&self) -> CallFuture<Vec<KeySpace>> {
        self.host().explained(self.clone().list_key_spaces())
    }

    fn pin_cluster(&self, skipped: Vec<&'static str>) -> CallFuture<PinnedCluster> {
        self.host().explained(in_task(self.clone().pin_all(skipped)))
    }

    fn create_service_group(&self, service: &'static synod_catalog::Service) -> CallFuture<()> {
        self.host().explained(in_task(self.clone().found_service_group(service)))
    }

    fn create_data_groups(
        &self,
        service: &'static synod_catalog::Service,
        at_least: usize,
    ) -> CallFuture<()> {
        if self.has_all_groups(service, at_least) {
            return Box::pin(std::future::ready(Ok(())));
        }
        self.host().explained(in_task(self.clone().found_data_groups(service, at_least)))
    }

    fn route(&self, group: GroupId) -> CallFuture<GroupRoute> {
        Box::pin(self.clone().find_route(group))
    }

    fn has_space_for_appends(&self, group: GroupId) -> bool {
        self.have_hosts_space(group)
    }

    fn restore_key_space(&self, restore: KeySpaceRestore) -> CallFuture<()> {
        let (waiting, caller) = oneshot::channel();
        let restored = in_task(self.clone().carry_out_restore(restore, caller));
        self.host().explained(async move {
            let _waiting = waiting;
            restored.await
        })
    }

    fn change_key_spaces(&self, change: KeySpaceChange) -> CallFuture<()> {
        self.host().explained(in_task(self.clone().carry_out_on_key_spaces(change)))
    }

    fn plan_placement(&self, begins: bool) -> CallFuture<PlacementPlan> {
        self.host().explained(in_task(self.clone().make_plan(begins)))
    }

    fn copies(&self) -> Result<Copies, Failure> {
        self.read_copies()
    }

    fn set_copies(&self, copies: Copies) -> CallFuture<()> {
        self.host().explained(in_task(self.clone().change_copies(copies)))
    }

    fn compare_replicas(&self, group: GroupId, start: bytes::Bytes) -> CallFuture<ComparedSlice> {
        self.host().explained(in_task(self.clone().compare_anywhere(group, start)))
    }

    fn drain_member(&self, member: u64, drains: bool) -> CallFuture<()> {
        self.host().explained(in_task(self.clone().set_member_draining(member, drains)))
    }

    fn transactions(&self) -> Result<&dyn Transactions, Failure> {
        Ok(self)
    }

    fn events(&self) -> CallFuture<Vec<ClusterEvent>> {
        let collected = self.clone().collect_events();
        Box::pin(async move { Ok(collected.await) })
    }

    fn nodes(&self) -> Result<Vec<NodeView>, Failure> {
        Ok(self.view_nodes())
    }

    fn overview(&self) -> Result<Overview, Failure> {
        self.describe_cluster()
    }

    fn local_groups(&self) -> Vec<LocalGroup> {
        self.describe_local_groups()
    }

    fn observe_links(&self, period: Duration) {
        self.shared.transport.observe_links(period);
    }

    fn backup_records(&self) -> Result<Vec<BackupRecord>, Failure> {
        Ok(self.read_backup_records()?.iter().cloned().collect())
    }

    fn add_backup_record(&self, record: BackupRecord) -> CallFuture<()> {
        self.host().explained(self.clone().record_backup(record))
    }

    fn broadcast(&self, message: BroadcastMessage, route: Route) -> CallFuture<()> {
        self.host().explained(self.clone().send_broadcast(message, route))
    }

    fn listen(&self) -> Result<broadcast::Receiver<BroadcastMessage>, Failure> {
        Ok(self.listen_to_broadcasts())
    }
}

impl Peers for NodeHandle {
    fn store(&self) -> StoreId {
        self.host().config().store
    }

    fn leader(&self) -> watch::Receiver<Option<StoreId>> {
        self.host().status().meta().leader_changed()
    }

    fn supports(&self, feature: synod_access::Feature) -> bool {
        self.cluster_version().number() >= feature.cluster_version()
    }

    fn lost(&self, store: StoreId) -> synod_access::Boxed<()> {
        Box::pin(self.shared.transport.lost(store))
    }

    fn open_stream(&self, to: StoreId, service: Service) -> Opening {
        Box::pin(open_stream(self.shared.transport.clone(), self.store(), to, service))
    }

    fn take_streams(&self, service: Service) -> mpsc::Receiver<(StoreId, InboundStream)> {
        self.shared.transport.local().services().offer(service)
    }
}
