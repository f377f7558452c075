//! The record in group 0 about a member that was added or removed after the cluster was founded,
//! under `member/<store id>`. Pure; see `docs/format/members.md`.

use super::keys::{read_urls, store_key, write_urls};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_consensus::StoreId;

/// The prefix of a record's key.
pub(crate) const PREFIX: &str = "member/";

/// The format version of a [`MemberRecord`]. Later releases may append fields.
const RECORD_VERSION: u8 = 1;

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct MemberRecord {
    pub(crate) state: MemberState,
    /// Whether it is to follow without a vote.
    pub(crate) learner: bool,
    /// The node's name; empty until it has joined.
    pub(crate) name: String,
    /// Where it is expected, or was when it joined.
    pub(crate) peer_urls: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum MemberState {
    /// The id is reserved for a node that was never started.
    Expected,
    /// The node that drew this number has the id. Another one has another disk.
    Joined { draw: u64 },
    /// The id is never used again.
    Removed,
}

impl MemberRecord {
    /// The key of the record about `store`.
    pub(crate) fn key(store: StoreId) -> Bytes {
        store_key(PREFIX, store)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let (tag, draw) = match self.state {
            MemberState::Expected => (0, 0),
            MemberState::Joined { draw } => (1, draw),
            MemberState::Removed => (2, 0),
        };
        let mut out = Writer::new();
        out.u8(RECORD_VERSION).u8(tag).u64(draw).bool(self.learner).string(&self.name);
        write_urls(&mut out, &self.peer_urls);
        out.into_bytes()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut fields = Fields::new(bytes);
        match fields.u8()? {
            RECORD_VERSION => {}
            other => return Err(DecodeError::UnknownTag("member record version", other.into())),
        }
        let (tag, draw) = (fields.u8()?, fields.u64()?);
        let state = match tag {
            0 => MemberState::Expected,
            1 => MemberState::Joined { draw },
            2 => MemberState::Removed,
            other => return Err(DecodeError::UnknownTag("member state", other.into())),
        };
        let (learner, name) = (fields.bool()?, fields.string()?);
        Ok(Self { state, learner, name, peer_urls: read_urls(&mut fields)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// The bytes of the format's description.
    #[test]
    fn a_record_keeps_its_format() {
        let record = MemberRecord {
            state: MemberState::Joined { draw: 3 },
            learner: true,
            name: "n4".into(),
            peer_urls: vec!["http://h:1".into()],
        };
        let bytes = b"\x01\x01\x03\0\0\0\0\0\0\0\x01\x02n4\x01\x0ahttp://h:1";
        assert_eq!(record.encode(), bytes.as_slice());
        let mut longer = bytes.to_vec();
        longer.push(7);
        assert_eq!(MemberRecord::decode(Bytes::from(longer)), Ok(record));
        assert_eq!(MemberRecord::key(StoreId(0xa1)), "member/00000000000000a1");
    }

    proptest! {
        #[test]
        fn a_record_survives_a_round_trip(
            draw: u64, state in 0..3, learner: bool, name in ".{0,20}", peer_urls: Vec<String>,
        ) {
            let state = match state {
                0 => MemberState::Expected,
                1 => MemberState::Joined { draw },
                _ => MemberState::Removed,
            };
            let record = MemberRecord { state, learner, name, peer_urls };
            prop_assert_eq!(MemberRecord::decode(record.encode()), Ok(record));
        }

        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = MemberRecord::decode(Bytes::from(raw));
        }
    }
}
