//! The calls of [`Administration`], each with the check of its rights.

use super::{Access, Listener, denied};
use crate::{
    Administration, BackupRecord, BroadcastMessage, ClusterEvent, ClusterVersions, Context,
    Failure, GroupRoute, KeySpace, KeySpaceChange, KeySpaceRestore, LocalGroup, MemberChange,
    NodeView, Overview, PinnedCluster, PlacementPlan, Route, TimeChange, TimeRefusal,
};
use std::time::Duration;
#[cfg(doc)]
use synod_auth::Denied;
use synod_auth::Need;
use synod_catalog::Copies;
use synod_consensus::GroupId;
use synod_mvcc::{KeyRange, Reader};

/// For rights, a topic of broadcasts counts as the key of this prefix and its name.
const TOPIC_PREFIX: &str = "broadcast:";

impl Access {
    pub(super) fn administration(&self) -> Result<&dyn Administration, Failure> {
        self.backend().administration()
    }

    /// See [`Administration::change_members`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn change_members(&self, change: MemberChange) -> Result<u64, Failure> {
        self.require_root().await?;
        self.administration()?.change_members(&self.context, change).await
    }

    /// See [`Administration::upgrade_cluster`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn upgrade_cluster(&self) -> Result<ClusterVersions, Failure> {
        self.require_root().await?;
        self.administration()?.upgrade_cluster(&self.context).await
    }

    /// See [`Administration::change_time`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn change_time(
        &self,
        change: TimeChange,
    ) -> Result<Result<(), TimeRefusal>, Failure> {
        self.require_root().await?;
        self.administration()?.change_time(change).await
    }

    /// See [`Administration::key_spaces`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn key_spaces(&self) -> Result<Vec<KeySpace>, Failure> {
        self.require_login().await?;
        self.administration()?.key_spaces().await
    }

    /// See [`Administration::pin_cluster`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn pin_cluster(&self, skipped: Vec<&'static str>) -> Result<PinnedCluster, Failure> {
        self.require_root().await?;
        self.administration()?.pin_cluster(skipped).await
    }

    /// See [`Administration::create_service_group`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn create_service_group(
        &self,
        service: &'static synod_catalog::Service,
    ) -> Result<(), Failure> {
        self.administration_for(&Need::Root)?.create_service_group(service).await
    }

    /// See [`Administration::create_data_groups`].
    ///
    /// # Errors
    /// [`Denied`] in addition, for all but the node itself and administrators.
    pub async fn create_data_groups(
        &self,
        service: &'static synod_catalog::Service,
        at_least: usize,
    ) -> Result<(), Failure> {
        self.administration_for(&Need::Root)?.create_data_groups(service, at_least).await
    }

    /// See [`Administration::route`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn route(&self, group: GroupId) -> Result<GroupRoute, Failure> {
        self.administration_for(&Need::Login)?.route(group).await
    }

    /// See [`Administration::has_space_for_appends`].
    #[must_use]
    pub fn has_space_for_appends(&self, group: GroupId) -> bool {
        self.administration().is_ok_and(|it| it.has_space_for_appends(group))
    }

    /// See [`Administration::restore_key_space`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn restore_key_space(&self, restore: KeySpaceRestore) -> Result<(), Failure> {
        self.require_root().await?;
        self.administration()?.restore_key_space(restore).await
    }

    /// See [`Administration::change_key_spaces`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn change_key_spaces(&self, change: KeySpaceChange) -> Result<(), Failure> {
        self.require_root().await?;
        self.administration()?.change_key_spaces(change).await
    }

    /// See [`Administration::plan_placement`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn plan_placement(&self, begins: bool) -> Result<PlacementPlan, Failure> {
        if begins {
            self.require_root().await?;
        } else {
            self.require_login().await?;
        }
        self.administration()?.plan_placement(begins).await
    }

    /// See [`Administration::drain_member`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn drain_member(&self, member: u64, drains: bool) -> Result<(), Failure> {
        self.require_root().await?;
        self.administration()?.drain_member(member, drains).await
    }

    /// See [`Administration::copies`]. It needs no right: protocols tell every client their replication factor.
    ///
    /// # Errors
    /// Group 0 cannot be read, or this is the port of a team.
    pub fn copies(&self) -> Result<Copies, Failure> {
        self.administration()?.copies()
    }

    /// See [`Administration::set_copies`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn set_copies(&self, copies: Copies) -> Result<(), Failure> {
        self.require_root().await?;
        self.administration()?.set_copies(copies).await
    }

    /// See [`Administration::compare_replicas`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn compare_replicas(
        &self,
        group: GroupId,
        start: bytes::Bytes,
    ) -> Result<crate::ComparedSlice, Failure> {
        self.require_root().await?;
        self.administration()?.compare_replicas(group, start).await
    }

    /// See [`Administration::events`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn events(&self) -> Result<Vec<ClusterEvent>, Failure> {
        self.require_login().await?;
        self.administration()?.events().await
    }

    /// See [`Administration::nodes`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn nodes(&self) -> Result<Vec<NodeView>, Failure> {
        self.require_login().await?;
        self.administration()?.nodes()
    }

    /// See [`Administration::overview`]. It never waits, so it decides by the rights that this node knows.
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub fn overview(&self) -> Result<Overview, Failure> {
        self.administration_for(&Need::Login)?.overview()
    }

    /// The same for [`Administration::local_groups`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub fn local_groups(&self) -> Result<Vec<LocalGroup>, Failure> {
        Ok(self.administration_for(&Need::Login)?.local_groups())
    }

    /// The same for [`Administration::observe_links`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub fn observe_links(&self, period: Duration) -> Result<(), Failure> {
        self.administration_for(&Need::Root)?.observe_links(period);
        Ok(())
    }

    /// The whole state of this node's replica of any group, for a diagnosis.
    ///
    /// # Errors
    /// Those of [`Backend::reader`](crate::Backend::reader), and [`Denied`] for all but administrators of the cluster.
    pub fn replica(&self, group: GroupId) -> Result<Reader, Failure> {
        self.administration_for(&Need::Root)?;
        self.backend().reader(&Context::new(group))
    }

    /// The same for [`Administration::backup_records`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub fn backup_records(&self) -> Result<Vec<BackupRecord>, Failure> {
        self.administration_for(&Need::Root)?.backup_records()
    }

    fn administration_for(&self, need: &Need) -> Result<&dyn Administration, Failure> {
        self.meets(need).map_err(|reason| denied(self.refuse_with(reason)))?;
        self.administration()
    }

    /// See [`Administration::add_backup_record`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn add_backup_record(&self, record: BackupRecord) -> Result<(), Failure> {
        self.require_root().await?;
        self.administration()?.add_backup_record(record).await
    }

    /// See [`Administration::broadcast`].
    ///
    /// # Errors
    /// [`Denied`] in addition, unless the caller may write the key of the topic.
    pub async fn broadcast(&self, message: BroadcastMessage, route: Route) -> Result<(), Failure> {
        self.require(Need::Write(topic_key(&message.topic))).await?;
        self.confirm_dependencies().await?;
        self.administration()?.broadcast(message, route).await
    }

    /// The messages of a topic that arrive at this member from now on: see [`Administration::listen`].
    ///
    /// # Errors
    /// [`Denied`] in addition, unless the caller may read the key of the topic.
    pub async fn listen(&self, topic: String) -> Result<Listener, Failure> {
        self.require(Need::Read(topic_key(&topic))).await?;
        Ok(Listener::new(self.clone(), topic, self.administration()?.listen()?))
    }
}

fn topic_key(topic: &str) -> KeyRange {
    KeyRange::single(format!("{TOPIC_PREFIX}{topic}").into())
}
