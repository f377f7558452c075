//! The calls that every client port serves: replicated data, with its leases, users, alarms and status.

use crate::{
    Administration, AlarmChange, BackupSource, ClusterVersions, Context, Environment, Failure,
    Identity, Leadership, Member, NodeMetrics, SharedAccounts, SharedAlarms, Status,
};
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use synod_auth::{Caller, Change};
use synod_consensus::StoreId;
use synod_mvcc::{Applied, Command, LeaseId, LeaseTime, Reader, Renewals, TransactionId};
use tokio::sync::watch;

/// A backend behind a pointer.
pub type SharedBackend = Arc<dyn Backend>;

/// An answer that arrives later.
pub type CallFuture<T> = Pin<Box<dyn Future<Output = Result<T, Failure>> + Send>>;

/// The data that a client port serves, through one node. Calls that concern the whole cluster are in
/// [`Administration`].
pub trait Backend: Send + Sync + 'static {
    /// Replicates a command and applies it. The proposal is submitted before this returns; dropping
    /// the future abandons the answer, not the proposal. Only a command of 64 KiB or more may first wait for its turn, and is
    /// dropped with the future meanwhile.
    fn propose(&self, context: &Context, command: &Command) -> CallFuture<Applied>;

    /// Waits until [`Backend::reader`] reflects every write that any node acknowledged before this
    /// call.
    fn linearize(&self, context: &Context) -> CallFuture<()>;

    /// The local state as of now. It may be older than the cluster's, never newer.
    ///
    /// # Errors
    /// [`crate::Refused::UnknownGroup`].
    fn reader(&self, context: &Context) -> Result<Reader, Failure>;

    /// The revision of [`Backend::reader`], and every change of it. The reader is at least as new
    /// as the revision that the channel holds.
    ///
    /// # Errors
    /// [`crate::Refused::UnknownGroup`].
    fn revision_changed(&self, context: &Context) -> Result<watch::Receiver<u64>, Failure>;

    /// Resolves the intent that a request met: ends its transaction, as it was decided or by an
    /// abort, after which the request can be repeated. That takes up to a lease. Dropping the future
    /// loses nothing.
    fn resolve_intent(&self, context: &Context, owner: TransactionId) -> CallFuture<()>;

    /// Renews a lease; `None` if it does not exist.
    fn renew(&self, context: &Context, lease: LeaseId) -> CallFuture<Option<LeaseTime>>;

    /// Renews many leases at once. It is not known yet what becomes of those that the answer does not have.
    fn renew_all(&self, context: &Context, leases: Vec<LeaseId>) -> CallFuture<Renewals>;

    /// The time that a lease has left; `None` if it does not exist.
    fn time_to_live(&self, context: &Context, lease: LeaseId) -> CallFuture<Option<LeaseTime>>;

    /// Transfers the leadership that this node holds to another member, and completes once that
    /// member leads. Fails with [`crate::Refused::NotLeader`], [`crate::Refused::BadTransferee`] or
    /// [`crate::Unknown::TransferTimeout`] in addition to what any request may meet.
    fn move_leader(&self, context: &Context, to: StoreId) -> CallFuture<()>;

    /// Completes once the space of the history that was compacted before this call is free on this
    /// node, and no longer counts for its quota. Fails with [`crate::Refused::DiskFull`] if that
    /// needs more room than there is.
    fn defragment(&self, context: &Context) -> CallFuture<()>;

    /// The cluster's members, as this node knows them.
    fn members(&self, context: &Context) -> Vec<Member>;

    /// The cluster's version, and what each member supports.
    fn cluster_versions(&self, context: &Context) -> CallFuture<ClusterVersions>;

    /// What a backup must know of the cluster, as this node knows it; `None` if there is no cluster.
    ///
    /// # Errors
    /// Group 0 cannot be read.
    fn backup_source(&self) -> Result<Option<BackupSource>, Failure>;

    /// This node's copy of the users, roles and rights.
    fn accounts(&self) -> SharedAccounts;

    /// Completes once [`Backend::accounts`] and [`Backend::alarms`] have every change that returned before this call.
    fn confirm_accounts(&self) -> CallFuture<()>;

    /// Changes the users, roles or rights, if the caller is an administrator at that moment. Completes once no node accepts any longer what the change
    /// forbids. Fails with [`crate::Refused::Accounts`] in addition to what any request may meet.
    fn change_accounts(&self, change: Change, caller: Caller) -> CallFuture<()>;

    /// This node's copy of the alarms that were raised.
    fn alarms(&self) -> SharedAlarms;

    /// Raises or disarms an alarm, and returns whether that changed anything. Completes once [`Backend::alarms`] shows it; other
    /// nodes follow as they apply group 0. Fails with [`crate::Refused::Alarm`] in addition to what any request may meet.
    fn change_alarm(&self, context: &Context, change: AlarmChange) -> CallFuture<bool>;

    /// The leader that this node believes in; none for an unknown group. Called for every answer,
    /// so it must be cheap.
    fn leadership(&self, context: &Context) -> Leadership;

    /// The state of this node's member of the group. An unknown group is an error in it.
    fn status(&self, context: &Context) -> Status;

    /// The counters of this node, for `/metrics`.
    fn metrics(&self, context: &Context) -> NodeMetrics;

    /// The cluster and the node that answer. Constant while the process runs.
    fn identity(&self) -> Identity;

    /// The cluster time, this node's problems, and how the cluster began.
    fn environment(&self) -> &Environment;

    /// The calls that concern the whole cluster.
    ///
    /// # Errors
    /// [`crate::Refused::KeySpaceOnly`] on the port of a team's key space.
    fn administration(&self) -> Result<&dyn Administration, Failure>;
}
