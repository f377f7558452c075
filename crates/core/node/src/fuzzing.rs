//! Lets fuzz targets reach this crate's private decoders. Each function returns whether one of its
//! decoders accepted the input.

use crate::cluster_version::Support;
use crate::gossip::NodeFacts;
use crate::roster::{MemberRecord, NodeRecord};
use bytes::Bytes;

/// Decodes the request of a node that wants to join, and the answer.
#[must_use]
pub fn decodes_joining(input: &[u8]) -> bool {
    crate::join::decodes(&Bytes::copy_from_slice(input))
}

/// Decodes what a member says of itself, by gossip and in group 0.
#[must_use]
pub fn decodes_member(input: &[u8]) -> bool {
    let bytes = || Bytes::copy_from_slice(input);
    NodeFacts::decode(bytes()).is_ok()
        | NodeRecord::decode(bytes()).is_ok()
        | MemberRecord::decode(bytes()).is_ok()
        | Support::decode(bytes()).is_ok()
}

/// Decodes the events of another node.
#[must_use]
pub fn decodes_events(input: &[u8]) -> bool {
    crate::events::decode(Bytes::copy_from_slice(input)).is_ok()
}

/// Decodes the introduction of a relayed client.
#[must_use]
pub fn decodes_introduction(input: &[u8]) -> bool {
    crate::Introduction::decode(Bytes::copy_from_slice(input)).is_ok()
}

/// Decodes a question about replicas, and a report on them.
#[must_use]
pub fn decodes_replicas(input: &[u8]) -> bool {
    crate::key_spaces::decodes(&Bytes::copy_from_slice(input)) | crate::comparison::decodes(input)
}

/// Decodes a client's message to all members.
#[must_use]
pub fn decodes_broadcast(input: &[u8]) -> bool {
    crate::gossip::decode_broadcast(Bytes::copy_from_slice(input)).is_ok()
}
