//! The tasks that commit the batches of the queues, and those that hold turns.
//!
//! A node has a queue for each group that it leads, and one for each set of groups of which it leads the first.

use crate::limits::{BATCHES_ACROSS_MAX, BATCHES_MAX, RESOLVE_GRACE, TURN_TIMEOUT};
use crate::node::{Node, unavailable};
use crate::queue::{Queue, Turn, Write};
use bytes::Bytes;
use futures::FutureExt;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use synod_consensus::GroupId;
use synod_mvcc::TransactionId;
use synod_table_rules::{Cluster, Error, Result, Routed, Turns, Written, commit_batch};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Asks the holder of a turn to end it. The holder drops the inner sender once it has.
type Release = oneshot::Sender<oneshot::Sender<()>>;

#[derive(Default)]
pub(crate) struct Queues {
    by_groups: Mutex<BTreeMap<Vec<GroupId>, Queue>>,
    /// The turns that wait or are held, by group and id.
    turns: Mutex<BTreeMap<(GroupId, u64), Release>>,
}

impl Queues {
    fn with<T>(&self, groups: &[GroupId], change: impl FnOnce(&mut Queue) -> T) -> T {
        let is_across = groups.len() > 1;
        let mut queues = self.by_groups.lock();
        if !queues.contains_key(groups) {
            let workers_max = if is_across { BATCHES_ACROSS_MAX } else { BATCHES_MAX };
            queues.insert(groups.to_vec(), Queue::new(workers_max));
        }
        let queue = queues.get_mut(groups).expect("it was just added");
        let result = change(queue);
        // There are too many sets of groups to keep them.
        if is_across && queue.is_idle() {
            queues.remove(groups);
        }
        result
    }
}

impl Node {
    /// Queues a transaction whose first group this node hosts. If the receiver is dropped before its batch begins, it is skipped.
    pub(crate) fn queue_write(
        &self,
        routed: Arc<Routed>,
        is_alone: bool,
    ) -> oneshot::Receiver<Result<Vec<Written>>> {
        let (result, receiver) = oneshot::channel();
        let write = Write { routed: Arc::clone(&routed), is_alone, result };
        let needs_worker =
            self.shared.queues.with(routed.groups(), |queue| queue.push_write(write));
        if needs_worker {
            tokio::spawn(self.clone().commit_batches(routed.groups().to_vec()));
        }
        receiver
    }

    /// The task of a worker.
    async fn commit_batches(self, groups: Vec<GroupId>) {
        let queues = &self.shared.queues;
        while let Some(batch) = queues.with(&groups, Queue::begin_batch) {
            let transactions: Vec<_> =
                batch.iter().map(|write| Arc::clone(&write.routed)).collect();
            // A panic must end only the requests of this batch: they get no result.
            let committing = AssertUnwindSafe(self.commit_if_possible(&groups, &transactions));
            let (results, turns) = committing.catch_unwind().await.unwrap_or_default();
            let deferred = respond(batch, results);
            // The clients return meanwhile, and so share the next batch.
            turns.end(&self).await;
            queues.with(&groups, |queue| queue.end_batch(&transactions, deferred));
        }
    }

    /// A commit would wait for a group without a leader for so long that its clients could not learn that it has failed.
    async fn commit_if_possible(
        &self,
        groups: &[GroupId],
        batch: &[Arc<Routed>],
    ) -> (Vec<Result<Vec<Written>>>, Turns) {
        if groups.len() > 1 {
            for &group in groups.iter().chain([&GroupId::DEFAULT]) {
                if let Err(error) = self.route(group).await {
                    return (vec![Err(error); batch.len()], Turns::default());
                }
            }
        }
        commit_batch(self, batch).await
    }

    /// Queues a request for a turn. The receiver tells when it is granted.
    pub(crate) fn queue_turn(
        &self,
        group: GroupId,
        id: u64,
        items: Vec<Bytes>,
    ) -> oneshot::Receiver<Result<()>> {
        let (begun, receiver) = oneshot::channel();
        let (release, released) = oneshot::channel();
        self.shared.queues.turns.lock().insert((group, id), release);
        let node = self.clone();
        tokio::spawn(async move {
            node.hold_turn(group, items.into(), begun, released).await;
            node.shared.queues.turns.lock().remove(&(group, id));
        });
        receiver
    }

    /// Completes once the turn has ended, or at once if it has expired.
    pub(crate) async fn release_turn(&self, group: GroupId, id: u64) {
        let release = self.shared.queues.turns.lock().remove(&(group, id));
        let (ending, ended) = oneshot::channel();
        if release.is_some_and(|release| release.send(ending).is_ok()) {
            _ = ended.await;
        }
    }

    async fn hold_turn(
        &self,
        group: GroupId,
        items: Arc<[Bytes]>,
        begun: oneshot::Sender<Result<()>>,
        released: oneshot::Receiver<oneshot::Sender<()>>,
    ) {
        let queues = &self.shared.queues;
        let (granted, grant) = oneshot::channel();
        let turn = Turn { items: Arc::clone(&items), granted };
        if let Err(error) = queues.with(&[group], |queue| queue.push_turn(turn)) {
            _ = begun.send(Err(error));
            return;
        }
        grant.await.expect("the queue grants every turn that it has taken");

        let mut ending = None;
        if begun.send(Ok(())).is_ok() {
            ending = timeout(TURN_TIMEOUT, released).await.ok().and_then(Result::ok);
            // Otherwise the next writes would meet the intents, and lose their places. If it fails, they do.
            _ = self.until_resolved(group, &items).await;
        }
        if queues.with(&[group], |queue| queue.end_turn(&items)) {
            tokio::spawn(self.clone().commit_batches(vec![group]));
        }
        drop(ending);
    }

    /// Waits until the commits that hold these items now have ended in the local state.
    async fn until_resolved(&self, group: GroupId, items: &[Bytes]) -> Result<()> {
        let mut revisions = self.access_to(group).revision_changed().map_err(unavailable)?;
        let by_coordinator = async {
            while !self.owners_of(group, items)?.is_empty() {
                revisions.changed().await.map_err(unavailable)?;
            }
            Ok(())
        };
        if let Ok(resolved) = timeout(RESOLVE_GRACE, by_coordinator).await {
            return resolved;
        }
        for owner in self.owners_of(group, items)? {
            self.resolve(group, owner).await?;
        }
        Ok(())
    }

    fn owners_of(&self, group: GroupId, items: &[Bytes]) -> Result<BTreeSet<TransactionId>> {
        let state = self.state(group)?;
        let mut owners = BTreeSet::new();
        if state.intents() > 0 {
            for key in items {
                owners.extend(state.intent(key)?.map(|intent| intent.transaction));
            }
        }
        Ok(owners)
    }
}

/// Sends each transaction its result. Returns those that must go into the next commit instead.
fn respond(batch: Vec<Write>, results: Vec<Result<Vec<Written>>>) -> Vec<Write> {
    let mut deferred = Vec::new();
    for (write, result) in batch.into_iter().zip(results) {
        if result == Err(Error::Deferred) {
            deferred.push(write);
        } else {
            // The client may have left.
            _ = write.result.send(result);
        }
    }
    deferred
}
