//! Finds the group of sagas. A cluster has none until its first transaction.

use crate::Error;
use std::sync::{Mutex, PoisonError};
use synod_access::{Access, AccessControl, Context};
use synod_catalog::{GroupRecord, GroupState, Service};
use synod_consensus::GroupId;
use synod_mvcc::Revision;

/// The cluster version that brings sagas.
const CLUSTER_VERSION: u32 = 3;

pub(crate) struct Group {
    /// The node's own access to group 0.
    meta: Access,
    /// As of a revision of group 0. A forced recovery can delete the group.
    last: Mutex<(Revision, Option<GroupId>)>,
}

impl Group {
    pub(crate) fn new(access_control: &AccessControl) -> Self {
        Self {
            meta: access_control.as_node(Context::new(GroupId::META)),
            last: Mutex::new((Revision(0), None)),
        }
    }

    /// The group, if this node knows that it runs. One that is being founded may still be given up for another.
    fn known(&self) -> Result<Option<GroupId>, Error> {
        let meta = self.meta.reader_now()?;
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if last.0 < meta.revision() {
            let group = Service::Sagas.group(&meta)?;
            let record = group.map(|group| GroupRecord::read(&meta, group)).transpose()?.flatten();
            let runs = record.is_some_and(|it| it.state == GroupState::Running);
            *last = (meta.revision(), group.filter(|_| runs));
        }
        Ok(last.1)
    }

    /// The group; `None` if the cluster has none.
    pub(crate) async fn find(&self) -> Result<Option<GroupId>, Error> {
        if self.known()?.is_none() {
            self.meta.linearize().await?;
        }
        self.known()
    }

    /// The group, which is created if there is none.
    pub(crate) async fn find_or_create(&self) -> Result<GroupId, Error> {
        if let Some(group) = self.known()? {
            return Ok(group);
        }
        if self.meta.status().cluster_version < CLUSTER_VERSION {
            return Err(Error::OldCluster);
        }
        self.meta.create_service_group(Service::Sagas).await?;
        self.known()?.ok_or(Error::Unavailable)
    }

    /// The node's own access to the group, once there is one.
    pub(crate) async fn wait(&self) -> Result<Access, Error> {
        let mut changed = self.meta.revision_changed()?;
        loop {
            if let Some(group) = self.known()? {
                return Ok(self.meta.in_group(group));
            }
            changed.changed().await.map_err(|_| Error::Unavailable)?;
        }
    }
}
