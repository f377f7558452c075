//! Encodes and decodes the commands of transactions, and the fields that records and messages share with them.

use crate::codec::{read_all, read_compare, write_all, write_compare};
use crate::znodes::{read_identity, write_identity};
use crate::{
    Attempt, Author, Commit, CommitProtocol, Fate, Increment, IntentWrite, LeaseId, Messages, Part,
    TransactionCommand, TransactionId, Update, VoteStep,
};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};
use synod_consensus::GroupId;

/// Which command: the byte after the tag of the service.
mod tag {
    pub(super) const PREPARE: u8 = 1;
    pub(super) const COMMIT: u8 = 2;
    pub(super) const SETTLE: u8 = 3;
    pub(super) const RESOLVE: u8 = 4;
    pub(super) const PROMISE: u8 = 5;
    pub(super) const ACCEPT: u8 = 6;
    pub(super) const APPLY: u8 = 7;
    pub(super) const RAISE_FLOOR: u8 = 8;
    pub(super) const FORGET: u8 = 9;
    pub(super) const PAUSE: u8 = 10;
    pub(super) const RESUME: u8 = 11;
}

/// What an intent does to its key, in commands and in records.
pub(super) mod write_tag {
    pub(crate) const PUT: u8 = 1;
    pub(crate) const DELETE: u8 = 2;
    pub(crate) const GUARD: u8 = 3;
    pub(crate) const APPEND: u8 = 4;
    pub(crate) const UPDATE_VALUE: u8 = 5;
    pub(crate) const INCREMENT: u8 = 6;
}

/// Writes a command, behind the tag of the service.
pub(crate) fn write_command(out: &mut Writer, command: &TransactionCommand) {
    match command {
        TransactionCommand::Prepare(attempt, part) => {
            attempt.write(out.u8(tag::PREPARE));
            write_part(out, part);
        }
        TransactionCommand::Commit(commit) => write_commit(out.u8(tag::COMMIT), commit),
        TransactionCommand::Settle { transaction, start } => {
            transaction.write(out.u8(tag::SETTLE).varint(*start));
        }
        TransactionCommand::Resolve(transaction, fate) => {
            transaction.write(out.u8(tag::RESOLVE));
            fate.write(out);
        }
        TransactionCommand::Vote { attempt, ballot, step } => {
            match step {
                VoteStep::Promise => drop(out.u8(tag::PROMISE)),
                VoteStep::Accept(fate) => fate.write(out.u8(tag::ACCEPT)),
                VoteStep::Apply(fate) => fate.write(out.u8(tag::APPLY)),
            }
            attempt.write(out.varint(*ballot));
        }
        TransactionCommand::RaiseFloor(floor) => drop(out.u8(tag::RAISE_FLOOR).varint(*floor)),
        TransactionCommand::Forget(ids) => TransactionId::write_all(ids, out.u8(tag::FORGET)),
        TransactionCommand::Pause(id) => id.write(out.u8(tag::PAUSE)),
        TransactionCommand::Resume(id) => id.write(out.u8(tag::RESUME)),
    }
}

/// Reads what [`write_command`] wrote.
pub(crate) fn read_command(input: &mut Reader) -> Result<TransactionCommand, DecodeError> {
    let vote = |step, input: &mut Reader| {
        Ok(TransactionCommand::Vote {
            step,
            ballot: input.varint()?,
            attempt: Attempt::read(input)?,
        })
    };
    Ok(match input.u8()? {
        tag::PREPARE => TransactionCommand::Prepare(Attempt::read(input)?, read_part(input)?),
        tag::COMMIT => TransactionCommand::Commit(read_commit(input)?),
        tag::SETTLE => TransactionCommand::Settle {
            start: input.varint()?,
            transaction: TransactionId::read(input)?,
        },
        tag::RESOLVE => {
            TransactionCommand::Resolve(TransactionId::read(input)?, Fate::read(input)?)
        }
        tag::PROMISE => return vote(VoteStep::Promise, input),
        tag::ACCEPT => return vote(VoteStep::Accept(Fate::read(input)?), input),
        tag::APPLY => return vote(VoteStep::Apply(Fate::read(input)?), input),
        tag::RAISE_FLOOR => TransactionCommand::RaiseFloor(input.varint()?),
        tag::FORGET => TransactionCommand::Forget(TransactionId::read_all(input)?),
        tag::PAUSE => TransactionCommand::Pause(TransactionId::read(input)?),
        tag::RESUME => TransactionCommand::Resume(TransactionId::read(input)?),
        other => return Err(DecodeError::UnknownTag("command of a transaction", other.into())),
    })
}

impl TransactionId {
    /// Encodes the id.
    pub fn write(self, out: &mut Writer) {
        out.raw(&self.0);
    }

    /// Decodes what [`TransactionId::write`] wrote.
    pub fn read(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self(input.take(size_of::<Self>())?.as_ref().try_into().expect("so many were taken")))
    }

    /// Encodes a list of ids.
    pub fn write_all(ids: &[Self], out: &mut Writer) {
        write_all(out, ids, |out, id| id.write(out));
    }

    /// Decodes what [`TransactionId::write_all`] wrote.
    pub fn read_all(input: &mut Reader) -> Result<Vec<Self>, DecodeError> {
        read_all(input, "transactions", Self::read)
    }
}

impl Attempt {
    /// Encodes the attempt.
    pub fn write(&self, out: &mut Writer) {
        self.transaction.write(out);
        out.bool(self.protocol == CommitProtocol::ThreePhase).varint(self.start);
        write_all(out, &self.participants, |out, group| {
            out.varint(group.0);
        });
    }

    /// Decodes what [`Attempt::write`] wrote.
    pub fn read(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self {
            transaction: TransactionId::read(input)?,
            protocol: match input.bool()? {
                false => CommitProtocol::TwoPhase,
                true => CommitProtocol::ThreePhase,
            },
            start: input.varint()?,
            participants: read_all(input, "participants", |input| input.varint().map(GroupId))?,
        })
    }
}

impl Fate {
    fn write(self, out: &mut Writer) {
        out.bool(self == Self::Committed);
    }

    fn read(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(if input.bool()? { Self::Committed } else { Self::Aborted })
    }

    /// Encodes what a voter has accepted.
    pub fn write_accepted(accepted: Option<(u64, Self)>, out: &mut Writer) {
        out.bool(accepted.is_some());
        if let Some((ballot, fate)) = accepted {
            fate.write(out.varint(ballot));
        }
    }

    /// Decodes what [`Fate::write_accepted`] wrote.
    pub fn read_accepted(input: &mut Reader) -> Result<Option<(u64, Self)>, DecodeError> {
        input.bool()?.then(|| Ok((input.varint()?, Self::read(input)?))).transpose()
    }
}

fn write_commit(out: &mut Writer, Commit { part, author, attempt }: &Commit) {
    write_part(out, part);
    out.bool(author.is_some());
    if let Some(author) = author {
        write_all(out.signed(author.time_ms), &author.identities, write_identity);
    }
    out.bool(attempt.is_some());
    if let Some(attempt) = attempt {
        attempt.write(out);
    }
}

fn read_commit(input: &mut Reader) -> Result<Commit, DecodeError> {
    let read_author = |input: &mut Reader| {
        let time_ms = input.signed()?;
        Ok(Author { time_ms, identities: read_all(input, "identities", read_identity)? })
    };
    Ok(Commit {
        part: read_part(input)?,
        author: input.bool()?.then(|| read_author(input)).transpose()?,
        attempt: input.bool()?.then(|| Attempt::read(input)).transpose()?,
    })
}

fn write_part(out: &mut Writer, part: &Part) {
    write_all(out, &part.conditions, write_compare);
    write_all(out, &part.preconditions, write_compare);
    write_all(out, &part.writes, write_write);
}

fn read_part(input: &mut Reader) -> Result<Part, DecodeError> {
    Ok(Part {
        conditions: read_all(input, "conditions", read_compare)?,
        preconditions: read_all(input, "preconditions", read_compare)?,
        writes: read_all(input, "writes", read_write)?,
    })
}

fn write_write(out: &mut Writer, (key, write): &(Bytes, IntentWrite)) {
    out.bytes(key);
    match write {
        IntentWrite::Put { value, lease } => out.u8(write_tag::PUT).signed(lease.0).bytes(value),
        IntentWrite::Delete => out.u8(write_tag::DELETE),
        IntentWrite::Guard => out.u8(write_tag::GUARD),
        IntentWrite::Append(messages) => messages.write(out.u8(write_tag::APPEND)),
        IntentWrite::Update(Update::Value(value)) => out.u8(write_tag::UPDATE_VALUE).bytes(value),
        IntentWrite::Update(Update::Increment(Increment { by, min, max })) => {
            out.u8(write_tag::INCREMENT).signed(*by).signed(*min).signed(*max)
        }
    };
}

fn read_write(input: &mut Reader) -> Result<(Bytes, IntentWrite), DecodeError> {
    let key = input.bytes()?;
    let write = match input.u8()? {
        write_tag::PUT => {
            IntentWrite::Put { lease: LeaseId(input.signed()?), value: input.bytes()? }
        }
        write_tag::DELETE => IntentWrite::Delete,
        write_tag::GUARD => IntentWrite::Guard,
        write_tag::APPEND => IntentWrite::Append(Box::new(Messages::read(input)?)),
        write_tag::UPDATE_VALUE => IntentWrite::Update(Update::Value(input.bytes()?)),
        write_tag::INCREMENT => IntentWrite::Update(Update::Increment(Increment {
            by: input.signed()?,
            min: input.signed()?,
            max: input.signed()?,
        })),
        other => return Err(DecodeError::UnknownTag("intent's write", other.into())),
    };
    Ok((key, write))
}
