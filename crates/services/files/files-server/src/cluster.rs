//! This node's view of the cluster: the group of files, and where chunks belong.

use crate::Error;
use crate::error::{STARTING, is_transient};
use crate::limits::{RETRY_DELAY, TICK, WAIT_TIMEOUT};
use parking_lot::Mutex;
use std::sync::{Arc, OnceLock};
use synod_access::{
    Access, AccessControl, ClusterClock, Context, Failure, Feature, GroupFinder, draw,
};
use synod_catalog::{Copies, SlotTable};
use synod_consensus::{GroupId, StoreId};
use synod_files_rules::{Blob, FILES, Now, Placement, State};
use synod_mvcc::{Reader, Revision};
use tokio::time::{Instant, sleep};
use tracing::debug;

const NO_TABLE: Error = Error::Unavailable(
    "files have no place yet; they need three members, or all, with capacity and not draining",
);

#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) own: StoreId,
    /// The node's own access to group 0.
    pub(crate) meta: Access,
    pub(crate) finder: GroupFinder,
    /// The group of files and the node's own access to it, once files can be stored.
    files: OnceLock<(GroupId, Access)>,
    /// With the revision of group 0 that it was read at.
    placement: Mutex<Option<(Revision, Arc<Placement>)>>,
}

impl Cluster {
    pub(crate) fn new(own: StoreId, access_control: &AccessControl) -> Self {
        let meta = access_control.as_node(Context::new(GroupId::META));
        let finder = GroupFinder::new(access_control, &FILES);
        Self { own, meta, finder, files: OnceLock::new(), placement: Mutex::default() }
    }

    pub(crate) fn clock(&self) -> &ClusterClock {
        &self.meta.environment().clock
    }

    pub(crate) async fn now(&self) -> Result<Now, Error> {
        let (time_ms, write_id) = (self.clock().stamp_ms().await, u64::from_le_bytes(draw()?));
        let indexes_sharing = self.supports(Feature::SharedBytes);
        Ok(Now { time_ms, write_id, confirmed_ms: self.clock().confirmed_ms(), indexes_sharing })
    }

    pub(crate) fn supports(&self, feature: Feature) -> bool {
        self.meta.status().supports(feature)
    }

    /// Waits until files can be stored, and returns the node's own access to their group.
    pub(crate) async fn node_once_ready(&self) -> &Access {
        loop {
            match self.node() {
                Ok(node) => return node,
                Err(error) => debug!("cannot store files yet: {error}"),
            }
            sleep(TICK).await;
        }
    }

    pub(crate) fn new_blob(&self) -> Result<Blob, Error> {
        Ok(Blob::new(self.clock().now_ms(), draw()?))
    }

    /// The node's own access to the group of files.
    pub(crate) fn node(&self) -> Result<&Access, Error> {
        Ok(&self.ready()?.1)
    }

    /// The group of files.
    pub(crate) fn group(&self) -> Result<GroupId, Error> {
        Ok(self.ready()?.0)
    }

    /// A client's access to the group of files.
    pub(crate) fn client(&self, access: &Access) -> Result<Access, Error> {
        Ok(access.in_group(self.ready()?.0))
    }

    fn ready(&self) -> Result<&(GroupId, Access), Error> {
        if let Some(ready) = self.files.get() {
            return Ok(ready);
        }
        let group = self.finder.known()?.service.ok_or(STARTING)?;
        let access = self.meta.in_group(group);
        access.reader_now()?;
        self.placement()?;
        Ok(self.files.get_or_init(|| (group, access)))
    }

    /// The local state of group 0.
    pub(crate) fn meta_state(&self) -> Result<Reader, Error> {
        Ok(self.meta.reader_now()?)
    }

    /// The local state of the group of files.
    pub(crate) fn state(&self) -> Result<State, Error> {
        Ok(State(self.node()?.reader_now()?))
    }

    /// A state of the group of files with every write that was acknowledged before this call.
    pub(crate) async fn confirmed_state(&self) -> Result<State, Error> {
        confirm(self.node()?).await?;
        self.state()
    }

    /// The placement by the local state of group 0. No call returns an older one than a call before it.
    pub(crate) fn placement(&self) -> Result<Arc<Placement>, Error> {
        let mut known = self.placement.lock();
        let meta = self.meta_state()?;
        if let Some((_, placement)) = known.as_ref().filter(|(read, _)| *read >= meta.revision()) {
            return Ok(Arc::clone(placement));
        }
        let version = SlotTable::read_version(&meta)?.ok_or(NO_TABLE)?;
        let joined = self.meta.members().into_iter().filter(|member| !member.name.is_empty());
        let members = joined.map(|it| StoreId(it.id)).collect();
        let copies = Copies::read(&meta)?;
        let placement = match known.as_ref() {
            // Most changes of group 0 are about something else.
            Some((_, last)) if last.is_made_of(version, &members, copies) => Arc::clone(last),
            _ => {
                let table = SlotTable::read(&meta)?.ok_or(NO_TABLE)?;
                Arc::new(Placement::new(&table, members, copies))
            }
        };
        // Members that cannot be read look like none, and one copy would be a quorum of those.
        if placement.members().is_empty() {
            return Err(STARTING);
        }
        *known = Some((meta.revision(), Arc::clone(&placement)));
        Ok(placement)
    }

    /// The placement with every change that was acknowledged before this call.
    pub(crate) async fn confirmed_placement(&self) -> Result<Arc<Placement>, Error> {
        confirm(&self.meta).await?;
        self.placement()
    }
}

/// Confirms a read of a group, and waits for a leader if there is none.
pub(crate) async fn confirm(access: &Access) -> Result<(), Error> {
    retrying(|| access.linearize()).await
}

/// Retries a call that can be repeated, for as long as an election may take.
pub(crate) async fn retrying<F: Future<Output = Result<(), Failure>>>(
    call: impl Fn() -> F,
) -> Result<(), Error> {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        match call().await {
            Err(failure) if is_transient(&failure) && Instant::now() < deadline => {
                sleep(RETRY_DELAY).await
            }
            confirmed => return Ok(confirmed?),
        }
    }
}
