//! A key space as the clients of its port see it: a cluster of its own.
//!
//! # Invariants
//! - Clients of the port reach one group. Members and versions belong to the cluster, and cannot be changed here.
//! - The users, roles and rights are those of the key space.

use crate::accounts::AccountsCopy;
use crate::handle::NodeHandle;
use std::sync::Arc;
use synod_access::{
    Administration, AlarmChange, Backend, BackupSource, CallFuture, ClusterVersions, Context,
    Environment, Failure, Identity, Leadership, Member, NodeMetrics, Refused, SharedAccounts,
    SharedAlarms, Status,
};
use synod_auth::{Caller, Change};
use synod_consensus::{GroupId, StoreId};
use synod_mvcc::{Applied, Command, LeaseId, LeaseTime, Reader, Renewals, TransactionId};
use tokio::sync::watch;

/// See the module's documentation.
#[derive(Clone, Debug)]
pub struct KeySpacePort {
    node: NodeHandle,
    name: Arc<str>,
    group: GroupId,
    port: u16,
    accounts: Arc<AccountsCopy>,
}

const NOT_HERE: Failure = Failure::Refused(Refused::KeySpaceOnly);

impl KeySpacePort {
    pub(super) fn new(
        node: NodeHandle,
        name: &str,
        group: GroupId,
        port: u16,
    ) -> Result<Self, Failure> {
        let accounts = node.accounts_of(group)?;
        Ok(Self { node, name: name.into(), group, port, accounts })
    }

    /// The name of the key space.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The group that stores it, which no other key space ever has.
    #[must_use]
    pub fn group(&self) -> GroupId {
        self.group
    }

    /// The port.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Refuses other groups than the one of this port.
    fn check(&self, context: &Context) -> Result<(), Failure> {
        if context.group() == self.group { Ok(()) } else { Err(NOT_HERE) }
    }

    /// Asks the node, unless the request is about another group.
    fn ask<T: Send + 'static>(
        &self,
        context: &Context,
        ask: impl FnOnce(&NodeHandle) -> CallFuture<T>,
    ) -> CallFuture<T> {
        match self.check(context) {
            Ok(()) => ask(&self.node),
            Err(failure) => Box::pin(std::future::ready(Err(failure))),
        }
    }
}

impl Backend for KeySpacePort {
    fn propose(&self, context: &Context, command: &Command) -> CallFuture<Applied> {
        self.ask(context, |node| node.propose(context, command))
    }

    fn linearize(&self, context: &Context) -> CallFuture<()> {
        self.ask(context, |node| node.linearize(context))
    }

    fn reader(&self, context: &Context) -> Result<Reader, Failure> {
        self.check(context)?;
        self.node.reader(context)
    }

    fn revision_changed(&self, context: &Context) -> Result<watch::Receiver<u64>, Failure> {
        self.check(context)?;
        self.node.revision_changed(context)
    }

    fn resolve_intent(&self, context: &Context, owner: TransactionId) -> CallFuture<()> {
        self.ask(context, |node| node.resolve_intent(context, owner))
    }

    fn renew(&self, context: &Context, lease: LeaseId) -> CallFuture<Option<LeaseTime>> {
        self.ask(context, |node| node.renew(context, lease))
    }

    fn renew_all(&self, context: &Context, leases: Vec<LeaseId>) -> CallFuture<Renewals> {
        self.ask(context, |node| node.renew_all(context, leases))
    }

    fn time_to_live(&self, context: &Context, lease: LeaseId) -> CallFuture<Option<LeaseTime>> {
        self.ask(context, |node| node.time_to_live(context, lease))
    }

    fn move_leader(&self, _context: &Context, to: StoreId) -> CallFuture<()> {
        let (node, group) = (self.node.clone(), self.group);
        Box::pin(async move { node.host().transfer(group, to).await })
    }

    fn defragment(&self, context: &Context) -> CallFuture<()> {
        self.ask(context, |node| node.defragment(context))
    }

    /// Clients that follow this list stay in the key space. Every member serves it, also one without a vote in the cluster.
    fn members(&self, context: &Context) -> Vec<Member> {
        let urls = self.node.urls_on(self.port).unwrap_or_default();
        let here = |member: Member| {
            let own = urls.iter().filter(|(store, _)| store.0 == member.id);
            let client_urls = own.map(|(_, url)| url.clone()).collect();
            Member { client_urls, learner: false, ..member }
        };
        self.node.members(context).into_iter().map(here).collect()
    }

    fn cluster_versions(&self, context: &Context) -> CallFuture<ClusterVersions> {
        self.node.cluster_versions(context)
    }

    /// A team sees nothing of the other key spaces.
    fn backup_source(&self) -> Result<Option<BackupSource>, Failure> {
        let mut source = self.node.describe_for_backup()?;
        let own =
            std::mem::take(&mut source.key_spaces).into_iter().find(|it| it.group == self.group);
        source.port_of = Some(own.ok_or(Failure::Refused(Refused::UnknownGroup))?);
        Ok(Some(source))
    }

    fn accounts(&self) -> SharedAccounts {
        self.accounts.accounts.clone()
    }

    fn confirm_accounts(&self) -> CallFuture<()> {
        Box::pin(self.node.clone().catch_up_accounts(self.group))
    }

    fn change_accounts(&self, change: Change, caller: Caller) -> CallFuture<()> {
        self.node.change_accounts_of(self.group, change, caller)
    }

    fn alarms(&self) -> SharedAlarms {
        self.accounts.alarms.clone()
    }

    fn change_alarm(&self, context: &Context, change: AlarmChange) -> CallFuture<bool> {
        self.ask(context, |node| node.change_alarm(context, change))
    }

    fn leadership(&self, context: &Context) -> Leadership {
        self.node.leadership(context)
    }

    fn status(&self, context: &Context) -> Status {
        self.node.status(context)
    }

    fn metrics(&self, context: &Context) -> NodeMetrics {
        self.node.metrics(context)
    }

    /// The key space counts as a cluster of its own: its revisions say nothing about those of others.
    fn environment(&self) -> &Environment {
        self.node.environment()
    }

    fn identity(&self) -> Identity {
        let Identity { cluster_id, member_id } = self.node.identity();
        Identity { cluster_id: (cluster_id ^ (self.group.0 << 32)).max(1), member_id }
    }

    fn administration(&self) -> Result<&dyn Administration, Failure> {
        Err(NOT_HERE)
    }
}
