//! Recording of all calls on a group, and their exact replay.
//!
//! A group is a pure function of its initial state and the calls on it. A recording holds the
//! initial state ([`InitialState`]) and one [`Step`] per call, written by [`RecordedGroup`], with a
//! fingerprint of all results from time to time. [`replay`] repeats the calls in another process or
//! on another machine, and compares. `docs/format/journal.md` has the byte tables.

mod initial_state;
mod recorded;
mod replay;

pub use initial_state::InitialState;
pub use recorded::RecordedGroup;
pub use replay::{ReplayError, Replayed, replay, replay_with};

use crate::wire::{
    decode_message, encode_message, get_damage, get_entries, get_index, get_list, put_entries,
};
use crate::{AskId, Damage, Input, Proposal, Repair, RequestId};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer, checksum, extend_checksum};
use synod_consensus::{Change, Instant, LogReadId, QuorumSizes, StoreId, WriteId};

/// A call on a group, or a check of its results.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
    /// [`crate::Group::handle`].
    Handle(Instant, Input),
    /// [`crate::Group::take_effects`] into an empty buffer.
    TakeEffects,
    /// [`crate::Group::take_committed`] with this limit.
    TakeCommitted(u64),
    /// The fingerprint of all results so far.
    Expect(Fingerprint),
}

impl Step {
    /// Encodes the step: a length, a checksum, and the fields.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut body = Writer::new();
        put_step(&mut body, self);
        framed(body)
    }
}

fn framed(body: Writer) -> Bytes {
    let body = body.into_bytes();
    let mut out = Writer::with_capacity(body.len() + 8);
    let length = u32::try_from(body.len()).expect("messages are bounded far below 4 GiB");
    out.u32(length).u32(checksum(&body)).raw(&body);
    out.into_bytes()
}

/// Reads the next step of a recording; `None` at its end. A truncated step is an error. A crash can
/// truncate the last step; the steps before it can still be replayed.
pub fn read_step(input: &mut Reader) -> Result<Option<Step>, DecodeError> {
    if input.remaining() == 0 {
        return Ok(None);
    }
    let mut body = unframed(input)?;
    let step = get_step(&mut body)?;
    body.finish()?;
    Ok(Some(step))
}

fn unframed(input: &mut Reader) -> Result<Reader, DecodeError> {
    let length = input.u32()?;
    let expected = input.u32()?;
    let body = input.take(usize::try_from(length).map_err(|_| DecodeError::Truncated)?)?;
    if checksum(&body) != expected {
        return Err(DecodeError::Invalid("a step's checksum does not match"));
    }
    Ok(Reader::new(body))
}

/// A checksum of all results of a group. Replays with equal fingerprints are equal.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Fingerprint(pub u32);

impl Fingerprint {
    /// Adds the result of one step.
    #[must_use]
    pub fn with(self, given: &impl std::fmt::Debug) -> Self {
        // The debug output contains every field of every effect, so nothing is left out.
        Self(extend_checksum(self.0, format!("{given:?}").as_bytes()))
    }
}

fn put_step(out: &mut Writer, step: &Step) {
    match step {
        Step::TakeEffects => _ = out.u8(1),
        Step::TakeCommitted(bytes_max) => _ = out.u8(2).varint(*bytes_max),
        Step::Expect(fingerprint) => _ = out.u8(4).u32(fingerprint.0),
        Step::Handle(now, input) => {
            out.u8(3).varint(now.0);
            put_input(out, input);
        }
    }
}

fn get_step(input: &mut Reader) -> Result<Step, DecodeError> {
    Ok(match input.u8()? {
        1 => Step::TakeEffects,
        2 => Step::TakeCommitted(input.varint()?),
        3 => Step::Handle(Instant(input.varint()?), get_input(input)?),
        4 => Step::Expect(Fingerprint(input.u32()?)),
        other => return Err(DecodeError::UnknownTag("step", u64::from(other))),
    })
}

fn put_input(out: &mut Writer, input: &Input) {
    match input {
        Input::Tick => _ = out.u8(1),
        Input::Receive { from, message } => {
            out.u8(2).u64(from.0).bytes(&encode_message(message));
        }
        Input::Propose(proposals) => {
            let has_rounds = proposals.iter().any(|proposal| proposal.only_in_round.is_some());
            out.u8(if has_rounds { 23 } else { 3 }).varint(proposals.len() as u64);
            for it in proposals {
                out.varint(it.request.0).varint(it.deadline.0).bytes(&it.payload);
                if has_rounds {
                    out.bool(it.only_in_round.is_some()).varint(it.only_in_round.unwrap_or(0));
                }
            }
        }
        Input::Read { request, deadline } => _ = out.u8(4).varint(request.0).varint(deadline.0),
        Input::ReadByLease { request, deadline } => {
            out.u8(17).varint(request.0).varint(deadline.0);
        }
        Input::Ask { request, question, deadline } => {
            out.u8(5).varint(request.0).varint(deadline.0).bytes(question);
        }
        Input::Transfer { request, to, deadline } => {
            out.u8(15).varint(request.0).u64(to.0).varint(deadline.0);
        }
        Input::HandOver { request, deadline } => {
            out.u8(22).varint(request.0).varint(deadline.0);
        }
        Input::ChangeMembership { request, change, deadline } => {
            out.u8(16).varint(request.0).varint(deadline.0);
            put_change(out, *change);
        }
        Input::Answered { ask, answer } => {
            out.u8(6).varint(ask.0).bool(answer.is_some());
            out.bytes(answer.as_deref().unwrap_or_default());
        }
        Input::Persisted(write) => _ = out.u8(7).varint(write.0),
        Input::LogRead { id, entries } => {
            out.u8(18).varint(id.0).bool(entries.is_some());
            put_entries(out, entries.as_deref().unwrap_or_default());
        }
        Input::PersistFailed => _ = out.u8(8),
        Input::Applied(index) => _ = out.u8(9).varint(index.0),
        Input::Flushed(index) => _ = out.u8(10).varint(index.0),
        Input::SnapshotOpened { session, index } => {
            out.u8(11).varint(*session).varint(index.0);
        }
        Input::ChunkRead { session, number, chunk, resume, last } => {
            out.u8(12).varint(*session).varint(*number).bytes(chunk).bytes(resume).bool(*last);
        }
        Input::ChunkWritten { from, session, number, accepted, request } => {
            out.u8(if request.is_some() { 19 } else { 13 });
            out.u64(from.0).varint(*session).varint(*number).bool(*accepted);
            request.iter().for_each(|request| _ = out.bytes(request));
        }
        Input::ChunkDropped { from, session } => {
            out.u8(25).u64(from.unwrap_or(StoreId::NONE).0).varint(*session);
        }
        Input::InstallReady { from, session, generation } => {
            out.u8(14).u64(from.0).varint(*session).bool(generation.is_some());
            out.varint(generation.unwrap_or_default());
        }
        Input::Damaged { damage, repair } => {
            out.u8(20).bool(*damage == Damage::Halted).u8(*repair as u8);
        }
        Input::Rebuilt => _ = out.u8(21),
        Input::AllowCatchUp(bytes) => _ = out.u8(24).varint(*bytes as u64),
        Input::Defer(is_allowed) => _ = out.u8(26).bool(*is_allowed),
    }
}

/// Every change is a tag and two numbers.
fn put_change(out: &mut Writer, change: Change) {
    let (tag, first, second) = match change {
        Change::AddLearner(store) => (1, store.0, 0),
        Change::AddVoter(store) => (2, store.0, 0),
        Change::Promote(store) => (3, store.0, 0),
        Change::Demote(store) => (4, store.0, 0),
        Change::Remove(store) => (5, store.0, 0),
        Change::Replace { voter, learner } => (6, voter.0, learner.0),
        Change::Quorums(sizes) => {
            let sizes = sizes.map_or((0, 0), |it| (u64::from(it.elect), u64::from(it.commit)));
            (7, sizes.0, sizes.1)
        }
    };
    out.u8(tag).u64(first).u64(second);
}

fn get_change(input: &mut Reader) -> Result<Change, DecodeError> {
    let (tag, first, second) = (input.u8()?, input.u64()?, input.u64()?);
    let store = StoreId(first);
    Ok(match tag {
        1 => Change::AddLearner(store),
        2 => Change::AddVoter(store),
        3 => Change::Promote(store),
        4 => Change::Demote(store),
        5 => Change::Remove(store),
        6 => Change::Replace { voter: store, learner: StoreId(second) },
        7 if (first, second) == (0, 0) => Change::Quorums(None),
        7 => {
            let size = |it| u8::try_from(it).map_err(|_| DecodeError::OverLimit("quorum", it));
            Change::Quorums(Some(QuorumSizes { elect: size(first)?, commit: size(second)? }))
        }
        other => return Err(DecodeError::UnknownTag("change", u64::from(other))),
    })
}

fn get_proposal(input: &mut Reader) -> Result<Proposal, DecodeError> {
    let request = RequestId(input.varint()?);
    let deadline = Instant(input.varint()?);
    Ok(Proposal::new(request, input.bytes()?, deadline))
}

fn get_input(input: &mut Reader) -> Result<Input, DecodeError> {
    Ok(match input.u8()? {
        1 => Input::Tick,
        2 => {
            let from = StoreId(input.u64()?);
            Input::Receive { from, message: decode_message(input.bytes()?)? }
        }
        3 => Input::Propose(get_list(input, "proposals", get_proposal)?),
        23 => Input::Propose(get_list(input, "proposals", |input| {
            let proposal = get_proposal(input)?;
            let has_round = input.bool()?;
            let round = input.varint()?;
            Ok(Proposal { only_in_round: has_round.then_some(round), ..proposal })
        })?),
        4 => {
            Input::Read { request: RequestId(input.varint()?), deadline: Instant(input.varint()?) }
        }
        5 => {
            let (request, deadline) = (RequestId(input.varint()?), Instant(input.varint()?));
            Input::Ask { request, question: input.bytes()?, deadline }
        }
        6 => {
            let ask = AskId(input.varint()?);
            let (known, answer) = (input.bool()?, input.bytes()?);
            Input::Answered { ask, answer: known.then_some(answer) }
        }
        7 => Input::Persisted(WriteId(input.varint()?)),
        8 => Input::PersistFailed,
        9 => Input::Applied(get_index(input)?),
        10 => Input::Flushed(get_index(input)?),
        24 => Input::AllowCatchUp(input.varint()?.try_into().unwrap_or(usize::MAX)),
        11 => Input::SnapshotOpened { session: input.varint()?, index: get_index(input)? },
        12 => Input::ChunkRead {
            session: input.varint()?,
            number: input.varint()?,
            chunk: input.bytes()?,
            resume: input.bytes()?,
            last: input.bool()?,
        },
        tag @ (13 | 19) => Input::ChunkWritten {
            from: StoreId(input.u64()?),
            session: input.varint()?,
            number: input.varint()?,
            accepted: input.bool()?,
            request: (tag == 19).then(|| input.bytes()).transpose()?,
        },
        14 => {
            let (from, session) = (StoreId(input.u64()?), input.varint()?);
            let (known, generation) = (input.bool()?, input.varint()?);
            Input::InstallReady { from, session, generation: known.then_some(generation) }
        }
        25 => Input::ChunkDropped {
            from: Some(StoreId(input.u64()?)).filter(|from| *from != StoreId::NONE),
            session: input.varint()?,
        },
        15 => Input::Transfer {
            request: RequestId(input.varint()?),
            to: StoreId(input.u64()?),
            deadline: Instant(input.varint()?),
        },
        16 => {
            let (request, deadline) = (RequestId(input.varint()?), Instant(input.varint()?));
            Input::ChangeMembership { request, change: get_change(input)?, deadline }
        }
        17 => Input::ReadByLease {
            request: RequestId(input.varint()?),
            deadline: Instant(input.varint()?),
        },
        18 => {
            let (id, known) = (LogReadId(input.varint()?), input.bool()?);
            let entries = get_entries(input)?;
            Input::LogRead { id, entries: known.then_some(entries) }
        }
        20 => {
            let (damage, tag) = (get_damage(input)?, input.u8()?);
            let repair = [Repair::None, Repair::Announce, Repair::Rebuild]
                .into_iter()
                .find(|it| *it as u8 == tag);
            Input::Damaged {
                damage,
                repair: repair.ok_or(DecodeError::UnknownTag("repair", tag.into()))?,
            }
        }
        21 => Input::Rebuilt,
        26 => Input::Defer(input.bool()?),
        22 => Input::HandOver {
            request: RequestId(input.varint()?),
            deadline: Instant(input.varint()?),
        },
        other => return Err(DecodeError::UnknownTag("input", u64::from(other))),
    })
}
