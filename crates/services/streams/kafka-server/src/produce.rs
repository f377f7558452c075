//! Produce and `InitProducerId`.

mod retries;

use crate::append_queue::{AppendQueues, Appended, Queued};
use crate::errors::{fields, for_producers, no_space};
use crate::limits::RECORD_ERRORS_MAX;
use crate::transactions::{self, Admission};
use crate::{Call, refusals};
use bytes::Bytes;
use std::sync::Arc;
use synod_auth::TopicUse;
use synod_consensus::GroupId;
use synod_frontend::Outcome;
use synod_kafka_rules::topics::Topic;
use synod_kafka_rules::transactions::Holder;
use synod_kafka_rules::{Error, batches};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use synod_kafka_wire::produce::{
    BatchIndexAndErrorMessage, PartitionProduceData, PartitionProduceResponse, ProduceRequest,
    ProduceResponse, TopicProduceResponse,
};
use synod_partitions::{Batch, PartitionId};
use tokio::sync::oneshot;

/// The first version whose clients may use zstd.
const ZSTD_FROM: i16 = 7;

/// A batch in its queue, and its time of arrival if that replaces its timestamps.
type Begun = Result<(oneshot::Receiver<Appended>, Option<i64>), Refusal>;

/// Why a batch was not queued.
struct Refusal {
    error: Error,
    /// The records that are to blame, if single ones are.
    records: Vec<BatchIndexAndErrorMessage>,
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Self { error, records: Vec::new() }
    }
}

/// Checks and queues the batches of a request. The future yields the response.
pub(crate) async fn begin(
    call: &Call,
    request: ProduceRequest,
    queues: &mut AppendQueues,
) -> impl Future<Output = ProduceResponse> + use<> {
    let (mut topics, mut is_current) = (Vec::new(), false);
    let mut admission = Admission::new(request.transactional_id);
    let mut record_errors_left = RECORD_ERRORS_MAX;
    for data in request.topic_data {
        let topic = match request.acks {
            -1..=1 => call.topic(&data.name, TopicUse::Write, &mut is_current).await,
            _ => Err(Error::new(ErrorCode::INVALID_REQUIRED_ACKS, "acks must be 0, 1 or all")),
        };
        let mut begun = Vec::new();
        for partition in data.partition_data {
            let index = partition.index;
            let id = topic.as_ref().ok().and_then(|it| Some(it.partition(index)?.0));
            let unchecked = partition.records.clone().and_then(|it| Batch::stored(it).ok());
            let sequence = unchecked.as_ref().and_then(Batch::sequence);
            let resumes = id.zip(sequence).is_some_and(|(id, it)| call.streams.may_resume(id, it));
            let mut queued =
                queue(call, &topic, partition, resumes, (queues, &mut admission)).await;
            if let (Err(refusal), Some(batch)) = (&queued, &unchecked)
                && retries::is_limit(refusal.error.code)
                && let Some(appended) = retries::first_attempt(call, &topic, index, batch).await
            {
                queued = already(appended);
            }
            if let Err(refusal) = &mut queued {
                refusal.records.truncate(record_errors_left);
                record_errors_left -= refusal.records.len();
            }
            if let (Err(refusal), Some(id)) = (&queued, id) {
                queues.refused.add(id, sequence);
                if refusal.error.code == ErrorCode::KAFKA_STORAGE_ERROR {
                    queues.lacked_space.add(id, sequence);
                }
            }
            begun.push((index, queued));
        }
        topics.push((data.name, begun));
    }
    let call = call.clone();
    async move {
        let mut response = ProduceResponse::default();
        for (name, begun) in topics {
            let mut partition_responses = Vec::new();
            for (index, begun) in begun {
                partition_responses.push(finish(index, begun).await);
            }
            response.responses.push(TopicProduceResponse { name, partition_responses });
        }
        refusals::log_produce(&call, &response);
        response
    }
}

/// A batch that need not be queued.
fn already(appended: Appended) -> Begun {
    let (sender, receiver) = oneshot::channel();
    _ = sender.send(appended);
    Ok((receiver, None))
}

/// Refuses a batch for which there is no space. It also refuses those that were in flight behind it, even if there is space again:
/// they would get `OUT_OF_ORDER_SEQUENCE_NUMBER`, and kafka-python then fails all of them.
async fn check_space(
    call: &Call,
    topic: &Topic,
    (partition, group): (PartitionId, GroupId),
    batch: &Batch,
    queues: &mut AppendQueues,
) -> Result<(), Error> {
    let follows_refusal = queues.lacked_space.has_earlier(partition, batch);
    queues.lacked_space.take(partition);
    if !call.access.has_space_for_appends(group) {
        return Err(for_producers(no_space()));
    }
    call.streams.check_quota(topic).await.map_err(for_producers)?;
    if follows_refusal {
        let text = "there was no space for the producer's previous batch: retry both in order";
        return Err(Error::new(ErrorCode::KAFKA_STORAGE_ERROR, text));
    }
    Ok(())
}

async fn accept(call: &Call, topic: &Arc<Topic>, bytes: Bytes) -> Result<Batch, Refusal> {
    let now_ms = call.streams.clock().stamp_ms().await.cast_signed();
    if !batches::is_compressed(&bytes) {
        return check(&bytes, topic, now_ms);
    }
    let topic = Arc::clone(topic);
    let job = move || check(&bytes, &topic, now_ms);
    call.streams.0.decompressions.run(job).await
}

fn check(bytes: &Bytes, topic: &Topic, now_ms: i64) -> Result<Batch, Refusal> {
    batches::accept(bytes.clone(), &topic.settings, now_ms).map_err(|error| {
        let records = match error.code {
            ErrorCode::INVALID_RECORD | ErrorCode::INVALID_TIMESTAMP => {
                batches::record_errors(bytes, &topic.settings, now_ms, RECORD_ERRORS_MAX)
            }
            _ => Vec::new(),
        };
        Refusal { error, records }
    })
}

async fn queue(
    call: &Call,
    topic: &Result<Arc<Topic>, Error>,
    data: PartitionProduceData,
    resumes: bool,
    (queues, admission): (&mut AppendQueues, &mut Admission),
) -> Begun {
    topic.iter().try_for_each(|topic| topic.check_producible())?;
    let (partition, group) = call.partition(topic, data.index)?;
    let term = call.term(group)?;
    let topic = topic.clone()?;
    call.streams.require_existing(partition, group).await?;
    call.streams.finish_commits(&[(partition, group)]).await;
    let batch = accept(call, &topic, data.records.unwrap_or_default()).await?;
    if batch.is_zstd() && call.header.version < ZSTD_FROM {
        let text = "zstd needs version 7 of Produce";
        return Err(Error::new(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE, text).into());
    }
    check_space(call, &topic, (partition, group), &batch, queues).await?;
    let transaction = admission.admit(call, partition, &batch).await?;
    if topic.settings.retention_bytes().is_some() {
        call.streams.0.growth.add(batch.bytes().len());
    }
    let append_time_ms = batch.has_append_time().then(|| batch.max_timestamp_ms());
    let resumes = resumes && !queues.refused.has_earlier(partition, &batch);
    let (access, follows_failure) = (call.access.in_group(group), queues.refused.take(partition));
    let streams = call.streams.clone();
    let only_in_term = term.filter(|_| batch.sequence().is_none());
    let queued = Queued {
        streams,
        access,
        topic,
        partition,
        batch,
        transaction,
        only_in_term,
        follows_failure,
        resumes,
    };
    Ok((queues.push(group, queued), append_time_ms))
}

async fn finish(index: i32, begun: Begun) -> PartitionProduceResponse {
    let ((result, start), append_time_ms, record_errors) = match begun {
        Ok((appended, append_time_ms)) => {
            let lost =
                |_| (Err(Error::new(ErrorCode::REQUEST_TIMED_OUT, "the node is stopping")), None);
            (appended.await.unwrap_or_else(lost), append_time_ms, Vec::new())
        }
        Err(Refusal { error, records }) => ((Err(error), None), None, records),
    };
    let (error_code, error_message) = fields(&result);
    PartitionProduceResponse {
        index,
        error_code,
        base_offset: result.unwrap_or(-1),
        log_append_time_ms: append_time_ms.unwrap_or(-1),
        log_start_offset: start.unwrap_or(-1),
        record_errors,
        error_message,
    }
}

pub(crate) fn first_error(response: &ProduceResponse) -> Option<ErrorCode> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    partitions.map(|partition| partition.error_code).find(|code| !code.is_ok())
}

/// How the request counts in the metrics.
pub(crate) fn outcome(response: &ProduceResponse) -> Outcome {
    match first_error(response) {
        None => Outcome::Done,
        Some(ErrorCode::REQUEST_TIMED_OUT) => Outcome::Unknown,
        Some(ErrorCode::KAFKA_STORAGE_ERROR | ErrorCode::NOT_ENOUGH_REPLICAS) => Outcome::Failed,
        Some(_) => Outcome::Refused,
    }
}

pub(crate) async fn init_producer_id(
    call: &Call,
    request: &InitProducerIdRequest,
) -> InitProducerIdResponse {
    let holder = match request.transactional_id.as_deref().filter(|name| !name.is_empty()) {
        Some(name) => transactions::init(call, name, request).await,
        None => Ok(Holder { producer: call.streams.issue_producer_id().0, epoch: 0 }),
    };
    let Holder { producer, epoch } = holder.unwrap_or(Holder { producer: -1, epoch: -1 });
    let error_code = holder.err().unwrap_or(ErrorCode::NONE);
    InitProducerIdResponse {
        throttle_time_ms: 0,
        error_code,
        producer_id: producer,
        producer_epoch: epoch,
    }
}
