//! What a node says of itself; see `docs/format/peer.md`.

use bytes::Bytes;
use std::collections::BTreeSet;
use synod_access::LackOfSpace;
use synod_codec::{DecodeError, Reader, Writer};
use synod_consensus::{MEMBERS_MAX, StoreId};

const VERSION: u8 = 1;

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct NodeFacts {
    pub(crate) name: String,
    /// What can fail together with it.
    pub(crate) zone: String,
    pub(crate) release: String,
    /// How much its processors have to do, in percent of what they can.
    pub(crate) load_percent: u32,
    /// The members to which it has no connection.
    pub(crate) unreached: BTreeSet<StoreId>,
    pub(crate) lacks_space: Option<LackOfSpace>,
    /// See [`synod_access::Inability`].
    pub(crate) is_unable: bool,
    /// Whether its disk has reached [`synod_catalog::Reserve::Shared`].
    pub(crate) refuses_services: bool,
}

impl NodeFacts {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(VERSION).string(&self.name).string(&self.zone).string(&self.release);
        out.u32(self.load_percent).varint(self.unreached.len() as u64);
        self.unreached.iter().for_each(|store| {
            out.u64(store.0);
        });
        out.u8(match self.lacks_space {
            None => 0,
            Some(LackOfSpace::Quota) => 1,
            Some(LackOfSpace::Disk) => 2,
            Some(LackOfSpace::Full) => 3,
        });
        out.bool(self.is_unable).bool(self.refuses_services);
        out.into_bytes()
    }

    /// Reads what this release knows. Later ones may add more.
    pub(crate) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut fields = Reader::new(bytes);
        if fields.u8()? == 0 {
            return Err(DecodeError::Invalid("facts without a version"));
        }
        let (name, zone, release) = (fields.string()?, fields.string()?, fields.string()?);
        let load_percent = fields.u32()?;
        let count = fields.count_up_to("members that are not reached", MEMBERS_MAX)?;
        let unreached = (0..count).map(|_| fields.u64().map(StoreId)).collect::<Result<_, _>>()?;
        let lacks_space = match if fields.remaining() > 0 { fields.u8()? } else { 0 } {
            0 => None,
            1 => Some(LackOfSpace::Quota),
            3 => Some(LackOfSpace::Full),
            _ => Some(LackOfSpace::Disk),
        };
        let is_unable = fields.remaining() > 0 && fields.bool()?;
        let refuses_services = fields.remaining() > 0 && fields.bool()?;
        Ok(Self {
            name,
            zone,
            release,
            load_percent,
            unreached,
            lacks_space,
            is_unable,
            refuses_services,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn facts_survive_a_round_trip(
            name: String, zone: String, release: String, load_percent: u32, is_unable: bool, refuses_services: bool,
            unreached in proptest::collection::btree_set(any::<u64>().prop_map(StoreId), 0..5),
            lacks_space in prop::sample::select(vec![None, Some(LackOfSpace::Quota), Some(LackOfSpace::Disk), Some(LackOfSpace::Full)]),
        ) {
            let facts = NodeFacts { name, zone, release, load_percent, unreached, lacks_space, is_unable, refuses_services };
            let older = facts.encode().slice(..facts.encode().len() - 3);
            prop_assert_eq!(NodeFacts::decode(older), Ok(NodeFacts { lacks_space: None, is_unable: false, refuses_services: false, ..facts.clone() }));
            let later = [&facts.encode()[..], b"more"].concat();
            prop_assert_eq!(NodeFacts::decode(facts.encode()), Ok(facts.clone()));
            prop_assert_eq!(NodeFacts::decode(later.into()), Ok(facts));
        }

        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = NodeFacts::decode(Bytes::from(raw));
        }
    }

    #[test]
    fn the_longest_facts_fit() {
        let long = |length| "x".repeat(length);
        let facts = NodeFacts {
            name: long(synod_transport::limits::NAME_BYTES_MAX),
            zone: long(synod_catalog::ZONE_BYTES_MAX),
            release: long(32),
            load_percent: 100,
            unreached: (0..MEMBERS_MAX as u64).map(StoreId).collect(),
            lacks_space: None,
            is_unable: false,
            refuses_services: false,
        };
        assert!(facts.encode().len() <= synod_gossip::FACTS_BYTES_MAX);
    }
}
