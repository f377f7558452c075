//! Intents: the provisional writes of cross-group transactions.
//!
//! A prepared transaction has an intent on every key that it will change, and a guard on every
//! other key that it read. Both are removed when its decision is applied. A key has at most one.
//! The state record counts them; while the count is 0, no request looks for any.

use super::codec::write_tag;
use crate::{Fatal, IntentWrite, LeaseId, Messages, TransactionId};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};

/// A provisional write, or a guard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Intent {
    /// The transaction that owns the intent.
    pub transaction: TransactionId,
    /// What a commit does to the key; never an update.
    pub write: IntentWrite,
}

/// Form 1 was never written by a release.
const INTENT_FORM: u8 = 2;
/// The length of a record without its value, in bytes: form, transaction, tag and a lease.
const OVERHEAD_BYTES: usize = 28;

impl Intent {
    /// Encodes the record; `docs/internals/mvcc.md` has the table.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let value_bytes = match &self.write {
            IntentWrite::Put { value, .. } => value.len(),
            IntentWrite::Append(messages) => OVERHEAD_BYTES + messages.batch.bytes().len(),
            IntentWrite::Delete | IntentWrite::Guard | IntentWrite::Update(_) => 0,
        };
        let mut writer = Writer::with_capacity(OVERHEAD_BYTES + value_bytes);
        self.transaction.write(writer.u8(INTENT_FORM));
        match &self.write {
            IntentWrite::Put { value, lease } => {
                writer.u8(write_tag::PUT).signed(lease.0).raw(value)
            }
            IntentWrite::Delete => writer.u8(write_tag::DELETE),
            IntentWrite::Guard => writer.u8(write_tag::GUARD),
            IntentWrite::Append(messages) => messages.write(writer.u8(write_tag::APPEND)),
            IntentWrite::Update(_) => unreachable!("a prepare turns each update into a put"),
        };
        writer.into_bytes()
    }

    /// Decodes what [`Intent::encode`] wrote.
    pub fn decode(raw: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(raw);
        match reader.u8()? {
            INTENT_FORM => {}
            other => return Err(DecodeError::UnknownTag("intent record", other.into())),
        }
        let transaction = TransactionId::read(&mut reader)?;
        let write = match reader.u8()? {
            write_tag::PUT => {
                IntentWrite::Put { lease: LeaseId(reader.signed()?), value: reader.rest() }
            }
            write_tag::DELETE => {
                reader.finish()?;
                IntentWrite::Delete
            }
            write_tag::APPEND => {
                let messages = Messages::read(&mut reader)?;
                reader.finish()?;
                IntentWrite::Append(Box::new(messages))
            }
            write_tag::GUARD => {
                reader.finish()?;
                IntentWrite::Guard
            }
            other => return Err(DecodeError::UnknownTag("intent's write", other.into())),
        };
        Ok(Self { transaction, write })
    }

    /// Decodes a record from the engine.
    pub(super) fn read(raw: Bytes) -> Result<Self, Fatal> {
        Self::decode(raw).map_err(|error| Fatal::corrupt(format!("an intent: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn write() -> impl Strategy<Value = IntentWrite> {
        prop_oneof![
            (any::<Vec<u8>>(), any::<i64>()).prop_map(|(value, lease)| IntentWrite::Put {
                value: value.into(),
                lease: LeaseId(lease)
            }),
            Just(IntentWrite::Delete),
            Just(IntentWrite::Guard),
        ]
    }

    proptest! {
        #[test]
        fn an_intent_survives_a_round_trip(id: [u8; 16], write in write()) {
            let intent = Intent { transaction: TransactionId(id), write };
            prop_assert_eq!(Intent::decode(intent.encode()), Ok(intent));
        }

        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = Intent::decode([&[INTENT_FORM][..], &raw].concat().into());
            let _ = Intent::decode(raw.into());
        }
    }
}
