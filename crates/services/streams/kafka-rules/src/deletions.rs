//! The topics that are deleted, but whose partitions a data group has yet to drop.
//!
//! A leader with an old state of the service group takes a deleted topic's name for that topic. So the name is free only once
//! every data group refuses the old id: no message for a new topic is acknowledged and then dropped with the old one.

use crate::service_keys::{RECORD_VERSION, decode, delete, list, put};
use crate::topics::Topic;
use bytes::Bytes;
use std::collections::BTreeSet;
use synod_codec::Writer;
use synod_consensus::GroupId;
use synod_mvcc::{Command, ReadError, Reader, Txn, TxnOperation};
use synod_partitions::TopicId;

const PREFIX: &str = "d/";

/// What one data group has to drop.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Deletion {
    /// The topic's name.
    pub name: String,
    /// Its id.
    pub topic: TopicId,
    /// The data group.
    pub group: GroupId,
}

impl Deletion {
    /// All that are unfinished in a state of the service group.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn unfinished(state: &Reader) -> Result<Vec<Self>, ReadError> {
        let read = |found| {
            decode(found, |input| {
                let topic = TopicId(input.take(16)?.as_ref().try_into().expect("16 were taken"));
                Ok(Self { topic, group: GroupId(input.varint()?), name: input.string()? })
            })
        };
        list(state, PREFIX)?.iter().map(read).collect()
    }

    /// Records one for each group of a topic.
    pub(crate) fn begin(topic: &Topic) -> impl Iterator<Item = TxnOperation> {
        BTreeSet::from_iter(&topic.partitions).into_iter().map(|&group| {
            let mut out = Writer::new();
            out.u8(RECORD_VERSION).raw(&topic.id.0).varint(group.0).string(&topic.name);
            put(key(topic.id, group), out.into_bytes())
        })
    }

    /// The command that says that the group has dropped the topic.
    #[must_use]
    pub fn finish(&self) -> Command {
        let success = vec![delete(key(self.topic, self.group))];
        Command::Txn(Txn { compares: Vec::new(), success, failure: Vec::new() })
    }
}

fn key(topic: TopicId, group: GroupId) -> Bytes {
    [PREFIX.as_bytes(), &topic.0, &group.0.to_be_bytes()].concat().into()
}
