//! Reads the records of one state of the group of files.

use crate::codec::decode_bucket;
use crate::limits::{PAGE_BYTES_MAX, PAGE_RESULTS_MAX};
use crate::{
    Blob, Bucket, Document, Error, Name, Object, Piece, PieceId, Refusal, Upload, WriterId, keys,
    piece_in,
};
use bytes::Bytes;
use std::fmt::Display;
use synod_codec::DecodeError;
use synod_mvcc::{KeyRange, KeyValue, Range, RangeReply, Reader, Revision};

/// One state of the group of files. It may be older than the cluster's, unless a read was confirmed before it was taken. It
/// ignores intents: see [`State::open_commits`].
#[derive(Clone, Debug)]
pub struct State(pub Reader);

impl State {
    /// The newest revision.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.0.revision()
    }

    /// A bucket.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`].
    pub fn bucket(&self, name: &str) -> Result<Bucket, Error> {
        Ok(self.stored_bucket(name)?.bucket)
    }

    /// The revision at which a setting of a bucket last changed; `None` if it does not exist.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn settings_revision(&self, bucket: &str) -> Result<Option<Revision>, Error> {
        Ok(self.find_bucket(bucket)?.map(|stored| stored.revision))
    }

    /// All buckets, by name.
    ///
    /// # Errors
    /// The state cannot be read, as for every call.
    pub fn buckets(&self) -> Result<Vec<Bucket>, Error> {
        self.scan(keys::prefixed(keys::BUCKETS)).map(|found| bucket_of(&found?)).collect()
    }

    /// Whether any bucket exists.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn has_buckets(&self) -> Result<bool, Error> {
        Ok(self.first(keys::prefixed(keys::BUCKETS))?.is_some())
    }

    /// A large setting of a bucket.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`].
    pub fn document(&self, bucket: &str, kind: Document) -> Result<Option<Bytes>, Error> {
        self.stored_bucket(bucket)?;
        Ok(self.find(keys::document(kind, bucket))?.map(|found| found.value))
    }

    /// An object, if it exists.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`].
    pub fn object(&self, name: &Name) -> Result<Option<Object>, Error> {
        match self.object_at(keys::object(name))? {
            None => self.stored_bucket(name.bucket()).map(|_| None),
            found => Ok(found),
        }
    }

    pub(crate) fn object_at(&self, key: Bytes) -> Result<Option<Object>, Error> {
        self.find(key)?.map(|found| decoded(&found, Object::decode)).transpose()
    }

    /// All objects of all buckets, by name.
    pub fn objects(&self) -> impl Iterator<Item = Result<(Name, Object), Error>> + use<> {
        self.all_of(keys::OBJECTS)
    }

    /// All objects, and then all old versions and delete markers.
    pub fn versions(&self) -> impl Iterator<Item = Result<(Name, Object), Error>> + use<> {
        self.objects().chain(self.all_of(keys::VERSIONS))
    }

    fn all_of(&self, kind: &[u8]) -> impl Iterator<Item = Result<(Name, Object), Error>> + use<> {
        self.scan(keys::prefixed(kind)).map(|found| {
            let found = found?;
            Ok((name_of(&found)?, decoded(&found, Object::decode)?))
        })
    }

    /// The stored bytes of an object of this state that has no pieces; `None` for others.
    ///
    /// # Errors
    /// They are missing, or differ from the object's checksum.
    pub fn inline_bytes(&self, object: &Object) -> Result<Option<Bytes>, Error> {
        self.inline_bytes_at(object, None)
    }

    /// [`State::inline_bytes`] of an object at a revision, by default the newest one.
    pub(crate) fn inline_bytes_at(
        &self,
        object: &Object,
        revision: Option<Revision>,
    ) -> Result<Option<Bytes>, Error> {
        if !object.runs.is_empty() {
            return Ok(None);
        }
        let found = self.find_at(keys::inline(object.blob), revision)?;
        let bytes = found.map(|found| found.value).unwrap_or_default();
        let crc64 = crate::Checksum::of(crate::Algorithm::Crc64Nvme, &bytes).crc();
        if (bytes.len() as u64, crc64) != (object.stored_size(), object.stored_crc64) {
            return Err(Error::Unreadable(format!(
                "the bytes of blob {} are damaged",
                object.blob
            )));
        }
        Ok(Some(bytes))
    }

    /// An open upload.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`] or [`Refusal::NoSuchUpload`].
    pub fn upload(&self, name: &Name, blob: Blob) -> Result<Upload, Error> {
        self.stored_bucket(name.bucket())?;
        decoded(&self.find(keys::upload(name, blob))?.ok_or(Refusal::NoSuchUpload)?, Upload::decode)
    }

    /// A piece, if it exists.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn piece(&self, id: PieceId) -> Result<Option<Piece>, Error> {
        self.find(keys::piece(id))?.map(|found| decoded(&found, Piece::decode)).transpose()
    }

    /// The pieces from one id through another.
    pub fn pieces(
        &self,
        first: PieceId,
        last: PieceId,
    ) -> impl Iterator<Item = Result<(PieceId, Piece), Error>> + use<> {
        self.scan((keys::piece(first)..keys::next(&keys::piece(last))).into()).map(|found| {
            let found = found?;
            let id = piece_in(&found.key).ok_or_else(|| damaged(&found, &"no piece"))?;
            Ok((id, decoded(&found, Piece::decode)?))
        })
    }

    /// The parts of a blob, from a number on.
    pub fn parts(
        &self,
        blob: Blob,
        first: u16,
    ) -> impl Iterator<Item = Result<(u16, Piece), Error>> + use<> {
        let pieces = self.pieces(PieceId { blob, part: first }, PieceId { blob, part: u16::MAX });
        pieces.map(|found| found.map(|(id, piece)| (id.part, piece)))
    }

    /// Whether a writer may still commit pieces.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn has_writer(&self, id: WriterId) -> Result<bool, Error> {
        Ok(self.find(keys::writer(keys::WRITERS, id))?.is_some())
    }

    /// The number of buckets, objects and open uploads.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn counts(&self) -> Result<Counts, Error> {
        Ok(Counts {
            buckets: self.count(keys::BUCKETS)?,
            objects: self.count(keys::OBJECTS)?,
            versions: self.count(keys::VERSIONS)?,
            uploads: self.count(keys::UPLOADS)?,
            deleted: self.count(keys::DELETED)?,
            holds: self.count(keys::HOLDS)?,
        })
    }

    pub(crate) fn count(&self, kind: &[u8]) -> Result<u64, Error> {
        Ok(self
            .0
            .range_stale(&Range { count_only: true, ..Range::of(keys::prefixed(kind)) })?
            .count)
    }

    pub(crate) fn stored_bucket(&self, name: &str) -> Result<StoredBucket, Error> {
        Ok(self.find_bucket(name)?.ok_or(Refusal::NoSuchBucket)?)
    }

    pub(crate) fn find_bucket(&self, name: &str) -> Result<Option<StoredBucket>, Error> {
        let stored = |found: KeyValue| {
            Ok(StoredBucket { bucket: bucket_of(&found)?, revision: found.mod_revision })
        };
        // Every request reads it, and so does every entry when it is applied.
        self.0.get_and_cache(keys::bucket(name))?.map(stored).transpose()
    }

    pub(crate) fn first(&self, range: KeyRange) -> Result<Option<KeyValue>, Error> {
        Ok(self.page(range, 1)?.keys.pop())
    }

    pub(crate) fn find(&self, key: Bytes) -> Result<Option<KeyValue>, Error> {
        self.find_at(key, None)
    }

    /// A key at a revision, by default the newest one.
    pub(crate) fn find_at(
        &self,
        key: Bytes,
        revision: Option<Revision>,
    ) -> Result<Option<KeyValue>, Error> {
        Ok(self.0.range_stale(&Range { revision, ..Range::of(KeyRange::single(key)) })?.keys.pop())
    }

    /// The first keys of a range, at most `limit`.
    pub(crate) fn page(&self, range: KeyRange, limit: usize) -> Result<RangeReply, Error> {
        let (limit, revision) = (limit as u64, Some(self.revision()));
        Ok(self.0.page(&Range { limit, revision, ..Range::of(range) }, PAGE_BYTES_MAX)?)
    }

    /// The keys of a range, read in pages as they are needed.
    pub(crate) fn scan(&self, range: KeyRange) -> Scan {
        Scan { state: self.clone(), rest: Some(range), page: Vec::new().into_iter(), limit: 1 }
    }

    /// The records of several kinds for a bucket's keys with a prefix, from `start` on. It orders and compares keys without
    /// their kind.
    pub(crate) fn merged(
        &self,
        kinds: &[&[u8]],
        bucket: &str,
        prefix: &str,
        start: &[u8],
    ) -> impl Iterator<Item = Result<KeyValue, Error>> + use<> {
        let of_kind = |kind: &&[u8]| {
            let all = keys::prefixed(&keys::within(kind, bucket, prefix));
            let start = Bytes::from([kind, start].concat()).max(all.start);
            self.scan(KeyRange { start, end: all.end }).peekable()
        };
        let mut scans: Vec<_> = kinds.iter().map(of_kind).collect();
        std::iter::from_fn(move || {
            // An error comes first.
            let firsts = scans.iter_mut().enumerate().filter_map(|(at, scan)| {
                Some((scan.peek()?.as_ref().ok().map(|it| &it.key[1..]), at))
            });
            let (_, at) = firsts.min()?;
            scans[at].next()
        })
    }
}

/// A bucket, and the revision of its settings.
#[derive(Debug)]
pub(crate) struct StoredBucket {
    pub(crate) bucket: Bucket,
    pub(crate) revision: Revision,
}

/// How many records of each kind a state has.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counts {
    /// Buckets.
    pub buckets: u64,
    /// Objects.
    pub objects: u64,
    /// Old versions and delete markers.
    pub versions: u64,
    /// Open multipart uploads.
    pub uploads: u64,
    /// Deleted objects and aborted uploads whose chunks are not freed yet.
    pub deleted: u64,
    /// Running backups.
    pub holds: u64,
}

/// See [`State::scan`]. Pages grow, so that one that is dropped early has read little in vain.
pub(crate) struct Scan {
    state: State,
    rest: Option<KeyRange>,
    page: std::vec::IntoIter<KeyValue>,
    limit: usize,
}

impl Iterator for Scan {
    type Item = Result<KeyValue, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.page.len() == 0 {
            let range = self.rest.take()?;
            let page = match self.state.page(range.clone(), self.limit) {
                Ok(page) => page,
                Err(error) => return Some(Err(error)),
            };
            let last = page.keys.last().filter(|_| page.more);
            self.rest = last.map(|last| KeyRange { start: keys::next(&last.key), ..range });
            self.limit = (self.limit * 8).min(PAGE_RESULTS_MAX / 2);
            self.page = page.keys.into_iter();
        }
        self.page.next().map(Ok)
    }
}

pub(crate) fn bucket_of(found: &KeyValue) -> Result<Bucket, Error> {
    let name = str::from_utf8(&found.key[1..]).map_err(|error| damaged(found, &error))?;
    let (created_ms, settings) = decoded(found, decode_bucket)?;
    Ok(Bucket { name: name.to_owned(), created_ms, settings })
}

pub(crate) fn name_of(found: &KeyValue) -> Result<Name, Error> {
    keys::name_in(&found.key).ok_or_else(|| damaged(found, &"no name"))
}

pub(crate) fn blob_of(found: &KeyValue) -> Result<Blob, Error> {
    keys::blob_in(&found.key).ok_or_else(|| damaged(found, &"no blob"))
}

pub(crate) fn decoded<T>(
    found: &KeyValue,
    decode: fn(Bytes) -> Result<T, DecodeError>,
) -> Result<T, Error> {
    decode(found.value.clone()).map_err(|error| damaged(found, &error))
}

pub(crate) fn damaged(found: &KeyValue, why: &dyn Display) -> Error {
    Error::Unreadable(format!("the record {} is damaged: {why}", found.key.escape_ascii()))
}
