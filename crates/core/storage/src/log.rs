//! The write-ahead log of a node, shared by all its groups. `docs/format/log.md` describes the
//! bytes.
//!
//! A log is a sequence of segments, numbered from 1. Batches are appended to the newest segment;
//! the oldest is removed once nothing in it is needed. One thread owns a [`Log`]: it drains its
//! queue into one append, and all appends that have gathered share one sync.
//!
//! # Invariants
//!
//! - A segment is begun only after the previous one was synced completely. Only the newest can be
//!   torn.
//! - A batch records up to which position the log was synced before it was written. Damage before a
//!   position that a later batch or segment confirms in this way is corruption; damage after it is
//!   a torn tail.
//! - A failed write or sync ends the log for this process.

mod contents;
mod error;
mod frame;
mod index;
mod item;
mod options;
mod position;
mod read;
mod reclaim;
mod recover;
mod scan;
mod segment;
mod segments;

pub use error::{LogError, OpenError};
pub use options::{
    BATCH_BYTES_MAX, LogFault, LogIdentity, LogOptions, PREALLOCATED_BYTES_DEFAULT,
    RECLAIM_BATCH_BYTES, RECLAIM_MULTIPLE, RECLAIM_SLACK_SEGMENTS, RECLAIM_STEP_BYTES,
    SEGMENT_BYTES_DEFAULT,
};
pub use position::LogPosition;
pub use reclaim::Reclaimed;
pub use segment::LOG_FORMAT_VERSION;

use crate::{Disk, GroupLog, Record};
use frame::{FRAME_HEADER_BYTES, FrameHeader};
use index::Index;
use segment::SegmentHeader;
use segments::Segments;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_codec::Writer;
use synod_consensus::{GroupId, LogIndex, StoreId};

/// The unit, in bytes, that a disk is assumed to write completely or not at all. Everything in the
/// log begins at a multiple of it.
pub const SECTOR_BYTES: u64 = 512;

/// The write-ahead log of a node.
#[derive(Debug)]
pub struct Log {
    segments: Segments,
    index: Index,
    /// The oldest segment that is needed; earlier ones are being removed.
    first: u64,
    /// The segment, group and entry up to which steps of reclaiming have copied.
    copied: (u64, GroupId, LogIndex),
    /// Everything before this position is durable.
    synced: LogPosition,
    /// The failure that ended the log.
    stopped: Option<String>,
    /// See [`Log::set_low_on_space`].
    is_low_on_space: bool,
    injected_fault: Option<LogFault>,
}

/// Statistics of a log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LogStats {
    /// Where the next batch goes, unless it begins a new segment.
    pub position: LogPosition,
    /// Everything before this position is durable.
    pub synced: LogPosition,
    /// The number of segment files.
    pub segments: u64,
    /// Their total size in bytes.
    pub bytes: u64,
    /// The approximate size of the records that are still needed, in bytes.
    pub retained_bytes: u64,
    /// The number of groups in the log.
    pub groups: usize,
}

impl Log {
    /// Opens the log in `directory`, or creates it, and returns what it holds of every group.
    ///
    /// Truncates a torn tail, and makes everything that it returns durable. If it fails with
    /// anything but [`OpenError::Io`], nothing on the disk was changed.
    pub fn open(
        disk: Arc<dyn Disk>,
        directory: &str,
        options: LogOptions,
        identity: LogIdentity,
    ) -> Result<(Self, BTreeMap<GroupId, GroupLog>), OpenError> {
        recover::open(disk, directory, &options, identity)
    }

    /// Returns the store id of the log in `directory`, if there is one. A restarted node learns its
    /// store id from it.
    pub fn stored_identity(
        disk: &Arc<dyn Disk>,
        directory: &str,
    ) -> Result<Option<StoreId>, OpenError> {
        recover::stored_identity(disk, directory)
    }

    /// Writes the records as one batch and returns its end. Recovery finds the whole batch or
    /// nothing of it. The batch is durable only after [`Log::sync`]. An empty batch is allowed:
    /// once synced, it confirms everything before it, so that later damage there is recognized as
    /// corruption rather than a torn tail.
    ///
    /// # Panics
    /// If a record does not fit the contents of the log: entries after a gap, or not after the
    /// compacted index, or a group whose first record is not [`Record::Install`].
    pub fn append(&mut self, records: &[Record]) -> Result<LogPosition, LogError> {
        self.check_running()?;
        let mut out = frame::begin();
        records.iter().for_each(|record| record.encode(&mut out));
        let count = u32::try_from(records.len()).expect("a batch's records are bounded in bytes");
        let at = self.make_space(&out)?;
        for record in records {
            self.index.check(record);
            self.index.apply(record, at);
        }
        self.write_frame(out, count)
    }

    /// Makes everything appended so far durable, and returns its end.
    pub fn sync(&mut self) -> Result<LogPosition, LogError> {
        self.check_running()?;
        let position = self.segments.position();
        if self.synced < position {
            if self.injected_fault != Some(LogFault::SkipSync) {
                let synced = self.segments.sync_newest();
                self.stop_on_error(synced)?;
            }
            self.synced = position;
        }
        Ok(self.synced)
    }

    /// Returns the path of a segment that was deleted or truncated while the log was open. The log cannot be opened again.
    #[must_use]
    pub fn find_lost_segment(&self) -> Option<String> {
        self.segments.find_lost()
    }

    /// Returns statistics of the log.
    #[must_use]
    pub fn stats(&self) -> LogStats {
        LogStats {
            position: self.segments.position(),
            synced: self.synced,
            segments: self.segments.count(),
            bytes: self.segments.bytes_from(0),
            retained_bytes: self.index.retained_bytes(),
            groups: self.index.groups().count(),
        }
    }

    /// Begins a new segment if the batch does not fit in the newest. Returns the position of the
    /// batch.
    fn make_space(&mut self, batch: &Writer) -> Result<LogPosition, LogError> {
        let payload_bytes = batch.len() - FRAME_HEADER_BYTES;
        if payload_bytes > BATCH_BYTES_MAX {
            return Err(LogError::TooLarge { bytes: payload_bytes });
        }
        if !self.segments.has_space(frame::frame_bytes(payload_bytes)) {
            // The existence of the next segment confirms that all of this one is synced.
            self.sync()?;
            let begun = self.segments.begin_next(self.first);
            self.stop_on_error(begun)?;
            self.synced = self.segments.position();
        }
        Ok(self.segments.position())
    }

    /// Writes a batch for which [`Log::make_space`] was called.
    fn write_frame(&mut self, batch: Writer, count: u32) -> Result<LogPosition, LogError> {
        let header = FrameHeader { count, synced: self.synced, first: self.first };
        let position = self.segments.position();
        let frame = frame::finish(batch, header, self.segments.newest(), position.offset);
        let written = self.segments.write(&frame);
        self.stop_on_error(written)?;
        Ok(self.segments.position())
    }

    fn check_running(&self) -> Result<(), LogError> {
        match &self.stopped {
            None => Ok(()),
            Some(cause) => Err(LogError::Stopped { cause: cause.clone() }),
        }
    }

    /// Stops the log after an error: nothing is written after one.
    fn stop_on_error<T>(&mut self, result: Result<T, LogError>) -> Result<T, LogError> {
        if let Err(error) = &result {
            self.stopped = Some(error.to_string());
        }
        result
    }
}
