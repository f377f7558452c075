//! Reads the bytes of objects from the cluster.

use crate::waiter::{Waiter, unavailable};
use std::ops::Range;
use synod_access::Access;
use synod_backup::BackupError;
use synod_files_server::{Error, Files, Name, Object, State};

/// One state of the files.
#[derive(Clone, Copy)]
pub(crate) struct FileSource<'a> {
    pub(crate) waiter: &'a Waiter,
    pub(crate) files: &'a Files,
    pub(crate) access: &'a Access,
    pub(crate) state: &'a State,
    /// The buckets whose objects are not saved.
    pub(crate) skipped_buckets: &'a [String],
}

impl FileSource<'_> {
    /// Passes on a range of an object's stored bytes. Returns `false` if no member has an intact copy.
    pub(super) fn read(
        &self,
        (name, object): (&Name, &Object),
        range: Range<u64>,
        mut write: impl FnMut(&[u8]) -> Result<(), BackupError>,
    ) -> Result<bool, BackupError> {
        if range.is_empty() {
            return Ok(true);
        }
        let wanted = (name.clone(), object.clone());
        let opening = self.files.read_stored(self.access, self.state, wanted, range.start);
        let mut download = match self.waiter.wait(opening)? {
            Ok(download) => download,
            Err(Error::Lost) => return Ok(false),
            Err(error) => return Err(unavailable(error)),
        };
        let size = object.stored_size();
        let mut position = range.start;
        loop {
            let bytes = match self.waiter.wait(download.next())? {
                Ok(Some(bytes)) => bytes,
                Ok(None) => break,
                Err(Error::Lost) => return Ok(false),
                Err(error) => return Err(unavailable(error)),
            };
            let rest = range.end.saturating_sub(position).min(bytes.len() as u64);
            write(&bytes[..rest as usize])?;
            position += bytes.len() as u64;
            if range.end < size && position >= range.end {
                return Ok(true);
            }
        }
        if position != size {
            return Err(unavailable(format!("{:?} does not have {size} bytes", name.to_string())));
        }
        Ok(true)
    }
}
