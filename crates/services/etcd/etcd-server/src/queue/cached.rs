//! The queue of a lock, shared by its waiters, so that a check need not read every claim again.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use synod_mvcc::{CachedQueue, ClaimStatus, Waiter};
use synod_service::Call;

/// A shared queue. Clones share it. It is empty until a waiter has read the queue.
#[derive(Clone, Default)]
pub(crate) struct QueueCache(Arc<Mutex<Option<CachedQueue>>>);

impl QueueCache {
    /// Checks a claim in the local state. `None` if the queue is unknown or too old. Errors also
    /// lead to `None`: the caller then reads the queue, and meets an obstacle such as an intent
    /// again.
    pub(crate) fn check(&self, base: &Call, waiter: &mut Waiter) -> Option<ClaimStatus> {
        let mut cache = self.lock();
        let cache = cache.as_mut()?;
        // Taken while the mutex is held, so that it is never older than the known queue.
        let reader = base.access.reader_now().ok()?;
        let followed = cache.follow(&reader).is_ok_and(|followed| followed);
        if followed { waiter.check_with(cache, &reader).ok() } else { None }
    }

    /// Stores a queue that was read, unless a newer one is known.
    pub(crate) fn remember(&self, read: CachedQueue) {
        let mut cache = self.lock();
        if cache.as_ref().is_none_or(|cache| cache.revision() < read.revision()) {
            *cache = Some(read);
        }
    }

    /// Code panics here only on a broken invariant. The mutex is the standard library's, whose poison has the queue read again.
    fn lock(&self) -> MutexGuard<'_, Option<CachedQueue>> {
        self.0.lock().unwrap_or_else(|poisoned: PoisonError<_>| {
            let mut cache: MutexGuard<'_, _> = poisoned.into_inner();
            *cache = None;
            cache
        })
    }
}
