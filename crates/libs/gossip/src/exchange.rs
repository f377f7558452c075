//! Packets, and how two nodes find out what only one of them knows.
//!
//! A node sends a hash of all it knows to a random other one. That one answers only if its own hash is different, with a hash for
//! each of 64 buckets of nodes. Both then send what they know of the buckets that differ.

use crate::codec::{peer, put_peer, put_varint, varint};
use crate::facts::Facts;
use crate::{PACKET_BYTES_MAX, Peer};
use bytes::{Buf, BufMut, Bytes};
use synod_codec::DecodeError;
use synod_random::mix;

/// So many that what differs is a small part of what is known.
pub(crate) const BUCKETS: usize = 64;

/// A node's knowledge of another one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Record {
    pub(crate) peer: Peer,
    pub(crate) incarnation: u16,
    pub(crate) is_down: bool,
    pub(crate) facts: Option<Facts>,
}

/// What a packet is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Packet {
    /// Of `foca`.
    Swim(Bytes),
    /// The hash of all buckets.
    Summary(u64),
    /// The hash of each bucket.
    Buckets(Box<[u32; BUCKETS]>),
    /// The sender has got no answer, and soon declares this life dead unless the node objects.
    Suspected { life: u64, incarnation: u16 },
    /// Knowledge, and the buckets of which the sender wants to have the other one's: a bit for each.
    Records { wanted: u64, records: Vec<Record> },
}

/// The bucket of a node.
pub(crate) fn bucket_of(node: u64) -> usize {
    mix(node) as usize % BUCKETS
}

/// Adds a live node to the hash of its bucket. The order does not matter.
pub(crate) fn add(buckets: &mut [u32; BUCKETS], peer: Peer, facts_version: u64) {
    let hash = mix(mix(mix(peer.node) ^ peer.life) ^ facts_version);
    let bucket = &mut buckets[bucket_of(peer.node)];
    *bucket = bucket.wrapping_add(hash as u32);
}

/// The hash of all buckets.
pub(crate) fn summary(buckets: &[u32; BUCKETS]) -> u64 {
    buckets.iter().fold(0, |hash, bucket| mix(hash ^ u64::from(*bucket)))
}

/// The packet of `foca` with its tag.
pub(crate) fn swim(data: &[u8]) -> Bytes {
    let mut buf = Vec::with_capacity(1 + data.len());
    buf.put_u8(0);
    buf.put_slice(data);
    buf.into()
}

impl Record {
    fn encode(&self, buf: &mut Vec<u8>) {
        put_peer(buf, self.peer);
        buf.put_u16_le(self.incarnation);
        buf.put_u8(u8::from(self.is_down) | u8::from(self.facts.is_some()) << 1);
        self.facts.iter().for_each(|facts| facts.encode(buf));
    }

    fn decode(buf: &mut Bytes) -> Result<Self, DecodeError> {
        let short = |_| DecodeError::Invalid("a record that ends early");
        let peer = peer(buf)?;
        let incarnation = buf.try_get_u16_le().map_err(short)?;
        let flags = buf.try_get_u8().map_err(short)?;
        let facts = (flags & 2 != 0).then(|| Facts::decode(buf)).transpose()?;
        Ok(Self { peer, incarnation, is_down: flags & 1 != 0, facts })
    }
}

impl Packet {
    pub(crate) fn encode(&self) -> Bytes {
        let mut buf = Vec::new();
        match self {
            Self::Swim(data) => return swim(data),
            Self::Summary(hash) => {
                buf.put_u8(1);
                buf.put_u64_le(*hash);
            }
            Self::Buckets(buckets) => {
                buf.put_u8(2);
                buckets.iter().for_each(|bucket| buf.put_u32_le(*bucket));
            }
            Self::Suspected { life, incarnation } => {
                buf.put_u8(4);
                put_varint(&mut buf, *life);
                buf.put_u16_le(*incarnation);
            }
            Self::Records { wanted, records } => {
                buf.put_u8(3);
                buf.put_u64_le(*wanted);
                records.iter().for_each(|record| record.encode(&mut buf));
            }
        }
        buf.into()
    }

    pub(crate) fn decode(mut buf: Bytes) -> Result<Self, DecodeError> {
        let short = |_| DecodeError::Invalid("a packet that ends early");
        match buf.try_get_u8().map_err(short)? {
            0 => Ok(Self::Swim(buf)),
            1 => Ok(Self::Summary(buf.try_get_u64_le().map_err(short)?)),
            2 => {
                let mut buckets = Box::new([0; BUCKETS]);
                for bucket in buckets.iter_mut() {
                    *bucket = buf.try_get_u32_le().map_err(short)?;
                }
                Ok(Self::Buckets(buckets))
            }
            3 => {
                let wanted = buf.try_get_u64_le().map_err(short)?;
                let mut records = Vec::new();
                while buf.has_remaining() {
                    records.push(Record::decode(&mut buf)?);
                }
                Ok(Self::Records { wanted, records })
            }
            4 => {
                let life = varint(&mut buf)?;
                Ok(Self::Suspected { life, incarnation: buf.try_get_u16_le().map_err(short)? })
            }
            other => Err(DecodeError::UnknownTag("gossip packet", other.into())),
        }
    }
}

/// Packs records into as many packets as they need. The first one asks for the `wanted` buckets.
pub(crate) fn pack(wanted: u64, records: Vec<Record>) -> Vec<Packet> {
    let mut packets = vec![Packet::Records { wanted, records: Vec::new() }];
    let mut bytes = 0;
    for record in records {
        let mut encoded = Vec::new();
        record.encode(&mut encoded);
        bytes += encoded.len();
        if bytes > PACKET_BYTES_MAX - 9 {
            bytes = encoded.len();
            packets.push(Packet::Records { wanted: 0, records: Vec::new() });
        }
        if let Some(Packet::Records { records, .. }) = packets.last_mut() {
            records.push(record);
        }
    }
    packets
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FACTS_BYTES_MAX;
    use proptest::prelude::*;

    fn record(node: u64, fact_bytes: usize) -> Record {
        let content = Bytes::from(vec![7; fact_bytes]);
        let facts = (fact_bytes > 0).then_some(Facts { node, version: 3, content });
        Record {
            peer: Peer::started(node, 1),
            incarnation: 2,
            is_down: node.is_multiple_of(2),
            facts,
        }
    }

    proptest! {
        #[test]
        fn packets_survive_a_round_trip_and_fit(sizes in prop::collection::vec(0..=FACTS_BYTES_MAX, 0..50)) {
            let records: Vec<Record> =
                sizes.into_iter().zip(0..).map(|(size, node)| record(node, size)).collect();
            let mut unpacked = Vec::new();
            for packet in pack(5, records.clone()) {
                let bytes = packet.encode();
                prop_assert!(bytes.len() <= PACKET_BYTES_MAX);
                prop_assert_eq!(Packet::decode(bytes), Ok(packet.clone()));
                let Packet::Records { records, .. } = packet else { unreachable!() };
                unpacked.extend(records);
            }
            prop_assert_eq!(unpacked, records);
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
            let _ = Packet::decode(bytes.into());
        }
    }
}
