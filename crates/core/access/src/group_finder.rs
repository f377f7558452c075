//! Finds the groups of a service.

use crate::{Access, AccessControl, Context, Failure, Refused};
use parking_lot::Mutex;
use std::sync::Arc;
use synod_catalog::{Service, ServiceGroups};
use synod_consensus::GroupId;
use synod_mvcc::Revision;

/// Finds the groups of one service that run. A group that is being founded may still be given up for another.
///
/// All calls fail if group 0 cannot be read.
#[derive(Debug)]
pub struct GroupFinder {
    service: &'static Service,
    /// The node's own access to group 0.
    meta: Access,
    /// As of a revision of group 0. A recovery can delete groups.
    last: Mutex<(Revision, Arc<ServiceGroups>)>,
}

impl GroupFinder {
    /// For the node behind `access_control`.
    #[must_use]
    pub fn new(access_control: &AccessControl, service: &'static Service) -> Self {
        let meta = access_control.as_node(Context::new(GroupId::META));
        Self { service, meta, last: Mutex::default() }
    }

    /// The groups as far as this node knows.
    pub fn known(&self) -> Result<Arc<ServiceGroups>, Failure> {
        let meta = self.meta.reader_now()?;
        let mut last = self.last.lock();
        if last.0 < meta.revision() {
            let groups = self.service.running_groups(&meta);
            let groups = groups.map_err(|error| Failure::Fatal(error.to_string()))?;
            *last = (meta.revision(), Arc::new(groups));
        }
        Ok(Arc::clone(&last.1))
    }

    /// The service group; `None` if the cluster has none. Only that answer needs a majority.
    pub async fn find(&self) -> Result<Option<GroupId>, Failure> {
        if self.known()?.service.is_none() {
            self.meta.linearize().await?;
        }
        Ok(self.known()?.service)
    }

    /// The service group, which is created if there is none. Fails with
    /// [`Refused::UnknownGroup`] if too few members respond.
    pub async fn find_or_create(&self) -> Result<GroupId, Failure> {
        if let Some(group) = self.known()?.service {
            return Ok(group);
        }
        self.meta.create_service_group(self.service).await?;
        self.known()?.service.ok_or(Failure::Refused(Refused::UnknownGroup))
    }

    /// The node's own access to the service group, once there is one. Fails if the node stops first.
    pub async fn wait(&self) -> Result<Access, Failure> {
        let mut changed = self.meta.revision_changed()?;
        loop {
            if let Some(group) = self.known()?.service {
                return Ok(self.meta.in_group(group));
            }
            changed.changed().await.map_err(|_| Failure::Refused(Refused::Stopped))?;
        }
    }
}
