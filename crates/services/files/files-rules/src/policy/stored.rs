//! Reads the policies that buckets have, and parses each only once.

use super::Policy;
use crate::{Document, Error, State, keys};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_mvcc::Revision;

/// The size of the texts of the policies that a process keeps parsed: enough for a usual policy in each of thousands of buckets.
const CACHED_BYTES_MAX: usize = 4 << 20;

/// What a bucket counts towards that beside its policy: about its name and its slot in the map.
const CACHED_OVERHEAD_BYTES: usize = 256;

/// A policy depends only on its bucket's name and its text, so all states and nodes of a process share the cache.
static CACHE: Mutex<Cache> = Mutex::new(Cache { policies: BTreeMap::new(), bytes: 0 });

/// The last policy that was read for each bucket. It starts over when it is full.
#[derive(Default)]
struct Cache {
    policies: BTreeMap<String, Arc<Policy>>,
    /// What was inserted since it was empty.
    bytes: usize,
}

impl Cache {
    fn lock() -> MutexGuard<'static, Self> {
        CACHE.lock()
    }

    fn insert(&mut self, bucket: &str, policy: Arc<Policy>) {
        let bytes = CACHED_OVERHEAD_BYTES + policy.text.len();
        if self.bytes + bytes > CACHED_BYTES_MAX {
            *self = Self::default();
        }
        self.bytes += bytes;
        self.policies.insert(bucket.to_owned(), policy);
    }
}

impl State {
    /// The policy of a bucket, if it has one.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn policy(&self, bucket: &str) -> Result<Option<Arc<Policy>>, Error> {
        let Some(found) = self.find(keys::document(Document::Policy, bucket))? else {
            return Ok(None);
        };
        let cached = Cache::lock().policies.get(bucket).cloned();
        if let Some(policy) = cached.filter(|policy| policy.text == found.value) {
            return Ok(Some(policy));
        }
        // The value may be a slice of a much larger block of the engine.
        let policy = Arc::new(Policy::read(found.value.to_vec().into(), bucket));
        Cache::lock().insert(bucket, Arc::clone(&policy));
        Ok(Some(policy))
    }

    /// A revision that changes whenever the policy of a bucket may decide differently; `None` if the bucket does not exist.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn policy_revision(&self, bucket: &str) -> Result<Option<Revision>, Error> {
        if self.policy(bucket)?.is_some_and(|policy| policy.reads_existing_tags()) {
            return Ok(Some(self.revision()));
        }
        self.settings_revision(bucket)
    }
}
