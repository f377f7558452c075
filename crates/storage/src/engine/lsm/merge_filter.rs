//! Sees every item of a merge. It paces the merge, and ends it early when the engine closes: merging a large tree takes
//! minutes. The tree deletes the files of an incomplete merge when it is opened again.

use super::pacing::Pacing;
use lsm_tree::compaction::filter::{CompactionFilter, Context, Factory, ItemAccessor, Verdict};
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
}

impl Factory for MergeFilters {
    fn name(&self) -> &'static str {
        "pace and interrupt"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(MergeFilter { interrupt: self.interrupt.clone(), pace: self.pacing.of_merge() })
    }
}

struct MergeFilter<P> {
    interrupt: Interrupt,
    pace: P,
}

impl<P: FnMut(usize) + Send> CompactionFilter for MergeFilter<P> {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        if self.interrupt.is_set() {
            return Err(lsm_tree::Error::Unrecoverable);
        }
        (self.pace)(item.key().len() + item.value()?.len());
        Ok(Verdict::Keep)
    }
}
