//! The encoding of the parts of cross-group transactions that commands and records share.

use super::{fate_tag, write_tag};
use crate::{Fate, IntentWrite, LeaseId, Prepare, ReadCheck, Revision, Timestamp, TransactionId};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};
use synod_consensus::GroupId;

/// The length of a transaction's id, in bytes.
const TRANSACTION_ID_BYTES: usize = 16;

pub(crate) fn write_id(writer: &mut Writer, transaction: TransactionId) {
    writer.raw(&transaction.0);
}

pub(crate) fn read_id(reader: &mut Reader) -> Result<TransactionId, DecodeError> {
    let raw = reader.take(TRANSACTION_ID_BYTES)?;
    Ok(TransactionId(raw.as_ref().try_into().expect("16 bytes were read")))
}

pub(crate) fn read_timestamp(reader: &mut Reader) -> Result<Timestamp, DecodeError> {
    reader.u64().map(Timestamp)
}

pub(crate) fn read_group(reader: &mut Reader) -> Result<GroupId, DecodeError> {
    reader.varint().map(GroupId)
}

pub(crate) fn write_groups(writer: &mut Writer, groups: &[GroupId]) {
    writer.varint(groups.len() as u64);
    for group in groups {
        writer.varint(group.0);
    }
}

pub(crate) fn read_groups(reader: &mut Reader) -> Result<Vec<GroupId>, DecodeError> {
    (0..reader.count("groups")?).map(|_| read_group(reader)).collect()
}

pub(crate) fn write_keys(writer: &mut Writer, keys: &[Bytes]) {
    writer.varint(keys.len() as u64);
    for key in keys {
        writer.bytes(key);
    }
}

pub(crate) fn read_keys(reader: &mut Reader) -> Result<Vec<Bytes>, DecodeError> {
    (0..reader.count("keys")?).map(|_| reader.bytes()).collect()
}

pub(super) fn write_fate(writer: &mut Writer, fate: Fate) {
    match fate {
        Fate::Committed(timestamp) => writer.u8(fate_tag::COMMITTED).u64(timestamp.0),
        Fate::Aborted => writer.u8(fate_tag::ABORTED),
    };
}

pub(super) fn read_fate(reader: &mut Reader) -> Result<Fate, DecodeError> {
    Ok(match reader.u8()? {
        fate_tag::COMMITTED => Fate::Committed(read_timestamp(reader)?),
        fate_tag::ABORTED => Fate::Aborted,
        other => return Err(DecodeError::UnknownTag("fate", other.into())),
    })
}

pub(super) fn write_prepare(writer: &mut Writer, prepare: &Prepare) {
    write_id(writer, prepare.transaction);
    writer.varint(prepare.primary.0);
    write_groups(writer, &prepare.participants);
    writer.u64(prepare.expires.0).varint(prepare.reads.len() as u64);
    for read in &prepare.reads {
        writer.bytes(&read.key).signed(read.mod_revision.0);
    }
    writer.varint(prepare.writes.len() as u64);
    for (key, write) in &prepare.writes {
        write_write(writer.bytes(key), write);
    }
}

pub(super) fn read_prepare(reader: &mut Reader) -> Result<Prepare, DecodeError> {
    Ok(Prepare {
        transaction: read_id(reader)?,
        primary: read_group(reader)?,
        participants: read_groups(reader)?,
        expires: read_timestamp(reader)?,
        reads: (0..reader.count("reads")?).map(|_| read_check(reader)).collect::<Result<_, _>>()?,
        writes: (0..reader.count("writes")?)
            .map(|_| Ok((reader.bytes()?, read_write(reader)?)))
            .collect::<Result<_, _>>()?,
    })
}

fn read_check(reader: &mut Reader) -> Result<ReadCheck, DecodeError> {
    Ok(ReadCheck { key: reader.bytes()?, mod_revision: Revision(reader.signed()?) })
}

fn write_write(writer: &mut Writer, write: &IntentWrite) {
    match write {
        IntentWrite::Put { value, lease } => {
            writer.u8(write_tag::PUT).signed(lease.0).bytes(value);
        }
        IntentWrite::Delete => {
            writer.u8(write_tag::DELETE);
        }
        IntentWrite::Guard => {
            writer.u8(write_tag::GUARD);
        }
    }
}

fn read_write(reader: &mut Reader) -> Result<IntentWrite, DecodeError> {
    Ok(match reader.u8()? {
        write_tag::PUT => {
            IntentWrite::Put { lease: LeaseId(reader.signed()?), value: reader.bytes()? }
        }
        write_tag::DELETE => IntentWrite::Delete,
        write_tag::GUARD => IntentWrite::Guard,
        other => return Err(DecodeError::UnknownTag("intent's write", other.into())),
    })
}
