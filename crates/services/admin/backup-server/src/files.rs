//! Adds the files to a point. It reads only the bytes that the point before lacks, also after a rename or an append.

use crate::runner::{Member, unavailable};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use synod_backup::repository::{EarlierFiles, IndexWriter, PointWriter};
use synod_backup::{BackupError, BlobId, FileRecord, FilesPart, Record};
use synod_files_server::{Error, Name, Object, Saved, State};
use synod_mvcc::Revision;

/// Returns what the manifest says of them; `None` if there are none. It counts only lost objects, and keeps those and the master
/// keys until the next base.
pub(crate) fn save(
    member: &Member,
    point: &mut PointWriter<'_>,
    state: &State,
) -> Result<Option<FilesPart>, BackupError> {
    if !state.has_saved_records().map_err(unavailable)? {
        return Ok(None);
    }
    let before = point.earlier_files_part();
    let since = before.as_ref().map(|it| Revision(it.revision.cast_signed()));
    let changed = since
        .map(|it| state.saved_keys_changed_after(it))
        .transpose()
        .map_err(unavailable)?
        .flatten();
    let kept = since
        .zip(changed.as_ref())
        .map(|(since, changed)| kept_blobs(point, state, since, changed))
        .transpose()?;
    let index = IndexWriter::begin(point, changed.is_some())?;
    let earlier = index.needs_all()?;
    let part = FilesPart {
        revision: state.revision().0.unsigned_abs(),
        ..before.filter(|_| earlier.is_none()).unwrap_or_default()
    };
    let mut saver = Saver { member, state, index, kept: kept.unwrap_or_default(), part };
    match earlier {
        Some(earlier) => saver.add_all(earlier)?,
        None => changed.into_iter().flatten().try_for_each(|key| saver.add_changed(key))?,
    }
    saver.index.finish().map(|()| Some(saver.part))
}

/// The earlier records of the large blobs that changed keys had, and that changed keys have now. A small one is read from the
/// cluster faster than its record is found in the store.
fn kept_blobs(
    point: &PointWriter<'_>,
    state: &State,
    since: Revision,
    changed: &BTreeSet<Bytes>,
) -> Result<BTreeMap<BlobId, FileRecord>, BackupError> {
    let blob_at = |key, revision| {
        let object = state.saved_object_at(key, revision).map_err(unavailable)?;
        Ok::<_, BackupError>(
            object.filter(|it| !FileRecord::is_small(it.stored_size())).map(|it| it.blob.0),
        )
    };
    let current = changed
        .iter()
        .filter_map(|key| blob_at(key, state.revision()).transpose())
        .collect::<Result<BTreeSet<_>, _>>()?;
    let (mut kept, mut earlier) = (BTreeMap::new(), None);
    for key in changed.iter().filter(|_| !current.is_empty()) {
        let Some(blob) = blob_at(key, since)?.filter(|it| current.contains(it)) else { continue };
        let earlier = match &mut earlier {
            Some(earlier) => earlier,
            none => none.insert(point.earlier_files()?),
        };
        kept.extend(earlier.find(key)?.map(|record| (blob, record)));
    }
    Ok(kept)
}

struct Saver<'a, 'b> {
    member: &'b Member,
    state: &'b State,
    index: IndexWriter<'a, 'b>,
    kept: BTreeMap<BlobId, FileRecord>,
    part: FilesPart,
}

impl Saver<'_, '_> {
    fn add_all(&mut self, mut earlier: EarlierFiles) -> Result<(), BackupError> {
        let mut after = Bytes::new();
        loop {
            let page = self.member.ask(async { self.state.saved_after(&after) })?;
            if page.is_empty() {
                return Ok(());
            }
            for saved in page {
                after = saved.key();
                self.add(saved, earlier.find(&after)?)?;
            }
        }
    }

    fn add_changed(&mut self, key: Bytes) -> Result<(), BackupError> {
        match self.state.saved(&key).map_err(unavailable)? {
            Some(saved) => self.add(saved, None),
            None => self.index.remove(key),
        }
    }

    fn add(&mut self, saved: Saved, earlier: Option<FileRecord>) -> Result<(), BackupError> {
        if saved.needs_version_4() {
            self.part.note_version_4(saved.master_key_id());
        }
        let record = (saved.key(), saved.value());
        match saved {
            Saved::Bucket(..) => self.index.add_bucket(record),
            Saved::Definition(_) => self.index.add_definition(record),
            Saved::Object(name, object) => self.add_object(record, (name, object), earlier),
        }
    }

    fn add_object(
        &mut self,
        record: Record,
        object: (Name, Object),
        earlier: Option<FileRecord>,
    ) -> Result<(), BackupError> {
        let (blob, size) = (object.1.blob.0, object.1.stored_size());
        let earlier =
            self.kept.get(&blob).cloned().or(earlier).filter(|it| self.index.is_intact(it));
        // An append adds bytes to a blob, and nothing changes those that it has.
        let is_usable =
            |bytes: &u64| *bytes == size || (*bytes < size && !FileRecord::is_small(*bytes));
        let earlier =
            earlier.as_ref().and_then(|it| Some((it, it.bytes_of(blob).filter(is_usable)?)));
        let (start, skipped) = earlier.filter(|(it, _)| !self.index.should_move(it)).unzip();
        self.index.begin_object(start);
        if !self.copy(object, skipped.unwrap_or(0))? {
            let Some((whole, _)) = earlier.filter(|(_, bytes)| *bytes == size) else {
                self.part.lost += 1;
                return self.index.add_lost(record);
            };
            self.index.begin_object(Some(whole));
        }
        self.index.end_object(record, blob)
    }

    /// Copies the bytes behind `copied` ones. Returns `false` if no member has an intact copy.
    fn copy(&mut self, object: (Name, Object), mut copied: u64) -> Result<bool, BackupError> {
        let (backups, name, size) =
            (&self.member.backups, object.0.to_string(), object.1.stored_size());
        if copied == size {
            return Ok(true);
        }
        let error = match self.member.wait(backups.files.read_stored(
            &backups.meta,
            self.state,
            object,
            copied,
        ))? {
            Ok(mut download) => loop {
                match self.member.wait(download.next())? {
                    Ok(Some(bytes)) => {
                        copied += self.index.write(&bytes).map(|()| bytes.len() as u64)?
                    }
                    Ok(None) if copied == size => return Ok(true),
                    Ok(None) => {
                        break Error::Internal(format!("{name:?} does not have {size} bytes"));
                    }
                    Err(error) => break error,
                }
            },
            Err(error) => error,
        };
        if error == Error::Lost { Ok(false) } else { Err(unavailable(error)) }
    }
}
