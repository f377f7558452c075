//! Encodes and decodes the commands of cross-group transactions, and the parts that records share
//! with them.

use crate::codec::command_tag;
use crate::{
    Command, Fate, IntentWrite, LeaseId, Prepare, ReadCheck, Revision, Timestamp, TransactionId,
};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};
use synod_consensus::GroupId;

/// The length of a transaction's id, in bytes.
const TRANSACTION_ID_BYTES: usize = 16;

/// The decision on a cross-group transaction.
mod fate_tag {
    pub(super) const COMMITTED: u8 = 1;
    pub(super) const ABORTED: u8 = 2;
}

/// What an intent does to its key, in commands and in records.
pub(super) mod write_tag {
    pub(crate) const PUT: u8 = 1;
    pub(crate) const DELETE: u8 = 2;
    pub(crate) const GUARD: u8 = 3;
}

/// Writes a command of cross-group transactions, beginning with its tag.
pub(crate) fn write_command(writer: &mut Writer, command: &Command) {
    match command {
        Command::Prepare(prepare) => write_prepare(writer.u8(command_tag::PREPARE), prepare),
        Command::Decide { transaction, fate, primary, participants, expires } => {
            write_id(writer.u8(command_tag::DECIDE), *transaction);
            write_fate(writer, *fate);
            write_groups(writer.varint(primary.0), participants);
            writer.u64(expires.0);
        }
        Command::Resolve { transaction, fate } => {
            write_id(writer.u8(command_tag::RESOLVE), *transaction);
            write_fate(writer, *fate);
        }
        Command::Forget { transaction } => {
            write_id(writer.u8(command_tag::FORGET), *transaction);
        }
        _ => unreachable!("the caller passes only commands of cross-group transactions"),
    }
}

/// Reads the fields of the command of cross-group transactions that has this tag.
pub(crate) fn read_command(tag: u8, reader: &mut Reader) -> Result<Command, DecodeError> {
    Ok(match tag {
        command_tag::PREPARE => Command::Prepare(read_prepare(reader)?),
        command_tag::DECIDE => Command::Decide {
            transaction: read_id(reader)?,
            fate: read_fate(reader)?,
            primary: read_group(reader)?,
            participants: read_groups(reader)?,
            expires: read_timestamp(reader)?,
        },
        command_tag::RESOLVE => {
            Command::Resolve { transaction: read_id(reader)?, fate: read_fate(reader)? }
        }
        command_tag::FORGET => Command::Forget { transaction: read_id(reader)? },
        other => return Err(DecodeError::UnknownTag("command", other.into())),
    })
}

pub(super) fn write_id(writer: &mut Writer, transaction: TransactionId) {
    writer.raw(&transaction.0);
}

pub(super) fn read_id(reader: &mut Reader) -> Result<TransactionId, DecodeError> {
    let raw = reader.take(TRANSACTION_ID_BYTES)?;
    Ok(TransactionId(raw.as_ref().try_into().expect("16 bytes were read")))
}

pub(super) fn read_timestamp(reader: &mut Reader) -> Result<Timestamp, DecodeError> {
    reader.u64().map(Timestamp)
}

pub(super) fn read_group(reader: &mut Reader) -> Result<GroupId, DecodeError> {
    reader.varint().map(GroupId)
}

pub(super) fn write_groups(writer: &mut Writer, groups: &[GroupId]) {
    writer.varint(groups.len() as u64);
    for group in groups {
        writer.varint(group.0);
    }
}

pub(super) fn read_groups(reader: &mut Reader) -> Result<Vec<GroupId>, DecodeError> {
    (0..reader.count("groups")?).map(|_| read_group(reader)).collect()
}

pub(super) fn write_keys(writer: &mut Writer, keys: &[Bytes]) {
    writer.varint(keys.len() as u64);
    for key in keys {
        writer.bytes(key);
    }
}

pub(super) fn read_keys(reader: &mut Reader) -> Result<Vec<Bytes>, DecodeError> {
    (0..reader.count("keys")?).map(|_| reader.bytes()).collect()
}

fn write_fate(writer: &mut Writer, fate: Fate) {
    match fate {
        Fate::Committed(timestamp) => writer.u8(fate_tag::COMMITTED).u64(timestamp.0),
        Fate::Aborted => writer.u8(fate_tag::ABORTED),
    };
}

fn read_fate(reader: &mut Reader) -> Result<Fate, DecodeError> {
    Ok(match reader.u8()? {
        fate_tag::COMMITTED => Fate::Committed(read_timestamp(reader)?),
        fate_tag::ABORTED => Fate::Aborted,
        other => return Err(DecodeError::UnknownTag("fate", other.into())),
    })
}

fn write_prepare(writer: &mut Writer, prepare: &Prepare) {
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

fn read_prepare(reader: &mut Reader) -> Result<Prepare, DecodeError> {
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
