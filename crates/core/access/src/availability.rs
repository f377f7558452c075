//! Whether clients should use this node, or another one.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use synod_consensus::GroupId;
use tokio::sync::watch;

/// Why a node that runs cannot do its work, although other members may.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Inability {
    /// It has had no leader for longer than an election takes, and reaches no majority.
    CutOff,
    /// Its disk has stored nothing for seconds, in which a majority has gone on without it.
    DiskStalled,
    /// Its disk is nearly full, and a majority with room goes on without it.
    DiskFull,
    /// Its replica of group 0 or of the default key space differs from the majority.
    Quarantined,
}

/// What the node tells its protocols. Clones refer to the same state.
#[derive(Clone, Debug, Default)]
pub struct Availability {
    is_stopping: Arc<AtomicBool>,
    inability: watch::Sender<Option<Inability>>,
    left_behind: watch::Sender<BTreeSet<GroupId>>,
}

impl Availability {
    /// Whether the node was asked to stop. It still finishes requests.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    /// Notes that the node was asked to stop.
    pub fn set_stopping(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Why the node cannot do its work, if it cannot.
    #[must_use]
    pub fn inability(&self) -> Option<Inability> {
        *self.inability.borrow()
    }

    /// Whether it has an [`Inability`]. A protocol then sends its clients away instead of letting them wait.
    #[must_use]
    pub fn is_unable(&self) -> bool {
        self.inability().is_some()
    }

    /// Whether it is unable because of its own disk or data. One that is only cut off may still reach the replicas of some groups.
    #[must_use]
    pub fn is_faulty(&self) -> bool {
        self.inability().is_some_and(|inability| inability != Inability::CutOff)
    }

    /// Waits until [`Availability::is_unable`].
    pub async fn until_unable(&self) {
        self.until(|inability| inability.is_some()).await;
    }

    /// Whether its inability is [`Inability::DiskStalled`].
    #[must_use]
    pub fn is_disk_stalled(&self) -> bool {
        self.inability() == Some(Inability::DiskStalled)
    }

    /// Completes once [`Availability::is_disk_stalled`].
    pub fn until_disk_stalls(&self) -> impl Future<Output = ()> + Send + use<> {
        self.until(|inability| inability == Some(Inability::DiskStalled))
    }

    /// Completes at once, unless [`Availability::is_disk_stalled`].
    pub fn until_disk_works(&self) -> impl Future<Output = ()> + Send + use<> {
        self.until(|inability| inability != Some(Inability::DiskStalled))
    }

    fn until(
        &self,
        holds: fn(Option<Inability>) -> bool,
    ) -> impl Future<Output = ()> + Send + use<> {
        let sender = self.inability.clone();
        // It cannot fail while it has a sender.
        async move { _ = sender.subscribe().wait_for(|inability| holds(*inability)).await }
    }

    /// Whether a group goes on without this node's replica, because its disk is full or hangs, or its data differs. That replica
    /// learns of no change, so it must keep no client waiting for one.
    #[must_use]
    pub fn is_left_behind(&self, group: GroupId) -> bool {
        self.left_behind.borrow().contains(&group)
    }

    /// Completes once [`Availability::is_left_behind`].
    pub fn until_left_behind(&self, group: GroupId) -> impl Future<Output = ()> + Send + use<> {
        let sender = self.left_behind.clone();
        // It cannot fail while it has a sender.
        async move { _ = sender.subscribe().wait_for(|groups| groups.contains(&group)).await }
    }

    /// Notes which groups go on without this node's replica.
    pub fn set_left_behind(&self, groups: BTreeSet<GroupId>) {
        self.left_behind.send_if_modified(|last| std::mem::replace(last, groups) != *last);
    }

    /// Notes the node's judgement of itself. Returns whether that is a change.
    #[must_use]
    pub fn set_inability(&self, inability: Option<Inability>) -> bool {
        self.inability.send_if_modified(|last| std::mem::replace(last, inability) != inability)
    }
}
