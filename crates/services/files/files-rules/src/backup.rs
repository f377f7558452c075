//! The records of a backup. `docs/format/backup.md` has their bytes.

use crate::codec::{
    decode_definition, encode_definition, extension, read_settings, write_settings,
};
use crate::definitions::definition_of;
use crate::limits::{CORS_BYTES_MAX, PAGE_BYTES_MAX, PAGE_RESULTS_MAX, PART_BYTES_MIN};
use crate::state::{bucket_of, decoded, name_of};
use crate::{
    Bucket, Definition, Document, Error, Name, Object, Settings, State, check_bucket_name, keys,
};
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_codec::{DecodeError, Reader, Writer};
use synod_mvcc::KeyRange;

/// The large settings that a bucket has.
pub type Documents = BTreeMap<Document, Bytes>;

/// What a backup saves, beside the bytes of objects. Keys order buckets first, then objects, definitions and old versions.
#[derive(Clone, PartialEq, Eq, Debug)]
#[expect(clippy::large_enum_variant, reason = "the large variant is the usual one")]
pub enum Saved {
    /// A bucket.
    Bucket(Bucket, Documents),
    /// An object, an old version or a delete marker.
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
            Self::Object(name, object) => keys::version(name, object.version),
            Self::Definition(definition) => keys::definition(&definition.name),
        }
    }

    /// Its value.
    #[must_use]
    pub fn value(&self) -> Bytes {
        match self {
            Self::Bucket(bucket, documents) => {
                let [cors, others @ .., location] =
                    Document::ALL.map(|it| documents.get(&it).map_or(&[][..], |it| it));
                let mut out = Writer::new();
                out.varint(bucket.created_ms).bytes(cors);
                if self.needs_version_4() {
                    write_settings(&mut out, bucket.settings);
                    others.into_iter().fold(&mut out, Writer::bytes);
                }
                if !location.is_empty() {
                    out.bytes(location);
                }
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
            let (settings, mut texts) = (extension(&mut fields, read_settings)?, vec![cors]);
            while fields.remaining() > 0 && texts.len() < Document::ALL.len() {
                texts.push(fields.bytes()?);
            }
            let documents =
                Document::ALL.into_iter().zip(texts).filter(|(_, text)| !text.is_empty());
            return Ok(Self::Bucket(Bucket { name, created_ms, settings }, documents.collect()));
        }
        let (name, object) = (keys::name_in(key), Object::decode(value)?);
        let size = object.pieces().last().map_or(object.size, |(_, bytes)| bytes.end);
        let name =
            name.filter(|name| keys::version(name, object.version) == key && size == object.size);
        Ok(Self::Object(name.ok_or(invalid)?, object))
    }

    /// Whether it is a definition, or a bucket with a setting, that members before cluster version 6 cannot read.
    #[must_use]
    pub fn has_settings_of_version_6(&self) -> bool {
        let (bucket, documents) = match self {
            Self::Bucket(bucket, documents) => (bucket, documents),
            Self::Definition(definition) => {
                return definition.dialect == crate::DefinitionDialect::Postgres;
            }
            Self::Object(..) => return false,
        };
        let is_new = |(kind, text): (&Document, &Bytes)| match kind {
            Document::Policy => crate::Policy::read(text.clone(), &bucket.name).needs_version_6(),
            Document::Lifecycle => crate::Lifecycle::decode(text)
                .is_ok_and(|rules| rules.0.iter().any(|rule| rule.has_needless_and)),
            Document::Location => true,
            Document::Cors | Document::Tags => false,
        };
        bucket.settings.has_bucket_key
            || bucket.settings.names_mfa_delete
            || documents.iter().any(is_new)
    }

    /// Whether a release without cluster version 4 would restore it in part, or not at all.
    #[must_use]
    pub fn needs_version_4(&self) -> bool {
        match self {
            Self::Bucket(bucket, documents) => {
                bucket.settings != Settings::default()
                    || documents.keys().any(|it| *it != Document::Cors)
            }
            // Those releases upload the pieces as parts, and an append leaves small ones.
            Self::Object(_, object) => {
                let is_small = |(_, bytes): (_, std::ops::Range<u64>)| {
                    bytes.end < object.size && bytes.end - bytes.start < PART_BYTES_MIN
                };
                object.is_extended() || object.pieces().any(is_small)
            }
            Self::Definition(_) => false,
        }
    }

    /// The id of the master key without which its bytes cannot be read.
    #[must_use]
    pub fn master_key_id(&self) -> Option<u64> {
        let Self::Object(_, object) = self else { return None };
        object.properties.envelope?.master_key_id()
    }

    /// Whether a key is that of this bucket, or of one of its versions with this prefix.
    #[must_use]
    pub fn is_within(key: &[u8], bucket: &str, prefix: &str) -> bool {
        let is_of_kind = |kind: &&[u8]| key.starts_with(&keys::within(kind, bucket, prefix));
        keys::bucket(bucket) == key || keys::ALL_VERSIONS.iter().any(is_of_kind)
    }

    /// The name in the key of an object.
    #[must_use]
    pub fn name_in(key: &[u8]) -> Option<Name> {
        keys::name_in(key)
    }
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
            self.documents(&bucket.name).map(|documents| Saved::Bucket(bucket, documents))
        });
        let [objects, versions] = [keys::OBJECTS, keys::VERSIONS].map(|kind| {
            rest(kind).map(|found| {
                let found = found?;
                Ok(Saved::Object(name_of(&found)?, decoded(&found, Object::decode)?))
            })
        });
        let definitions =
            rest(keys::DEFINITIONS).map(|found| definition_of(&found?).map(Saved::Definition));
        let (mut page, mut bytes) = (Vec::new(), 0);
        for saved in
            buckets.chain(objects).chain(definitions).chain(versions).take(PAGE_RESULTS_MAX)
        {
            let saved = saved?;
            bytes += saved.key().len() + saved.value().len();
            page.push(saved);
            if bytes >= PAGE_BYTES_MAX {
                break;
            }
        }
        Ok(page)
    }

    pub(crate) fn documents(&self, bucket: &str) -> Result<Documents, Error> {
        let find = |kind| Ok(self.find(keys::document(kind, bucket))?.map(|it| (kind, it.value)));
        Document::ALL.into_iter().map(find).filter_map(Result::transpose).collect()
    }

    /// Whether there is a bucket or a definition, and so anything to save.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn has_saved_records(&self) -> Result<bool, Error> {
        Ok(self.count(keys::BUCKETS)? + self.count(keys::DEFINITIONS)? > 0)
    }
}
