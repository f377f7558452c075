//! What the cache keeps of a key that exists.

use crate::cache::Cached;
use crate::layout::Layout;
use crate::read::written_at;
use crate::{Fatal, KeyValue, Revision};
use bytes::Bytes;
use synod_storage::View;

/// A value is large if so many of its size would fill the cache: 32 KiB by default.
const LARGE_VALUES_PER_CACHE: usize = 512;

/// The current value of a key.
#[derive(Clone, Debug)]
pub(crate) enum CurrentValue {
    Whole(KeyValue),
    /// Of a large one only the revision that wrote it. A few such values would push all others out of the cache, and a search
    /// for one reads a block of its size from every run of the engine.
    WrittenAt(Revision),
}

impl CurrentValue {
    /// What a cache of this size keeps.
    pub(crate) fn of(kv: KeyValue, cache_bytes: usize) -> Self {
        let is_large = kv.value.len() > cache_bytes / LARGE_VALUES_PER_CACHE;
        if is_large { Self::WrittenAt(kv.mod_revision) } else { Self::Whole(kv) }
    }

    /// Returns the value, from a view in which it is current if it is not here.
    pub(crate) fn load(
        self,
        view: &dyn View,
        layout: &Layout,
        key: &Bytes,
    ) -> Result<Option<KeyValue>, Fatal> {
        match self {
            Self::Whole(kv) => Ok(Some(kv)),
            Self::WrittenAt(revision) => written_at(view, layout, key, revision),
        }
    }
}

impl Cached for CurrentValue {
    fn referred_bytes(&self) -> usize {
        match self {
            Self::Whole(kv) => kv.referred_bytes(),
            Self::WrittenAt(_) => 0,
        }
    }
}
