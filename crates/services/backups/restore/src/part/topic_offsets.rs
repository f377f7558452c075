//! Carries the committed offsets of consumer groups over to a restored topic, whose messages have new offsets. Without them, the
//! groups would read the whole topic again, or skip what they had not read.

use super::unreadable;
use crate::calls::send;
use crate::{Error, Reporter};
use std::collections::BTreeMap;
use synod_api::synod::streams::v1::{self as pb, streams_client::StreamsClient};
use synod_client::{Client, Kind};
use synod_kafka_rules::groups;
use synod_mvcc::Reader;
use synod_partitions::TopicId;

/// A consumer group, with the metadata of its offset.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    name: String,
    metadata: String,
}

/// The positions of the consumer groups in one partition.
#[derive(Default)]
pub(super) struct Positions {
    /// The groups that the copy has not reached, by their offset in the backup.
    ahead: BTreeMap<i64, Vec<Group>>,
    /// The other groups, with their offset in the restored partition.
    reached: BTreeMap<Group, u64>,
}

impl Positions {
    /// Those of each partition of a topic, in the saved state of the service group.
    pub(super) fn read(state: &Reader, topic: TopicId) -> Result<BTreeMap<u32, Self>, Error> {
        let mut partitions = BTreeMap::<u32, Self>::new();
        for (group, _) in groups::list(state).map_err(unreadable)? {
            for saved in groups::offsets(state, &group).map_err(unreadable)? {
                // Clients commit −1 to say that they have no offset.
                if saved.topic == topic && saved.committed.offset >= 0 {
                    let positions = partitions.entry(saved.partition).or_default();
                    let group = Group { name: group.clone(), metadata: saved.committed.metadata };
                    positions.ahead.entry(saved.committed.offset).or_default().push(group);
                }
            }
        }
        Ok(partitions)
    }

    /// Notes that the first copied message from `old_offset` on gets `new_offset`. Old offsets ascend.
    pub(super) fn reach(&mut self, old_offset: i64, new_offset: u64) {
        while let Some(first) = self.ahead.first_entry().filter(|first| *first.key() <= old_offset)
        {
            self.reached.extend(first.remove().into_iter().map(|group| (group, new_offset)));
        }
    }

    /// Commits the new offsets. Reports how to set each one that the cluster refuses, and returns whether it has taken all.
    pub(super) async fn commit(
        self,
        cluster: &Client,
        topic: &str,
        partition: u32,
        reporter: Reporter,
    ) -> bool {
        assert!(self.ahead.is_empty(), "the copy has passed the end of the partition");
        let mut is_complete = true;
        for (Group { name: group, metadata }, offset) in self.reached {
            let saved = pb::SavedOffset {
                topic: topic.to_owned(),
                partition,
                offset: offset.cast_signed(),
                metadata,
                ..pb::SavedOffset::default()
            };
            let request = &pb::RestoreOffsetsRequest {
                consumer_group: group.clone(),
                offsets: vec![saved],
                keeps_committed: true,
            };
            let restored = send(cluster, Kind::Repeatable, |channel| async {
                StreamsClient::new(channel).restore_offsets(request.clone()).await
            });
            let refusal = match restored.await {
                Ok(mut response) => response.skipped.pop(),
                Err(error) => Some(error.clause()),
            };
            if let Some(reason) = refusal {
                reporter.warn(format!("the consumer group {group:?} lacks its saved offset: {reason}. Set it with `synod consumer-group reset \
                     {group:?} --topic {topic} --partition {partition} --to-offset {offset}`"));
                is_complete = false;
            }
        }
        is_complete
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_continues_at_the_first_message_that_it_had_not_read() {
        let saved = [(0, "trimmed"), (11, "exact"), (12, "in a gap"), (99, "beyond")];
        let saved = saved.map(|(offset, name)| {
            (offset, Group { name: name.to_owned(), metadata: String::new() })
        });
        let ahead = saved.clone().map(|(offset, group)| (offset, vec![group])).into();
        let mut positions = Positions { ahead, ..Positions::default() };
        for (new_offset, old_offset) in (0..).zip([10, 11, 14, i64::MAX]) {
            positions.reach(old_offset, new_offset);
        }
        let new_offsets = saved.map(|(_, group)| positions.reached[&group]);
        assert_eq!(new_offsets, [0, 1, 2, 3]);
    }
}
