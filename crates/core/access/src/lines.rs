//! Waiting lines by key: one caller of each key at a time, and a limit on those who wait.

use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The lines. One exists only while somebody is in it.
#[derive(Debug)]
pub(crate) struct Lines<K>(Mutex<HashMap<K, Arc<Semaphore>>>);

/// Too many wait already.
#[derive(Debug)]
pub(crate) struct Crowded;

/// A place in a line, until it is dropped.
pub(crate) struct Place<'a, K: Eq + Hash> {
    lines: &'a Lines<K>,
    key: K,
    line: Arc<Semaphore>,
}

impl<K> Default for Lines<K> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Eq + Hash + Clone> Lines<K> {
    /// Joins the line of a key, if there are fewer than `places_max` in it.
    pub(crate) fn join(&self, key: K, places_max: usize) -> Result<Place<'_, K>, Crowded> {
        let mut lines = self.lock();
        let line = lines.entry(key.clone()).or_insert_with(|| Arc::new(Semaphore::new(1)));
        // The map holds it, too.
        if Arc::strong_count(line) > places_max {
            return Err(Crowded);
        }
        Ok(Place { line: Arc::clone(line), lines: self, key })
    }

    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.lock().is_empty()
    }
}

impl<K> Lines<K> {
    fn lock(&self) -> MutexGuard<'_, HashMap<K, Arc<Semaphore>>> {
        self.0.lock()
    }
}

impl<K: Eq + Hash> Place<'_, K> {
    /// Waits for those before.
    pub(crate) async fn turn(&self) -> SemaphorePermit<'_> {
        self.line.acquire().await.expect("it is never closed")
    }
}

impl<K: Eq + Hash> Drop for Place<'_, K> {
    fn drop(&mut self) {
        let mut lines = self.lines.lock();
        // The map and this place.
        if Arc::strong_count(&self.line) == 2 {
            lines.remove(&self.key);
        }
    }
}
