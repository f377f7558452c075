//! Reads the subscriptions and assignments of consumers, which clients write for each other.
//!
//! Every version of both begins with the version (i16) and an array of topics; the rest is ignored.

use super::{Member, Record};
use std::collections::BTreeSet;

/// The protocol type of groups whose members are consumers.
pub(super) const CONSUMER: &str = "consumer";

/// A topic's name and some of its partitions.
pub type TopicPartitions = (String, Vec<i32>);

struct Fields<'a>(&'a [u8]);

impl Fields<'_> {
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (taken, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*taken)
    }

    fn int32(&mut self) -> Option<i32> {
        self.take().map(i32::from_be_bytes)
    }

    fn string(&mut self) -> Option<String> {
        let length = u16::from_be_bytes(self.take()?);
        let (text, rest) = self.0.split_at_checked(length.into())?;
        self.0 = rest;
        String::from_utf8(text.to_vec()).ok()
    }
}

/// The topics of a subscription; `None` if it is not one.
pub(super) fn topics(metadata: &[u8]) -> Option<BTreeSet<String>> {
    let mut fields = Fields(metadata.get(2..)?);
    (0..fields.int32()?).map(|_| fields.string()).collect()
}

fn partitions(assignment: &[u8]) -> Option<Vec<TopicPartitions>> {
    let mut fields = Fields(assignment.get(2..)?);
    let count = fields.int32()?;
    let topic = |_| {
        let name = fields.string()?;
        Some((name, (0..fields.int32()?).map(|_| fields.int32()).collect::<Option<_>>()?))
    };
    (0..count).map(topic).collect()
}

impl Member {
    /// The partitions that are assigned to a consumer. Empty if the assignment is not a consumer's.
    #[must_use]
    pub fn partitions(&self) -> Vec<TopicPartitions> {
        partitions(&self.assignment).unwrap_or_default()
    }
}

impl Record {
    /// The topics that members subscribe to; `None` if they are not consumers.
    #[must_use]
    pub fn subscribed_topics(&self) -> Option<BTreeSet<String>> {
        let mut all = BTreeSet::new();
        for member in &self.members {
            all.extend(topics(&member.metadata).filter(|_| self.header.protocol_type == CONSUMER)?);
        }
        Some(all)
    }
}
