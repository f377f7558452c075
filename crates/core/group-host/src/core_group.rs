//! A group as the core owns it. It reaches the core through the inbox.

use crate::entry_times::EntryTimes;
use crate::recording::Recording;
use crate::shared_status::SharedGroup;
use std::sync::Arc;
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
        }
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
