//! Whether clients should use this node, or another one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

/// What the node tells its protocols. Clones refer to the same state.
#[derive(Clone, Debug, Default)]
pub struct Availability {
    is_stopping: Arc<AtomicBool>,
    is_cut_off: watch::Sender<bool>,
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

    /// Whether the node has had no leader for longer than an election takes, and reaches no majority. Other nodes may
    /// have one, so a protocol sends its clients away instead of letting them wait.
    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        *self.is_cut_off.borrow()
    }

    /// Waits until [`Availability::is_cut_off`].
    pub async fn until_cut_off(&self) {
        // `self` has the sender.
        _ = self.is_cut_off.subscribe().wait_for(|it| *it).await;
    }

    /// Notes whether the node is cut off. Returns whether that is a change.
    #[must_use]
    pub fn set_cut_off(&self, is_cut_off: bool) -> bool {
        self.is_cut_off.send_if_modified(|it| std::mem::replace(it, is_cut_off) != is_cut_off)
    }
}
