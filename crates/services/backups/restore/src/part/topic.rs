//! Restores a topic: creates it, and produces its committed messages again.

use super::topic_offsets::Positions;
use super::{Counts, LocalCopy, PartRestore, counts, unreadable, warn_of_lost_quota};
use crate::calls::{send, try_send};
use crate::{Error, Reporter};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use synod_api::synod::streams::v1::{
    CreateTopicRequest, SetTopicQuotaRequest, Setting, streams_client::StreamsClient,
};
use synod_backup::{Backup, BackupDirectory};
use synod_client::{Client, Kind};
use synod_consensus::GroupId;
use synod_kafka_client::{Client as KafkaClient, Producer, Receipt};
use synod_kafka_rules::STREAMS;
use synod_kafka_rules::limits::{BATCH_BYTES_MAX, DECOMPRESSED_BYTES_MAX};
use synod_kafka_rules::topics::{Topic, Topics};
use synod_kafka_rules::transactions::Ending;
use synod_kafka_wire::records::{self, BatchBuilder, Codec};
use synod_mvcc::{DatedBatch, Marker, PartitionCommand, Reader, SavedBatches};
use synod_partitions::PartitionId;

/// What is read at a time, in bytes.
const READ_BYTES: usize = 4 << 20;

/// The batches that are not acknowledged. The producer limits their bytes.
const RECEIPTS_MAX: usize = 256;

/// Small batches are joined up to this size, since a producer sends only a few at a time.
const JOINED_BYTES_MAX: usize = 256 << 10;

/// The settings of the topic while it is filled, with which it takes and keeps every message as it was.
fn settings_to_fill() -> [(&'static str, String); 3] {
    [
        ("max.message.bytes", BATCH_BYTES_MAX.to_string()),
        ("message.timestamp.after.max.ms", i64::MAX.to_string()),
        ("retention.ms", "-1".to_owned()),
    ]
}

impl PartRestore<'_> {
    /// Creates a topic of a backup in the running cluster.
    ///
    /// # Errors
    /// The backup lacks it, or `new_name` is taken. After [`Error::Incomplete`], the new topic must be deleted.
    pub async fn restore_topic(
        &self,
        name: &str,
        new_name: &str,
        client: &KafkaClient,
    ) -> Result<Counts, Error> {
        let Self { cluster, reporter, .. } = *self;
        client.brokers().await?;
        let backup = self.choose(BackupDirectory::newest_cluster).await?;
        let SavedTopic { topic, groups, mut positions } = read_topic(&backup, name)?;
        if new_name != name {
            // No group has read a topic of this name.
            positions.clear();
        }
        let settings = settings_to_fill().map(|(name, value)| Setting {
            name: name.to_owned(),
            value,
            ..Setting::default()
        });
        let request = &CreateTopicRequest {
            topic: new_name.to_owned(),
            partitions: topic.partitions.len() as u32,
            settings: settings.into(),
        };
        let created = try_send(cluster, Kind::Once, |channel| async {
            StreamsClient::new(channel).create_topic(request.clone()).await
        });
        created.await.map_err(|error| match error {
            Error::Refused(text) => Error::Refused(format!(
                "{}. A restore creates its topic: --as gives it another name",
                text.trim_end_matches('.')
            )),
            other => other,
        })?;
        let filled = fill(client, new_name, &topic, &groups, &mut positions, reporter).await;
        let messages = filled.map_err(|error| {
            Error::Incomplete(format!(
                "the topic {new_name} is not complete: {}. Delete it, and repeat the command",
                error.clause()
            ))
        })?;
        restore_replicas(client, new_name, &topic, reporter).await;
        if let Some(quota_bytes) = topic.quota_bytes {
            // Only now, because a topic may have more than its quota.
            restore_quota(cluster, new_name, quota_bytes, reporter).await;
        }
        let mut has_all_offsets = true;
        for (partition, positions) in positions {
            has_all_offsets &= positions.commit(cluster, new_name, partition, reporter).await;
        }
        let partitions = topic.partitions.len() as u64;
        let counts = counts(&backup, [("partitions", partitions), ("messages", messages)]);
        Ok(Counts { is_complete: has_all_offsets, ..counts })
    }
}

/// Asks for the replicas that the topic's clients had asked for.
async fn restore_replicas(client: &KafkaClient, name: &str, topic: &Topic, reporter: Reporter) {
    let indexes = (0..).take(topic.partitions.len());
    let mut assignments: BTreeMap<_, _> =
        indexes.filter_map(|index| Some((index, topic.replicas.assignment(index)?))).collect();
    if assignments.is_empty() {
        return;
    }
    if client.reassign(name, &assignments).await.is_ok() {
        return;
    }
    // They may name brokers that this cluster lacks. Their number matters most, and the lowest ids are always accepted.
    for brokers in assignments.values_mut() {
        *brokers = (1..).take(brokers.len()).collect();
    }
    if let Err(error) = client.reassign(name, &assignments).await {
        reporter.warn(format!("the topic is complete, but may report other replicas to Kafka's clients than before: {error}. A reassignment sets them"));
    }
}

async fn restore_quota(cluster: &Client, name: &str, quota_bytes: u64, reporter: Reporter) {
    let request = &SetTopicQuotaRequest { topic: name.to_owned(), quota_bytes: Some(quota_bytes) };
    let set = send(cluster, Kind::Repeatable, |channel| async {
        StreamsClient::new(channel).set_topic_quota(request.clone()).await
    });
    if let Err(error) = set.await {
        warn_of_lost_quota(reporter, "topic", name, quota_bytes, &error);
    }
}

/// A topic of a backup.
struct SavedTopic {
    topic: Topic,
    /// Its partitions in each data group. Their transactions have ended as they would after a restore of the cluster.
    groups: BTreeMap<GroupId, LocalCopy>,
    /// Where consumer groups are in each partition.
    positions: BTreeMap<u32, Positions>,
}

fn read_topic(backup: &Backup, name: &str) -> Result<SavedTopic, Error> {
    let lacks = |what: &str| {
        Error::Refused(format!(
            "the backup {} has {what} {name}: choose an older one with --at or --backup",
            backup.name()
        ))
    };
    let saved = backup.manifest().service(STREAMS.name).ok_or_else(|| lacks("no topic"))?;
    let service = LocalCopy::of(backup, &saved.part, |_| true)?;
    let topics = Topics::read(&service.state.reader()).map_err(unreadable)?;
    let topic = Topic::clone(topics.by_name(name).ok_or_else(|| lacks("no topic"))?);
    if backup.skips_topic(topic.id) {
        return Err(lacks("left out, by the setting backup-skip-topics, the messages of"));
    }
    let endings = Ending::all(&service.state.reader()).map_err(unreadable)?;
    let (mut groups, id) = (BTreeMap::new(), topic.id);
    for group in BTreeSet::from_iter(topic.partitions.clone()) {
        let part = saved
            .data
            .iter()
            .find(|it| it.source.group == group.0)
            .ok_or_else(|| lacks("only some partitions of"))?;
        let mut copy = LocalCopy::of(backup, part, move |key| SavedBatches::is_of_topic(key, id))?;
        let (state, mut markers) = (copy.state.reader(), Vec::new());
        for (partition, _) in state.partitions().map_err(unreadable)? {
            for (producer, serial) in state.open_transactions(partition).map_err(unreadable)? {
                let commits = endings.iter().any(|Ending { marker: it, .. }| {
                    it.commits && (it.producer, it.serial) == (producer, serial)
                });
                markers.push(Marker { producer, serial, commits, partitions: vec![partition] });
            }
        }
        copy.state.apply(&PartitionCommand::EndTransactions { time_ms: 0, markers }.into())?;
        groups.insert(group, copy);
    }
    let mut positions = Positions::read(&service.state.reader(), id)?;
    positions.retain(|partition, _| (*partition as usize) < topic.partitions.len());
    Ok(SavedTopic { topic, groups, positions })
}

/// Produces the messages, and then gives the topic its own settings. Returns the number of messages.
async fn fill(
    client: &KafkaClient,
    name: &str,
    topic: &Topic,
    groups: &BTreeMap<GroupId, LocalCopy>,
    positions: &mut BTreeMap<u32, Positions>,
    reporter: Reporter,
) -> Result<u64, Error> {
    let (mut messages, mut renumbered) = (0, 0);
    for (index, group) in (0_i32..).zip(&topic.partitions) {
        let mut sender = Sender {
            client,
            topic: name,
            partition: index,
            producer: None,
            batch: BatchBuilder::default(),
            receipts: VecDeque::new(),
            messages: 0,
            positions: positions.entry(index.cast_unsigned()).or_default(),
        };
        let end = sender
            .copy(
                &groups[group].state.reader(),
                PartitionId { topic: topic.id, index: index.cast_unsigned() },
            )
            .await?;
        (messages, renumbered) = (
            messages + sender.messages,
            renumbered + u32::from(end.unsigned_abs() != sender.messages),
        );
    }
    let mut settings = BTreeMap::from(settings_to_fill().map(|(name, _)| (name, None)));
    settings.extend(
        topic
            .settings
            .iter()
            .filter(|(.., is_default)| !is_default)
            .map(|(setting, value, _)| (setting.name, Some(value))),
    );
    client.change_settings(name, &settings).await?;
    if renumbered > 0 {
        reporter.note(format!("the messages have new offsets in {renumbered} partitions, since the old ones did not begin at 0 or had gaps. That matters to consumers that keep their offsets outside of Synod"));
    }
    Ok(messages)
}

/// Fills one partition.
struct Sender<'a> {
    client: &'a KafkaClient,
    topic: &'a str,
    partition: i32,
    /// Batches keep their codec, which their consumers can read.
    producer: Option<(Codec, Producer)>,
    batch: BatchBuilder,
    receipts: VecDeque<Receipt>,
    messages: u64,
    positions: &'a mut Positions,
}

impl Sender<'_> {
    /// Returns the end of the partition in the backup.
    async fn copy(&mut self, state: &Reader, id: PartitionId) -> Result<i64, Error> {
        let partition = state.partition(id).map_err(unreadable)?;
        let mut next = partition.start;
        loop {
            let batches =
                state.dated_batches(id, next..partition.end, READ_BYTES).map_err(unreadable)?;
            let Some(end) = batches.last().map(DatedBatch::end) else { break };
            let aborted = state.aborted_transactions(id, next..end).map_err(unreadable)?;
            for dated in batches.iter().filter(|it| !it.batch.is_marker()) {
                let producer = dated
                    .batch
                    .sequence()
                    .filter(|_| dated.batch.is_transactional())
                    .map(|it| it.producer);
                if !aborted.iter().any(|it| {
                    Some(it.producer) == producer
                        && (it.first_offset..it.marker_offset).contains(&dated.first_offset)
                }) {
                    self.add(dated, partition.start).await?;
                }
            }
            next = end;
        }
        self.positions.reach(i64::MAX, self.messages);
        self.send(0).await.map(|()| partition.end)
    }

    async fn add(
        &mut self,
        DatedBatch { first_offset, batch, .. }: &DatedBatch,
        start: i64,
    ) -> Result<(), Error> {
        let records = records::read(batch.bytes(), DECOMPRESSED_BYTES_MAX).map_err(unreadable)?;
        if self.producer.as_ref().is_none_or(|(codec, _)| *codec != records.codec()) {
            self.send(0).await?;
            self.producer =
                Some((records.codec(), Producer::start(self.client, self.topic, records.codec())));
        }
        for record in records {
            let record = record.map_err(unreadable)?;
            if self.batch.bytes_with(&record) > JOINED_BYTES_MAX {
                self.send(RECEIPTS_MAX).await?;
            }
            let old_offset = first_offset + i64::from(record.offset_delta);
            if old_offset >= start {
                self.positions.reach(old_offset, self.messages);
                self.batch.push(&record);
                self.messages += 1;
            }
        }
        Ok(())
    }

    /// Sends the batch, and waits until at most so many are not acknowledged.
    async fn send(&mut self, open_max: usize) -> Result<(), Error> {
        if let Some((_, producer)) = self.producer.as_ref().filter(|_| self.batch.count() > 0) {
            self.receipts
                .push_back(producer.send(self.partition, std::mem::take(&mut self.batch)).await);
        }
        for receipt in self.receipts.drain(..self.receipts.len().saturating_sub(open_max)) {
            receipt.offset().await?;
        }
        Ok(())
    }
}
