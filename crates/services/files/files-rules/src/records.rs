//! The values of the keys: buckets, objects, uploads and pieces. `codec.rs` encodes them.

use crate::limits::HEADERS_BYTES_MAX;
use crate::{
    Algorithm, Blob, Checksum, ChecksumType, ChunkId, Digests, Now, PieceId, Properties, Refusal,
    Settings, Stamp, Version, sealed_size,
};
use bytes::Bytes;
use std::fmt;
use std::ops::Range;

/// A bucket.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Bucket {
    /// Its name.
    pub name: String,
    /// When it was created, in milliseconds since 1970.
    pub created_ms: u64,
    /// Its settings.
    pub settings: Settings,
}

/// The headers that are returned with an object, user metadata included. Names are in lower case.
pub type Headers = Vec<(String, Bytes)>;

/// Checks the size of an object's headers.
///
/// # Errors
/// [`Refusal::MetadataTooLarge`].
pub fn check_headers(headers: &Headers) -> Result<(), Refusal> {
    let bytes: usize = headers.iter().map(|(name, value)| name.len() + value.len()).sum();
    if bytes > HEADERS_BYTES_MAX { Err(Refusal::MetadataTooLarge) } else { Ok(()) }
}

/// An ETag. It is displayed without quotes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Etag {
    /// The MD5 of the bytes, or of the parts' MD5s.
    pub md5: [u8; 16],
    /// The number of parts of a multipart upload; 0 for a single put or a part.
    pub parts: u16,
}

impl fmt::Display for Etag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.md5))?;
        if self.parts > 0 { write!(f, "-{}", self.parts) } else { Ok(()) }
    }
}

/// Parts of equal size with consecutive numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Run {
    /// The number of the first one.
    pub first: u16,
    /// How many there are.
    pub count: u16,
    /// The size of each, in bytes.
    pub size: u64,
}

/// An object, an old version of one, or a delete marker.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Object {
    /// Its bytes.
    pub blob: Blob,
    /// A random number that identifies the write of this record.
    pub write_id: u64,
    /// Its size in bytes.
    pub size: u64,
    /// Its time in a file system, in milliseconds since 1970. A rename keeps it, and a client may set it.
    pub modified_ms: u64,
    /// When it got its name, if that may differ from `modified_ms`.
    pub arrived_ms: Option<u64>,
    /// Its ETag.
    pub etag: Etag,
    /// The CRC-64/NVME of all its bytes.
    pub crc64: u64,
    /// The checksum that its writer chose.
    pub checksum: Option<(Checksum, ChecksumType)>,
    /// Its headers.
    pub headers: Headers,
    /// Its pieces in order; none if its bytes are stored with the metadata.
    pub runs: Vec<Run>,
    /// Its place among the versions of its name.
    pub version: Version,
    /// Its ACL, tags, locks and encryption.
    pub properties: Properties,
    /// The CRC-64/NVME of the bytes that are stored, which differ if it is encrypted.
    pub stored_crc64: u64,
}

impl Object {
    /// The time from which lifecycle rules count its age, in milliseconds since 1970.
    #[must_use]
    pub fn arrival_ms(&self) -> u64 {
        self.arrived_ms.unwrap_or(self.modified_ms)
    }

    /// When its name got these contents, in milliseconds since 1970: its time for all clients but those of file systems.
    #[must_use]
    pub fn last_modified_ms(&self) -> u64 {
        let arrival_ms = self.arrival_ms();
        // A restore gives an old version a new age, but its time must keep its place among the versions.
        let is_restored =
            self.version.replaced_ms.is_some_and(|replaced_ms| replaced_ms <= arrival_ms);
        if is_restored { self.since_ms().min(arrival_ms) } else { arrival_ms }
    }

    /// The object with its age counted from now.
    pub(crate) fn arriving(self, now: Now) -> Self {
        Self { arrived_ms: Some(now.time_ms), ..self }
    }

    /// The size of a piece with so many of its bytes, as it is stored.
    #[must_use]
    pub fn stored_size_of(&self, size: u64) -> u64 {
        if self.properties.envelope.is_some() { sealed_size(size) } else { size }
    }

    /// The number of bytes that are stored, and that a backup has.
    #[must_use]
    pub fn stored_size(&self) -> u64 {
        let of_run = |run: &Run| self.stored_size_of(run.size).saturating_mul(run.count.into());
        self.runs
            .iter()
            .map(of_run)
            .reduce(u64::saturating_add)
            .unwrap_or(self.stored_size_of(self.size))
    }

    /// Its pieces, with the bytes of the object that each has.
    pub fn pieces(&self) -> impl Iterator<Item = (PieceId, Range<u64>)> + '_ {
        let parts = self
            .runs
            .iter()
            .flat_map(|run| (0..run.count).map(move |at| (run.first.saturating_add(at), run.size)));
        parts.scan(0, |offset: &mut u64, (part, size)| {
            let start = std::mem::replace(offset, offset.saturating_add(size));
            Some((PieceId { blob: self.blob, part }, start..*offset))
        })
    }
}

/// An open multipart upload.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Upload {
    /// When it began, in milliseconds since 1970.
    pub created_ms: u64,
    /// The checksum that the object gets. It is computed for every part.
    pub checksum: Option<(Algorithm, ChecksumType)>,
    /// The object's headers.
    pub headers: Headers,
    /// The object's properties.
    pub properties: Properties,
    /// The most by which its parts may exceed the quota: [`State::replaced_bytes`](crate::State::replaced_bytes) at its start.
    /// 0 before cluster version 6.
    pub credit_bytes: u64,
}

/// The chunks of a put or of a part.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Piece {
    /// The attempt that wrote them.
    pub stamp: Stamp,
    /// The row of the slot table that names their holders.
    pub slot: u16,
    /// The size of each but the last one, in bytes; never 0.
    pub chunk_bytes: u32,
    /// When it was written, in milliseconds since 1970.
    pub written_ms: u64,
    /// Its size and hashes.
    pub digests: Digests,
}

impl Piece {
    /// Its ETag as a part.
    #[must_use]
    pub fn etag(&self) -> Etag {
        Etag { md5: self.digests.md5, parts: 0 }
    }

    /// The chunk at a position and its size; `None` behind the last one.
    #[must_use]
    pub fn chunk(&self, piece: PieceId, index: u32) -> Option<(ChunkId, u32)> {
        let rest = self
            .digests
            .stored_size()
            .checked_sub(u64::from(index) * u64::from(self.chunk_bytes))?;
        let length = u32::try_from(rest).unwrap_or(u32::MAX).min(self.chunk_bytes);
        (length > 0).then_some((ChunkId { piece, stamp: self.stamp, index }, length))
    }
}
