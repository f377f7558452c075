//! Appends the batches of one connection in the order of their arrival.
//!
//! A connection has one append in flight to each group, and what arrives meanwhile is the next one. Several proposals at
//! once could overtake each other: large ones wait for their turn, and any may wait for rights or a leader.

use crate::Streams;
use crate::errors::{for_producers, of_partition};
use crate::limits::{APPEND_BYTES_MAX, APPEND_OVERHEAD_BYTES, FAILED_PARTITIONS_MAX};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use synod_access::{Access, Failure, Refused};
use synod_auth::{Need, TopicUse};
use synod_consensus::GroupId;
use synod_kafka_rules::Error;
use synod_kafka_rules::producers::precedes;
use synod_kafka_rules::topics::{Topic, unknown_topic};
use synod_kafka_wire::ErrorCode;
use synod_mvcc::{Append, AppendOutcome, AppendRefusal, PartitionCommand, PartitionReply, Reply};
use synod_partitions::{Batch, OutOfSequence, PartitionId, Sequence};
use tokio::sync::{mpsc, oneshot};

/// The offset of a batch, and the start of its partition if that is known.
pub(crate) type Appended = (Result<i64, Error>, Option<i64>);

/// A batch that waits.
pub(crate) struct Queued {
    pub(crate) streams: Streams,
    /// The client's access to the batch's group.
    pub(crate) access: Access,
    pub(crate) topic: Arc<Topic>,
    pub(crate) partition: PartitionId,
    pub(crate) batch: Batch,
    /// The number of its transaction.
    pub(crate) transaction: Option<u64>,
    /// The term in which a batch without a sequence has arrived. Behind the entries of a later leader, it could follow its own
    /// retry and newer messages of its key.
    pub(crate) only_in_term: Option<u64>,
    /// Whether an earlier batch for this partition was refused before it was queued.
    pub(crate) follows_failure: bool,
    /// Whether it is appended even if the partition does not know its producer. It then has an entry of its own.
    pub(crate) resumes: bool,
}

type Item = (Queued, oneshot::Sender<Appended>);

/// The queues of one connection. Its requests in flight bound them.
#[derive(Default)]
pub(crate) struct AppendQueues {
    queues: HashMap<GroupId, mpsc::UnboundedSender<Item>>,
    /// The partitions whose last batch was refused before it was queued.
    pub(crate) refused: FailedPartitions,
    /// Those of them that had no space for it.
    pub(crate) lacked_space: FailedPartitions,
}

#[derive(Default)]
pub(crate) struct FailedPartitions(HashMap<PartitionId, Option<Sequence>>);

impl FailedPartitions {
    pub(crate) fn add(&mut self, partition: PartitionId, sequence: Option<Sequence>) {
        if self.0.len() >= FAILED_PARTITIONS_MAX {
            self.0.clear();
        }
        self.0.insert(partition, sequence);
    }

    pub(crate) fn take(&mut self, partition: PartitionId) -> bool {
        self.0.remove(&partition).is_some()
    }

    /// Whether the batch that has failed is an earlier one of the same producer, which this one must not overtake.
    pub(crate) fn has_earlier(&self, partition: PartitionId, batch: &Batch) -> bool {
        let both = self.0.get(&partition).copied().flatten().zip(batch.sequence());
        both.is_some_and(|(failed, own)| {
            failed.producer == own.producer && precedes(failed.first, own.first)
        })
    }
}

impl AppendQueues {
    /// The batch is appended even if the connection ends first: a producer with `acks=0` closes it without waiting.
    pub(crate) fn push(&mut self, group: GroupId, queued: Queued) -> oneshot::Receiver<Appended> {
        let queue = self.queues.entry(group).or_insert_with(|| {
            let (sender, receiver) = mpsc::unbounded_channel();
            tokio::spawn(append_all(receiver));
            sender
        });
        let (sender, receiver) = oneshot::channel();
        // If the task has ended, the receiver tells.
        _ = queue.send((queued, sender));
        receiver
    }
}

async fn append_all(mut queue: mpsc::UnboundedReceiver<Item>) {
    let (mut failed, mut held_back) = (FailedPartitions::default(), None);
    while let Some(first) = if held_back.is_some() { held_back.take() } else { queue.recv().await }
    {
        let size = |item: &Item| item.0.batch.bytes().len() + APPEND_OVERHEAD_BYTES;
        let (mut bytes, mut items) = (size(&first), vec![first]);
        while held_back.is_none()
            && let Ok(item) = queue.try_recv()
        {
            bytes += size(&item);
            let fits = bytes <= APPEND_BYTES_MAX && !item.0.resumes && !items[0].0.resumes;
            let fits = fits && item.0.only_in_term == items[0].0.only_in_term;
            if fits { items.push(item) } else { held_back = Some(item) }
        }
        let first = &mut items[0].0;
        first.resumes = first.resumes && !failed.has_earlier(first.partition, &first.batch);
        let outcomes = append(&items).await;
        for (at, (queued, sender)) in items.into_iter().enumerate() {
            let follows_failure = failed.take(queued.partition) || queued.follows_failure;
            let appended = match &outcomes {
                Ok(outcomes) => {
                    let result =
                        outcomes[at].result.map_err(|it| refusal(it, &queued, follows_failure));
                    if let Some(sequence) =
                        queued.batch.sequence().filter(|_| queued.resumes && result.is_ok())
                    {
                        queued.streams.end_resumption(queued.partition, sequence);
                    }
                    (result, Some(outcomes[at].start))
                }
                Err(failure) => (Err(failure_of(&queued, failure)), None),
            };
            if appended.0.is_err() {
                failed.add(queued.partition, queued.batch.sequence());
            }
            _ = sender.send(appended);
        }
    }
}

async fn append(items: &[Item]) -> Result<Vec<AppendOutcome>, Failure> {
    let names: HashSet<&str> = items.iter().map(|(queued, _)| queued.topic.name.as_str()).collect();
    let needs: Vec<Need> =
        names.into_iter().map(|name| Need::topic(name, TopicUse::Write)).collect();
    let batches =
        items.iter().map(|(queued, _)| (queued.partition, queued.batch.clone())).collect();
    let first = &items[0].0;
    for (queued, _) in &items[1..] {
        assert!(!first.resumes && !queued.resumes, "a batch that resumes has an entry of its own");
        assert_eq!(queued.only_in_term, first.only_in_term, "an entry is bound to one term");
    }
    let time_ms = first.access.environment().clock.stamp_ms().await.cast_signed();
    let kind = if first.resumes { PartitionCommand::Resume } else { PartitionCommand::Append };
    let transactions = items.iter().filter_map(|(queued, _)| queued.transaction).collect();
    let command = kind(Append { time_ms, batches, transactions }).into();
    let access =
        first.access.about(format!("topic={}", first.topic.name)).bound_to(first.only_in_term);
    match access.propose_needing(&needs, &command).await?.result {
        Ok(Reply::Partitions(PartitionReply::Appended(outcomes))) => {
            assert_eq!(outcomes.len(), items.len(), "each batch has an outcome");
            Ok(outcomes)
        }
        Ok(_) => Err(Failure::Fatal("an append had an unexpected reply".into())),
        Err(refusal) => Err(Failure::Fatal(format!("an append was refused: {refusal}"))),
    }
}

fn failure_of(queued: &Queued, failure: &Failure) -> Error {
    let is_denied = matches!(failure, Failure::Refused(Refused::Denied(_)));
    if is_denied && queued.access.allows(&Need::topic(&queued.topic.name, TopicUse::Write)) {
        // It shared the append with a batch for another topic.
        return of_partition(&Failure::Refused(Refused::OldRights));
    }
    for_producers(of_partition(failure))
}

fn refusal(refusal: AppendRefusal, queued: &Queued, follows_failure: bool) -> Error {
    let Queued { streams, topic, partition, batch, .. } = queued;
    match refusal {
        AppendRefusal::TopicDropped => unknown_topic(&topic.name),
        // Every client retries on this code, and takes the batch for certainly not written.
        AppendRefusal::Sequence(OutOfSequence::UnknownProducer)
            if batch
                .sequence()
                .is_some_and(|it| streams.offer_resumption(topic, *partition, it)) =>
        {
            let text = "the partition does not know the producer, and accepts the retry of its oldest batch";
            Error::new(ErrorCode::NOT_ENOUGH_REPLICAS, text)
        }
        // After a failed batch, clients expect a gap; librdkafka stops if it gets the other code.
        AppendRefusal::Sequence(OutOfSequence::UnknownProducer) if !follows_failure => Error::new(
            ErrorCode::UNKNOWN_PRODUCER_ID,
            "the partition does not know the producer, which must begin at sequence 0",
        ),
        AppendRefusal::Sequence(OutOfSequence::UnknownProducer | OutOfSequence::Gap) => Error::new(
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
            "the batch does not follow the producer's last one",
        ),
        // This node's record of the transaction was old. The retry meets a newer one.
        AppendRefusal::OtherTransaction if batch.is_transactional() => Error::new(
            ErrorCode::NOT_ENOUGH_REPLICAS,
            "the partition is in another transaction of the producer",
        ),
        AppendRefusal::OtherTransaction => Error::new(
            ErrorCode::INVALID_TXN_STATE,
            "the producer has an open transaction, and the batch is not part of it",
        ),
        AppendRefusal::Sequence(OutOfSequence::OldEpoch) => {
            Error::new(ErrorCode::INVALID_PRODUCER_EPOCH, "the producer has begun a newer epoch")
        }
    }
}
