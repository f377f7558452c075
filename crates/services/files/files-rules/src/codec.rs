//! The bytes of the records, as in `docs/format/files.md`. Readers ignore what follows the fields that they know.

use crate::{
    Algorithm, Blob, Checksum, ChecksumType, Definition, DefinitionKind, Digests, Etag, Headers,
    Object, Piece, Run, Stamp, Upload, WriterId,
};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};

/// The format version of every record.
const VERSION: u8 = 1;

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
        out.into_bytes()
    }

    /// # Errors
    /// The bytes are no such record.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let fields = &mut open(bytes)?;
        Ok(Self {
            blob: Blob(array(fields)?),
            write_id: fields.u64()?,
            size: fields.varint()?,
            modified_ms: fields.varint()?,
            etag: Etag { md5: array(fields)?, parts: fields.u16()? },
            crc64: fields.u64()?,
            checksum: optional(fields, |it| Ok((read_checksum(it)?, read_type(it)?)))?,
            headers: read_headers(fields)?,
            runs: list(fields, |it| {
                Ok(Run { first: it.u16()?, count: it.u16()?, size: it.varint()? })
            })?,
        })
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
        out.into_bytes()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let fields = &mut open(bytes)?;
        Ok(Self {
            created_ms: fields.varint()?,
            checksum: optional(fields, |it| Ok((read_algorithm(it)?, read_type(it)?)))?,
            headers: read_headers(fields)?,
        })
    }
}

impl Piece {
    pub(crate) fn encode(&self) -> Bytes {
        let Digests { size, md5, checksums } = &self.digests;
        let mut out = begin();
        out.u64(self.stamp.writer.0).u32(self.stamp.number).u16(self.slot).u32(self.chunk_bytes);
        out.varint(self.written_ms).varint(*size).raw(md5).varint(checksums.len() as u64);
        for checksum in checksums {
            write_checksum(&mut out, checksum);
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
pub(crate) fn encode_bucket(created_ms: u64, write_id: u64) -> Bytes {
    let mut out = begin();
    out.varint(created_ms).u64(write_id);
    out.into_bytes()
}

/// When a bucket was created.
pub(crate) fn decode_bucket(bytes: Bytes) -> Result<u64, DecodeError> {
    open(bytes)?.varint()
}

/// The record of a definition. Its name is in the key.
pub(crate) fn encode_definition(definition: &Definition) -> Bytes {
    let mut out = begin();
    out.u8(definition.kind as u8).string(&definition.owner).string(&definition.text);
    out.into_bytes()
}

/// A definition without its name.
pub(crate) fn decode_definition(bytes: Bytes) -> Result<Definition, DecodeError> {
    let fields = &mut open(bytes)?;
    let tag = fields.u8()?;
    let kinds = [DefinitionKind::Table, DefinitionKind::View];
    let kind = kinds.into_iter().find(|it| *it as u8 == tag);
    let kind = kind.ok_or(DecodeError::UnknownTag("kind of a definition", tag.into()))?;
    Ok(Definition { name: String::new(), kind, owner: fields.string()?, text: fields.string()? })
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
