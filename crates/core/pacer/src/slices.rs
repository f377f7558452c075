//! Divides the bulk work of a thread into slices, with pauses between them.

use crate::Pacer;
use crate::limits::SLICE_BYTES;
use std::time::Instant;
use synod_consensus::GroupId;

/// The work of one thread for one group, such as a flush or a merge.
#[derive(Debug)]
pub struct Slices {
    pacer: Pacer,
    group: GroupId,
    share_max: f64,
    begun: Instant,
    bytes: usize,
}

impl Slices {
    /// Begins the first slice. While clients write, the work takes at most `share_max` of the time, even if none of them is late.
    #[must_use]
    pub fn begin(pacer: Pacer, group: GroupId, share_max: f64) -> Self {
        Self { pacer, group, share_max, begun: Instant::now(), bytes: 0 }
    }

    /// Counts bytes that were worked on, and blocks for the pause if they end a slice. Work that falls behind must hurry:
    /// `backlog` shortens the pause, from not at all at 0 to nothing at 1.
    pub fn add(&mut self, bytes: usize, backlog: impl FnOnce() -> f64) {
        self.bytes += bytes;
        if self.bytes >= SLICE_BYTES {
            let work = self.begun.elapsed().mul_f64(1.0 - backlog().clamp(0.0, 1.0));
            self.pacer.pause_after(self.group, work, self.share_max);
            (self.begun, self.bytes) = (Instant::now(), 0);
        }
    }
}
