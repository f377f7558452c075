//! The limits by which a node deletes and refuses keys. They follow the cluster's settings while the node runs.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use synod_mvcc::Retention;
use tokio::sync::watch;

/// How much history a node keeps, and how large its key spaces may become. Clones share the values. By default, there is no limit.
#[derive(Clone, Debug, Default)]
pub struct DataLimits(Arc<SharedLimits>);

#[derive(Debug, Default)]
struct SharedLimits {
    history: watch::Sender<Option<Retention>>,
    /// 0 is none.
    quota_bytes: AtomicU64,
    holds_defaults: AtomicBool,
}

impl DataLimits {
    /// See [`DataLimits::set`].
    #[must_use]
    pub fn new(history: Option<Retention>, quota_bytes: Option<u64>) -> Self {
        let limits = Self::default();
        limits.set(history, quota_bytes);
        limits
    }

    /// Changes both limits. `None` keeps all history, and sets no quota.
    pub fn set(&self, history: Option<Retention>, quota_bytes: Option<u64>) {
        self.0.quota_bytes.store(quota_bytes.unwrap_or(0), Ordering::Relaxed);
        self.0.history.send_if_modified(|current| std::mem::replace(current, history) != history);
    }

    /// How much history of the clients' key spaces is kept; `None` keeps all until a client compacts it.
    #[must_use]
    pub fn history(&self) -> Option<Retention> {
        *self.0.history.borrow()
    }

    /// Follows the changes of [`DataLimits::history`].
    #[must_use]
    pub fn watch_history(&self) -> watch::Receiver<Option<Retention>> {
        self.0.history.subscribe()
    }

    /// The size above which a key space without a quota of its own refuses new data, in bytes.
    #[must_use]
    pub fn quota_bytes(&self) -> Option<u64> {
        Some(self.0.quota_bytes.load(Ordering::Relaxed)).filter(|bytes| *bytes > 0)
    }

    /// Whether a service may delete data by a default. Not before this node has seen the cluster's settings, which may keep that data.
    #[must_use]
    pub fn defaults_apply(&self) -> bool {
        !self.0.holds_defaults.load(Ordering::Acquire)
    }

    /// Decides what [`DataLimits::defaults_apply`] returns.
    pub fn set_defaults_apply(&self, apply: bool) {
        self.0.holds_defaults.store(!apply, Ordering::Release);
    }
}
