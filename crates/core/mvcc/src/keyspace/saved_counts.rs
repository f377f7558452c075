//! Carries the counts of keys, and their filter, from a stop to the next start, which then need not read every key.
//!
//! The engine may have lost its last entries, and replays them. So saved counts wait until the key space has their state again.
//!
//! # Invariants
//! Counts are taken over only in the state in which they were saved. The digest of the history identifies that.

use super::KeySpace;
use crate::key_counts::KeyCounts;
use crate::key_filter::KeyFilter;
use crate::layout::State;
use bytes::Bytes;
use std::sync::Arc;
use synod_codec::{Reader, Writer, checksum};

const VERSION: u8 = 1;

pub(super) struct SavedCounts {
    state: State,
    counts: KeyCounts,
    uncounted: Vec<Bytes>,
    filter: KeyFilter,
}

impl KeySpace {
    /// What [`KeySpace::load_counts`] takes. `None` unless at least `keys_min` keys are counted, and the state has a digest.
    #[must_use]
    pub fn save_counts(&self, keys_min: u64) -> Option<Vec<u8>> {
        let keys = self.counts.total().filter(|keys| *keys >= keys_min)?;
        if self.state.history_digest.is_none() || !self.key_filter.is_worth_saving(keys) {
            return None;
        }
        let mut out = Writer::new();
        out.u8(VERSION).bytes(&self.state.encode());
        self.counts.write(&mut out);
        self.key_filter.write(&mut out);
        let sum = checksum(out.as_slice());
        out.u32(sum);
        Some(out.into_vec())
    }

    /// Has the key space use saved counts once it has their state. It ignores damaged ones, and those of any other state.
    pub fn load_counts(&mut self, saved: Bytes) {
        self.saved_counts = self.decode_counts(saved).map(Box::new);
        self.adopt_saved_counts();
    }

    /// Called after each entry.
    pub(super) fn adopt_saved_counts(&mut self) {
        let is_reached = |saved: &mut Box<SavedCounts>| saved.state.applied <= self.state.applied;
        let Some(saved) = self.saved_counts.take_if(is_reached) else { return };
        if saved.state == self.state {
            self.counts = Arc::new(saved.counts);
            self.uncounted = saved.uncounted;
            self.key_filter = saved.filter;
        }
    }

    fn decode_counts(&self, mut saved: Bytes) -> Option<SavedCounts> {
        let sum = saved.split_off(saved.len().checked_sub(size_of::<u32>())?);
        if Reader::new(sum).u32().ok()? != checksum(&saved) {
            return None;
        }
        let fields = &mut Reader::new(saved);
        if fields.u8().ok()? != VERSION {
            return None;
        }
        let state = State::decode(fields.bytes().ok()?).ok()?;
        let (counts, uncounted) = self.counts.read_like(fields)?;
        Some(SavedCounts { state, counts, uncounted, filter: KeyFilter::read(fields)? })
    }
}
