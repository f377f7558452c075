//! The keys and records of transactions in the engine. `docs/internals/mvcc.md` has the byte tables.

use crate::codec::{read_all, write_all};
use crate::layout::{Kind, Layout, check_form};
use crate::{
    Attempt, Decision, DecisionRecord, Fatal, Fate, KeyRange, Ledger, PreparedRecord, Revision,
    TransactionId,
};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};
use synod_storage::KeyBounds;

/// The kinds of records that the service stores, in key order.
pub(crate) const KINDS: &[Kind] = &[Kind::Intent, Kind::Prepared, Kind::Decision, Kind::Ledger];

/// The first byte of every [`Record`]. Form 1 was never written by a release.
const FORM: u8 = 2;

const COMMITTED: u8 = 1;
const VOTE: u8 = 2;

impl Layout {
    /// The key of the intent or guard on `user_key`.
    pub(crate) fn intent(&self, user_key: &[u8]) -> Bytes {
        self.stem_of(Kind::Intent, user_key).into()
    }

    /// The intents on all keys of a range.
    pub(crate) fn intents_of(&self, range: &KeyRange) -> KeyBounds {
        self.keys_of(Kind::Intent, range)
    }

    pub(crate) fn prepared(&self, transaction: TransactionId) -> Bytes {
        [self.start(Kind::Prepared, 0), transaction.0.into()].concat().into()
    }

    pub(crate) fn decision(&self, transaction: TransactionId) -> Bytes {
        [self.start(Kind::Decision, 0), transaction.0.into()].concat().into()
    }

    pub(crate) fn ledger(&self) -> Bytes {
        self.start(Kind::Ledger, 0).into()
    }
}

/// A value in the engine.
pub(super) trait Record: Sized {
    const NAME: &str;

    fn write_fields(&self, out: &mut Writer);

    fn read_fields(input: &mut Reader) -> Result<Self, DecodeError>;

    fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        self.write_fields(out.u8(FORM));
        out.into_bytes()
    }

    fn decode(raw: Bytes) -> Result<Self, Fatal> {
        let read = || -> Result<Self, DecodeError> {
            let mut input = Reader::new(raw);
            check_form(&mut input, FORM, Self::NAME)?;
            let record = Self::read_fields(&mut input)?;
            input.finish()?;
            Ok(record)
        };
        read().map_err(|error| Fatal::corrupt(format!("a {}: {error}", Self::NAME)))
    }
}

impl Record for PreparedRecord {
    const NAME: &str = "prepared transaction";

    fn write_fields(&self, out: &mut Writer) {
        self.attempt.write(out);
        write_all(out, &self.keys, |out, key| {
            out.bytes(key);
        });
    }

    fn read_fields(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self { attempt: Attempt::read(input)?, keys: read_all(input, "keys", Reader::bytes)? })
    }
}

impl Record for DecisionRecord {
    const NAME: &str = "decision on a transaction";

    fn write_fields(&self, out: &mut Writer) {
        self.attempt.write(out);
        match self.decision {
            Decision::Committed { sequence, revision } => {
                out.u8(COMMITTED).varint(sequence).signed(revision.0);
            }
            Decision::Vote { promised, accepted } => {
                Fate::write_accepted(accepted, out.u8(VOTE).varint(promised));
            }
        }
    }

    fn read_fields(input: &mut Reader) -> Result<Self, DecodeError> {
        let attempt = Attempt::read(input)?;
        let decision = match (input.u8()?, input.varint()?) {
            (COMMITTED, sequence) => {
                Decision::Committed { sequence, revision: Revision(input.signed()?) }
            }
            (VOTE, promised) => Decision::Vote { promised, accepted: Fate::read_accepted(input)? },
            (other, _) => return Err(DecodeError::UnknownTag(Self::NAME, other.into())),
        };
        Ok(Self { attempt, decision })
    }
}

impl Record for Ledger {
    const NAME: &str = "ledger of transactions";

    fn write_fields(&self, out: &mut Writer) {
        out.varint(self.sequence).varint(self.closed).varint(self.forgotten).varint(self.floor);
        TransactionId::write_all(&self.pauses, out.varint(self.decisions));
    }

    fn read_fields(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self {
            sequence: input.varint()?,
            closed: input.varint()?,
            forgotten: input.varint()?,
            floor: input.varint()?,
            decisions: input.varint()?,
            pauses: TransactionId::read_all(input)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CommitProtocol, Intent, IntentWrite, LeaseId};
    use proptest::prelude::*;
    use std::fmt::Debug;
    use synod_consensus::GroupId;

    const ID: TransactionId = TransactionId(*b"0123456789abcdef");

    fn is_written_as<R: Record + PartialEq + Debug>(record: R, bytes: &'static [u8]) {
        assert_eq!(record.encode(), bytes);
        assert_eq!(R::decode(Bytes::from_static(bytes)), Ok(record));
    }

    /// Later builds read what is on disk today.
    #[test]
    fn records_are_written_as_documented() {
        let (protocol, participants) = (CommitProtocol::ThreePhase, vec![GroupId(300)]);
        let attempt =
            || Attempt { transaction: ID, protocol, start: 3, participants: participants.clone() };
        let prepared = PreparedRecord { attempt: attempt(), keys: vec!["k".into()] };
        is_written_as(prepared, b"\x020123456789abcdef\x01\x03\x01\xac\x02\x01\x01k");
        let decision = Decision::Committed { sequence: 4, revision: Revision(5) };
        let bytes = b"\x020123456789abcdef\x01\x03\x01\xac\x02\x01\x04\x0a";
        is_written_as(DecisionRecord { attempt: attempt(), decision }, bytes);
        let decision = Decision::Vote { promised: 7, accepted: Some((6, Fate::Committed)) };
        let bytes = b"\x020123456789abcdef\x01\x03\x01\xac\x02\x02\x07\x01\x06\x01";
        is_written_as(DecisionRecord { attempt: attempt(), decision }, bytes);
        let pauses = vec![ID];
        let ledger =
            Ledger { sequence: 9, closed: 8, forgotten: 7, floor: 6, decisions: 5, pauses };
        is_written_as(ledger, b"\x02\x09\x08\x07\x06\x05\x010123456789abcdef");
        let write = IntentWrite::Put { value: "vv".into(), lease: LeaseId(5) };
        assert_eq!(
            Intent { transaction: ID, write }.encode(),
            &b"\x020123456789abcdef\x01\x0avv"[..]
        );
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let formed = Bytes::from([&[FORM][..], &raw].concat());
            let _ = PreparedRecord::decode(formed.clone());
            let _ = DecisionRecord::decode(formed.clone());
            let _ = Ledger::decode(formed);
        }
    }
}
