//! Writes the files of a backup.

use super::earlier::EarlierBlobs;
use super::record::{Content, Extent};
use super::{BlobId, FileRecord, OWN_CHUNK_BYTES, SHARED_CHUNK_BYTES};
use crate::chunk::{FILE_DATA_DIRECTORY, FILE_DIRECTORIES, FILE_INDEX_DIRECTORY};
use crate::files::{create_directory, sync_directory};
use crate::{BackupError, BackupWriter, FilesPart, PartWriter, Record};
use std::mem::take;

/// The memory of the records that wait for a shared chunk, in bytes. Beyond it, the chunk is written though it is small.
const WAITING_BYTES_MAX: usize = 16 << 20;

/// Writes buckets, objects and definitions, in ascending order of their keys. If it is dropped before [`FilesWriter::finish`], the backup
/// has no files.
#[derive(Debug)]
pub struct FilesWriter<'a> {
    index: PartWriter<'a>,
    earlier: EarlierBlobs,
    part: FilesPart,
    /// The chunk that small objects are added to.
    shared: Vec<u8>,
    /// The records that wait for its name, each with its offset and length in it if it is one of those objects.
    waiting: Vec<(FileRecord, Option<(u32, u32)>)>,
    waiting_bytes: usize,
}

/// Takes the bytes of one object. If it is dropped before [`ObjectWriter::finish`], the backup does not have the object.
#[derive(Debug)]
pub struct ObjectWriter<'a, 'b> {
    files: &'b mut FilesWriter<'a>,
    buffer: Vec<u8>,
    extents: Vec<Extent>,
    size: u64,
}

impl BackupWriter {
    /// Begins the files of the cluster with this id. Reads the index of its last backup.
    pub fn files(&mut self, cluster: u64) -> FilesWriter<'_> {
        FilesWriter {
            earlier: EarlierBlobs::of(&self.directory, cluster),
            index: self.part_in(FILE_INDEX_DIRECTORY),
            part: FilesPart::default(),
            shared: Vec::new(),
            waiting: Vec::new(),
            waiting_bytes: 0,
        }
    }
}

impl<'a> FilesWriter<'a> {
    /// Whether [`FilesWriter::add_known`] can add an object without its bytes.
    #[must_use]
    pub fn knows(&self, blob: BlobId, size: u64) -> bool {
        self.earlier.find(blob, size).is_some()
    }

    /// Adds an object whose bytes an earlier backup has.
    ///
    /// # Errors
    /// See [`BackupError`].
    ///
    /// # Panics
    /// Unless [`FilesWriter::knows`] says so.
    pub fn add_known(
        &mut self,
        record: Record,
        blob: BlobId,
        size: u64,
    ) -> Result<(), BackupError> {
        let extents = self.earlier.find(blob, size).expect("the caller has asked");
        self.count_object(size);
        self.add(record, Content::Object(blob, extents), None)
    }

    /// Adds a bucket. Objects come after the first one.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn add_bucket(&mut self, record: Record) -> Result<(), BackupError> {
        self.create_directories()?;
        self.part.buckets += 1;
        self.add(record, Content::Bucket, None)
    }

    /// Adds a table or view.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn add_definition(&mut self, record: Record) -> Result<(), BackupError> {
        self.create_directories()?;
        self.part.definitions += 1;
        self.add(record, Content::Definition, None)
    }

    /// Notes that a record needs cluster version 4, and the master key that its bytes need. Older releases then refuse the backup.
    pub fn note_version_4(&mut self, master_key: Option<u64>) {
        self.part.needs_version_4 = true;
        if let Some((id, Err(at))) =
            master_key.map(|id| (id, self.part.master_keys.binary_search(&id)))
        {
            self.part.master_keys.insert(at, id);
        }
    }

    /// Creates the directories before the first record.
    fn create_directories(&self) -> Result<(), BackupError> {
        if self.part.records() > 0 {
            return Ok(());
        }
        let root = self.index.backup.directory.path();
        FILE_DIRECTORIES.iter().try_for_each(|name| create_directory(&root.join(name)))
    }

    /// Records that the cluster could not read an object.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn add_lost(&mut self, record: Record) -> Result<(), BackupError> {
        self.part.lost += 1;
        self.add(record, Content::Lost, None)
    }

    /// Begins an object whose bytes follow.
    pub fn object(&mut self) -> ObjectWriter<'a, '_> {
        ObjectWriter { files: self, buffer: Vec::new(), extents: Vec::new(), size: 0 }
    }

    /// Adds the files to the backup, as the state of this revision. Without a record, it has none.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn finish(mut self, revision: u64) -> Result<(), BackupError> {
        if self.part.records() == 0 {
            return Ok(());
        }
        self.flush()?;
        let (backup, chunks) = self.index.into_chunks()?;
        let sync = |name: &&str| sync_directory(&backup.directory.path().join(name));
        FILE_DIRECTORIES.iter().try_for_each(sync)?;
        sync_directory(backup.directory.path())?;
        backup.files = Some(FilesPart { revision, chunks, ..self.part });
        Ok(())
    }

    fn count_object(&mut self, size: u64) {
        self.part.objects += 1;
        self.part.bytes += size;
    }

    fn add(
        &mut self,
        (key, metadata): Record,
        content: Content,
        in_shared: Option<(u32, u32)>,
    ) -> Result<(), BackupError> {
        let record = FileRecord { key, metadata, content };
        self.waiting_bytes += size_of_val(&record) + size_of_val(record.extents());
        self.waiting_bytes += record.key.len() + record.metadata.len();
        self.waiting.push((record, in_shared));
        let is_filling = (1..SHARED_CHUNK_BYTES).contains(&(self.shared.len() as u64));
        if is_filling && self.waiting_bytes < WAITING_BYTES_MAX { Ok(()) } else { self.flush() }
    }

    /// Writes the shared chunk, and the records that have waited for it.
    fn flush(&mut self) -> Result<(), BackupError> {
        let shared = take(&mut self.shared);
        let whole = (!shared.is_empty()).then(|| self.store(&shared)).transpose()?;
        self.waiting_bytes = 0;
        for (mut record, in_shared) in take(&mut self.waiting) {
            if let (Content::Object(_, extents), Some((offset, length)), Some(whole)) =
                (&mut record.content, in_shared, whole)
            {
                extents.push(Extent { offset, length, ..whole });
            }
            self.index.add(record.key.clone(), &record.encode())?;
        }
        Ok(())
    }

    /// Writes a chunk, and returns the extent of all of it.
    fn store(&mut self, content: &[u8]) -> Result<Extent, BackupError> {
        let chunk = self.index.backup.store(FILE_DATA_DIRECTORY, content)?;
        Ok(Extent { chunk, offset: 0, length: within_chunk(content.len()) })
    }
}

impl ObjectWriter<'_, '_> {
    /// The number of bytes that it has taken.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Takes the next bytes.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn write(&mut self, mut bytes: &[u8]) -> Result<(), BackupError> {
        self.size += bytes.len() as u64;
        while !bytes.is_empty() {
            let (taken, rest) =
                bytes.split_at(bytes.len().min(OWN_CHUNK_BYTES - self.buffer.len()));
            self.buffer.extend_from_slice(taken);
            bytes = rest;
            if self.buffer.len() == OWN_CHUNK_BYTES {
                self.end_chunk()?;
            }
        }
        Ok(())
    }

    /// Adds the object with the bytes that were written.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn finish(mut self, record: Record, blob: BlobId) -> Result<(), BackupError> {
        let mut in_shared = None;
        if (1..SHARED_CHUNK_BYTES).contains(&self.size) {
            let shared = &mut self.files.shared;
            in_shared = Some((within_chunk(shared.len()), within_chunk(self.buffer.len())));
            shared.append(&mut self.buffer);
        } else if !self.buffer.is_empty() {
            self.end_chunk()?;
        }
        self.files.count_object(self.size);
        self.files.add(record, Content::Object(blob, self.extents), in_shared)
    }

    fn end_chunk(&mut self) -> Result<(), BackupError> {
        self.extents.push(self.files.store(&self.buffer)?);
        self.buffer.clear();
        Ok(())
    }
}

fn within_chunk(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("a chunk has a few MiB")
}
