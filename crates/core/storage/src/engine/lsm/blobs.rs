//! Large values in files of their own, which merges do not copy. `docs/format/engine.md` describes them.
//!
//! The tree writes these blob files, and frees them. It can read them only for its newest state, so views read them here.
//!
//! # Invariants
//! An engine keeps the form with which it was created. It has blob files if it has their directory.

use crate::private::{create_directory, sync_directory};
use bytes::Bytes;
use lsm_tree::checksum::ChecksummedWriter;
use lsm_tree::file::{BLOBS_FOLDER, CURRENT_VERSION_FILE};
use lsm_tree::{CompressionType, KvSeparationOptions};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use synod_codec::Reader;

/// Values of this many bytes go to blob files. Reading one costs opening a file, which is little beside copying so much.
pub const BLOB_BYTES_MIN: u32 = 32 << 10;

/// The same for values that gain nothing from the tables' cache and compression. Java's producers send batches of up to 16 KiB.
pub(super) const SMALL_BLOB_BYTES_MIN: u32 = 4 << 10;

/// A record of a blob file: `BLOB`, the checksum of key and value, 18 bytes that are not needed here, the key, the value.
const CHECKSUM: std::ops::Range<usize> = 4..20;
const HEADER_BYTES: usize = 38;

/// Returns the tree's options for blob files, if the engine in `directory` has them. A new one gets them if `wanted`.
pub(super) fn options(
    directory: &Path,
    wanted: bool,
    bytes_min: u32,
) -> io::Result<Option<KvSeparationOptions>> {
    let blobs = directory.join(BLOBS_FOLDER);
    if wanted && !directory.join(CURRENT_VERSION_FILE).try_exists()? {
        create_directory(&blobs)?;
    }
    let options = KvSeparationOptions::default()
        .compression(CompressionType::None)
        .separation_threshold(bytes_min)
        // The tree would open all files that it relocates at once. `relocation.rs` does that work instead.
        .age_cutoff(0.0);
    Ok(blobs.try_exists()?.then_some(options))
}

/// Makes the names of new blob files durable, which the tree does not do before it refers to them.
pub(super) fn sync_names(directory: &Path) -> io::Result<()> {
    sync_directory(&directory.join(BLOBS_FOLDER))
}

/// Where a value is. A table has this in its place.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pointer {
    pub(super) file: u64,
    offset: u64,
    pub(super) length: u32,
}

impl Pointer {
    pub(super) fn decode(bytes: Bytes) -> Option<Self> {
        let mut fields = Reader::new(bytes);
        let mut next = || fields.varint().ok();
        Some(Self { offset: next()?, file: next()?, length: next()?.try_into().ok()? })
    }

    /// Reads the value of `key` from the file at `path`, and verifies both.
    pub(super) fn read(self, path: &Path, key: &[u8]) -> io::Result<Bytes> {
        let value_start = HEADER_BYTES + key.len();
        let mut record = vec![0; value_start + self.length as usize];
        File::open(path)?.read_exact_at(&mut record, self.offset)?;
        let mut sum = ChecksummedWriter::new(io::sink());
        sum.write_all(&record[HEADER_BYTES..])?;
        let is_intact = record[CHECKSUM] == sum.checksum().into_u128().to_le_bytes();
        if !is_intact || record[HEADER_BYTES..value_start] != *key {
            return Err(io::Error::new(ErrorKind::InvalidData, "a checksum does not match"));
        }
        Ok(Bytes::from(record).slice(value_start..))
    }
}
