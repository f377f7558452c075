//! Replicated groups, as a protocol uses them.

use crate::{
    AlarmChange, BackupSource, BroadcastMessage, ClusterEvent, ClusterVersions, Context, Failure,
    Identity, KeySpace, KeySpaceChange, KeySpaceExport, KeySpaceRestore, Leadership, Member,
    MemberChange, NodeMetrics, NodeView, PlacementPlan, Refused, Route, SharedAccounts,
    SharedAlarms, Status,
};
use std::future::{Future, ready};
use std::pin::Pin;
use std::sync::Arc;
use synod_auth::{Caller, Change};
use synod_consensus::StoreId;
use synod_mvcc::{Applied, Command, IntentOwner, LeaseId, LeaseTime, Reader, Renewals};
use tokio::sync::{broadcast, watch};

/// A backend behind a pointer.
pub type SharedBackend = Arc<dyn Backend>;

/// An answer that arrives later.
pub type Answer<T> = Pin<Box<dyn Future<Output = Result<T, Failure>> + Send>>;

/// The groups of a cluster, through one of its nodes.
pub trait Backend: Send + Sync + 'static {
    /// Replicates a command and applies it. The proposal is submitted before this returns; dropping
    /// the future abandons the answer, not the proposal.
    fn propose(&self, context: &Context, command: &Command) -> Answer<Applied>;

    /// Waits until [`Backend::reader`] reflects every write that any node acknowledged before this
    /// call.
    fn linearize(&self, context: &Context) -> Answer<()>;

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
    /// abort, after which the request can be repeated. Only its coordinator may end a transaction
    /// whose lease is valid, so this takes up to the rest of that lease. Dropping the future loses
    /// nothing.
    fn resolve_intent(&self, context: &Context, owner: IntentOwner) -> Answer<()>;

    /// Renews a lease; `None` if it does not exist.
    fn renew(&self, context: &Context, lease: LeaseId) -> Answer<Option<LeaseTime>>;

    /// Renews many leases at once. It is not known yet what becomes of those that the answer does not have.
    fn renew_all(&self, context: &Context, leases: Vec<LeaseId>) -> Answer<Renewals>;

    /// The time that a lease has left; `None` if it does not exist.
    fn time_to_live(&self, context: &Context, lease: LeaseId) -> Answer<Option<LeaseTime>>;

    /// Transfers the leadership that this node holds to another member, and completes once that
    /// member leads. Fails with [`crate::Refused::NotLeader`], [`crate::Refused::BadTransferee`] or
    /// [`crate::Unknown::TransferTimeout`] in addition to what any request may meet.
    fn move_leader(&self, context: &Context, to: StoreId) -> Answer<()>;

    /// Completes once the space of the history that was compacted before this call is free on this
    /// node, and no longer counts for its quota. Fails with [`crate::Refused::DiskFull`] if that
    /// needs more room than there is.
    fn defragment(&self, context: &Context) -> Answer<()>;

    /// The cluster's members, as this node knows them.
    fn members(&self, context: &Context) -> Vec<Member>;

    /// Changes the members, and returns the id of the one that changed. Completes once every group
    /// has followed, except for new members, which are part of a group when they have caught up.
    /// Fails with [`crate::Refused::Members`] in addition to what any request may meet. After an
    /// unknown outcome the change may still happen.
    fn change_members(&self, context: &Context, change: MemberChange) -> Answer<u64>;

    /// The cluster's version, and what each member supports.
    fn cluster_versions(&self, context: &Context) -> Answer<ClusterVersions>;

    /// Raises the cluster's version to the newest one that this node supports, unless a member is
    /// not ready for it, and returns the versions afterwards. Can be repeated.
    fn upgrade_cluster(&self, context: &Context) -> Answer<ClusterVersions>;

    /// The key spaces that teams have for themselves, as this node knows them, with what the members report of their
    /// replicas. Fails with [`crate::Refused::KeySpaceOnly`] on the port of one.
    fn key_spaces(&self) -> Answer<Vec<KeySpace>> {
        Box::pin(ready(Err(Failure::Refused(Refused::KeySpaceOnly))))
    }

    /// What a backup must know of the cluster, as this node knows it; `None` if there is no cluster.
    ///
    /// # Errors
    /// Group 0 cannot be read.
    fn backup_source(&self) -> Result<Option<BackupSource>, Failure> {
        Ok(None)
    }

    /// Exports a team's key space, wherever it is stored. Fails with [`crate::Refused::KeySpaces`] in addition to what any
    /// request may meet.
    fn export_key_space(&self, _name: String) -> Answer<KeySpaceExport> {
        Box::pin(ready(Err(Failure::Refused(Refused::KeySpaceOnly))))
    }

    /// Creates a key space from a backup, and completes once it has all its replicas. Dropping the future gives it up. Fails with
    /// [`crate::Refused::KeySpaces`] in addition to what any request may meet.
    fn restore_key_space(&self, _restore: KeySpaceRestore) -> Answer<()> {
        Box::pin(ready(Err(Failure::Refused(Refused::KeySpaceOnly))))
    }

    /// Changes the key spaces. Fails with [`crate::Refused::KeySpaces`] in addition to what any request may meet.
    fn change_key_spaces(&self, _change: KeySpaceChange) -> Answer<()> {
        Box::pin(ready(Err(Failure::Refused(Refused::KeySpaceOnly))))
    }

    /// Plans on which members the key spaces should be. If the plan `begins`, the cluster carries it out. Otherwise returns what
    /// is left of the one that has begun, if there is one. Fails with [`crate::Refused::Plan`] in addition to what any request
    /// may meet.
    fn plan_placement(&self, _begins: bool) -> Answer<PlacementPlan> {
        Box::pin(ready(Err(Failure::Refused(Refused::KeySpaceOnly))))
    }

    /// Lets plans empty a member, or use it again. Fails with [`crate::Refused::Plan`] in addition to what any request may
    /// meet.
    fn drain_member(&self, _member: u64, _drains: bool) -> Answer<()> {
        Box::pin(ready(Err(Failure::Refused(Refused::KeySpaceOnly))))
    }

    /// What the members that this one reaches have noticed of the cluster, the oldest first. They forget it when they stop.
    fn events(&self) -> Answer<Vec<ClusterEvent>> {
        Box::pin(ready(Err(Failure::Refused(Refused::KeySpaceOnly))))
    }

    /// The members, as this one sees them, without asking others. Fails with [`crate::Refused::KeySpaceOnly`] on the port of a
    /// key space.
    fn nodes(&self) -> Result<Vec<NodeView>, Failure> {
        Err(Failure::Refused(Refused::KeySpaceOnly))
    }

    /// Sends a message to all members. Completes once it is on its way. Fails with [`crate::Refused::Broadcast`] in addition to what
    /// any request may meet.
    fn broadcast(&self, _message: BroadcastMessage, _route: Route) -> Answer<()> {
        Box::pin(ready(Err(Failure::Refused(Refused::KeySpaceOnly))))
    }

    /// The messages that arrive at this member from now on. Fails with [`crate::Refused::KeySpaceOnly`] on the port of a key space.
    fn listen(&self) -> Result<broadcast::Receiver<BroadcastMessage>, Failure> {
        Err(Failure::Refused(Refused::KeySpaceOnly))
    }

    /// This node's copy of the users, roles and rights.
    fn accounts(&self) -> SharedAccounts;

    /// Completes once [`Backend::accounts`] and [`Backend::alarms`] have every change that returned before this call.
    fn confirm_accounts(&self) -> Answer<()>;

    /// Changes the users, roles or rights, if the caller is an administrator at that moment. Completes once no node accepts any longer what the change
    /// forbids. Fails with [`crate::Refused::Accounts`] in addition to what any request may meet.
    fn change_accounts(&self, change: Change, caller: Caller) -> Answer<()>;

    /// This node's copy of the alarms that were raised.
    fn alarms(&self) -> SharedAlarms {
        SharedAlarms::default()
    }

    /// Raises or disarms an alarm, and returns whether that changed anything. Completes once [`Backend::alarms`] shows it; other
    /// nodes follow as they apply group 0. Fails with [`crate::Refused::Alarm`] in addition to what any request may meet.
    fn change_alarm(&self, _context: &Context, _change: AlarmChange) -> Answer<bool> {
        Box::pin(ready(Err(Failure::Refused(Refused::KeySpaceOnly))))
    }

    /// The leader that this node believes in; none for an unknown group. Called for every answer,
    /// so it must be cheap.
    fn leadership(&self, context: &Context) -> Leadership;

    /// The state of this node's member of the group. An unknown group is an error in it.
    fn status(&self, context: &Context) -> Status;

    /// The counters of this node, for `/metrics`.
    fn metrics(&self, context: &Context) -> NodeMetrics;

    /// The cluster and the node that answer. Constant while the process runs.
    fn identity(&self) -> Identity;
}
