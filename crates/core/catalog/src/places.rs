//! What is known of the members as places for replicas, from records in group 0. `docs/format/groups.md` has the bytes.

use crate::records::{PutIfUnchanged, damaged};
use crate::{Copies, REPLICAS};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_consensus::StoreId;
use synod_mvcc::{Command, KeyRange, KeyValue, Range, ReadError, Reader};

/// The prefixes of the records' keys, which a store id follows.
const SETTINGS: &str = "place/";
const DRAINING: &str = "draining/";
const AWAY: &str = "away/";

/// The format version of [`PlaceSettings`]. Later releases may append fields.
const SETTINGS_VERSION: u8 = 1;

/// The largest capacity: any unit that members can be compared in fits, such as gibibytes.
pub const CAPACITY_MAX: u32 = 1 << 30;

/// The maximum length of a zone's name, in bytes: it is part of tables and log lines.
pub const ZONE_BYTES_MAX: usize = 64;

/// What a node says of itself.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PlaceSettings {
    /// What can fail together with it: a rack, a room, a data centre. Members without a zone have the same one.
    pub zone: String,
    /// How much it can have, compared with the others.
    pub capacity: u32,
}

impl Default for PlaceSettings {
    fn default() -> Self {
        Self { zone: String::new(), capacity: 1 }
    }
}

impl PlaceSettings {
    /// The key under which `store` publishes them.
    #[must_use]
    pub fn key(store: StoreId) -> Bytes {
        key(SETTINGS, store)
    }

    /// The record's bytes.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(SETTINGS_VERSION).string(&self.zone).varint(self.capacity.into());
        out.into_bytes()
    }

    fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut fields = Fields::new(bytes);
        match fields.u8()? {
            SETTINGS_VERSION => {}
            other => return Err(DecodeError::UnknownTag("place version", other.into())),
        }
        let (zone, capacity) = (fields.string()?, fields.varint()?);
        let capacity = u32::try_from(capacity).ok().filter(|capacity| *capacity <= CAPACITY_MAX);
        Ok(Self { zone, capacity: capacity.ok_or(DecodeError::Invalid("a capacity"))? })
    }
}

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Places {
    settings: BTreeMap<StoreId, PlaceSettings>,
    draining: BTreeSet<StoreId>,
    away: BTreeSet<StoreId>,
    copies: Copies,
}

impl Places {
    /// The places as of `meta`, a state of group 0.
    ///
    /// # Errors
    /// A record is damaged, or the state cannot be read.
    pub fn read(meta: &Reader) -> Result<Self, ReadError> {
        let records = |prefix: &'static str| -> Result<Vec<(StoreId, KeyValue)>, ReadError> {
            let found = meta.range(&Range::of(KeyRange::prefix(prefix)))?.keys;
            let store = |found: KeyValue| {
                let digits = std::str::from_utf8(&found.key[prefix.len()..]).unwrap_or_default();
                let store = u64::from_str_radix(digits, 16);
                Ok((StoreId(store.map_err(|error| damaged(&found, &error))?), found))
            };
            found.into_iter().map(store).collect()
        };
        let settings = records(SETTINGS)?.into_iter().map(|(store, found)| {
            let settings = PlaceSettings::decode(found.value.clone());
            Ok((store, settings.map_err(|error| damaged(&found, &error))?))
        });
        Ok(Self {
            settings: settings.collect::<Result<_, ReadError>>()?,
            draining: records(DRAINING)?.into_iter().map(|(store, _)| store).collect(),
            away: records(AWAY)?.into_iter().map(|(store, _)| store).collect(),
            copies: Copies::read(meta)?,
        })
    }

    /// How many members should have each group and chunk.
    #[must_use]
    pub fn copies(&self) -> Copies {
        self.copies
    }

    /// Whether a group on `hosts` has lost one of them, or would not survive that. `members` are those of the cluster.
    #[must_use]
    pub fn needs_repair(&self, hosts: &BTreeSet<StoreId>, members: &BTreeSet<StoreId>) -> bool {
        hosts.len() < REPLICAS || hosts.iter().any(|it| !members.contains(it) || self.is_away(*it))
    }

    /// What `store` has said of itself.
    #[must_use]
    pub fn settings(&self, store: StoreId) -> PlaceSettings {
        self.settings.get(&store).cloned().unwrap_or_default()
    }

    /// Whether an operator wants to empty `store`.
    #[must_use]
    pub fn is_draining(&self, store: StoreId) -> bool {
        self.draining.contains(&store)
    }

    /// Whether `store` was away for so long that its replicas are recreated elsewhere.
    #[must_use]
    pub fn is_away(&self, store: StoreId) -> bool {
        self.away.contains(&store)
    }

    /// Whether `store` may get replicas.
    #[must_use]
    pub fn is_open(&self, store: StoreId) -> bool {
        let capacity = self.settings.get(&store).map_or(1, |settings| settings.capacity);
        capacity > 0 && !self.is_draining(store) && !self.is_away(store)
    }
}

/// The command that notes whether a member is to be emptied.
#[must_use]
pub fn set_draining(store: StoreId, drains: bool) -> Command {
    set(key(DRAINING, store), drains)
}

/// The command that notes whether a member is away.
#[must_use]
pub fn set_away(store: StoreId, is_away: bool) -> Command {
    set(key(AWAY, store), is_away)
}

fn set(key: Bytes, is_set: bool) -> Command {
    let change = PutIfUnchanged::default();
    if is_set { change.and_put(key, Bytes::new()) } else { change.and_delete(key) }.command()
}

fn key(prefix: &str, store: StoreId) -> Bytes {
    Bytes::from(format!("{prefix}{:016x}", store.0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::tests::Meta;
    use proptest::prelude::*;

    /// The bytes of the format's description.
    #[test]
    fn a_record_keeps_its_format() {
        let settings = PlaceSettings { zone: "r1".into(), capacity: 300 };
        assert_eq!(settings.encode(), b"\x01\x02r1\xac\x02".as_slice());
        assert_eq!(PlaceSettings::decode(settings.encode()), Ok(settings));
        assert_eq!(PlaceSettings::key(StoreId(0xa1)), "place/00000000000000a1");
    }

    #[test]
    fn a_member_is_open_unless_someone_says_otherwise() {
        let mut meta = Meta::new();
        let places = |meta: &Meta| Places::read(&meta.reader()).unwrap();
        let store = StoreId(7);
        assert!(places(&meta).is_open(store));
        for set in [set_draining, set_away] {
            assert!(meta.apply(&set(store, true)));
            assert!(!places(&meta).is_open(store) && places(&meta).is_open(StoreId(8)));
            assert!(meta.apply(&set(store, false)));
            assert!(places(&meta).is_open(store));
        }
        let empty = PlaceSettings { capacity: 0, ..PlaceSettings::default() };
        let published =
            PutIfUnchanged::default().and_put(PlaceSettings::key(store), empty.encode());
        assert!(meta.apply(&published.command()));
        assert!(!places(&meta).is_open(store));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = PlaceSettings::decode(Bytes::from(raw));
        }
    }
}
