//! The decisions of a restore.
//!
//! # Invariants
//! - A restore only adds: it replaces no version, and so no lock.
//! - Only the restore of a whole backup changes a bucket that exists, and only one that was created in the place of the saved one.

mod buckets;
mod survey;
mod versions;

pub use survey::Survey;
pub use versions::BlobOwner;

use crate::{Decision, Entry, Error, State, keys};
use bytes::Bytes;
use synod_mvcc::Revision;

/// What a restore brings back.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RestoreScope {
    /// All of a backup, exactly as it was.
    Whole,
    /// Some objects under their own names, as far as their bucket takes them. They keep their ids and locks, but not their ages.
    Part,
    /// Some objects under other names. Each passes all guards, like a copy by the caller.
    Copies,
}

/// How far the restore of one backup has come.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Progress {
    /// The revision at which it first began.
    pub begun: Revision,
    /// The key up to which it has dealt with all records; empty at first.
    pub position: Bytes,
}

impl State {
    /// How far the restore of a backup has come; `None` if it has not begun.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn progress(&self, backup: u64) -> Result<Option<Progress>, Error> {
        let found = self.find(keys::restore(backup))?;
        Ok(found.map(|it| Progress { begun: it.create_revision, position: it.value }))
    }

    /// Records that the restore of a backup has reached a position, unless it is further.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn advance_restore(&self, backup: u64, position: &Bytes) -> Result<Decision<()>, Error> {
        if self.progress(backup)?.is_some_and(|progress| progress.position >= *position) {
            return Ok(Decision::Done(()));
        }
        Ok(Decision::Propose(Entry::putting(self, keys::restore(backup), position.clone()), ()))
    }

    /// Whether the [key](crate::Saved::key) of a record was written or deleted after a revision, as far as the history goes back.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn has_changed(&self, key: &Bytes, since: Revision) -> Result<bool, Error> {
        let since = since.max(self.0.compact_revision());
        Ok(self.0.first_change_after(key, since)?.is_some())
    }
}
