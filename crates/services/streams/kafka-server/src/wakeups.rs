//! Wakes the fetches that wait for a partition when it changes.

use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use synod_access::Access;
use synod_consensus::{GroupId, LogIndex};
use synod_partitions::PartitionId;
use tokio::sync::{Notify, watch};

/// The waiting fetches of a node.
#[derive(Clone, Default)]
pub(crate) struct Wakeups(Arc<Mutex<Registry>>);

#[derive(Default)]
struct Registry {
    waiting: HashMap<PartitionId, Vec<Arc<Notify>>>,
    /// The groups whose changes a task follows.
    followed: HashSet<GroupId>,
}

/// Is woken by every change of its partitions from its creation on.
pub(crate) struct Waiter {
    wakeups: Wakeups,
    partitions: Vec<PartitionId>,
    notify: Arc<Notify>,
}

impl Wakeups {
    /// `node` is the node's own access to any group.
    pub(crate) fn waiter(
        &self,
        node: &Access,
        partitions: impl Iterator<Item = (PartitionId, GroupId)>,
    ) -> Waiter {
        let mut waiter =
            Waiter { wakeups: self.clone(), partitions: Vec::new(), notify: Arc::default() };
        let mut registry = self.0.lock();
        for (partition, group) in partitions {
            if !registry.followed.contains(&group) {
                let node = node.in_group(group);
                let (Ok(changed), Ok(state)) = (node.revision_changed(), node.reader_now()) else {
                    continue;
                };
                registry.followed.insert(group);
                tokio::spawn(self.clone().follow((group, node), changed, state.applied()));
            }
            registry.waiting.entry(partition).or_default().push(Arc::clone(&waiter.notify));
            waiter.partitions.push(partition);
        }
        drop(registry);
        waiter
    }

    /// Runs until the node leaves the group.
    async fn follow(
        self,
        (group, node): (GroupId, Access),
        mut changed: watch::Receiver<u64>,
        mut seen: LogIndex,
    ) {
        while changed.changed().await.is_ok()
            && let Ok(state) = node.reader_now()
        {
            self.wake(state.partitions_changed_after(seen).as_deref());
            seen = state.applied();
        }
        let was_followed = self.0.lock().followed.remove(&group);
        assert!(was_followed, "one task follows a group");
        self.wake(None);
    }

    /// Wakes all fetches if it is not known which partitions have changed.
    fn wake(&self, changed: Option<&[PartitionId]>) {
        let waiting = &self.0.lock().waiting;
        match changed {
            Some(changed) => changed
                .iter()
                .filter_map(|it| waiting.get(it))
                .flatten()
                .for_each(|it| it.notify_one()),
            None => waiting.values().flatten().for_each(|it| it.notify_one()),
        }
    }
}

impl Waiter {
    pub(crate) async fn changed(&self) {
        self.notify.notified().await;
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        let waiting = &mut self.wakeups.0.lock().waiting;
        for partition in &self.partitions {
            let Some(waiters) = waiting.get_mut(partition) else { continue };
            waiters.retain(|other| !Arc::ptr_eq(other, &self.notify));
            if waiters.is_empty() {
                waiting.remove(partition);
            }
        }
    }
}
