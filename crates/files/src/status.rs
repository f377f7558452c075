//! What operators see of files: the state of every store, checks, and lost objects.

use crate::limits::SLOW_TIMEOUT;
use crate::shared::{Shared, blocking};
use crate::stores::{self, Request, Response};
use crate::{Error, Files};
use futures::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;
use synod_backend::Access;
use synod_consensus::StoreId;
use synod_objects::{Counts, Name, RecordCheck};

/// Whether a store takes chunks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Condition {
    /// It does.
    Accepts = 1,
    /// Its disk has less free space than the reserve.
    Full = 2,
    /// Its member is being removed.
    Leaving = 3,
    /// It was late recently. Only others see a store so.
    Slow = 4,
    /// It does not respond, or cannot use its disk.
    Unreachable = 5,
}

/// The chunks of a store that are not in order, as it found them last.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Problems {
    /// Copies that it should have and has not.
    pub missing: u64,
    /// Copies that fail their checksums.
    pub damaged: u64,
    /// Those of the missing and damaged ones of which no member has an intact copy.
    pub lost: u64,
    /// Copies that it keeps until their holders have them.
    pub misplaced: u64,
    /// Chunks that no piece names, and whose writer has not ended: running uploads, and garbage soon.
    pub uncommitted: u64,
}

impl Problems {
    pub(crate) fn combine(self, other: Self, combine: fn(u64, u64) -> u64) -> Self {
        Self {
            missing: combine(self.missing, other.missing),
            damaged: combine(self.damaged, other.damaged),
            lost: combine(self.lost, other.lost),
            misplaced: combine(self.misplaced, other.misplaced),
            uncommitted: combine(self.uncommitted, other.uncommitted),
        }
    }
}

/// The state of one store.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoreStatus {
    /// Whether it takes chunks.
    pub condition: Condition,
    /// Whether it has yet to compare all its chunks with the pieces. Until then it may have more problems than it reports.
    pub is_comparing: bool,
    /// The number of chunks on its disk.
    pub chunks: u64,
    /// Their size in bytes.
    pub bytes: u64,
    /// The free space of its disk, in bytes.
    pub free_bytes: u64,
    /// The size of its disk, in bytes.
    pub total_bytes: u64,
    /// The space that it leaves free, in bytes.
    pub reserve_bytes: u64,
    /// The number of pieces that changed in the last seconds, and that it has not looked at since.
    pub unexamined: u64,
    /// What is not in order.
    pub problems: Problems,
    /// The number of missing copies that it has fetched since its node started.
    pub fetched: u64,
    /// The same for damaged copies that it has replaced.
    pub replaced: u64,
    /// The same for chunks that it has freed.
    pub freed: u64,
    /// The same for reads through its node that found no intact copy.
    pub lost_reads: u64,
}

/// The store of a member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberStore {
    /// The member's id.
    pub id: u64,
    /// Its name.
    pub name: String,
    /// `None` if it does not respond.
    pub status: Option<StoreStatus>,
}

/// The result of [`Files::status`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Status {
    /// The records, as this node knows them.
    pub counts: Counts,
    /// The members, by name.
    pub stores: Vec<MemberStore>,
}

/// The result of [`Files::check`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Check {
    /// The records against each other.
    pub records: RecordCheck,
    /// Each store after it has compared all its chunks and repaired what it could.
    pub stores: Vec<MemberStore>,
    /// See [`Files::lost`].
    pub lost: Vec<Name>,
}

impl Files {
    /// The state of this node's store, for metrics.
    #[must_use]
    pub fn own_status(&self) -> StoreStatus {
        own_status(&self.shared)
    }

    /// The state of all stores. For administrators; works without a majority, too.
    pub async fn status(&self, access: &Access) -> Result<Status, Error> {
        access.require_known_root().await?;
        let counts = self.shared.cluster.state()?.counts()?;
        Ok(Status { counts, stores: self.statuses(Request::Status, 2 * SLOW_TIMEOUT).await })
    }

    /// Checks the records, and has every store compare all its chunks with them. With `verifies`, the stores also read every
    /// byte. This takes as long as the data is large. For administrators.
    pub async fn check(&self, access: &Access, verifies: bool) -> Result<Check, Error> {
        access.require_root().await?;
        let state = self.shared.cluster.confirmed_state().await?;
        let (records, stores) = tokio::join!(
            blocking(move || state.check()),
            self.statuses(Request::Check { verifies }, Duration::MAX)
        );
        Ok(Check { records: records?, stores, lost: self.lost(access).await? })
    }

    /// The first objects and open uploads with a chunk of which the stores have found no intact copy. For administrators.
    pub async fn lost(&self, access: &Access) -> Result<Vec<Name>, Error> {
        access.require_root().await?;
        let mut blobs = BTreeSet::new();
        for (_, response) in self.ask_all(Request::Lost, 2 * SLOW_TIMEOUT).await {
            if let Some(Response::Lost(lost)) = response {
                blobs.extend(lost);
            }
        }
        let state = self.shared.cluster.confirmed_state().await?;
        blocking(move || state.names_of(&blobs)).await
    }

    async fn statuses(&self, request: Request, limit: Duration) -> Vec<MemberStore> {
        let describe = |(member, response): (synod_backend::Member, _)| MemberStore {
            id: member.id,
            name: member.name,
            status: if let Some(Response::Status(status)) = response { Some(status) } else { None },
        };
        self.ask_all(request, limit).await.into_iter().map(describe).collect()
    }

    async fn ask_all(
        &self,
        request: Request,
        limit: Duration,
    ) -> Vec<(synod_backend::Member, Option<Response>)> {
        let mut members = self.shared.cluster.meta.members();
        members.retain(|member| !member.name.is_empty());
        members.sort_by(|one, other| one.name.cmp(&other.name));
        let ask = |member: synod_backend::Member| {
            let asked = stores::ask(&self.shared, StoreId(member.id), request.clone());
            async move { (member, tokio::time::timeout(limit, asked).await.ok().flatten()) }
        };
        join_all(members.into_iter().map(ask)).await
    }
}

pub(crate) fn own_status(shared: &Shared) -> StoreStatus {
    let (usage, space, summary) =
        (shared.store.usage(), shared.store.space().ok(), shared.backlog.summary());
    StoreStatus {
        condition: shared.store.condition(),
        is_comparing: summary.is_comparing,
        chunks: usage.chunks,
        bytes: usage.bytes,
        free_bytes: space.map_or(0, |(space, _)| space.free_bytes),
        total_bytes: space.map_or(0, |(space, _)| space.total_bytes),
        reserve_bytes: space.map_or(0, |(_, reserve_bytes)| reserve_bytes),
        unexamined: summary.unexamined,
        problems: summary.problems,
        fetched: summary.fetched,
        replaced: summary.replaced,
        freed: summary.freed,
        lost_reads: summary.lost_reads,
    }
}
