//! Restores the committed offsets of a consumer group.

use super::{Counts, LocalCopy, PartRestore, batches, counts, interrupted, lacks, unreadable};
use crate::Error;
use crate::calls::send;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use synod_api::synod::streams::v1::{self as pb, streams_client::StreamsClient};
use synod_backup::{Backup, BackupDirectory};
use synod_client::{Client, Kind};
use synod_kafka_rules::topics::Topics;
use synod_kafka_rules::{STREAMS, groups};

/// What the operator can do about a skipped offset.
const ADVICE: &str = "`synod consumer-group reset` sets an offset in another way, such as by time";

/// What the operator can do about an offset that the group has.
const OVERWRITE_ADVICE: &str = "--overwrite replaces committed offsets, and the group then reads the messages behind the saved ones again";

impl PartRestore<'_> {
    /// Gives a consumer group of the running cluster the offsets that one had in a backup.
    ///
    /// # Errors
    /// No saved offset fits the cluster, or the group has members.
    pub async fn restore_group(&self, name: &str, new_name: &str) -> Result<Counts, Error> {
        let cluster = self.cluster;
        let backup = self.choose(BackupDirectory::newest_cluster).await?;
        let mut saved = read_offsets(&backup, name)?;
        let total = saved.len() as u64;
        let mut kept = 0;
        // The member decides, atomically. This check serves members of release 0.5, which ignore `keeps_committed`.
        if !self.overwrites {
            let committed = committed_offsets(cluster, new_name).await?;
            let differs = |saved: &mut pb::SavedOffset| {
                let current = committed.get(&(saved.topic.clone(), saved.partition));
                current.is_some_and(|offset| *offset != saved.offset)
            };
            kept = saved.extract_if(.., differs).count();
        }
        let mut restored = 0;
        // All partitions of a deleted topic have the same reason.
        let mut reasons = BTreeSet::new();
        for offsets in batches(saved, |offset| offset.topic.len() + offset.metadata.len()) {
            let request = &pb::RestoreOffsetsRequest {
                consumer_group: new_name.to_owned(),
                offsets,
                keeps_committed: !self.overwrites,
            };
            let written = send(cluster, Kind::Repeatable, |channel| async {
                StreamsClient::new(channel).restore_offsets(request.clone()).await
            });
            let written = written.await.map_err(|error| interrupted(error, restored, "offsets"))?;
            restored += request.offsets.len().saturating_sub(written.skipped.len()) as u64;
            reasons.extend(written.skipped);
        }
        let advice = if kept > 0 { OVERWRITE_ADVICE } else { ADVICE };
        if kept > 0 {
            reasons.insert(format!("{new_name} has committed other offsets in {kept} partitions"));
        }
        if restored == 0 {
            let reasons = Vec::from_iter(reasons).join("; ");
            return Err(Error::Refused(format!(
                "no offset of {name} fits the cluster: {reasons}. {advice}"
            )));
        }
        for reason in &reasons {
            self.reporter.note(format!("skipped: {reason}"));
        }
        if !reasons.is_empty() {
            self.reporter.note(advice);
        }
        Ok(counts(&backup, [("restored", restored), ("skipped", total - restored)]))
    }
}

/// The offsets of a group in the cluster, by topic and partition.
async fn committed_offsets(
    cluster: &Client,
    group: &str,
) -> Result<BTreeMap<(String, u32), i64>, Error> {
    let request = &pb::DescribeConsumerGroupRequest { consumer_group: group.to_owned() };
    let described = send(cluster, Kind::Read, |channel| async {
        StreamsClient::new(channel).describe_consumer_group(request.clone()).await
    });
    let positions = described.await?.consumer_group.unwrap_or_default().positions;
    let committed = |position: pb::Position| {
        let offset = position.committed_offset.filter(|offset| *offset >= 0)?;
        Some(((position.topic, position.partition), offset))
    };
    Ok(positions.into_iter().filter_map(committed).collect())
}

/// The offsets of a group in the backup. There is at least one.
fn read_offsets(backup: &Backup, group: &str) -> Result<Vec<pb::SavedOffset>, Error> {
    let no_offsets = || lacks(backup, format!("no offsets of the consumer group {group}"));
    let service = backup.manifest().service(STREAMS.name).ok_or_else(no_offsets)?;
    let copy = LocalCopy::of(backup, &service.part, |_| true)?;
    let state = copy.state.reader();
    let topics = Topics::read(&state).map_err(unreadable)?;
    let mut saved = Vec::new();
    for offset in groups::offsets(&state, group).map_err(unreadable)? {
        // The offsets of a deleted topic stay for a moment.
        let Some(topic) = topics.by_id(offset.topic) else { continue };
        // Clients commit −1 to say that they have no offset.
        if offset.committed.offset < 0 {
            continue;
        }
        saved.push(pb::SavedOffset {
            topic: topic.name.clone(),
            topic_id: Bytes::copy_from_slice(&topic.id.0),
            partition: offset.partition,
            offset: offset.committed.offset,
            metadata: offset.committed.metadata,
        });
    }
    if saved.is_empty() { Err(no_offsets()) } else { Ok(saved) }
}
