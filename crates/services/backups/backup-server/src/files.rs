//! Adds the files to a point. It reads only the bytes that the point before lacks, also after a rename or an append, and
//! those that versions share only once.

mod single;
mod source;

pub(crate) use single::save_single;
pub(crate) use source::FileSource;

use crate::limits::COPYING_PER_READING;
use crate::waiter::unavailable;
use bytes::Bytes;
use single::{OnLoss, is_beginning};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use synod_backup::repository::{EarlierFiles, IndexWriter, ObjectsRead, PointWriter};
use synod_backup::{BackupError, BlobId, FileRecord, FilesPart, Record};
use synod_files_server::{Error, Name, Object, Saved, State};
use synod_mvcc::{Inventory, Revision};
use tokio::time::Instant;

/// What a point has of the files.
pub(crate) enum SavedFiles {
    /// The cluster has none.
    None,
    /// The next point builds on them, but no restore uses them.
    Some,
    /// What the manifest says of them. It counts only lost objects, and keeps those and the master keys until the next base.
    All(FilesPart),
}

/// Whether the record with this key is an object in one of these buckets.
fn is_skipped(key: &[u8], buckets: &[String]) -> bool {
    let is_in_bucket = |name: Name| buckets.iter().any(|bucket| bucket == name.bucket());
    !buckets.is_empty() && Saved::name_in(key).is_some_and(is_in_bucket)
}

/// Counts and hashes the buckets, versions and definitions, as far as a backup and its restore keep them. Checksums stand for the contents.
///
/// # Errors
/// The state cannot be read.
pub fn inventory_of_files(state: &State, skipped_buckets: &[String]) -> Result<Inventory, Error> {
    let mut inventory = Inventory::default();
    let mut after = Bytes::new();
    loop {
        let page = state.saved_after(&after)?;
        if page.is_empty() {
            return Ok(inventory);
        }
        for saved in page {
            after = saved.key();
            match &saved {
                Saved::Object(..) if is_skipped(&after, skipped_buckets) => {}
                Saved::Object(_, object) => {
                    inventory.add(&[
                        &after,
                        &object.size.to_le_bytes(),
                        &object.crc64.to_le_bytes(),
                    ]);
                }
                Saved::Bucket(..) | Saved::Definition(_) => {
                    inventory.add(&[&after, &saved.value()])
                }
            }
        }
    }
}

/// Adds the files of the source to the point. With a `slice`, it stops copying after about that time, unless it builds on all files of
/// an earlier point.
pub(crate) fn save(
    source: FileSource<'_>,
    point: &mut PointWriter<'_>,
    slice: Option<Duration>,
) -> Result<SavedFiles, BackupError> {
    let state = source.state;
    if !state.has_saved_records().map_err(unavailable)? {
        return Ok(SavedFiles::None);
    }
    let earlier_part = point.earlier_files_part();
    let slice = slice.filter(|_| earlier_part.is_none());

    // The changed keys are unknown without an earlier point, if that has skipped other buckets, and once the history since then is
    // compacted.
    let mut changed = None;
    let mut kept = BTreeMap::new();
    if let Some(earlier_part) = &earlier_part
        && earlier_part.skipped_buckets == source.skipped_buckets
    {
        let since = Revision(earlier_part.revision.cast_signed());
        changed = state.saved_keys_changed_after(since).map_err(unavailable)?;
        if let Some(changed) = &mut changed {
            changed.retain(|key| !is_skipped(key, source.skipped_buckets));
            kept = kept_blobs(point, state, since, changed)?;
        }
    }

    let index = IndexWriter::begin(point, changed.is_some())?;
    let earlier_for_new_base = index.needs_all()?;
    let mut saver = Saver::new(source, index, kept);
    let mut has_all = true;
    if let Some(earlier) = earlier_for_new_base {
        has_all = saver.add_all(earlier, slice)?;
    } else {
        saver.part = earlier_part.unwrap_or_default();
        for key in changed.unwrap_or_default() {
            saver.add_changed(key)?;
        }
    }
    let part = saver.finish()?;
    Ok(if has_all { SavedFiles::All(part) } else { SavedFiles::Some })
}

/// Finds the blobs that a changed key had at `since`, and that a changed key has now, as after a rename or an append. Returns their
/// longest records in the earlier point. It leaves out small blobs that no versions share: those are read from the cluster faster
/// than their records are found in the store.
fn kept_blobs(
    point: &PointWriter<'_>,
    state: &State,
    since: Revision,
    changed: &BTreeSet<Bytes>,
) -> Result<BTreeMap<BlobId, FileRecord>, BackupError> {
    let wanted_blob_at = |key, revision| {
        let Some(object) = state.saved_object_at(key, revision).map_err(unavailable)? else {
            return Ok(None);
        };
        let is_wanted = !FileRecord::is_small(object.stored_size())
            || state.is_shared(object.blob).map_err(unavailable)?;
        Ok::<_, BackupError>(is_wanted.then_some(object.blob.0))
    };
    let mut current = BTreeSet::new();
    for key in changed {
        current.extend(wanted_blob_at(key, state.revision())?);
    }
    let mut kept = BTreeMap::<BlobId, FileRecord>::new();
    if current.is_empty() {
        return Ok(kept);
    }
    let mut earlier = None;
    for key in changed {
        let Some(blob) = wanted_blob_at(key, since)? else { continue };
        if !current.contains(&blob) {
            continue;
        }
        let earlier = match &mut earlier {
            Some(earlier) => earlier,
            unopened => unopened.insert(point.earlier_files()?),
        };
        let Some(record) = earlier.find(key)? else { continue };
        if kept.get(&blob).is_none_or(|other| other.bytes_of(blob) < record.bytes_of(blob)) {
            kept.insert(blob, record);
        }
    }
    Ok(kept)
}

struct Saver<'a, 'b> {
    source: FileSource<'b>,
    index: IndexWriter<'a, 'b>,
    /// See [`kept_blobs`].
    kept: BTreeMap<BlobId, FileRecord>,
    part: FilesPart,
    read: ObjectsRead,
    /// Set for a point in a directory. That also counts its records, and trusts no earlier one: see `single.rs`.
    on_loss_in_directory: Option<OnLoss<'b>>,
}

impl<'a, 'b> Saver<'a, 'b> {
    fn new(
        source: FileSource<'b>,
        index: IndexWriter<'a, 'b>,
        kept: BTreeMap<BlobId, FileRecord>,
    ) -> Self {
        let (part, read) = Default::default();
        Self { source, index, kept, part, read, on_loss_in_directory: None }
    }

    fn finish(self) -> Result<FilesPart, BackupError> {
        self.index.finish()?;
        let revision = self.source.state.revision().0.unsigned_abs();
        Ok(FilesPart {
            revision,
            skipped_buckets: self.source.skipped_buckets.to_vec(),
            ..self.part
        })
    }

    /// Adds every record of the state. Once the slice is used up, it leaves out those that the earlier point lacks, and returns `false`.
    fn add_all(
        &mut self,
        mut earlier: EarlierFiles,
        slice: Option<Duration>,
    ) -> Result<bool, BackupError> {
        let began = Instant::now();
        let mut copying = Duration::ZERO;
        let mut has_all = true;
        let mut after = Bytes::new();
        loop {
            self.source.waiter.fail_if_stopped()?;
            let page = self.source.state.saved_after(&after).map_err(unavailable)?;
            if page.is_empty() {
                return Ok(has_all);
            }
            for saved in page {
                after = saved.key();
                if is_skipped(&after, self.source.skipped_buckets) {
                    continue;
                }
                if let Some(found) = earlier.find(&after)? {
                    self.add(saved, Some(found))?;
                    continue;
                }
                let reading = began.elapsed().saturating_sub(copying);
                if slice.is_some_and(|slice| copying >= slice.max(COPYING_PER_READING * reading)) {
                    has_all = false;
                }
                if has_all {
                    let copy_began = Instant::now();
                    self.add(saved, None)?;
                    copying += copy_began.elapsed();
                } else if !earlier.reaches(&after)? {
                    return Ok(false);
                }
            }
        }
    }

    fn add_changed(&mut self, key: Bytes) -> Result<(), BackupError> {
        match self.source.state.saved(&key).map_err(unavailable)? {
            Some(saved) => self.add(saved, None),
            None => self.index.remove(key),
        }
    }

    fn add(&mut self, saved: Saved, earlier: Option<FileRecord>) -> Result<(), BackupError> {
        if saved.needs_version_4() {
            self.part.note_version_4(saved.master_key_id());
        }
        let record = (saved.key(), saved.value());
        match &saved {
            Saved::Bucket(..) => self.index.add_bucket(record)?,
            Saved::Definition(_) => self.index.add_definition(record)?,
            Saved::Object(name, object) => {
                if !self.add_object(record.clone(), (name, object), earlier)? {
                    return self.add_lost(record, name);
                }
            }
        }
        if self.on_loss_in_directory.is_some() {
            self.count(&saved);
        }
        Ok(())
    }

    fn count(&mut self, saved: &Saved) {
        match saved {
            Saved::Bucket(..) => self.part.buckets += 1,
            Saved::Definition(_) => self.part.definitions += 1,
            Saved::Object(_, object) => {
                self.part.objects += 1;
                self.part.bytes += object.stored_size();
            }
        }
    }

    fn add_lost(&mut self, record: Record, name: &Name) -> Result<(), BackupError> {
        if let Some(on_loss) = self.on_loss_in_directory {
            on_loss(name)?;
        }
        self.part.lost += 1;
        self.index.add_lost(record)
    }

    /// `earlier` is the record of the same key in the point before. Returns `false` if the object is lost, and was not added.
    fn add_object(
        &mut self,
        record: Record,
        (name, object): (&Name, &Object),
        earlier: Option<FileRecord>,
    ) -> Result<bool, BackupError> {
        let blob = object.blob.0;
        let size = object.stored_size();
        let is_shared =
            size > 0 && self.source.state.is_shared(object.blob).map_err(unavailable)?;
        if is_shared {
            self.index.expect_sharing(blob);
        }
        if self.index.has(blob, size) {
            return self.index.add_shared(record, blob, size).map(|()| true);
        }
        let earlier = self.earlier_records((name, object), earlier)?;
        let stored = self.find_stored_bytes((blob, size), is_shared, earlier);
        let reused = stored.as_ref().filter(|stored| !self.index.should_move(&stored.record));
        self.index.begin_object(reused.map(|reused| (&reused.record, reused.bytes)));
        let skipped = reused.map(|reused| reused.bytes);
        let unread = skipped.unwrap_or(0)..size;
        let unread_bytes = size - unread.start;
        if self.source.read((name, object), unread, |bytes| self.index.write(bytes))? {
            if skipped != Some(size) {
                self.read.objects += 1;
                self.read.bytes += unread_bytes;
            }
        } else {
            // The cluster has lost the object, but the store may still have all of it.
            let Some(whole) = stored.filter(|stored| stored.bytes == size) else {
                return Ok(false);
            };
            self.index.begin_object(Some((&whole.record, size)));
        }
        self.index.end_object(record, blob).map(|()| true)
    }

    /// The records of the point before that may have the first bytes of an object.
    fn earlier_records(
        &self,
        (name, object): (&Name, &Object),
        of_same_key: Option<FileRecord>,
    ) -> Result<Vec<FileRecord>, BackupError> {
        let mut records = Vec::new();
        for record in of_same_key.into_iter().chain(self.kept.get(&object.blob.0).cloned()) {
            let is_of_own_history = self.on_loss_in_directory.is_none();
            if is_of_own_history || is_beginning(self.source, &record, (name, object))? {
                records.push(record);
            }
        }
        Ok(records)
    }

    /// The most that the store has already of the first `size` bytes of a blob. An append adds bytes to a blob, and nothing changes
    /// those that it has.
    fn find_stored_bytes(
        &self,
        (blob, size): (BlobId, u64),
        is_shared: bool,
        earlier: Vec<FileRecord>,
    ) -> Option<StoredBytes> {
        let of_this_point = is_shared.then(|| self.index.stored_so_far(blob));
        let records = earlier.into_iter().chain(of_this_point);
        let intact = records.filter(|record| self.index.is_intact(record));
        let found = intact.filter_map(|record| {
            let bytes = record.bytes_of(blob)?.min(size);
            Some(StoredBytes { record, bytes })
        });
        let longest = found.max_by_key(|stored| stored.bytes)?;
        // A small beginning is stored again with the rest, unless old versions would keep each such copy.
        let is_worth_keeping = is_shared || !FileRecord::is_small(longest.bytes);
        (longest.bytes == size || is_worth_keeping).then_some(longest)
    }
}

/// The first bytes of an object, or all, in an earlier record.
struct StoredBytes {
    record: FileRecord,
    bytes: u64,
}
