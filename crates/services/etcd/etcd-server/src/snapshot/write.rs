//! Writes the state of a key space in the format of etcd's storage.

use crate::convert;
use crate::limits::{SNAPSHOT_PAGE_BYTES, SNAPSHOT_PAGE_LEASES};
use crate::range_stream::rest_after;
use std::io;
use std::path::Path;
use synod_auth::Accounts;
use synod_etcd_file::{Lease, Moment, Snapshot, SnapshotWriter};
use synod_mvcc::{Fatal, KeyRange, LeaseId, LeaseInfo, Range, ReadError, Reader};

/// Why a snapshot cannot be written.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The state cannot be read.
    #[error("{0}")]
    Read(ReadError),
    /// A temporary file cannot be written.
    #[error("cannot write a temporary file: {0}")]
    File(io::Error),
}

impl From<ReadError> for SnapshotError {
    fn from(error: ReadError) -> Self {
        Self::Read(error)
    }
}

impl From<Fatal> for SnapshotError {
    fn from(fatal: Fatal) -> Self {
        Self::Read(fatal.into())
    }
}

impl From<io::Error> for SnapshotError {
    fn from(error: io::Error) -> Self {
        Self::File(error)
    }
}

/// Writes the keys and leases of a state, and the users and roles, with temporary files in `directory`. `term` is that of the last
/// applied entry. Ends with [`io::ErrorKind::Interrupted`] once `is_wanted` returns `false`.
pub fn write_snapshot(
    reader: &Reader,
    accounts: &Accounts,
    term: u64,
    directory: &Path,
    is_wanted: &dyn Fn() -> bool,
) -> Result<Snapshot, SnapshotError> {
    let mut writer = SnapshotWriter::new(directory)?;
    copy_keys(reader, &mut writer, is_wanted)?;
    copy_leases(reader, &mut writer, is_wanted)?;
    let (revision, applied_index) = (reader.revision().0, reader.applied().0);
    let moment = Moment { revision, applied_index, term: term.max(1) };
    Ok(writer.finish(moment, &convert::to_etcd(accounts), is_wanted)?)
}

fn check_wanted(is_wanted: &dyn Fn() -> bool) -> io::Result<()> {
    if is_wanted() { Ok(()) } else { Err(io::ErrorKind::Interrupted.into()) }
}

fn copy_keys(
    reader: &Reader,
    writer: &mut SnapshotWriter,
    is_wanted: &dyn Fn() -> bool,
) -> Result<(), SnapshotError> {
    // A revision that is given by its number can be read whatever is prepared.
    let revision = Some(reader.revision());
    let mut rest = Range { revision, ..Range::of(KeyRange::all()) };
    loop {
        check_wanted(is_wanted)?;
        let page = reader.page(&rest, SNAPSHOT_PAGE_BYTES)?;
        if page.more {
            rest.range = rest_after(&rest.range, &page);
        }
        for kv in page.keys {
            writer.add_key(&convert::key_value(kv))?;
        }
        if !page.more {
            return Ok(());
        }
    }
}

fn copy_leases(
    reader: &Reader,
    writer: &mut SnapshotWriter,
    is_wanted: &dyn Fn() -> bool,
) -> Result<(), SnapshotError> {
    let mut next = Some(LeaseId(i64::MIN));
    while let Some(first) = next {
        check_wanted(is_wanted)?;
        let page = reader.leases_from(first, SNAPSHOT_PAGE_LEASES)?;
        for info in &page {
            writer.add_lease(&lease(info))?;
        }
        next = page.last().and_then(|last| last.lease.0.checked_add(1)).map(LeaseId);
    }
    Ok(())
}

/// etcd has no lingering leases: there, what is left of one is a short lease.
fn lease(info: &LeaseInfo) -> Lease {
    let ttl_seconds =
        if info.lingering { info.linger_seconds.max(1).into() } else { info.ttl_seconds };
    Lease { id: info.lease.0, ttl_seconds, remaining_seconds: 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lingering_lease_is_as_long_as_its_keys_stay() {
        let info = LeaseInfo {
            lease: LeaseId(7),
            ttl_seconds: 600,
            linger_seconds: 60,
            grant: 1,
            lingering: false,
        };
        assert_eq!(lease(&info).ttl_seconds, 600);
        assert_eq!(lease(&LeaseInfo { lingering: true, ..info }).ttl_seconds, 60);
    }
}
