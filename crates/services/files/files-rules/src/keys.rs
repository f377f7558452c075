//! The keys of the group of files. `docs/format/files.md` lists them.

use crate::{Blob, Document, Name, Object, PieceId, Version, WriterId, md5};
use bytes::Bytes;
use synod_mvcc::{KeyRange, RangeEnd};

pub(crate) const BUCKETS: &[u8] = b"b";
pub(crate) const DELETED: &[u8] = b"d";
pub(crate) const HOLDS: &[u8] = b"h";
pub(crate) const INLINE: &[u8] = b"i";
pub(crate) const MASTER_KEY: &[u8] = b"k";
pub(crate) const LIFECYCLES: &[u8] = b"l";
pub(crate) const RECEIPTS: &[u8] = b"m";
pub(crate) const SHARES: &[u8] = b"n";
pub(crate) const OBJECTS: &[u8] = b"o";
pub(crate) const PIECES: &[u8] = b"p";
pub(crate) const RESTORES: &[u8] = b"r";
pub(crate) const DEFINITIONS: &[u8] = b"t";
pub(crate) const UPLOADS: &[u8] = b"u";
pub(crate) const VERSIONS: &[u8] = b"v";
pub(crate) const WRITERS: &[u8] = b"w";
pub(crate) const SHARERS: &[u8] = b"x";
pub(crate) const INDEXED_SHARERS: &[u8] = b"y";

/// The kinds whose values are objects or delete markers.
pub(crate) const ALL_VERSIONS: &[&[u8]] = &[OBJECTS, VERSIONS];

pub(crate) fn bucket(name: &str) -> Bytes {
    [BUCKETS, name.as_bytes()].concat().into()
}

pub(crate) fn document(kind: Document, bucket: &str) -> Bytes {
    let kind = match kind {
        Document::Policy => b"a",
        Document::Cors => b"c",
        Document::Location => b"e",
        Document::Tags => b"g",
        Document::Lifecycle => LIFECYCLES,
    };
    [kind, bucket.as_bytes()].concat().into()
}

/// With an empty name, the key of the revision that the others were counted at.
pub(crate) fn usage(bucket: &str) -> Bytes {
    [b"s", bucket.as_bytes()].concat().into()
}

/// What the keys of a bucket's objects or uploads begin with, followed by the beginning of a key.
pub(crate) fn within(kind: &[u8], bucket: &str, prefix: &str) -> Bytes {
    [kind, bucket.as_bytes(), &[0], prefix.as_bytes()].concat().into()
}

pub(crate) fn object(name: &Name) -> Bytes {
    within(OBJECTS, name.bucket(), name.key())
}

/// The key of a delete marker that is the head of a name. The keys of its old versions begin with it.
pub(crate) fn versions(name: &Name) -> Bytes {
    next(&within(VERSIONS, name.bucket(), name.key()))
}

/// The order is inverted, so that the newest version comes first.
pub(crate) fn old_version(name: &Name, order: u64) -> Bytes {
    [&versions(name)[..], &(!order).to_be_bytes()].concat().into()
}

pub(crate) fn version(name: &Name, version: Version) -> Bytes {
    match version {
        Version { replaced_ms: Some(_), order, .. } => old_version(name, order),
        Version { is_marker: true, .. } => versions(name),
        Version { .. } => object(name),
    }
}

pub(crate) fn upload(name: &Name, blob: Blob) -> Bytes {
    [&within(UPLOADS, name.bucket(), name.key())[..], &[0], &blob.0].concat().into()
}

pub(crate) fn inline(blob: Blob) -> Bytes {
    [INLINE, &blob.0].concat().into()
}

pub(crate) fn piece(id: PieceId) -> Bytes {
    [PIECES, &id.blob.0, &id.part.to_be_bytes()].concat().into()
}

pub(crate) fn pieces_of(blob: Blob) -> KeyRange {
    prefixed(&[PIECES, &blob.0].concat())
}

pub(crate) fn deleted(since_ms: u64, blob: Blob) -> Bytes {
    [DELETED, &since_ms.to_be_bytes(), &blob.0].concat().into()
}

/// Like [`deleted`], for one of several owners that may give up the blob at the same time.
pub(crate) fn deleted_share(since_ms: u64, owner: [u8; 16], blob: Blob) -> Bytes {
    [DELETED, &since_ms.to_be_bytes(), &owner, &blob.0].concat().into()
}

pub(crate) fn share(blob: Blob, owner: [u8; 16]) -> Bytes {
    [SHARES, &blob.0, &owner].concat().into()
}

pub(crate) fn shares_of(blob: Blob) -> KeyRange {
    prefixed(&[SHARES, &blob.0].concat())
}

/// What the keys of a blob's sharers in one bucket begin with.
pub(crate) fn sharers(bucket: &str, blob: Blob) -> Bytes {
    [&within(SHARERS, bucket, "")[..], &blob.0].concat().into()
}

/// The size is inverted, so that the largest version comes first.
pub(crate) fn sharer(name: &Name, object: &Object) -> Bytes {
    let id = md5(&old_version(name, object.version.order));
    [&sharers(name.bucket(), object.blob)[..], &(!object.size).to_be_bytes(), &id[..8]]
        .concat()
        .into()
}

/// The [`sharers`] and the size in the key of a sharer; `None` for other keys.
pub(crate) fn sharer_in(key: &[u8]) -> Option<(&[u8], u64)> {
    if !key.starts_with(SHARERS) {
        return None;
    }
    let (rest, _id) = key.split_last_chunk::<8>()?;
    let (sharers, size) = rest.split_last_chunk()?;
    Some((sharers, !u64::from_be_bytes(*size)))
}

pub(crate) fn receipt(until_ms: u64, request: [u8; 16]) -> Bytes {
    [RECEIPTS, &until_ms.to_be_bytes(), &request].concat().into()
}

/// The time in the key of a receipt.
pub(crate) fn end_of_receipt(key: &[u8]) -> u64 {
    u64::from_be_bytes(
        *key[RECEIPTS.len()..].first_chunk().expect("the key of a receipt has a time"),
    )
}

pub(crate) fn restore(backup: u64) -> Bytes {
    [RESTORES, &backup.to_be_bytes()].concat().into()
}

pub(crate) fn definition(name: &str) -> Bytes {
    [DEFINITIONS, name.as_bytes()].concat().into()
}

pub(crate) fn writer(kind: &[u8], id: WriterId) -> Bytes {
    [kind, &id.0.to_be_bytes()].concat().into()
}

/// All keys that begin with `prefix`, which begins with a kind.
pub(crate) fn prefixed(prefix: &[u8]) -> KeyRange {
    KeyRange { start: Bytes::copy_from_slice(prefix), end: RangeEnd::Before(behind(prefix)) }
}

/// The first key behind all that begin with `prefix`, which begins with a kind.
pub(crate) fn behind(prefix: &[u8]) -> Bytes {
    let last = prefix.iter().rposition(|it| *it < u8::MAX).expect("a kind is a letter");
    [&prefix[..last], &[prefix[last] + 1]].concat().into()
}

/// The key that follows `key` directly.
pub(crate) fn next(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// The name in the key of a version or upload.
pub(crate) fn name_in(key: &[u8]) -> Option<Name> {
    let mut texts = key.get(1..)?.split(|it| *it == 0).map(str::from_utf8);
    Name::new(texts.next()?.ok()?, texts.next()?.ok()?).ok()
}

/// The blob at the end of the key of an upload, of inline bytes, or of a deleted blob.
pub(crate) fn blob_in(key: &[u8]) -> Option<Blob> {
    key.last_chunk().copied().map(Blob)
}

/// The range of the keys of all pieces, for those who follow their changes.
#[must_use]
pub fn all_pieces() -> KeyRange {
    prefixed(PIECES)
}

/// The piece that has this key.
#[must_use]
pub fn piece_in(key: &[u8]) -> Option<PieceId> {
    let (blob, part) = key.strip_prefix(PIECES)?.split_first_chunk()?;
    Some(PieceId { blob: Blob(*blob), part: u16::from_be_bytes(part.try_into().ok()?) })
}
