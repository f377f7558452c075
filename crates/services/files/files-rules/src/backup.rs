//! The records of a backup, and the decisions of a restore. `docs/format/backup.md` has their bytes.

use crate::codec::{decode_definition, encode_bucket, encode_definition};
use crate::definitions::definition_of;
use crate::limits::{CORS_BYTES_MAX, PAGE_BYTES_MAX, PAGE_RESULTS_MAX};
use crate::state::{bucket_of, decoded, name_of};
use crate::{
    Bucket, Decision, Definition, Entry, Error, Name, Now, Object, State, check_bucket_name, keys,
};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};
use synod_mvcc::{KeyRange, Revision};

/// What a backup saves, beside the bytes of objects. Keys order buckets first, then objects, then definitions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Saved {
    /// A bucket with its CORS configuration.
    Bucket(Bucket, Option<Bytes>),
    /// An object.
    Object(Name, Object),
    /// A table or view.
    Definition(Definition),
}

impl Saved {
    /// Its key.
    #[must_use]
    pub fn key(&self) -> Bytes {
        match self {
            Self::Bucket(bucket, _) => keys::bucket(&bucket.name),
            Self::Object(name, _) => keys::object(name),
            Self::Definition(definition) => keys::definition(&definition.name),
        }
    }

    /// Its value.
    #[must_use]
    pub fn value(&self) -> Bytes {
        match self {
            Self::Bucket(bucket, cors) => {
                let mut out = Writer::new();
                out.varint(bucket.created_ms).bytes(cors.as_deref().unwrap_or_default());
                out.into_bytes()
            }
            Self::Object(_, object) => object.encode(),
            Self::Definition(definition) => encode_definition(definition),
        }
    }

    /// # Errors
    /// The key and the value are those of no bucket, object or definition.
    pub fn decode(key: &[u8], value: Bytes) -> Result<Self, DecodeError> {
        let invalid = DecodeError::Invalid("the record of a bucket, object or definition");
        if let Some(name) = key.strip_prefix(keys::DEFINITIONS) {
            let name = str::from_utf8(name).unwrap_or_default().to_owned();
            let definition = Definition { name, ..decode_definition(value)? };
            return definition.fits().then_some(Self::Definition(definition)).ok_or(invalid);
        }
        if let Some(name) = key.strip_prefix(keys::BUCKETS) {
            let name = str::from_utf8(name).ok().filter(|name| check_bucket_name(name).is_ok());
            let mut fields = Reader::new(value);
            let (created_ms, cors) = (fields.varint()?, fields.bytes()?);
            let name = name.filter(|_| cors.len() <= CORS_BYTES_MAX).ok_or(invalid)?.to_owned();
            return Ok(Self::Bucket(
                Bucket { name, created_ms },
                (!cors.is_empty()).then_some(cors),
            ));
        }
        let (name, object) = (keys::name_in(key), Object::decode(value)?);
        let size = object.pieces().last().map_or(object.size, |(_, bytes)| bytes.end);
        let name = name.filter(|name| keys::object(name) == key && size == object.size);
        Ok(Self::Object(name.ok_or(invalid)?, object))
    }

    /// Whether a key is that of this bucket, or of one of its objects with this prefix.
    #[must_use]
    pub fn is_within(key: &[u8], bucket: &str, prefix: &str) -> bool {
        keys::bucket(bucket) == key || key.starts_with(&keys::within(keys::OBJECTS, bucket, prefix))
    }

    /// The name in the key of an object.
    #[must_use]
    pub fn name_in(key: &[u8]) -> Option<Name> {
        keys::name_in(key)
    }
}

/// How far the restore of one backup has come.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Progress {
    /// The revision at which it first began.
    pub begun: Revision,
    /// The key up to which it has dealt with all records; empty at first.
    pub position: Bytes,
}

impl State {
    /// The next records of a backup behind a key, which is empty at first; none at the end.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn saved_after(&self, key: &[u8]) -> Result<Vec<Saved>, Error> {
        let rest = |kind: &[u8]| {
            let all = keys::prefixed(kind);
            let start = keys::next(key).clamp(all.start, keys::behind(kind));
            self.scan(KeyRange { start, end: all.end })
        };
        let buckets = rest(keys::BUCKETS).map(|found| {
            let bucket = bucket_of(&found?)?;
            self.cors(&bucket.name).map(|cors| Saved::Bucket(bucket, cors))
        });
        let objects = rest(keys::OBJECTS).map(|found| {
            let found = found?;
            Ok(Saved::Object(name_of(&found)?, decoded(&found, Object::decode)?))
        });
        let definitions =
            rest(keys::DEFINITIONS).map(|found| definition_of(&found?).map(Saved::Definition));
        let (mut page, mut bytes) = (Vec::new(), 0);
        for saved in buckets.chain(objects).chain(definitions).take(PAGE_RESULTS_MAX) {
            let saved = saved?;
            bytes += saved.key().len() + saved.value().len();
            page.push(saved);
            if bytes >= PAGE_BYTES_MAX {
                break;
            }
        }
        Ok(page)
    }

    /// Whether there is a bucket or a definition, and so anything to save.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn has_saved_records(&self) -> Result<bool, Error> {
        Ok(self.count(keys::BUCKETS)? + self.count(keys::DEFINITIONS)? > 0)
    }

    /// How far the restore of a backup has come; `None` if it has not begun.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn progress(&self, backup: u64) -> Result<Option<Progress>, Error> {
        let found = self.find(keys::restore(backup))?;
        Ok(found.map(|it| Progress { begun: it.create_revision, position: it.value }))
    }

    /// Records that the restore of a backup has reached a position, unless it is further.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn advance_restore(&self, backup: u64, position: &Bytes) -> Result<Decision<()>, Error> {
        if self.progress(backup)?.is_some_and(|progress| progress.position >= *position) {
            return Ok(Decision::Done(()));
        }
        Ok(Decision::Propose(Entry::putting(self, keys::restore(backup), position.clone()), ()))
    }

    /// Whether a saved record was written or deleted after a revision, as far as the history goes back.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn has_changed(&self, saved: &Saved, since: Revision) -> Result<bool, Error> {
        let since = since.max(self.0.compact_revision());
        Ok(self.0.first_change_after(&saved.key(), since)?.is_some())
    }

    /// Creates a bucket as it was. One that exists only gets the CORS configuration, and only if it has none.
    ///
    /// # Errors
    /// As [`State::create_bucket`].
    pub fn restore_bucket(
        &self,
        Bucket { name, created_ms }: &Bucket,
        cors: Option<&Bytes>,
        now: Now,
    ) -> Result<Decision<()>, Error> {
        if let Decision::Done(()) = self.create_bucket(name, now)? {
            return self.set_cors(name, self.cors(name)?.as_ref().or(cors));
        }
        let record = encode_bucket(*created_ms, now.write_id);
        let entry = Entry::putting(self, keys::bucket(name), record);
        let with_cors = |entry: Entry, cors: &Bytes| entry.put(keys::cors(name), cors.clone());
        Ok(Decision::Propose(cors.into_iter().fold(entry, with_cors), ()))
    }
}
