//! The parsed lifecycle rules of buckets, by which responses say when an object expires.

use crate::limits::{CACHED_RULES_BYTES_MAX, CACHED_RULES_OVERHEAD_BYTES};
use crate::{Error, Files};
use std::collections::HashMap;
use std::sync::Arc;
use synod_files_rules::{Document, Lifecycle};
use synod_mvcc::Revision;

/// Spares each download the parsing of up to 1 MiB of rules. It starts over when it is full.
#[derive(Debug, Default)]
pub(crate) struct LifecycleCache {
    /// The rules of each bucket, with the revision of its settings.
    buckets: HashMap<String, (Revision, Arc<Lifecycle>)>,
    /// What was inserted since it was empty.
    bytes: usize,
}

impl LifecycleCache {
    fn get(&self, bucket: &str, revision: Revision) -> Option<Arc<Lifecycle>> {
        let (cached, rules) = self.buckets.get(bucket)?;
        (*cached == revision).then(|| Arc::clone(rules))
    }

    fn insert(&mut self, bucket: &str, revision: Revision, rules: Arc<Lifecycle>, bytes: usize) {
        if self.bytes + bytes > CACHED_RULES_BYTES_MAX {
            *self = Self::default();
        }
        self.bytes += bytes;
        self.buckets.insert(bucket.to_owned(), (revision, rules));
    }
}

impl Files {
    /// The lifecycle rules of a bucket in this node's state, for a protocol that has just read or written an object there. It checks
    /// no rights.
    pub fn lifecycle_in_force(&self, bucket: &str) -> Result<Arc<Lifecycle>, Error> {
        let state = self.shared.cluster.state()?;
        let Some(revision) = state.settings_revision(bucket)? else { return Ok(Arc::default()) };
        if let Some(rules) = self.shared.lifecycles.lock().get(bucket, revision) {
            return Ok(rules);
        }
        let text = state.document(bucket, Document::Lifecycle)?;
        let rules = text.as_deref().map(Lifecycle::decode).transpose()?;
        let rules = Arc::new(rules.unwrap_or_default());
        let bytes = CACHED_RULES_OVERHEAD_BYTES + text.map_or(0, |text| text.len());
        self.shared.lifecycles.lock().insert(bucket, revision, Arc::clone(&rules), bytes);
        Ok(rules)
    }
}
