//! Counts the payload bytes that stores copy between receiving and emitting them.
//!
//! Clones of `Bytes` share their memory. A payload is therefore a copy if it lies outside of all
//! memory that its store received.
//!
//! # Invariants
//! - Received buffers are retained, so that no address is reused.

use crate::network::StoreIndex;
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_consensus::{Body, Message};
use synod_group::{GroupEffects, GroupMessage};
use synod_storage::Record;

/// Counter of copied payload bytes. Inactive until [`CopyCounter::begin`].
#[derive(Default, Debug)]
pub(crate) struct CopyCounter {
    begun: bool,
    known: BTreeMap<StoreIndex, Vec<Bytes>>,
    bytes: u64,
}

impl CopyCounter {
    /// Resets and activates the counter.
    pub(crate) fn begin(&mut self) {
        *self = Self { begun: true, ..Self::default() };
    }

    /// Returns the number of bytes copied since [`CopyCounter::begin`].
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Records that a store received a command, or a message with any number of them.
    pub(crate) fn received(&mut self, place: StoreIndex, bytes: &Bytes) {
        if self.begun {
            self.known.entry(place).or_default().push(bytes.clone());
        }
    }

    /// Records that a store emits a payload, and counts it if it is a copy.
    pub(crate) fn emitted(&mut self, place: StoreIndex, payload: &Bytes) {
        if !self.begun || payload.is_empty() {
            return;
        }
        let known = self.known.entry(place).or_default();
        if !known.iter().any(|bytes| lies_within(payload, bytes)) {
            self.bytes += payload.len() as u64;
            known.push(payload.clone());
        }
    }

    /// Records that a store emits messages and writes. Copies made by encoding them are not counted
    /// here, but as the bytes of messages and logs.
    pub(crate) fn emitted_effects(&mut self, place: StoreIndex, effects: &GroupEffects) {
        if !self.begun {
            return;
        }
        for outgoing in &effects.messages {
            self.sent(place, &outgoing.message);
        }
        for record in effects.writes.iter().flat_map(|write| &write.records) {
            if let Record::Entries(_, entries) = record {
                entries.iter().for_each(|entry| self.emitted(place, &entry.payload));
            }
        }
    }

    fn sent(&mut self, place: StoreIndex, message: &GroupMessage) {
        match message {
            GroupMessage::Consensus(Message { body: Body::Append { entries, .. }, .. }) => {
                entries.iter().for_each(|entry| self.emitted(place, &entry.payload));
            }
            GroupMessage::Propose { proposals, .. } => {
                proposals.iter().for_each(|proposal| self.emitted(place, &proposal.payload));
            }
            _ => {}
        }
    }
}

fn lies_within(part: &Bytes, whole: &Bytes) -> bool {
    let (part, whole) = (part.as_ptr_range(), whole.as_ptr_range());
    whole.start <= part.start && part.end <= whole.end
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payload_is_a_copy_where_nothing_lies_that_came_to_its_store() {
        let frame = Bytes::from(vec![7; 100]);
        let mut copies = CopyCounter::default();
        copies.begin();
        copies.received(0, &frame);
        copies.emitted(0, &frame.slice(10..60));
        assert_eq!(copies.bytes(), 0);
        let copied = Bytes::copy_from_slice(&frame[10..60]);
        copies.emitted(0, &copied);
        assert_eq!(copies.bytes(), 50);
        // Emitting the same copy again does not count. The other store has not received the frame.
        copies.emitted(0, &copied.slice(..20));
        assert_eq!(copies.bytes(), 50);
        copies.emitted(1, &frame);
        assert_eq!(copies.bytes(), 150);
    }
}
