//! The coordinator's side of a comparison of contents. Any member with a replica of the group can coordinate.
//!
//! 1. It asks all replicas to wait for a checkpoint, and then proposes that.
//! 2. Each replica hashes the same slice of its state as of that entry.
//! 3. If the hashes differ, it repeats both steps before it believes them.
//!
//! Each slice has a checkpoint of its own, so no replica keeps an old state for long, however large the group is.

use super::message::{Exchange, Hash, Outcome, Request, Slice, call};
use super::verdict::{DISPUTED, Verdict, dispute, judge};
use crate::handle::NodeHandle;
use crate::limits::ANSWER_TIMEOUT;
use crate::tasks::Tasks;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;
use synod_access::{ComparedSlice, Context, Failure, Refused};
use synod_consensus::{GroupId, Membership, StoreId};
use synod_group_host::random;
use synod_mvcc::Command;
use tokio::task::JoinSet;
use tracing::{debug, warn};

/// How long a replica may take for a slice. The history of one key is never split, and can have gigabytes.
const HASH_TIMEOUT: Duration = Duration::from_secs(120);

/// For each group, the start of a slice on which no majority has agreed.
#[derive(Debug, Default)]
pub(crate) struct Disputes(Mutex<BTreeMap<GroupId, Bytes>>);

impl Disputes {
    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<GroupId, Bytes>> {
        self.0.lock()
    }
}

impl NodeHandle {
    /// See [`synod_access::Administration::compare_replicas`].
    pub(crate) async fn compare_anywhere(
        self,
        group: GroupId,
        start: Bytes,
    ) -> Result<ComparedSlice, Failure> {
        let slice = Slice { group: group.0, start, ..Slice::default() };
        let outcome = match self.compare_slice(slice.clone()).await {
            Ok(outcome) => outcome,
            Err(_) => self.compare_elsewhere(slice).await?,
        };
        let names = |stores: Vec<u64>| {
            stores.into_iter().map(|store| self.name_of(StoreId(store))).collect()
        };
        Ok(ComparedSlice {
            bytes: outcome.bytes,
            next: outcome.next,
            differing: names(outcome.differing),
            is_disputed: outcome.is_disputed,
            missing: names(outcome.missing),
        })
    }

    async fn compare_elsewhere(&self, slice: Slice) -> Result<Outcome, Failure> {
        let hosts = self.hosts_of(GroupId(slice.group))?;
        for host in hosts.into_iter().filter(|host| *host != self.store()) {
            match call(self.clone(), host, Request::Compare(slice.clone()), 3 * HASH_TIMEOUT).await
            {
                Ok(outcome) => return Ok(outcome),
                Err(error) => debug!(%host, "a host did not compare its group: {error}"),
            }
        }
        Err(Failure::Refused(Refused::NoLeader))
    }

    /// Compares a slice of a group that this node hosts, and acts on the verdict.
    pub(super) async fn compare_slice(&self, slice: Slice) -> Result<Outcome, Failure> {
        let group = GroupId(slice.group);
        let membership =
            self.host().hosted(group)?.with_status(|status| status.group.membership.clone());
        let mut hashes = self.collect_hashes(&slice, &membership).await?;
        let mut verdict = judge(&membership, &hashes);
        if verdict != Verdict::Equal {
            warn!(%group, ?verdict, "replicas seem to differ; comparing them again");
            hashes = self.collect_hashes(&slice, &membership).await?;
            verdict = verdict.confirmed_by(judge(&membership, &hashes));
        }

        let missing = membership.stores().filter(|store| !hashes.contains_key(store));
        let mut outcome = Outcome {
            bytes: hashes.values().map(|hash| hash.bytes).max().unwrap_or(0),
            // Slices that differ may end at different keys.
            next: hashes.values().filter_map(|hash| hash.next.clone()).min(),
            missing: missing.map(|store| store.0).collect(),
            ..Outcome::default()
        };
        match verdict {
            Verdict::Equal => {}
            Verdict::Outvoted(stores) => {
                for store in stores {
                    self.order_quarantine(store, &slice).await;
                    outcome.differing.push(store.0);
                }
            }
            Verdict::Disputed => {
                self.begin_dispute(&slice);
                outcome.is_disputed = true;
            }
        }
        Ok(outcome)
    }

    /// The hashes of the replicas that respond.
    async fn collect_hashes(
        &self,
        slice: &Slice,
        membership: &Membership,
    ) -> Result<BTreeMap<StoreId, Hash>, Failure> {
        let id = random::draw().map_err(|error| Failure::Fatal(error.to_string()))?;
        let mut preparing = JoinSet::new();
        for store in membership.stores().filter(|store| self.reaches(*store)) {
            let begun =
                Exchange::begin(self.clone(), store, Slice { checkpoint: id, ..slice.clone() });
            preparing.spawn(async move {
                let mut exchange = begun.await?;
                exchange.response::<()>(ANSWER_TIMEOUT).await?;
                io::Result::Ok((store, exchange))
            });
        }
        let prepared = preparing.results().await;
        self.host()
            .propose(&Context::new(GroupId(slice.group)), &Command::Checkpoint { id })
            .await?;

        let mut hashing = JoinSet::new();
        for (store, mut exchange) in prepared.into_iter().flatten() {
            hashing.spawn(async move {
                exchange.response(HASH_TIMEOUT).await.map(|hash| (store, hash))
            });
        }
        Ok(hashing.results().await.into_iter().flatten().collect())
    }

    async fn order_quarantine(&self, store: StoreId, slice: &Slice) {
        let order = Request::Quarantine(slice.group);
        if let Err(error) = call::<()>(self.clone(), store, order, ANSWER_TIMEOUT).await {
            warn!(%store, group = slice.group, "cannot quarantine a replica yet: {error}");
            self.begin_dispute(slice);
        }
    }

    /// Reports a slice, and has it compared again until its replicas agree.
    fn begin_dispute(&self, slice: &Slice) {
        let group = GroupId(slice.group);
        self.shared.disputes.lock().entry(group).or_insert_with(|| slice.start.clone());
        let what = format!("contents of {}", self.describe_group(group));
        self.shared.environment.problems.raise(dispute(group.0.to_string(), &what));
    }

    pub(super) fn end_dispute(&self, group: GroupId) {
        self.shared.disputes.lock().remove(&group);
        self.shared.environment.problems.clear(DISPUTED, &group.0.to_string());
    }
}
