//! The bytes of the records, as in `docs/format/files.md`. Readers ignore what follows the fields that they know.
//!
//! The fields of cluster version 4 come last, and are left out if they have their defaults.

use crate::usage::Sums;
use crate::{
    Algorithm, Blob, Checksum, ChecksumType, DefaultRetention, Definition, DefinitionDialect,
    DefinitionKind, Digests, Envelope, Etag, Headers, Mode, Object, Piece, Properties,
    PublicAccessBlock, Retention, Run, Settings, Stamp, Upload, Usage, Version, Versioning,
    WriterId,
};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};

/// The format version of every record.
const VERSION: u8 = 1;

/// Set in the versioning of a bucket with [`Settings::names_mfa_delete`], from cluster version 6 on.
const MFA_DELETE_BIT: u8 = 0x80;

/// The default encryption of a bucket with [`Settings::has_bucket_key`], from cluster version 6 on.
const BUCKET_KEY_TAG: u8 = 2;

/// The first byte of an [`Arrival`], which precedes the version.
const ARRIVAL_TAG: u8 = 2;

/// What an object's record may begin with, from cluster version 5 on. It has a fixed size, so that the rename of a directory can
/// [stamp](synod_mvcc::Move::stamp) it on records without reading them.
pub(crate) struct Arrival {
    pub(crate) time_ms: u64,
    /// Whether the ACL in the record is void.
    pub(crate) is_private: bool,
}

impl Arrival {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(ARRIVAL_TAG).u64(self.time_ms).bool(self.is_private);
        out.into_bytes()
    }

    /// Removes it from the start of a record that has one.
    fn take(record: &mut Bytes) -> Result<Option<Self>, DecodeError> {
        if record.first() != Some(&ARRIVAL_TAG) {
            return Ok(None);
        }
        let mut fields = Reader::new(record.slice(1..));
        let arrival = Self { time_ms: fields.u64()?, is_private: fields.bool()? };
        *record = fields.take(fields.remaining())?;
        Ok(Some(arrival))
    }
}

impl Object {
    /// The record.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = begin();
        out.raw(&self.blob.0).u64(self.write_id).varint(self.size).varint(self.modified_ms);
        out.raw(&self.etag.md5).u16(self.etag.parts).u64(self.crc64).bool(self.checksum.is_some());
        if let Some((checksum, kind)) = &self.checksum {
            write_checksum(&mut out, checksum).u8(*kind as u8);
        }
        write_headers(&mut out, &self.headers).varint(self.runs.len() as u64);
        for run in &self.runs {
            out.u16(run.first).u16(run.count).varint(run.size);
        }
        if self.is_extended() {
            let Version { order, has_id, is_marker, replaced_ms } = self.version;
            write_number(out.u64(order).bool(has_id).bool(is_marker), replaced_ms);
            write_properties(&mut out, &self.properties);
            if self.properties.envelope.is_some() {
                out.u64(self.stored_crc64);
            }
        }
        let Some(time_ms) = self.arrived_ms else { return out.into_bytes() };
        [Arrival { time_ms, is_private: false }.encode(), out.into_bytes()].concat().into()
    }

    /// # Errors
    /// The bytes are no such record.
    pub fn decode(mut bytes: Bytes) -> Result<Self, DecodeError> {
        let arrival = Arrival::take(&mut bytes)?;
        let fields = &mut open(bytes)?;
        let mut object = Self {
            blob: Blob(array(fields)?),
            write_id: fields.u64()?,
            size: fields.varint()?,
            modified_ms: fields.varint()?,
            arrived_ms: arrival.as_ref().map(|arrival| arrival.time_ms),
            etag: Etag { md5: array(fields)?, parts: fields.u16()? },
            crc64: fields.u64()?,
            checksum: optional(fields, |it| Ok((read_checksum(it)?, read_type(it)?)))?,
            headers: read_headers(fields)?,
            runs: list(fields, |it| {
                Ok(Run { first: it.u16()?, count: it.u16()?, size: it.varint()? })
            })?,
            version: extension(fields, |it| {
                let (order, has_id, is_marker) = (it.u64()?, it.bool()?, it.bool()?);
                Ok(Version { order, has_id, is_marker, replaced_ms: optional(it, Reader::varint)? })
            })?,
            properties: extension(fields, read_properties)?,
            stored_crc64: 0,
        };
        object.stored_crc64 =
            if object.properties.envelope.is_some() { fields.u64()? } else { object.crc64 };
        if arrival.is_some_and(|arrival| arrival.is_private) {
            object.properties.is_public = false;
        }
        Ok(object)
    }

    /// Whether the record has the fields of cluster version 4.
    pub(crate) fn is_extended(&self) -> bool {
        self.version != Version::default() || self.properties != Properties::default()
    }
}

impl Upload {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = begin();
        out.varint(self.created_ms).bool(self.checksum.is_some());
        if let Some((algorithm, kind)) = self.checksum {
            out.u8(algorithm as u8).u8(kind as u8);
        }
        write_headers(&mut out, &self.headers);
        if self.properties != Properties::default() || self.credit_bytes > 0 {
            write_properties(&mut out, &self.properties);
        }
        if self.credit_bytes > 0 {
            out.varint(self.credit_bytes);
        }
        out.into_bytes()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let fields = &mut open(bytes)?;
        Ok(Self {
            created_ms: fields.varint()?,
            checksum: optional(fields, |it| Ok((read_algorithm(it)?, read_type(it)?)))?,
            headers: read_headers(fields)?,
            properties: extension(fields, read_properties)?,
            credit_bytes: extension(fields, Reader::varint)?,
        })
    }
}

impl Piece {
    pub(crate) fn encode(&self) -> Bytes {
        let Digests { size, md5, checksums, sealed_crc64 } = &self.digests;
        let mut out = begin();
        out.u64(self.stamp.writer.0).u32(self.stamp.number).u16(self.slot).u32(self.chunk_bytes);
        out.varint(self.written_ms).varint(*size).raw(md5).varint(checksums.len() as u64);
        for checksum in checksums {
            write_checksum(&mut out, checksum);
        }
        if let Some(crc64) = sealed_crc64 {
            out.u64(*crc64);
        }
        out.into_bytes()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let fields = &mut open(bytes)?;
        let piece = Self {
            stamp: Stamp { writer: WriterId(fields.u64()?), number: fields.u32()? },
            slot: fields.u16()?,
            chunk_bytes: fields.u32()?,
            written_ms: fields.varint()?,
            digests: Digests {
                size: fields.varint()?,
                md5: array(fields)?,
                checksums: list(fields, read_checksum)?,
                sealed_crc64: extension(fields, |it| it.u64().map(Some))?,
            },
        };
        if piece.chunk_bytes == 0 {
            Err(DecodeError::Invalid("chunks without bytes"))
        } else {
            Ok(piece)
        }
    }
}

/// The record of a bucket.
pub(crate) fn encode_bucket(created_ms: u64, write_id: u64, settings: Settings) -> Bytes {
    let mut out = begin();
    out.varint(created_ms).u64(write_id);
    if settings != Settings::default() {
        write_settings(&mut out, settings);
    }
    out.into_bytes()
}

/// When a bucket was created, and its settings.
pub(crate) fn decode_bucket(bytes: Bytes) -> Result<(u64, Settings), DecodeError> {
    let fields = &mut open(bytes)?;
    let (created_ms, _write_id) = (fields.varint()?, fields.u64()?);
    Ok((created_ms, extension(fields, read_settings)?))
}

pub(crate) fn write_settings(out: &mut Writer, settings: Settings) {
    let mfa_delete = if settings.names_mfa_delete { MFA_DELETE_BIT } else { 0 };
    out.u8(settings.versioning as u8 | mfa_delete).bool(settings.block.is_some());
    if let Some(block) = settings.block {
        out.bool(block.refuses_acls)
            .bool(block.ignores_acls)
            .bool(block.refuses_policy)
            .bool(block.ignores_policy);
    }
    out.bool(settings.has_public_acl).bool(settings.has_policy).bool(settings.has_public_policy);
    out.bool(settings.has_lock).bool(settings.default_retention.is_some());
    if let Some(DefaultRetention { mode, count, is_in_years }) = settings.default_retention {
        out.u8(mode as u8).u32(count).bool(is_in_years);
    }
    let encryption =
        if settings.has_bucket_key { BUCKET_KEY_TAG } else { settings.encrypts.into() };
    write_number(out.u8(encryption), settings.quota_bytes);
}

pub(crate) fn read_settings(fields: &mut Reader) -> Result<Settings, DecodeError> {
    let tag = fields.u8()?;
    let versioning = [Versioning::Never, Versioning::Enabled, Versioning::Suspended]
        .into_iter()
        .find(|it| *it as u8 == tag & !MFA_DELETE_BIT);
    let settings = Settings {
        names_mfa_delete: tag & MFA_DELETE_BIT != 0,
        versioning: versioning.ok_or(DecodeError::UnknownTag("versioning", tag.into()))?,
        block: optional(fields, |it| {
            let (refuses_acls, ignores_acls) = (it.bool()?, it.bool()?);
            Ok(PublicAccessBlock {
                refuses_acls,
                ignores_acls,
                refuses_policy: it.bool()?,
                ignores_policy: it.bool()?,
            })
        })?,
        has_public_acl: fields.bool()?,
        has_policy: fields.bool()?,
        has_public_policy: fields.bool()?,
        has_lock: fields.bool()?,
        default_retention: optional(fields, |it| {
            Ok(DefaultRetention { mode: read_mode(it)?, count: it.u32()?, is_in_years: it.bool()? })
        })?,
        ..Settings::default()
    };
    let (encrypts, has_bucket_key) = match fields.u8()? {
        0 => (false, false),
        1 => (true, false),
        BUCKET_KEY_TAG => (true, true),
        tag => return Err(DecodeError::UnknownTag("default encryption", tag.into())),
    };
    let quota_bytes = optional(fields, Reader::varint)?;
    Ok(Settings { encrypts, has_bucket_key, quota_bytes, ..settings })
}

fn write_properties(out: &mut Writer, properties: &Properties) {
    out.bool(properties.is_public).varint(properties.tags.len() as u64);
    for (key, value) in &properties.tags {
        out.string(key).string(value);
    }
    out.bool(properties.retention.is_some());
    if let Some(Retention { mode, until_ms }) = properties.retention {
        out.u8(mode as u8).varint(until_ms);
    }
    write_number(out, properties.legal_hold.map(u64::from)).bool(properties.envelope.is_some());
    if let Some(Envelope { is_of_customer, key_id, salt }) = properties.envelope {
        out.bool(is_of_customer).u64(key_id).raw(&salt);
    }
}

fn read_properties(fields: &mut Reader) -> Result<Properties, DecodeError> {
    Ok(Properties {
        is_public: fields.bool()?,
        tags: list(fields, |it| Ok((it.string()?, it.string()?)))?,
        retention: optional(fields, |it| {
            Ok(Retention { mode: read_mode(it)?, until_ms: it.varint()? })
        })?,
        legal_hold: optional(fields, Reader::bool)?,
        envelope: optional(fields, |it| {
            Ok(Envelope { is_of_customer: it.bool()?, key_id: it.u64()?, salt: array(it)? })
        })?,
    })
}

fn read_mode(fields: &mut Reader) -> Result<Mode, DecodeError> {
    let tag = fields.u8()?;
    let found = [Mode::Governance, Mode::Compliance].into_iter().find(|it| *it as u8 == tag);
    found.ok_or(DecodeError::UnknownTag("mode of a retention", tag.into()))
}

pub(crate) fn encode_usage(Sums { mut usage, shared_bytes }: Sums) -> Bytes {
    let mut out = begin();
    usage.fields().map(|it| *it).into_iter().fold(&mut out, Writer::varint);
    if shared_bytes > 0 {
        out.varint(shared_bytes);
    }
    out.into_bytes()
}

pub(crate) fn decode_usage(bytes: Bytes) -> Result<Sums, DecodeError> {
    let (fields, mut usage) = (&mut open(bytes)?, Usage::default());
    for field in usage.fields() {
        *field = fields.varint()?;
    }
    Ok(Sums { usage, shared_bytes: extension(fields, Reader::varint)? })
}

/// The first field of a definition. The dialect is a part of it, so that release 0.5 cannot overlook it.
const fn definition_tag(kind: DefinitionKind, dialect: DefinitionDialect) -> u8 {
    match (kind, dialect) {
        (DefinitionKind::Table, DefinitionDialect::DataFusion) => 1,
        (DefinitionKind::View, DefinitionDialect::DataFusion) => 2,
        (DefinitionKind::Table, DefinitionDialect::Postgres) => 3,
        (DefinitionKind::View, DefinitionDialect::Postgres) => 4,
    }
}

/// The record of a definition. Its name is in the key.
pub(crate) fn encode_definition(definition: &Definition) -> Bytes {
    let mut out = begin();
    out.u8(definition_tag(definition.kind, definition.dialect));
    out.string(&definition.owner).string(&definition.text);
    out.into_bytes()
}

/// A definition without its name.
pub(crate) fn decode_definition(bytes: Bytes) -> Result<Definition, DecodeError> {
    let fields = &mut open(bytes)?;
    let (kind, dialect) = match fields.u8()? {
        1 => (DefinitionKind::Table, DefinitionDialect::DataFusion),
        2 => (DefinitionKind::View, DefinitionDialect::DataFusion),
        3 => (DefinitionKind::Table, DefinitionDialect::Postgres),
        4 => (DefinitionKind::View, DefinitionDialect::Postgres),
        tag => return Err(DecodeError::UnknownTag("kind of a definition", tag.into())),
    };
    let owner = fields.string()?;
    Ok(Definition { name: String::new(), kind, dialect, owner, text: fields.string()? })
}

fn begin() -> Writer {
    let mut out = Writer::with_capacity(128);
    out.u8(VERSION);
    out
}

fn open(bytes: Bytes) -> Result<Reader, DecodeError> {
    let mut fields = Reader::new(bytes);
    match fields.u8()? {
        VERSION => Ok(fields),
        other => Err(DecodeError::UnknownTag("version of a record of files", other.into())),
    }
}

type Field<T> = fn(&mut Reader) -> Result<T, DecodeError>;

fn array<const N: usize>(fields: &mut Reader) -> Result<[u8; N], DecodeError> {
    fields.take(N)?.as_ref().try_into().map_err(|_| DecodeError::Truncated)
}

fn optional<T>(fields: &mut Reader, read: Field<T>) -> Result<Option<T>, DecodeError> {
    fields.bool()?.then(|| read(fields)).transpose()
}

/// Fields that a record may end before.
pub(crate) fn extension<T: Default>(fields: &mut Reader, read: Field<T>) -> Result<T, DecodeError> {
    if fields.remaining() == 0 { Ok(T::default()) } else { read(fields) }
}

fn write_number(out: &mut Writer, number: Option<u64>) -> &mut Writer {
    number.into_iter().fold(out.bool(number.is_some()), Writer::varint)
}

fn list<T>(fields: &mut Reader, read: Field<T>) -> Result<Vec<T>, DecodeError> {
    (0..fields.count("length of a list")?).map(|_| read(fields)).collect()
}

fn write_headers<'a>(out: &'a mut Writer, headers: &Headers) -> &'a mut Writer {
    let out = out.varint(headers.len() as u64);
    headers.iter().fold(out, |out, (name, value)| out.string(name).bytes(value))
}

fn read_headers(fields: &mut Reader) -> Result<Headers, DecodeError> {
    list(fields, |it| Ok((it.string()?, it.bytes()?)))
}

fn write_checksum<'a>(out: &'a mut Writer, checksum: &Checksum) -> &'a mut Writer {
    assert_eq!(checksum.value.len(), checksum.algorithm.bytes(), "{checksum:?}");
    out.u8(checksum.algorithm as u8).raw(&checksum.value)
}

fn read_checksum(fields: &mut Reader) -> Result<Checksum, DecodeError> {
    let algorithm = read_algorithm(fields)?;
    Ok(Checksum { algorithm, value: fields.take(algorithm.bytes())? })
}

fn read_algorithm(fields: &mut Reader) -> Result<Algorithm, DecodeError> {
    let tag = fields.u8()?;
    let found = Algorithm::ALL.into_iter().find(|it| *it as u8 == tag);
    found.ok_or(DecodeError::UnknownTag("checksum algorithm", tag.into()))
}

fn read_type(fields: &mut Reader) -> Result<ChecksumType, DecodeError> {
    let tag = fields.u8()?;
    let found =
        [ChecksumType::FullObject, ChecksumType::Composite].into_iter().find(|it| *it as u8 == tag);
    found.ok_or(DecodeError::UnknownTag("checksum type", tag.into()))
}
