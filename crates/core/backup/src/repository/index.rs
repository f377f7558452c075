//! Writes the tables that say where the bytes of objects and messages are. Those bytes are stored once, and no merge moves them.

use super::PointWriter;
use super::point::FILES;
use super::runs::{Overlay, RunWriter, Table};
use super::uploads::Uploads;
use crate::files_part::{Content, Extent, Packer, SHARED_CHUNK_BYTES, Sink, first_bytes};
use crate::{BackupError, BlobId, ChunkName, FileRecord, Record};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// A shared chunk with fewer needed bytes is given up at the next renewal, and those bytes are read from the cluster again. Otherwise
/// every point could leave an object in the store forever, and one lasting message could keep a chunk of expired ones.
const NEEDED_BYTES_MIN: u64 = SHARED_CHUNK_BYTES / 4;

/// The most bytes that one renewal reads again: more than a day of such chunks at the usual interval.
const REPACKED_BYTES_MAX: u64 = 1 << 30;

/// The memory for the places of blobs that versions share, in bytes: about 400,000 blobs. Beyond it, a point forgets them, and stores
/// the bytes of renamed objects once for each name.
const SHARED_BLOBS_MEMORY_BYTES_MAX: usize = 64 << 20;

/// A run of an index, and where its chunks go.
pub(super) struct IndexSink<'a>(pub(super) &'a mut RunWriter, pub(super) &'a mut Uploads);

impl Sink for IndexSink<'_> {
    fn store(&mut self, content: &[u8]) -> Result<ChunkName, BackupError> {
        self.1.store(content)
    }

    fn index(&mut self, key: Bytes, value: Option<&[u8]>) -> Result<(), BackupError> {
        self.0.add(self.1, key, value)
    }
}

impl FileRecord {
    /// The number of bytes of this blob that it has; `None` if it is not of this blob.
    #[must_use]
    pub fn bytes_of(&self, blob: BlobId) -> Option<u64> {
        matches!(self.content, Content::Object(own, _) if own == blob).then(|| self.stored_bytes())
    }

    pub(crate) fn stored_bytes(&self) -> u64 {
        self.extents().iter().map(|extent| u64::from(extent.length)).sum()
    }

    /// About the memory that it takes, in bytes.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.key.len() + self.metadata.len() + size_of_val(self.extents())
    }

    /// Whether an object of this size shares its chunk with others.
    #[must_use]
    pub fn is_small(size: u64) -> bool {
        size < SHARED_CHUNK_BYTES
    }

    fn shared_extent(&self) -> Option<&Extent> {
        self.extents().first().filter(|_| Self::is_small(self.stored_bytes()))
    }

    pub(super) fn uses(&self, chunks: &BTreeSet<ChunkName>) -> bool {
        self.extents().iter().any(|it| chunks.contains(&it.chunk))
    }
}

impl PointWriter<'_> {
    /// The shared chunks of these records that are worth giving up.
    pub(super) fn sparse_chunks(
        &mut self,
        records: impl Iterator<Item = Result<FileRecord, BackupError>>,
    ) -> Result<BTreeSet<ChunkName>, BackupError> {
        let mut needed = BTreeMap::<_, u64>::new();
        for record in records {
            if let Some(extent) = record?.shared_extent() {
                *needed.entry(extent.chunk).or_default() += u64::from(extent.length);
            }
        }
        let mut total = 0;
        needed.retain(|_, bytes| {
            let is_sparse = *bytes < NEEDED_BYTES_MIN && total < REPACKED_BYTES_MAX;
            total += if is_sparse { *bytes } else { 0 };
            is_sparse
        });
        // It would only be written again as it is.
        if needed.len() == 1 && needed.keys().all(|chunk| chunk.length() <= total) {
            needed.clear();
        }
        self.renewed_bytes += total;
        Ok(needed.into_keys().collect())
    }

    /// The files of the point before.
    ///
    /// # Errors
    /// They cannot be read.
    pub fn earlier_files(&self) -> Result<EarlierFiles, BackupError> {
        Overlay::of(&self.chain.uploads.folder, self.chain.earlier.runs(FILES)).map(EarlierFiles)
    }
}

/// Finds records of an earlier point.
pub struct EarlierFiles(Overlay);

impl EarlierFiles {
    /// All records, in order.
    pub fn records(self) -> impl Iterator<Item = Result<FileRecord, BackupError>> {
        self.0.index()
    }

    /// The record with this key, which must not be lower than the one before.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn find(&mut self, key: &[u8]) -> Result<Option<FileRecord>, BackupError> {
        match self.0.seek(key)? {
            Some((found, Some(value))) if found == key => {
                Ok(Some(FileRecord::decode((found, value))?))
            }
            _ => Ok(None),
        }
    }

    /// Whether there is a record from this key on, which must not be lower than the one before.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn reaches(&mut self, key: &[u8]) -> Result<bool, BackupError> {
        Ok(self.0.seek(key)?.is_some())
    }
}

/// Writes the buckets, objects and definitions of a point, in ascending order of their keys. Every call fails if the store does.
pub struct IndexWriter<'a, 'b> {
    point: &'b mut PointWriter<'a>,
    table: Table,
    is_whole: bool,
    sparse: BTreeSet<ChunkName>,
    run: RunWriter,
    packer: Packer,
}

impl<'a, 'b> IndexWriter<'a, 'b> {
    /// Begins the files. `knows_changes` says whether the caller can name the records that have changed since the point before.
    pub fn begin(point: &'b mut PointWriter<'a>, knows_changes: bool) -> Result<Self, BackupError> {
        let earlier = point.chain.earlier.tables.get(&FILES).cloned();
        let continues = knows_changes
            && point.damaged.is_empty()
            && earlier.as_ref().is_some_and(|it| !it.is_outgrown());
        let (mut table, mut sparse) =
            (earlier.unwrap_or(Table::of(None, point.time_ms)), BTreeSet::new());
        let renews = point.renews(&table);
        if renews {
            table.based_ms = point.time_ms;
            sparse = point.sparse_chunks(point.earlier_files()?.0.index())?;
        }
        let is_whole = renews || !continues;
        if is_whole {
            point.allow_reuse(FILES)?;
        }
        Ok(Self {
            point,
            table,
            is_whole,
            sparse,
            run: RunWriter::default(),
            packer: Packer::default(),
        })
    }

    /// If it needs all records, not only those that have changed: the files of the point before, to compare them with.
    pub fn needs_all(&self) -> Result<Option<EarlierFiles>, BackupError> {
        self.is_whole.then(|| self.point.earlier_files()).transpose()
    }

    /// Whether the bytes of an earlier record can be read, as far as is known.
    #[must_use]
    pub fn is_intact(&self, earlier: &FileRecord) -> bool {
        !earlier.uses(&self.point.damaged)
    }

    /// Whether the bytes of an earlier record should be stored again, to free their chunk.
    #[must_use]
    pub fn should_move(&self, earlier: &FileRecord) -> bool {
        earlier.shared_extent().is_some_and(|it| self.sparse.contains(&it.chunk))
    }

    /// Has it remember where the bytes of the next object go, because other versions share its blob.
    pub fn expect_sharing(&mut self, blob: BlobId) {
        self.packer.limit_blobs(SHARED_BLOBS_MEMORY_BYTES_MAX);
        self.packer.expect_sharing(blob);
    }

    /// Whether [`IndexWriter::add_shared`] can add an object of this size.
    #[must_use]
    pub fn has(&self, blob: BlobId, size: u64) -> bool {
        self.packer.has(blob, size)
    }

    /// Adds an object whose bytes another record of this point has.
    pub fn add_shared(
        &mut self,
        record: Record,
        blob: BlobId,
        size: u64,
    ) -> Result<(), BackupError> {
        self.pack(record.0.len() + record.1.len(), |packer, sink| {
            packer.add_shared(sink, record, blob, size)
        })
    }

    /// A record without a key that has the bytes which this point has stored of a shared blob.
    #[must_use]
    pub fn stored_so_far(&self, blob: BlobId) -> FileRecord {
        let content = Content::Object(blob, self.packer.stored_extents(blob).to_vec());
        FileRecord { key: Bytes::new(), metadata: Bytes::new(), content }
    }

    /// Begins an object, with so many of the first bytes of another record, or with none.
    pub fn begin_object(&mut self, stored: Option<(&FileRecord, u64)>) {
        let extents = stored.map(|(record, size)| first_bytes(record.extents(), size));
        self.packer.begin_object(extents.unwrap_or_default());
    }

    /// Takes its next bytes.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), BackupError> {
        self.pack(bytes.len(), |packer, sink| packer.write(sink, bytes))
    }

    /// Adds it.
    pub fn end_object(&mut self, record: Record, blob: BlobId) -> Result<(), BackupError> {
        self.pack(record.0.len() + record.1.len(), |packer, sink| {
            packer.end_object(sink, record, blob)
        })
    }

    /// Records that the cluster could not read an object.
    pub fn add_lost(&mut self, record: Record) -> Result<(), BackupError> {
        self.add(record, Content::Lost)
    }

    /// Adds a bucket.
    pub fn add_bucket(&mut self, record: Record) -> Result<(), BackupError> {
        self.add(record, Content::Bucket)
    }

    /// Adds a table or view.
    pub fn add_definition(&mut self, record: Record) -> Result<(), BackupError> {
        self.add(record, Content::Definition)
    }

    /// Records that a key no longer exists.
    pub fn remove(&mut self, key: Bytes) -> Result<(), BackupError> {
        self.pack(key.len(), |packer, sink| packer.remove(sink, key))
    }

    /// Adds the files to the point.
    pub fn finish(mut self) -> Result<(), BackupError> {
        self.pack(0, |packer, sink| packer.flush(sink))?;
        let uploads = &mut self.point.chain.uploads;
        let run = self.run.finish(uploads)?;
        if self.is_whole {
            self.table = Table::of(run, self.table.based_ms);
        } else {
            self.table.add(run, uploads)?;
        }
        self.point.groups.tables.insert(FILES, self.table);
        Ok(())
    }

    fn add(&mut self, record: Record, content: Content) -> Result<(), BackupError> {
        self.pack(record.0.len() + record.1.len(), |packer, sink| packer.add(sink, record, content))
    }

    fn pack(
        &mut self,
        read_bytes: usize,
        step: impl FnOnce(&mut Packer, &mut dyn Sink) -> Result<(), BackupError>,
    ) -> Result<(), BackupError> {
        self.point.read_bytes += read_bytes as u64;
        step(&mut self.packer, &mut IndexSink(&mut self.run, &mut self.point.chain.uploads))
    }
}
