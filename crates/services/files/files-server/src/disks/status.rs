//! What operators see of disks, and their calls to the member that has them.

use super::list::{Entry, Role};
use super::{DiskChange, DiskError, NewDisk, disk_path};
use crate::limits::{SLOW_TIMEOUT, STORE_TIMEOUT};
use crate::shared::Shared;
use crate::store::{Health, Presence, Room};
use crate::stores::{Request, Response};
use crate::{Error, Files};
use futures::future::join_all;
use std::path::Path;
use synod_access::{Access, Member};

/// What a disk does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskState {
    /// It takes chunks.
    InUse = 1,
    /// It has less free space than its reserve.
    Full = 2,
    /// It keeps its chunks, and takes no more.
    ReadOnly = 3,
    /// Its chunks are moving to the other disks.
    Removing = 4,
    /// The member is reading or rebuilding its index.
    Opening = 5,
    /// An operation is overdue.
    Stalled = 6,
    /// It is out of service.
    Failed = 7,
    /// It is configured, but the member has not taken it.
    Refused = 8,
}

impl DiskState {
    pub(crate) const ALL: [Self; 8] = [
        Self::InUse,
        Self::Full,
        Self::ReadOnly,
        Self::Removing,
        Self::Opening,
        Self::Stalled,
        Self::Failed,
        Self::Refused,
    ];
}

/// One disk of a member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DiskStatus {
    /// Its directory.
    pub path: String,
    /// What it does.
    pub state: DiskState,
    /// Why it has failed, was refused, or cannot be emptied; otherwise empty.
    pub cause: String,
    /// The number of its chunks; 0 unless it is in service.
    pub chunks: u64,
    /// Their size in bytes.
    pub bytes: u64,
    /// The space of its file system.
    pub room: Room,
}

/// The disks of a member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberDisks {
    /// The member's id.
    pub id: u64,
    /// Its name.
    pub name: String,
    /// By path; `None` if it does not respond.
    pub disks: Option<Vec<DiskStatus>>,
}

impl Files {
    /// This node's disks, by path.
    #[must_use]
    pub fn own_disks(&self) -> Vec<DiskStatus> {
        own_disks(&self.shared)
    }

    /// Whether this node does not know yet which of its disks work, as after its start.
    #[must_use]
    pub fn is_opening_disks(&self) -> bool {
        self.shared.store.is_opening()
    }

    /// The disks of all members, by name. For administrators; works without a majority, too.
    pub async fn disks(&self, access: &Access) -> Result<Vec<MemberDisks>, DiskError> {
        access.require_known_root().await.map_err(Error::from)?;
        let describe = |Member { id, name, .. }| async move {
            let disks = match self.ask(id, Request::Disks, SLOW_TIMEOUT).await {
                Some(Response::Disks(disks)) => Some(disks),
                _ => None,
            };
            MemberDisks { id, name, disks }
        };
        Ok(join_all(self.members_by_name().into_iter().map(describe)).await)
    }

    /// Has the member with this name or hexadecimal id add or remove a disk. For administrators.
    pub async fn change_disk(
        &self,
        access: &Access,
        member: &str,
        change: DiskChange,
    ) -> Result<MemberDisks, DiskError> {
        access.require_root().await.map_err(Error::from)?;
        let (DiskChange::Add(NewDisk { path, .. }) | DiskChange::Remove { path, .. }) = &change;
        disk_path(path)?;
        let is_meant = |it: &Member| it.name == member || format!("{:x}", it.id) == member;
        let Some(Member { id, name, .. }) = self.members_by_name().into_iter().find(is_meant)
        else {
            return Err(
                format!("the cluster has no member {member:?}: see `synod member list`").into()
            );
        };
        match self.ask(id, Request::ChangeDisk(change), STORE_TIMEOUT).await {
            Some(Response::Disks(disks)) => Ok(MemberDisks { id, name, disks: Some(disks) }),
            Some(Response::DiskRefused(reason)) => Err(DiskError::Refused(reason)),
            _ => Err(DiskError::Silent),
        }
    }
}

pub(crate) fn own_disks(shared: &Shared) -> Vec<DiskStatus> {
    let mut disks = Vec::new();
    for (id, entry) in &shared.disks.list().disks {
        disks.extend(shared.store.presence(*id).map(|presence| describe(shared, entry, presence)));
    }
    for path in shared.disks.retiring.lock().values() {
        disks.push(out_of_service(path, DiskState::Removing, String::new()));
    }
    for (path, reason) in shared.disks.refused.lock().iter() {
        disks.push(out_of_service(path, DiskState::Refused, reason.clone()));
    }
    disks.sort_by(|one, other| one.path.cmp(&other.path));
    disks
}

fn describe(shared: &Shared, entry: &Entry, presence: Presence) -> DiskStatus {
    let disk = match presence {
        Presence::Open(disk) => disk,
        Presence::Opening => return out_of_service(&entry.path, DiskState::Opening, String::new()),
        Presence::Failed(cause) => return out_of_service(&entry.path, DiskState::Failed, cause),
    };
    let room = disk.room().unwrap_or_default();
    let (state, cause) = match disk.guard().health() {
        Health::Failed(cause) => (DiskState::Failed, Some(cause)),
        Health::Stalled => (DiskState::Stalled, None),
        Health::Works if entry.role == Role::Removing => {
            (DiskState::Removing, shared.disks.obstacle.lock().clone())
        }
        Health::Works if !disk.takes_chunks() => (DiskState::ReadOnly, None),
        Health::Works if room.is_full() => (DiskState::Full, None),
        Health::Works => (DiskState::InUse, None),
    };
    let usage = disk.usage();
    let without_sizes = out_of_service(&entry.path, state, cause.unwrap_or_default());
    DiskStatus { chunks: usage.chunks, bytes: usage.bytes, room, ..without_sizes }
}

fn out_of_service(path: &Path, state: DiskState, cause: String) -> DiskStatus {
    DiskStatus {
        path: path.display().to_string(),
        state,
        cause,
        chunks: 0,
        bytes: 0,
        room: Room::default(),
    }
}
