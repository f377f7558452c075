//! What operators see of files: the state of every store, checks, and lost objects.

use crate::cluster::confirm;
use crate::limits::{FACTS_TIMEOUT, SLOW_TIMEOUT};
use crate::repair::store_facts;
use crate::shared::{Shared, blocking};
use crate::stores::{self, Request, Response};
use crate::{Error, Files};
use futures::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;
use synod_access::{Access, Member};
use synod_catalog::{ChunkLayout, GroupRecords, SlotTable, StoreFacts, has_store_notes};
use synod_consensus::StoreId;
use synod_files_rules::{Blob, Counts, Name, RecordCheck};

pub use synod_files_rules::procedures::{Condition, Problems};

/// The state of one store.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoreStatus {
    /// Whether it takes chunks.
    pub condition: Condition,
    /// Whether it has yet to compare all its chunks with the pieces. Until then it may have more problems than it reports.
    pub is_comparing: bool,
    /// The number of chunks on its disks.
    pub chunks: u64,
    /// Their size in bytes.
    pub bytes: u64,
    /// The free space of the disks that take chunks, in bytes.
    pub free_bytes: u64,
    /// Their size, in bytes.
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
    /// See [`Files::is_restore_pending`].
    pub is_restore_pending: bool,
}

/// The result of [`Files::lost`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lost {
    /// The first objects and open uploads with a chunk of which the stores have found no intact copy.
    pub names: Vec<Name>,
    /// The members, by name. One without a status has not said what it has found.
    pub stores: Vec<MemberStore>,
}

/// The result of [`Files::check`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Check {
    /// The records against each other.
    pub records: RecordCheck,
    /// Each store after it has compared all its chunks and repaired what it could.
    pub stores: Vec<MemberStore>,
    /// See [`Lost::names`].
    pub lost: Vec<Name>,
    /// See [`Files::is_restore_pending`].
    pub is_restore_pending: bool,
}

impl Files {
    /// The state of this node's store, for metrics.
    #[must_use]
    pub fn own_status(&self) -> StoreStatus {
        own_status(&self.shared)
    }

    /// How often this node's store has begun to compare all its chunks with the pieces since it started.
    #[must_use]
    pub fn walks(&self) -> u64 {
        self.shared.backlog.summary().walks
    }

    /// The number of versions and uploads that lifecycle rules have expired through this node since it started.
    #[must_use]
    pub fn expired(&self) -> u64 {
        self.shared.expired.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Whether this node's store has all its chunks. One that cannot tell yet has examined no rows.
    pub async fn own_facts(&self) -> StoreFacts {
        let facts = tokio::time::timeout(FACTS_TIMEOUT, store_facts(&self.shared)).await;
        facts.ok().and_then(Result::ok).unwrap_or_default()
    }

    /// Where chunks belong, by this node's state of group 0; `None` if no member has accepted any.
    pub fn layout(&self) -> Result<Option<ChunkLayout>, Error> {
        let meta = self.shared.cluster.meta_state()?;
        if !has_store_notes(&meta)? {
            return Ok(None);
        }
        Ok(Some(self.shared.cluster.placement()?.layout(&meta)?))
    }

    /// The names of the members that could store files, and have no share of them.
    pub fn members_without_share(&self) -> Result<Vec<String>, Error> {
        let meta = self.shared.cluster.meta_state()?;
        let Some(table) = SlotTable::read(&meta)? else { return Ok(Vec::new()) };
        let mut members = self.members_by_name();
        let stores = members.iter().map(|member| StoreId(member.id)).collect();
        let idle: Vec<_> = table.without_slots(&GroupRecords::read(&meta)?, &stores).collect();
        members.retain(|member| idle.contains(&StoreId(member.id)));
        Ok(members.into_iter().map(|member| member.name).collect())
    }

    /// The state of all stores. For administrators; works without a majority, too.
    pub async fn status(&self, access: &Access) -> Result<Status, Error> {
        access.require_known_root().await?;
        let counts = self.shared.cluster.state()?.counts()?;
        let stores = self.statuses(Request::Status, 2 * SLOW_TIMEOUT).await;
        Ok(Status { counts, stores, is_restore_pending: self.is_restore_pending()? })
    }

    /// Checks the records, and has every store compare all its chunks with them. With `verifies`, the stores also read every
    /// byte. This takes as long as the data is large. For administrators.
    pub async fn check(&self, access: &Access, verifies: bool) -> Result<Check, Error> {
        access.require_root().await?;
        // Group 0 says whether a restore is pending.
        confirm(&self.shared.cluster.meta).await?;
        let state = self.shared.cluster.confirmed_state().await?;
        let (records, stores) = tokio::join!(
            blocking(move || state.check()),
            self.statuses(Request::Check { verifies }, Duration::MAX)
        );
        let Lost { names: lost, stores } = self.lost_of(stores).await?;
        Ok(Check {
            records: records?,
            stores,
            lost,
            is_restore_pending: self.is_restore_pending()?,
        })
    }

    /// What the stores have found to be lost. For administrators.
    pub async fn lost(&self, access: &Access) -> Result<Lost, Error> {
        access.require_root().await?;
        self.lost_of(self.statuses(Request::Status, 2 * SLOW_TIMEOUT).await).await
    }

    async fn lost_of(&self, mut stores: Vec<MemberStore>) -> Result<Lost, Error> {
        let asked = stores.iter_mut().map(|store| self.lost_blobs(store));
        let blobs: BTreeSet<_> = join_all(asked).await.into_iter().flatten().flatten().collect();
        let state = self.shared.cluster.confirmed_state().await?;
        Ok(Lost { names: blocking(move || state.names_of(&blobs)).await?, stores })
    }

    /// Asks a store that has a status. If it does not respond, it loses that.
    async fn lost_blobs(&self, store: &mut MemberStore) -> Option<Vec<Blob>> {
        let status = store.status.take()?;
        let Response::Lost(blobs) = self.ask(store.id, Request::Lost, 2 * SLOW_TIMEOUT).await?
        else {
            return None;
        };
        store.status = Some(status);
        Some(blobs)
    }

    async fn statuses(&self, request: Request, limit: Duration) -> Vec<MemberStore> {
        let describe = |Member { id, name, .. }| {
            let asked = self.ask(id, request.clone(), limit);
            async move {
                let status =
                    if let Some(Response::Status(it)) = asked.await { Some(it) } else { None };
                MemberStore { id, name, status }
            }
        };
        join_all(self.members_by_name().into_iter().map(describe)).await
    }

    /// The members that have joined.
    pub(crate) fn members_by_name(&self) -> Vec<Member> {
        let mut members = self.shared.cluster.meta.members();
        members.retain(|member| !member.name.is_empty());
        members.sort_by(|one, other| one.name.cmp(&other.name));
        members
    }

    pub(crate) async fn ask(
        &self,
        member: u64,
        request: Request,
        limit: Duration,
    ) -> Option<Response> {
        let asked = stores::ask(&self.shared, StoreId(member), request);
        tokio::time::timeout(limit, asked).await.ok().flatten()
    }
}

pub(crate) fn own_status(shared: &Shared) -> StoreStatus {
    let usage = shared.store.usage();
    let room = shared.store.room();
    let summary = shared.backlog.summary();
    StoreStatus {
        condition: shared.store.condition(),
        is_comparing: summary.is_comparing || shared.store.is_opening(),
        chunks: usage.chunks,
        bytes: usage.bytes,
        free_bytes: room.free_bytes,
        total_bytes: room.total_bytes,
        reserve_bytes: room.reserve_bytes,
        unexamined: summary.unexamined,
        problems: summary.problems,
        fetched: summary.fetched,
        replaced: summary.replaced,
        freed: summary.freed,
        lost_reads: summary.lost_reads,
    }
}
