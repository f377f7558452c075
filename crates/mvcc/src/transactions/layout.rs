//! The keys and records of cross-group transactions in the engine.

use super::codec::{read_group, read_groups, read_keys, read_timestamp, write_groups, write_keys};
use crate::layout::{Kind, Layout, behind_prefix, check_form};
use crate::{Fatal, KeyRange, TransactionId, TransactionRecord, TransactionState};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};
use synod_storage::KeyBounds;

/// The kinds of records that the service stores, in key order.
pub(crate) const KINDS: &[Kind] = &[Kind::Intent, Kind::Transaction];

const TRANSACTION_FORM: u8 = 1;

const PREPARED: u8 = 1;
const COMMITTED: u8 = 2;
const ABORTED: u8 = 3;

impl Layout {
    /// The key of the intent or guard on `user_key`.
    pub(crate) fn intent(&self, user_key: &[u8]) -> Bytes {
        self.stem_of(Kind::Intent, user_key).into()
    }

    /// The intents on all keys of a range.
    pub(crate) fn intents_of(&self, range: &KeyRange) -> KeyBounds {
        self.keys_of(Kind::Intent, range)
    }

    /// The key of a transaction's record.
    pub(crate) fn transaction(&self, transaction: TransactionId) -> Bytes {
        let mut key = self.start(Kind::Transaction, transaction.0.len());
        key.extend_from_slice(&transaction.0);
        key.into()
    }

    /// Decodes the transaction in the key of its record.
    pub(super) fn split_transaction(key: &Bytes) -> Result<TransactionId, Fatal> {
        let raw = behind_prefix(key)?;
        let id = raw.as_ref().try_into();
        id.map(TransactionId)
            .map_err(|_| Fatal::corrupt("the key of a transaction has the wrong length"))
    }
}

impl TransactionRecord {
    /// Encodes the record; `docs/internals/mvcc.md` has the table.
    pub(super) fn encode(&self) -> Bytes {
        let mut writer = Writer::new();
        writer.u8(TRANSACTION_FORM);
        match self.state {
            TransactionState::Prepared => writer.u8(PREPARED),
            TransactionState::Committed(timestamp) => writer.u8(COMMITTED).u64(timestamp.0),
            TransactionState::Aborted => writer.u8(ABORTED),
        };
        write_groups(writer.varint(self.primary.0), &self.participants);
        write_keys(writer.u64(self.expires.0), &self.keys);
        writer.into_bytes()
    }

    /// Decodes a record from the engine.
    pub(super) fn read(raw: Bytes) -> Result<Self, Fatal> {
        let read = || -> Result<Self, DecodeError> {
            let mut reader = Reader::new(raw);
            check_form(&mut reader, TRANSACTION_FORM, "transaction record")?;
            let record = Self {
                state: read_state(&mut reader)?,
                primary: read_group(&mut reader)?,
                participants: read_groups(&mut reader)?,
                expires: read_timestamp(&mut reader)?,
                keys: read_keys(&mut reader)?,
            };
            reader.finish()?;
            Ok(record)
        };
        read().map_err(|error| Fatal::corrupt(format!("a transaction's record: {error}")))
    }
}

fn read_state(reader: &mut Reader) -> Result<TransactionState, DecodeError> {
    Ok(match reader.u8()? {
        PREPARED => TransactionState::Prepared,
        COMMITTED => TransactionState::Committed(read_timestamp(reader)?),
        ABORTED => TransactionState::Aborted,
        other => return Err(DecodeError::UnknownTag("state of a transaction", other.into())),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Intent, IntentWrite, LeaseId, Timestamp};
    use proptest::prelude::*;
    use synod_consensus::GroupId;

    fn state() -> impl Strategy<Value = TransactionState> {
        prop_oneof![
            Just(TransactionState::Prepared),
            any::<u64>().prop_map(|raw| TransactionState::Committed(Timestamp(raw))),
            Just(TransactionState::Aborted),
        ]
    }

    /// The encoding that `docs/internals/mvcc.md` documents must not change: later builds read what is on
    /// disk today.
    #[test]
    fn records_are_written_as_documented() {
        let record = TransactionRecord {
            state: TransactionState::Committed(Timestamp(0x0102)),
            primary: GroupId(1),
            participants: vec![GroupId(1), GroupId(300)],
            expires: Timestamp(3),
            keys: vec![Bytes::from_static(b"k")],
        };
        let bytes = b"\x01\x02\x02\x01\0\0\0\0\0\0\x01\x02\x01\xac\x02\x03\0\0\0\0\0\0\0\x01\x01k";
        assert_eq!(record.encode().as_ref(), bytes);
        let (transaction, primary) = (TransactionId(*b"0123456789abcdef"), GroupId(300));
        let write = IntentWrite::Put { value: Bytes::from_static(b"vv"), lease: LeaseId(5) };
        let intent = Intent { transaction, primary, expires: Timestamp(3), write };
        let bytes = b"\x010123456789abcdef\xac\x02\x03\0\0\0\0\0\0\0\x01\x0avv";
        assert_eq!(intent.encode().as_ref(), bytes);
    }

    proptest! {
        #[test]
        fn records_survive_a_round_trip(
            state in state(), groups: Vec<u64>, expires: u64, keys: Vec<Vec<u8>>,
        ) {
            let record = TransactionRecord {
                state,
                primary: GroupId(expires),
                participants: groups.into_iter().map(GroupId).collect(),
                expires: Timestamp(expires),
                keys: keys.into_iter().map(Bytes::from).collect(),
            };
            prop_assert_eq!(TransactionRecord::read(record.encode()), Ok(record));
        }

        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let formed = Bytes::from([&[1][..], &raw].concat());
            let _ = TransactionRecord::read(formed);
            let _ = TransactionRecord::read(raw.into());
        }
    }
}
