//! The values of a key space in the engine: versions, events, and the state record.
//!
//! # Invariants
//! The first byte of a record is its form. An unknown form is an error, never a guess.

use crate::{Fatal, KeyValue, LeaseId, Revision};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};
use synod_consensus::{LogIndex, Origin, StoreId};

const PUT: u8 = 1;
const DELETE: u8 = 2;

/// The format version of everything below the prefix; stored in the state record.
pub(crate) const FORMAT_VERSION: u64 = 1;
/// The same with required rights. Only a state that has some uses it, so the first release reads all
/// others.
const FORMAT_VERSION_WITH_RIGHTS: u64 = 2;
/// The format with required rights and a digest of the history. Only a state that has applied a checkpoint uses it.
const FORMAT_VERSION_WITH_DIGEST: u64 = 3;

/// Reads the first byte of a record; an error unless it is the `known` form.
pub(crate) fn check_form(
    reader: &mut Reader,
    known: u8,
    what: &'static str,
) -> Result<(), DecodeError> {
    match reader.u8()? {
        found if found == known => Ok(()),
        other => Err(DecodeError::UnknownTag(what, other.into())),
    }
}

/// The record of a version: the value of a key as of a revision, or a tombstone.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct VersionRecord {
    raw: Bytes,
}

impl VersionRecord {
    pub(crate) fn new(raw: Bytes) -> Result<Self, Fatal> {
        match raw.first() {
            Some(&PUT | &DELETE) => Ok(Self { raw }),
            _ => Err(Fatal::corrupt("a version is neither a put nor a delete")),
        }
    }

    /// Whether this version is a deletion.
    pub(crate) fn is_tombstone(&self) -> bool {
        self.raw[0] == DELETE
    }

    /// The key value of a put. It shares the record's buffer.
    pub(crate) fn key_value(&self, key: Bytes, revision: Revision) -> Result<KeyValue, Fatal> {
        assert!(!self.is_tombstone(), "a tombstone has no value");
        let read = || -> Result<KeyValue, DecodeError> {
            let mut reader = Reader::new(self.raw.slice(1..));
            let create_revision = Revision(reader.signed()?);
            let version = reader.signed()?;
            let lease = LeaseId(reader.signed()?);
            let value = reader.rest();
            Ok(KeyValue { key, value, create_revision, mod_revision: revision, version, lease })
        };
        read().map_err(|error| Fatal::corrupt(format!("a version of a key: {error}")))
    }
}

/// Encodes the record of a put. On return, the value of `kv` shares the record's buffer, so that
/// keeping it does not keep a whole network buffer in memory.
pub(crate) fn put_record(kv: &mut KeyValue) -> Bytes {
    let mut writer = Writer::with_capacity(1 + 3 * 10 + kv.value.len());
    writer.u8(PUT).signed(kv.create_revision.0).signed(kv.version).signed(kv.lease.0);
    let start = writer.len();
    writer.raw(&kv.value);
    let record = writer.into_bytes();
    kv.value = record.slice(start..);
    record
}

/// The record of a deletion.
pub(crate) fn tombstone_record() -> Bytes {
    Bytes::from_static(&[DELETE])
}

/// Whether an event is a put or a delete.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum EventKind {
    Put,
    Delete,
}

/// The record of an event: what happened to which key. The value is in the version's record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct EventRecord {
    pub(crate) kind: EventKind,
    /// The revision of the version that this event superseded, if the key existed.
    pub(crate) previous: Option<Revision>,
    pub(crate) key: Bytes,
}

impl EventRecord {
    /// Encodes the record. Also returns the key as a part of it, so that keeping the key keeps
    /// nothing larger in memory.
    pub(crate) fn encode(
        kind: EventKind,
        previous: Option<Revision>,
        key: &[u8],
    ) -> (Bytes, Bytes) {
        let mut writer = Writer::with_capacity(1 + 10 + key.len());
        writer.u8(match kind {
            EventKind::Put => PUT,
            EventKind::Delete => DELETE,
        });
        writer.signed(previous.map_or(0, |revision| revision.0));
        let start = writer.len();
        writer.raw(key);
        let record = writer.into_bytes();
        let key = record.slice(start..);
        (record, key)
    }

    pub(crate) fn decode(raw: Bytes) -> Result<Self, Fatal> {
        let read = || -> Result<Self, DecodeError> {
            let mut reader = Reader::new(raw);
            let kind = match reader.u8()? {
                PUT => EventKind::Put,
                DELETE => EventKind::Delete,
                other => return Err(DecodeError::UnknownTag("event", other.into())),
            };
            let previous = Some(Revision(reader.signed()?)).filter(|revision| revision.0 != 0);
            Ok(Self { kind, previous, key: reader.rest() })
        };
        read().map_err(|error| Fatal::corrupt(format!("an event: {error}")))
    }
}

/// The state record, which changes with every entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct State {
    pub(crate) applied: LogIndex,
    pub(crate) revision: Revision,
    pub(crate) compact_revision: Revision,
    pub(crate) lessor_epoch: u64,
    pub(crate) lessor_claimant: Origin,
    /// How many leases were ever granted.
    pub(crate) grants: u64,
    /// The number of intents. Requests look for intents only if it is above 0.
    pub(crate) intents: u64,
    /// Clients' commands must have been checked with the rights of this version, or newer ones.
    pub(crate) rights: u64,
    /// See [`crate::Reader::history_digest`].
    pub(crate) history_digest: Option<u64>,
}

impl State {
    /// The state of a new key space. Its compact revision is -1, so that compacting at 0 succeeds
    /// once, as in etcd.
    pub(crate) const NEW: Self = Self {
        applied: LogIndex::ZERO,
        revision: Revision::FIRST,
        compact_revision: Revision(-1),
        lessor_epoch: 0,
        lessor_claimant: Origin { store: StoreId::NONE, incarnation: 0, sequence: 0 },
        grants: 0,
        intents: 0,
        rights: 0,
        history_digest: None,
    };

    pub(crate) fn encode(&self) -> Bytes {
        let mut writer = Writer::with_capacity(56);
        let version = match self.history_digest {
            Some(_) => FORMAT_VERSION_WITH_DIGEST,
            None if self.rights > 0 => FORMAT_VERSION_WITH_RIGHTS,
            None => FORMAT_VERSION,
        };
        writer.varint(version).varint(self.applied.0).signed(self.revision.0);
        writer.signed(self.compact_revision.0).varint(self.lessor_epoch);
        let Origin { store, incarnation, sequence } = self.lessor_claimant;
        writer.u64(store.0).varint(incarnation).varint(sequence);
        writer.varint(self.grants).varint(self.intents);
        if version >= FORMAT_VERSION_WITH_RIGHTS {
            writer.varint(self.rights);
        }
        if let Some(digest) = self.history_digest {
            writer.u64(digest);
        }
        writer.into_bytes()
    }

    pub(crate) fn decode(raw: Bytes) -> Result<Self, Fatal> {
        let mut reader = Reader::new(raw);
        let bad = |error: DecodeError| Fatal::corrupt(format!("the state record: {error}"));
        let found = reader.varint().map_err(bad)?;
        if !(FORMAT_VERSION..=FORMAT_VERSION_WITH_DIGEST).contains(&found) {
            return Err(Fatal::UnknownFormat { found });
        }
        Self::decode_fields(reader, found).map_err(bad)
    }

    fn decode_fields(mut reader: Reader, version: u64) -> Result<Self, DecodeError> {
        let has_rights = version >= FORMAT_VERSION_WITH_RIGHTS;
        let has_digest = version >= FORMAT_VERSION_WITH_DIGEST;
        let state = Self {
            applied: LogIndex(reader.varint()?),
            revision: Revision(reader.signed()?),
            compact_revision: Revision(reader.signed()?),
            lessor_epoch: reader.varint()?,
            lessor_claimant: Origin {
                store: StoreId(reader.u64()?),
                incarnation: reader.varint()?,
                sequence: reader.varint()?,
            },
            grants: reader.varint()?,
            intents: reader.varint()?,
            rights: if has_rights { reader.varint()? } else { 0 },
            history_digest: if has_digest { Some(reader.u64()?) } else { None },
        };
        reader.finish()?;
        Ok(state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_put_shares_its_record() {
        let mut kv = KeyValue {
            key: Bytes::from_static(b"k"),
            value: Bytes::from_static(b"value"),
            create_revision: Revision(3),
            mod_revision: Revision(300),
            version: 4,
            lease: LeaseId(-9),
        };
        let before = kv.clone();
        let record = put_record(&mut kv);
        assert_eq!(kv, before);
        assert!(record.as_ptr_range().contains(&kv.value.as_ptr()));
        let read = VersionRecord::new(record).unwrap().key_value(kv.key.clone(), kv.mod_revision);
        assert_eq!(read, Ok(kv));
    }

    #[test]
    fn an_event_survives_a_round_trip() {
        for (kind, previous) in [(EventKind::Put, None), (EventKind::Delete, Some(Revision(300)))] {
            let (record, key) = EventRecord::encode(kind, previous, b"key");
            assert_eq!(EventRecord::decode(record), Ok(EventRecord { kind, previous, key }));
        }
    }

    #[test]
    fn the_state_survives_a_round_trip_and_a_later_format_is_refused() {
        let origin = Origin { store: StoreId(u64::MAX), incarnation: 2, sequence: 3 };
        let state = State { applied: LogIndex(9), lessor_claimant: origin, ..State::NEW };
        assert_eq!(State::decode(state.encode()), Ok(state));
        let with_rights = State { rights: 300, ..state };
        assert_eq!(State::decode(with_rights.encode()), Ok(with_rights));
        let with_digest = State { history_digest: Some(u64::MAX), ..state };
        assert_eq!(State::decode(with_digest.encode()), Ok(with_digest));
        let formats = [state, with_rights, with_digest].map(|state| state.encode()[0]);
        assert_eq!(formats, [1, 2, 3], "the first release reads what has no rights");
        let mut later = state.encode().to_vec();
        later[0] = 4;
        assert_eq!(State::decode(later.into()), Err(Fatal::UnknownFormat { found: 4 }));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let raw = Bytes::from(raw);
            let _ = State::decode(raw.clone());
            let _ = EventRecord::decode(raw.clone());
            if let Ok(version) = VersionRecord::new(raw) && !version.is_tombstone() {
                let _ = version.key_value(Bytes::new(), Revision(1));
            }
        }
    }
}
