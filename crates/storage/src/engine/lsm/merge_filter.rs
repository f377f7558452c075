//! Sees every item of a merge. It paces the merge, and ends it early when the engine closes: merging a large tree takes
//! minutes. The tree deletes the files of an incomplete merge when it is opened again.

use super::blobs::sync_names;
use super::pacing::Pacing;
use lsm_tree::compaction::filter::{CompactionFilter, Context, Factory, ItemAccessor, Verdict};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Ends merges. Clones share the signal.
#[derive(Clone, Default)]
pub(super) struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    /// Lets the merge in progress and all later ones fail.
    pub(super) fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Gives each merge its filter.
pub(super) struct MergeFilters {
    pub(super) interrupt: Interrupt,
    pub(super) pacing: Pacing,
    /// The engine's directory, if it has blob files.
    pub(super) with_blobs: Option<PathBuf>,
    pub(super) blob_bytes_min: u32,
}

impl Factory for MergeFilters {
    fn name(&self) -> &'static str {
        "pace and interrupt"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        let (interrupt, with_blobs) = (self.interrupt.clone(), self.with_blobs.clone());
        Box::new(MergeFilter {
            interrupt,
            pace: self.pacing.of_merge(),
            with_blobs,
            blob_bytes_min: self.blob_bytes_min,
        })
    }
}

struct MergeFilter<P> {
    interrupt: Interrupt,
    pace: P,
    with_blobs: Option<PathBuf>,
    blob_bytes_min: u32,
}

impl<P: FnMut(usize) + Send> CompactionFilter for MergeFilter<P> {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        if self.interrupt.is_set() {
            return Err(lsm_tree::Error::Unrecoverable);
        }
        // The merge may copy a value in a blob file, whose size only reading it would tell.
        let bytes =
            if item.is_indirection() { self.blob_bytes_min as usize } else { item.value()?.len() };
        (self.pace)(item.key().len() + bytes);
        Ok(Verdict::Keep)
    }

    /// The tree calls this after the last item, before it refers to the new files. Only a panic keeps it from doing so.
    fn finish(self: Box<Self>) {
        if let Some(Err(error)) = self.with_blobs.as_deref().map(sync_names) {
            panic!("cannot sync the directory of blob files: {error}");
        }
    }
}
