//! Adds the files to a point in a directory.
//!
//! The earlier point there may be of another history. For example:
//!
//! 1. An operator takes snapshots of the machines.
//! 2. A client appends to a file, and a backup saves it.
//! 3. The operator reverts the machines, and a client appends other bytes to the same blob.
//!
//! So an earlier record is used only if its checksum is that of the object's first bytes.

use super::{FileSource, Saver};
use crate::limits::MOVED_OBJECTS_MEMORY_BYTES_MAX;
use crate::waiter::unavailable;
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_backup::repository::{IndexWriter, ObjectsRead, PointWriter};
use synod_backup::{BackupError, BlobId, FileRecord, FilesPart};
use synod_files_server::{Algorithm, ChecksumHasher, Name, Object, Saved, State};

/// Decides whether a backup goes on without an object that the cluster has lost.
pub(crate) type OnLoss<'a> = &'a dyn Fn(&Name) -> Result<(), BackupError>;

/// Adds all files of the source to the point. The part is `None` if there are none.
pub(crate) fn save_single(
    source: FileSource<'_>,
    point: &mut PointWriter<'_>,
    on_loss: OnLoss<'_>,
) -> Result<(Option<FilesPart>, ObjectsRead), BackupError> {
    if !source.state.has_saved_records().map_err(unavailable)? {
        return Ok((None, ObjectsRead::default()));
    }
    let kept = moved_blobs(point, source)?;
    let index = IndexWriter::begin(point, false)?;
    let earlier = index.needs_all()?.expect("the changes are unknown");
    let mut saver = Saver::new(source, index, kept);
    saver.on_loss_in_directory = Some(on_loss);
    let has_all = saver.add_all(earlier, None)?;
    assert!(has_all, "it has no time limit");
    let read = saver.read;
    Ok((Some(saver.finish()?), read))
}

/// The longest earlier record of each blob whose key no longer has it, as after a rename. It leaves out small blobs that no
/// versions share, and all beyond a limit. Those are read from the cluster again.
fn moved_blobs(
    point: &PointWriter<'_>,
    source: FileSource<'_>,
) -> Result<BTreeMap<BlobId, FileRecord>, BackupError> {
    let mut moved = BTreeMap::<BlobId, FileRecord>::new();
    let mut memory_bytes = 0;
    for record in point.earlier_files()?.records() {
        source.waiter.fail_if_stopped()?;
        let mut record = record?;
        let Some(object) = object_in(&record) else { continue };
        let blob = object.blob.0;
        let is_longest =
            moved.get(&blob).is_none_or(|it| it.bytes_of(blob) < record.bytes_of(blob));
        if !is_longest || !has_moved(source.state, &record.key, &object)? {
            continue;
        }
        // Copies, since slices would keep their whole chunk in memory.
        record.key = Bytes::copy_from_slice(&record.key);
        record.metadata = Bytes::copy_from_slice(&record.metadata);
        memory_bytes += record.memory_bytes();
        if memory_bytes > MOVED_OBJECTS_MEMORY_BYTES_MAX {
            break;
        }
        moved.insert(blob, record);
    }
    Ok(moved)
}

fn has_moved(state: &State, key: &Bytes, earlier: &Object) -> Result<bool, BackupError> {
    if FileRecord::is_small(earlier.stored_size())
        && !state.is_shared(earlier.blob).map_err(unavailable)?
    {
        return Ok(false);
    }
    let current = state.saved_object_at(key, state.revision()).map_err(unavailable)?;
    Ok(current.is_none_or(|current| current.blob != earlier.blob))
}

fn object_in(record: &FileRecord) -> Option<Object> {
    match Saved::decode(&record.key, record.metadata.clone()).ok()? {
        Saved::Object(_, object) => Some(object),
        Saved::Bucket(..) | Saved::Definition(_) => None,
    }
}

/// Whether the bytes of an earlier record are the first ones of an object, or all. If the object has grown, it reads them.
pub(super) fn is_beginning(
    source: FileSource<'_>,
    record: &FileRecord,
    (name, object): (&Name, &Object),
) -> Result<bool, BackupError> {
    let Some(earlier) = object_in(record).filter(|it| it.blob == object.blob) else {
        return Ok(false);
    };
    let size = earlier.stored_size();
    if size >= object.stored_size() {
        return Ok((size, earlier.stored_crc64) == (object.stored_size(), object.stored_crc64));
    }
    let mut crc64 = ChecksumHasher::new(Algorithm::Crc64Nvme);
    let is_read = source.read((name, object), 0..size, |bytes| {
        crc64.update(bytes);
        Ok(())
    })?;
    Ok(is_read && crc64.finish().crc() == earlier.stored_crc64)
}
