//! The result of a command, for the node that has sent it. Only commands of transactions travel, and none for the default
//! key space, which every node hosts.

use super::{read_one_of, write_one_of};
use synod_codec::{DecodeError, Reader, Writer};
use synod_mvcc::{
    Applied, Fate, Refusal, Reply, Revision, Settlement, TransactionId, TransactionReply,
    UpdateRefusal, VoteReply,
};

mod tag {
    pub(super) const REPLY: u8 = 1;
    pub(super) const COMMITTED: u8 = 2;
    pub(super) const VOTED: u8 = 3;
    pub(super) const REFUSAL: u8 = 4;
    pub(super) const BLOCKED: u8 = 5;
    pub(super) const OLD_RIGHTS: u8 = 6;
    pub(super) const CONDITION_FAILED: u8 = 7;
    pub(super) const CLOSED: u8 = 8;
    pub(super) const UPDATE_REFUSED: u8 = 9;
    /// The result of another command, which no node reads.
    pub(super) const OTHER: u8 = 0;
}

/// The replies and refusals that are sent as their positions.
const REPLIES: [TransactionReply; 5] = [
    TransactionReply::Done,
    TransactionReply::Settled(Settlement::Aborted),
    TransactionReply::Settled(Settlement::Forgotten),
    TransactionReply::Resumed { has_lasted: false },
    TransactionReply::Resumed { has_lasted: true },
];
const REFUSALS: [Refusal; 6] = [
    Refusal::PreconditionFailed,
    Refusal::Paused,
    Refusal::LeaseNotFound,
    Refusal::DuplicateKey,
    Refusal::KeyTooLong,
    Refusal::NotPermitted,
];
const UPDATE_REFUSALS: [UpdateRefusal; 3] =
    [UpdateRefusal::KeyNotFound, UpdateRefusal::NotAnInteger, UpdateRefusal::OutOfBounds];

pub(super) fn write_applied(out: &mut Writer, applied: &Applied) {
    out.signed(applied.revision.0);
    match &applied.result {
        Ok(Reply::Transaction(TransactionReply::Settled(Settlement::Committed(revision)))) => {
            out.u8(tag::COMMITTED).signed(revision.0);
        }
        Ok(Reply::Transaction(TransactionReply::Voted(vote))) => {
            out.u8(tag::VOTED).bool(vote.is_granted).varint(vote.promised);
            Fate::write_accepted(vote.accepted, out.bool(vote.is_below_floor));
        }
        Ok(Reply::Transaction(reply)) => write_one_of(out.u8(tag::REPLY), &REPLIES, reply),
        Ok(_) => drop(out.u8(tag::OTHER)),
        Err(Refusal::BlockedByIntent(owner)) => owner.write(out.u8(tag::BLOCKED)),
        Err(Refusal::OldRights { required }) => drop(out.u8(tag::OLD_RIGHTS).varint(*required)),
        Err(Refusal::Closed { start }) => drop(out.u8(tag::CLOSED).varint(*start)),
        Err(Refusal::ConditionFailed { at }) => {
            out.u8(tag::CONDITION_FAILED).varint(*at as u64);
        }
        Err(Refusal::Update { at, reason }) => {
            write_one_of(out.u8(tag::UPDATE_REFUSED).varint(*at as u64), &UPDATE_REFUSALS, reason);
        }
        Err(refusal) => write_one_of(out.u8(tag::REFUSAL), &REFUSALS, refusal),
    }
}

pub(super) fn read_applied(input: &mut Reader) -> Result<Applied, DecodeError> {
    let revision = Revision(input.signed()?);
    let result = match input.u8()? {
        tag::REPLY => Ok(read_one_of(input, &REPLIES)?),
        tag::COMMITTED => {
            Ok(TransactionReply::Settled(Settlement::Committed(Revision(input.signed()?))))
        }
        tag::VOTED => Ok(TransactionReply::Voted(VoteReply {
            is_granted: input.bool()?,
            promised: input.varint()?,
            is_below_floor: input.bool()?,
            accepted: Fate::read_accepted(input)?,
        })),
        tag::REFUSAL => Err(read_one_of(input, &REFUSALS)?),
        tag::BLOCKED => Err(Refusal::BlockedByIntent(TransactionId::read(input)?)),
        tag::OLD_RIGHTS => Err(Refusal::OldRights { required: input.varint()? }),
        tag::CLOSED => Err(Refusal::Closed { start: input.varint()? }),
        tag::CONDITION_FAILED => Err(Refusal::ConditionFailed { at: read_position(input)? }),
        tag::UPDATE_REFUSED => Err(Refusal::Update {
            at: read_position(input)?,
            reason: read_one_of(input, &UPDATE_REFUSALS)?,
        }),
        other => return Err(DecodeError::UnknownTag("result of a command", other.into())),
    };
    Ok(Applied { revision, result: result.map(Reply::Transaction) })
}

fn read_position(input: &mut Reader) -> Result<usize, DecodeError> {
    usize::try_from(input.varint()?).map_err(|_| DecodeError::Invalid("a position"))
}
