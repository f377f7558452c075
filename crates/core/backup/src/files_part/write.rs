//! Writes the files of a backup.

use super::earlier::EarlierBlobs;
use super::record::{Content, Extent};
use super::{BlobId, Packer, Sink};
use crate::chunk::{FILE_DATA_DIRECTORY, FILE_DIRECTORIES, FILE_INDEX_DIRECTORY};
use crate::files::{create_directory, sync_directory};
use crate::{BackupError, BackupWriter, ChunkName, FilesPart, PartWriter, Record};
use bytes::Bytes;

/// Writes buckets, objects and definitions, in ascending order of their keys. If it is dropped before [`FilesWriter::finish`], the backup
/// has no files.
#[derive(Debug)]
pub struct FilesWriter<'a> {
    index: PartWriter<'a>,
    earlier: EarlierBlobs,
    part: FilesPart,
    packer: Packer,
    has_versions: bool,
}

/// Takes the bytes of one object. If it is dropped before [`ObjectWriter::finish`], the backup does not have the object.
#[derive(Debug)]
pub struct ObjectWriter<'a, 'b> {
    files: &'b mut FilesWriter<'a>,
    blob: BlobId,
    size: u64,
}

impl BackupWriter {
    /// Begins the files of the cluster with this id. Reads the index of its last backup.
    pub fn files(&mut self, cluster: u64) -> FilesWriter<'_> {
        FilesWriter {
            earlier: EarlierBlobs::of(&self.directory, cluster),
            index: self.part_in(FILE_INDEX_DIRECTORY),
            part: FilesPart::default(),
            packer: Packer::default(),
            has_versions: false,
        }
    }
}

impl<'a> FilesWriter<'a> {
    /// Whether [`FilesWriter::add_known`] can add an object without its bytes.
    #[must_use]
    pub fn knows(&self, blob: BlobId, size: u64) -> bool {
        self.packer.has(blob, size) || self.earlier.find(blob, size).is_some()
    }

    /// Notes that a bucket has versions, so that further objects may share their blobs. Each then takes about 150 bytes of memory.
    pub fn note_versions(&mut self) {
        self.has_versions = true;
    }

    /// Whether it [knows](FilesWriter::knows) an object once it has added one of the same blob that is not smaller.
    #[must_use]
    pub fn shares_blobs(&self) -> bool {
        self.has_versions
    }

    /// Adds an object whose bytes an earlier backup or an earlier object has.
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
        self.count_object(size);
        if self.packer.has(blob, size) {
            return self.packer.add_shared(&mut self.index, record, blob, size);
        }
        let extents = self.earlier.find(blob, size).expect("the caller has asked");
        self.begin_object(blob, extents);
        self.packer.end_object(&mut self.index, record, blob)
    }

    fn begin_object(&mut self, blob: BlobId, extents: Vec<Extent>) {
        if self.has_versions {
            self.packer.expect_sharing(blob);
        }
        self.packer.begin_object(extents);
    }

    /// Adds a bucket. Objects come after the first one.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn add_bucket(&mut self, record: Record) -> Result<(), BackupError> {
        self.create_directories()?;
        self.part.buckets += 1;
        self.add(record, Content::Bucket)
    }

    /// Adds a table or view.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn add_definition(&mut self, record: Record) -> Result<(), BackupError> {
        self.create_directories()?;
        self.part.definitions += 1;
        self.add(record, Content::Definition)
    }

    /// Notes that a record needs cluster version 4, and the master key that its bytes need. Older releases then refuse the backup.
    pub fn note_version_4(&mut self, master_key: Option<u64>) {
        self.part.note_version_4(master_key);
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
        self.add(record, Content::Lost)
    }

    /// Begins an object whose bytes follow. After an append, it stores only the new ones.
    pub fn object(&mut self, blob: BlobId) -> ObjectWriter<'a, '_> {
        let mut shorter = self.packer.stored_extents(blob).to_vec();
        if shorter.is_empty() {
            shorter = self.earlier.longest(blob);
        }
        self.begin_object(blob, Vec::new());
        self.packer.cut_like(&shorter);
        ObjectWriter { files: self, blob, size: 0 }
    }

    /// Adds the files to the backup, as the state of this revision. Without a record, it has none.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn finish(mut self, revision: u64) -> Result<(), BackupError> {
        if self.part.records() == 0 {
            return Ok(());
        }
        self.packer.flush(&mut self.index)?;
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

    fn add(&mut self, record: Record, content: Content) -> Result<(), BackupError> {
        self.packer.add(&mut self.index, record, content)
    }
}

impl Sink for PartWriter<'_> {
    fn store(&mut self, content: &[u8]) -> Result<ChunkName, BackupError> {
        self.backup.store(FILE_DATA_DIRECTORY, content)
    }

    fn index(&mut self, key: Bytes, value: Option<&[u8]>) -> Result<(), BackupError> {
        value.map_or(Ok(()), |value| self.add(key, value))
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
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), BackupError> {
        self.size += bytes.len() as u64;
        self.files.packer.write(&mut self.files.index, bytes)
    }

    /// Adds the object with the bytes that were written.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn finish(self, record: Record) -> Result<(), BackupError> {
        self.files.count_object(self.size);
        self.files.packer.end_object(&mut self.files.index, record, self.blob)
    }

    /// Leaves the object out, but keeps the bytes that were written for its older versions.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn break_off(self) -> Result<(), BackupError> {
        self.files.packer.break_off(&mut self.files.index, self.blob)
    }
}
