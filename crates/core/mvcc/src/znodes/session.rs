//! The record of a session: what its lease does not say.

use crate::Fatal;
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};

/// The password of a session. A client needs it to take over the session.
pub type SessionPassword = [u8; 16];

/// A session of a client of the tree. The lease with the same id says whether it lives.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct SessionRecord {
    pub(super) password: SessionPassword,
    /// How long it lives without a sign of its client.
    pub(super) timeout_ms: u32,
    /// How often a connection has taken it over.
    pub(super) attachment: u64,
    /// The last batch of that connection.
    pub(super) batch: u64,
}

const FORM: u8 = 1;

impl SessionRecord {
    pub(super) fn encode(&self) -> Bytes {
        let mut out = Writer::with_capacity(40);
        out.u8(FORM).raw(&self.password).varint(self.timeout_ms.into());
        out.varint(self.attachment).varint(self.batch);
        out.into_bytes()
    }

    pub(super) fn decode(raw: Bytes) -> Result<Self, Fatal> {
        let read = || -> Result<Self, DecodeError> {
            let mut fields = Reader::new(raw);
            match fields.u8()? {
                FORM => {}
                other => return Err(DecodeError::UnknownTag("session", other.into())),
            }
            let password = fields.take(16)?.as_ref().try_into().expect("16 bytes were taken");
            let timeout_ms = u32::try_from(fields.varint()?);
            let timeout_ms =
                timeout_ms.map_err(|_| DecodeError::Invalid("the timeout of a session"))?;
            let record = Self {
                password,
                timeout_ms,
                attachment: fields.varint()?,
                batch: fields.varint()?,
            };
            fields.finish()?;
            Ok(record)
        };
        read().map_err(|error| Fatal::corrupt(format!("a session: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_session_survives_a_round_trip(
            password: SessionPassword, timeout_ms: u32, attachment: u64, batch: u64,
        ) {
            let record = SessionRecord { password, timeout_ms, attachment, batch };
            prop_assert!(SessionRecord::decode(record.encode()) == Ok(record));
        }

        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = SessionRecord::decode([&[FORM][..], &raw].concat().into());
        }
    }
}
