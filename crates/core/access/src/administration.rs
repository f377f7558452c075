//! The calls that concern the whole cluster.

use crate::{
    BackupRecord, BroadcastMessage, CallFuture, ClusterEvent, ClusterVersions, ComparedSlice,
    Context, Failure, GroupRoute, KeySpace, KeySpaceChange, KeySpaceRestore, LocalGroup,
    MemberChange, NodeView, Overview, PinnedCluster, PlacementPlan, Route, TimeChange, TimeRefusal,
    Transactions,
};
use bytes::Bytes;
use std::time::Duration;
use synod_catalog::{Copies, Service};
use synod_consensus::GroupId;
use tokio::sync::broadcast;

/// The members, version, key spaces and placement of a cluster, through one of its nodes.
///
/// [`Backend::administration`](crate::Backend::administration) returns it. The port of a team's key
/// space has none, so it refuses every call that is added here.
pub trait Administration: Send + Sync + 'static {
    /// Changes the members, and returns the id of the one that changed. Completes once every group
    /// has followed, except for new members, which are part of a group when they have caught up.
    /// Fails with [`crate::Refused::Members`] in addition to what any request may meet. After an
    /// unknown outcome the change may still happen.
    fn change_members(&self, context: &Context, change: MemberChange) -> CallFuture<u64>;

    /// Raises the cluster's version to the newest one that this node supports, unless a member is
    /// not ready for it, and returns the versions afterwards. Can be repeated.
    fn upgrade_cluster(&self, context: &Context) -> CallFuture<ClusterVersions>;

    /// Accepts or steps the cluster time.
    fn change_time(&self, change: TimeChange) -> CallFuture<Result<(), TimeRefusal>>;

    /// The key spaces that teams have for themselves, as this node knows them, with what the members report of their
    /// replicas.
    fn key_spaces(&self) -> CallFuture<Vec<KeySpace>>;

    /// Pins the states for a backup of the cluster, during a short pause of the commits over several groups. Needs cluster
    /// version 3. Leaves out the services with the `skipped` names.
    fn pin_cluster(&self, skipped: Vec<&'static str>) -> CallFuture<PinnedCluster>;

    /// Creates a key space from a backup, and completes once it has all its replicas. Dropping the future gives it up. Fails with
    /// [`crate::Refused::KeySpaces`] in addition to what any request may meet.
    fn restore_key_space(&self, restore: KeySpaceRestore) -> CallFuture<()>;

    /// Creates the group of a service unless it has one, and waits until it runs. Completes without a group if too few members
    /// respond. Can be repeated.
    fn create_service_group(&self, service: &'static Service) -> CallFuture<()>;

    /// Creates the service group and the data groups that a service lacks, and waits until they run. It needs a majority of the members, and
    /// asks no other node if nothing is missing. Fails with [`crate::Refused::KeySpaces`] in addition to what any request may
    /// meet, but only as long as the cluster has no usable groups.
    ///
    /// Their number follows the members, unless `at_least` asks for more.
    fn create_data_groups(&self, service: &'static Service, at_least: usize) -> CallFuture<()>;

    /// The leader and the hosts of a group, hosted here or not. What it learns from a host is reused for a moment. Fails with
    /// [`crate::Refused::UnknownGroup`] unless this node knows that the group runs.
    fn route(&self, group: GroupId) -> CallFuture<GroupRoute>;

    /// Whether a data group takes more messages: `false` if one of its hosts has a [`crate::LackOfSpace`].
    fn has_space_for_appends(&self, group: GroupId) -> bool;

    /// Changes the key spaces. Fails with [`crate::Refused::KeySpaces`] in addition to what any request may meet.
    fn change_key_spaces(&self, change: KeySpaceChange) -> CallFuture<()>;

    /// Plans on which members the key spaces should be. If the plan `begins`, the cluster carries it out. Otherwise returns what
    /// is left of the one that has begun, if there is one. Fails with [`crate::Refused::Plan`] in addition to what any request
    /// may meet.
    fn plan_placement(&self, begins: bool) -> CallFuture<PlacementPlan>;

    /// Lets plans empty a member, or use it again. Fails with [`crate::Refused::Plan`] in addition to what any request may
    /// meet.
    fn drain_member(&self, member: u64, drains: bool) -> CallFuture<()>;

    /// How many copies the cluster should keep, as far as this node knows.
    ///
    /// # Errors
    /// Group 0 cannot be read.
    fn copies(&self) -> Result<Copies, Failure>;

    /// Changes that number. The data follows in the background. Fails with [`crate::Refused::Plan`] in addition to what any
    /// request may meet.
    fn set_copies(&self, copies: Copies) -> CallFuture<()>;

    /// Compares one slice of a group's contents on all its replicas, and quarantines those that differ from a majority. `start` is
    /// empty, or [`ComparedSlice::next`].
    fn compare_replicas(&self, group: GroupId, start: Bytes) -> CallFuture<ComparedSlice>;

    /// Commits and reads over several groups.
    ///
    /// # Errors
    /// [`crate::Refused::KeySpaces`] if the cluster's version is too old.
    fn transactions(&self) -> Result<&dyn Transactions, Failure>;

    /// What the members that this one reaches have noticed of the cluster, the oldest first. They forget it when they stop.
    fn events(&self) -> CallFuture<Vec<ClusterEvent>>;

    /// The members, as this one sees them, without asking others.
    fn nodes(&self) -> Result<Vec<NodeView>, Failure>;

    /// The members and groups, without asking others.
    fn overview(&self) -> Result<Overview, Failure>;

    /// This node's replicas, and the ports that it cannot open.
    fn local_groups(&self) -> Vec<LocalGroup>;

    /// Measures the round trips to the other members more often, for this long.
    fn observe_links(&self, period: Duration);

    /// The records of backups as this node knows them, the newest first.
    fn backup_records(&self) -> Result<Vec<BackupRecord>, Failure>;

    /// Records a backup. Can be repeated.
    fn add_backup_record(&self, record: BackupRecord) -> CallFuture<()>;

    /// Sends a message to all members. Completes once it is on its way. Fails with [`crate::Refused::Broadcast`] in addition to what
    /// any request may meet.
    fn broadcast(&self, message: BroadcastMessage, route: Route) -> CallFuture<()>;

    /// The messages that arrive at this member from now on.
    fn listen(&self) -> Result<broadcast::Receiver<BroadcastMessage>, Failure>;
}
