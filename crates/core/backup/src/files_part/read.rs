//! Reads and checks the files of a backup.

use super::FileRecord;
use super::record::Extent;
use crate::read::{damaged, or_error, read_chunk, read_records};
use crate::repository::{OpenPoint, Prefetcher};
use crate::{Backup, BackupError, ChunkName, Verifier};
use bytes::Bytes;
use std::collections::{BTreeSet, VecDeque};

/// The number of chunks that a reader keeps after it has read a part of them. Neighbouring objects are spread over the chunks of
/// as many backups as have added some of them.
const CACHED_CHUNKS_MAX: usize = 64;

/// The size of those chunks, in bytes. Shared chunks have less than 2 MiB, but an old version may end within a larger one.
const CACHED_BYTES_MAX: usize = 128 << 20;

/// Reads the bytes of objects. It is fastest in the order of their records.
#[derive(Debug)]
pub struct FileBytes {
    backup: Backup,
    in_store: Option<Prefetcher>,
    /// The most recently used one first.
    cached: VecDeque<(ChunkName, Bytes)>,
}

/// What is wrong with the files of a backup.
#[derive(Debug, Default)]
pub struct FilesDamage {
    /// One for each damaged or missing file.
    pub errors: Vec<BackupError>,
    chunks: BTreeSet<ChunkName>,
}

impl FilesDamage {
    fn of_point(point: &OpenPoint, is_wanted: &dyn Fn(&[u8]) -> bool) -> Self {
        let (mut damage, mut chunks) = (Self::default(), BTreeSet::new());
        for record in point.file_records() {
            match record {
                Ok(record) => chunks.extend(
                    record.extents().iter().filter(|_| is_wanted(&record.key)).map(|it| it.chunk),
                ),
                Err(error) => damage.errors.push(error),
            }
        }
        match point.check(chunks) {
            Ok(found) => {
                damage.chunks.extend(found.iter().map(|it| it.0));
                damage.errors.extend(found.into_iter().map(|it| it.1));
            }
            Err(error) => damage.errors.push(error),
        }
        damage
    }

    /// Whether bytes of this object are damaged.
    #[must_use]
    pub fn affects(&self, record: &FileRecord) -> bool {
        record.extents().iter().any(|extent| self.chunks.contains(&extent.chunk))
    }
}

impl Backup {
    /// The buckets and objects, in order. A damaged chunk of the index yields one error instead of its records.
    pub fn file_records(&self) -> impl Iterator<Item = Result<FileRecord, BackupError>> + '_ {
        let chunks = self.manifest.files.iter().flat_map(|files| &files.chunks);
        let in_directory = chunks
            .flat_map(|name| or_error(self.file_records_in(name).map(|it| it.into_iter().map(Ok))));
        in_directory.chain(self.point.iter().flat_map(|point| point.file_records()))
    }

    /// A reader of the bytes of its objects.
    #[must_use]
    pub fn file_bytes(&self) -> FileBytes {
        self.bytes_of_files(|_| false)
    }

    /// A reader that fetches the bytes of the wanted objects ahead. Read exactly these, in the order of their records, but
    /// no [repeated](super::RepeatedBlobs) ones.
    pub fn bytes_of_files(&self, is_wanted: impl Fn(&FileRecord) -> bool) -> FileBytes {
        let in_store = self.point.as_ref().filter(|_| self.is_in_store());
        FileBytes {
            backup: self.clone(),
            in_store: in_store.map(|point| point.plan_files(&is_wanted)),
            cached: VecDeque::new(),
        }
    }

    /// The chunks that the records in a chunk of the index refer to.
    pub(crate) fn data_chunks(&self, index: &ChunkName) -> Result<Vec<ChunkName>, BackupError> {
        let records = self.file_records_in(index)?;
        Ok(records.iter().flat_map(FileRecord::extents).map(|extent| extent.chunk).collect())
    }

    fn file_records_in(&self, name: &ChunkName) -> Result<Vec<FileRecord>, BackupError> {
        let records = read_records(&self.directory, name)?.into_iter().map(FileRecord::decode);
        let records = records.collect::<Result<_, _>>();
        records.map_err(|error| damaged(&self.directory, name, error.to_string()))
    }
}

impl FileBytes {
    /// The bytes of an object, in pieces of at most 8 MiB. Each chunk is checked before any of its bytes are returned.
    pub fn of<'a>(
        &'a mut self,
        record: &'a FileRecord,
    ) -> impl Iterator<Item = Result<Bytes, BackupError>> + 'a {
        record.extents().iter().map(|extent| self.read(extent))
    }

    fn read(&mut self, extent: &Extent) -> Result<Bytes, BackupError> {
        if let Some(objects) = &mut self.in_store {
            return objects.read(extent);
        }
        let at = self.cached.iter().position(|(name, _)| *name == extent.chunk);
        let content = match at.and_then(|at| self.cached.remove(at)) {
            Some((_, content)) => content,
            None => match &self.backup.point {
                Some(point) => point.chunk(extent.chunk)?,
                None => read_chunk(&self.backup.directory, &extent.chunk)?.into(),
            },
        };
        let (offset, length) = (extent.offset as usize, extent.length as usize);
        if length < content.len() {
            self.cached.push_front((extent.chunk, content.clone()));
            self.cached.truncate(CACHED_CHUNKS_MAX);
            while self.cached.iter().map(|(_, content)| content.len()).sum::<usize>()
                > CACHED_BYTES_MAX
            {
                self.cached.pop_back();
            }
        }
        Ok(content.slice(offset..offset + length))
    }
}

impl Verifier {
    /// Reads the whole index of files, and every byte of the objects whose keys are wanted.
    pub fn verify_files(
        &mut self,
        backup: &Backup,
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> FilesDamage {
        if let Some(point) = &backup.point {
            return FilesDamage::of_point(point, &is_wanted);
        }
        let (mut damage, mut records) = (FilesDamage::default(), 0);
        for record in backup.file_records() {
            records += 1;
            match record {
                Ok(record) if is_wanted(&record.key) => self.check(backup, &record, &mut damage),
                Ok(_) => {}
                Err(error) => damage.errors.push(error),
            }
        }
        let expected = backup.manifest.files.as_ref().map_or(0, |files| files.records());
        if damage.errors.is_empty() {
            damage.errors.extend(backup.check_count(expected, records));
        }
        damage
    }

    fn check(&mut self, backup: &Backup, record: &FileRecord, damage: &mut FilesDamage) {
        for Extent { chunk, .. } in record.extents() {
            if self.intact_data.contains(chunk) || damage.chunks.contains(chunk) {
                continue;
            }
            match read_chunk(&backup.directory, chunk) {
                Ok(_) => self.intact_data.insert(*chunk),
                Err(error) => {
                    damage.errors.push(error);
                    damage.chunks.insert(*chunk)
                }
            };
        }
    }
}
