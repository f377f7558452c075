//! A group as the core owns it. It reaches the core through the inbox.

use crate::entry_times::EntryTimes;
use crate::limits::DEFERRING_ENTRIES_MIN;
use crate::recording::Recording;
use crate::shared_status::SharedGroup;
use std::sync::Arc;
use synod_consensus::LogIndex;
use synod_group::StatusMark;
use synod_group::recording::RecordedGroup;

/// A group as the core owns it.
#[derive(Debug)]
pub(crate) struct CoreGroup {
    pub(crate) recorded: RecordedGroup,
    pub(crate) recording: Option<Recording>,
    pub(crate) shared: Arc<SharedGroup>,
    pub(crate) times: EntryTimes,
    /// How many reads the group had confirmed at the end of its last turn.
    pub(crate) confirmed_reads: u64,
    /// The mark of the status in `shared`, unless the group has written since.
    pub(crate) published: Option<StatusMark>,
    /// The commit index at the last review.
    reviewed: LogIndex,
}

impl CoreGroup {
    pub(crate) fn new(
        recorded: RecordedGroup,
        recording: Option<Recording>,
        shared: Arc<SharedGroup>,
    ) -> Self {
        Self {
            recorded,
            recording,
            shared,
            times: EntryTimes::default(),
            confirmed_reads: 0,
            published: None,
            reviewed: LogIndex::ZERO,
        }
    }

    /// Decides whether the group defers work until the next review.
    pub(crate) fn review_deferral(&mut self, may_defer: bool) -> bool {
        let committed = self.recorded.group().replica().committed();
        let before = std::mem::replace(&mut self.reviewed, committed);
        let is_busy = committed >= before.plus(DEFERRING_ENTRIES_MIN);
        self.shared.readership.review(may_defer && is_busy)
    }

    pub(crate) fn record(&mut self) {
        if let Some(recording) = &mut self.recording {
            recording.write(self.recorded.take_recording());
        }
    }

    pub(crate) fn end_recording(&mut self) {
        if let Some(recording) = &mut self.recording {
            recording.write(self.recorded.end_recording());
        }
    }
}
