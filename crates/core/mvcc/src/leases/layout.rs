//! The keys and records of leases in the engine. `docs/internals/mvcc.md` has the byte tables.

use crate::layout::{Kind, Layout, ordered};
use crate::{Fatal, LeaseId};
use bytes::Bytes;
use std::ops::Bound;
use synod_codec::{DecodeError, Reader, Writer};
use synod_storage::KeyBounds;

/// The kinds of records that the service stores, in key order.
pub(crate) const KINDS: &[Kind] = &[Kind::Lease, Kind::Attachment];

impl Layout {
    /// The key of a lease's record.
    pub(crate) fn lease(&self, lease: LeaseId) -> Bytes {
        let mut key = self.start(Kind::Lease, 8);
        key.extend_from_slice(&ordered(lease));
        key.into()
    }

    /// The key that records that `user_key` is attached to `lease`.
    pub(crate) fn attachment(&self, lease: LeaseId, user_key: &[u8]) -> Bytes {
        let mut key = self.start(Kind::Attachment, 8 + user_key.len());
        key.extend_from_slice(&ordered(lease));
        key.extend_from_slice(user_key);
        key.into()
    }

    /// All attachments of a lease.
    pub(super) fn attachments(&self, lease: LeaseId) -> KeyBounds {
        let first = self.attachment(lease, &[]);
        let end = match lease.0.checked_add(1) {
            Some(next) => Bound::Excluded(self.attachment(LeaseId(next), &[])),
            None => self.all_of(Kind::Attachment).1,
        };
        (Bound::Included(first), end)
    }
}

/// The record of a lease.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LeaseRecord {
    /// The time to live that each renewal grants.
    pub(crate) ttl_seconds: i64,
    /// How long the lease's keys stay after it ran out.
    pub(crate) linger_seconds: u32,
    /// The number of the grant in this key space.
    pub(crate) grant: u64,
    /// The lease ran out, and its keys stay for the linger time.
    pub(crate) lingering: bool,
}

const LEASE_FORM: u8 = 1;

impl LeaseRecord {
    pub(crate) fn encode(self) -> Bytes {
        let mut writer = Writer::with_capacity(24);
        writer.u8(LEASE_FORM).signed(self.ttl_seconds).varint(u64::from(self.linger_seconds));
        writer.varint(self.grant).bool(self.lingering);
        writer.into_bytes()
    }

    pub(crate) fn decode(raw: Bytes) -> Result<Self, Fatal> {
        let read = || -> Result<Self, DecodeError> {
            let mut reader = Reader::new(raw);
            match reader.u8()? {
                LEASE_FORM => {}
                other => return Err(DecodeError::UnknownTag("lease record", other.into())),
            }
            let (ttl_seconds, linger) = (reader.signed()?, reader.varint()?);
            let linger_seconds = u32::try_from(linger)
                .map_err(|_| DecodeError::OverLimit("seconds that a lease lingers", linger))?;
            let (grant, lingering) = (reader.varint()?, reader.bool()?);
            let record = Self { ttl_seconds, linger_seconds, grant, lingering };
            reader.finish()?;
            Ok(record)
        };
        read().map_err(|error| Fatal::corrupt(format!("a lease: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_consensus::GroupId;

    fn layout() -> Layout {
        Layout::new(GroupId(7), 9)
    }

    #[test]
    fn leases_sort_as_signed_numbers() {
        let ids = [i64::MIN, -2, -1, 1, 2, i64::MAX];
        for pair in ids.windows(2) {
            assert!(layout().lease(LeaseId(pair[0])) < layout().lease(LeaseId(pair[1])));
        }
        for id in ids {
            let (lease, key) =
                Layout::split_lease(&layout().attachment(LeaseId(id), b"k")).unwrap();
            assert_eq!((lease, key.as_ref()), (LeaseId(id), b"k".as_ref()));
        }
    }

    #[test]
    fn a_lease_survives_a_round_trip() {
        for (linger_seconds, lingering) in [(0, false), (60, false), (60, true)] {
            let record = LeaseRecord { ttl_seconds: 300, linger_seconds, grant: 9, lingering };
            assert_eq!(LeaseRecord::decode(record.encode()), Ok(record));
        }
    }

    proptest::proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = LeaseRecord::decode(raw.into());
        }
    }
}
