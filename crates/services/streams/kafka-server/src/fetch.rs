//! Fetch: returns committed batches from the local replica, and waits if there are none.

use crate::Call;
use crate::limits::{APPEND_BYTES_MAX, CROWDED_FETCH_BYTES_MAX, FETCH_BYTES_MAX, FETCH_WAIT_MAX};
use crate::metadata::current_topics;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use synod_auth::TopicUse;
use synod_consensus::GroupId;
use synod_kafka_rules::Error;
use synod_kafka_rules::topics::{Topic, is_internal};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::fetch::{
    AbortedTransaction, FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData,
};
use synod_memory::Reservation;
use synod_mvcc::{DatedBatch, Fatal, Reader};
use synod_partitions::{Partition, PartitionId, TopicId};
use tokio::time::{Instant, timeout_at};
use tracing::{error, info};

/// The first version whose clients can read zstd.
const ZSTD_FROM: i16 = 10;

/// The first version that names topics by their ids.
const TOPIC_IDS_FROM: i16 = 13;

/// The isolation level of consumers that wait for open transactions, and skip aborted ones.
pub(crate) const READ_COMMITTED: i8 = 1;

/// What a request wants of one partition.
#[derive(Clone, Copy)]
struct Wanted {
    /// The position of its topic in the request.
    topic: usize,
    index: i32,
    offset: i64,
    bytes_max: usize,
    /// Its topic's `max.message.bytes`.
    batch_bytes_max: usize,
    reads_committed: bool,
    place: Result<(PartitionId, GroupId), ErrorCode>,
}

impl Wanted {
    /// The offset up to which the consumer may read.
    fn end(&self, partition: &Partition) -> i64 {
        if self.reads_committed { partition.stable_end() } else { partition.end }
    }
}

/// The result of an attempt.
struct Fetched {
    partitions: Vec<PartitionData>,
    /// Whether a limit has left batches out.
    is_full: bool,
    /// Has the size of the batches.
    memory: Reservation,
}

/// One attempt to fill a response.
struct Attempt {
    wanted: Arc<[Wanted]>,
    /// The states of the groups that this node serves.
    states: BTreeMap<GroupId, Reader>,
    bytes_max: usize,
    reads_zstd: bool,
}

pub(crate) async fn fetch(call: &Call, mut request: FetchRequest) -> FetchResponse {
    // Sessions are declined with the id 0, so clients name all partitions each time.
    if request.session_id != 0 && request.session_epoch > 0 {
        return FetchResponse {
            error_code: ErrorCode::FETCH_SESSION_ID_NOT_FOUND,
            ..FetchResponse::default()
        };
    }
    let wait =
        Duration::from_millis(request.max_wait_ms.try_into().unwrap_or(0)).min(FETCH_WAIT_MAX);
    let (deadline, wanted) = (Instant::now() + wait, resolve(call, &mut request).await);
    let bytes_max = size(request.max_bytes).min(FETCH_BYTES_MAX);
    call.streams
        .finish_commits(&Vec::from_iter(wanted.iter().filter_map(|it| it.place.ok())))
        .await;
    let places = wanted.iter().filter_map(|wanted| wanted.place.ok());
    let waiter = call.streams.0.wakeups.waiter(&call.streams.0.meta, places);
    let mut is_woken = false;
    let mut fetched = loop {
        let fetched = read_confirmed(call, &wanted, bytes_max, is_woken).await;
        let bytes = fetched.memory.bytes();
        let has_error = fetched.partitions.iter().any(|it| !it.error_code.is_ok());
        let is_enough =
            fetched.is_full || bytes >= size(request.min_bytes) || has_error || wanted.is_empty();
        if is_enough || timeout_at(deadline, waiter.changed()).await.is_err() {
            break fetched;
        }
        is_woken = bytes == 0;
    };
    if call.header.version >= TOPIC_IDS_FROM {
        refuse_deleted_topics(call, &wanted, &mut fetched.partitions).await;
    }
    respond(call, request, &wanted, fetched.partitions).await
}

/// A topic that was deleted during the request has empty partitions. "Out of range" would make the consumer look for offsets by the
/// topic's name, which may be another topic's by now.
async fn refuse_deleted_topics(call: &Call, wanted: &[Wanted], partitions: &mut [PartitionData]) {
    let is_outside =
        |partition: &PartitionData| partition.error_code == ErrorCode::OFFSET_OUT_OF_RANGE;
    if !partitions.iter().any(is_outside) {
        return;
    }
    // The partitions of known topics work without the service group.
    let topics = current_topics(call).await.or_else(|| call.streams.topics().ok());
    let Some(topics) = topics else { return };
    for (wanted, partition) in wanted.iter().zip(partitions) {
        if wanted.place.is_ok_and(|(id, _)| topics.by_id(id.topic).is_none()) {
            *partition = failed(wanted, ErrorCode::UNKNOWN_TOPIC_ID);
        }
    }
}

fn size(bytes: i32) -> usize {
    bytes.try_into().unwrap_or(0)
}

/// Also gives the request the names that it lacks, for the rights, the log and the accounting.
async fn resolve(call: &Call, request: &mut FetchRequest) -> Arc<[Wanted]> {
    let (mut wanted, mut is_current) = (Vec::new(), false);
    for (at, asked) in request.topics.iter_mut().enumerate() {
        let topic = if call.header.version >= TOPIC_IDS_FROM {
            let id = TopicId(asked.topic_id);
            let topic = call.topic_with_id(id, TopicUse::Read, &mut is_current).await;
            let known = call.streams.topics().unwrap_or_default();
            asked.topic = topic
                .as_ref()
                .ok()
                .or(known.by_id(id))
                .map(|topic| topic.name.clone())
                .unwrap_or_default();
            topic
        } else {
            call.topic(&asked.topic, TopicUse::Read, &mut is_current).await
        };
        let batch_bytes_max = topic.as_ref().map_or(0, |it| it.settings.batch_bytes_max() as usize);
        wanted.extend(asked.partitions.iter().map(|partition| Wanted {
            topic: at,
            index: partition.partition,
            offset: partition.fetch_offset,
            bytes_max: size(partition.partition_max_bytes),
            batch_bytes_max,
            reads_committed: request.isolation_level == READ_COMMITTED,
            place: place(call, &topic, partition.partition),
        }));
    }
    wanted.into()
}

fn place(
    call: &Call,
    topic: &Result<Arc<Topic>, Error>,
    index: i32,
) -> Result<(PartitionId, GroupId), ErrorCode> {
    // A client can create such a topic, but it stays empty: a lag monitor would report no lag.
    if topic.as_ref().is_ok_and(|topic| is_internal(&topic.name)) {
        return Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    }
    call.partition(topic, index).map_err(|error| retriable(error.code))
}

/// Java's consumer ends at any code that it does not expect in a partition.
fn retriable(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED
        | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        | ErrorCode::UNKNOWN_TOPIC_ID => code,
        _ => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    }
}

/// "Out of range" makes a consumer jump, so a replica says it only if it is known not to lag.
async fn read_confirmed(
    call: &Call,
    wanted: &Arc<[Wanted]>,
    bytes_max: usize,
    is_woken: bool,
) -> Fetched {
    let groups: BTreeSet<GroupId> = wanted.iter().filter_map(|it| Some(it.place.ok()?.1)).collect();
    let first = read(call, wanted, &groups, bytes_max, is_woken).await;
    if first.partitions.iter().all(|it| it.error_code != ErrorCode::OFFSET_OUT_OF_RANGE) {
        return first;
    }
    drop(first);
    let mut confirmed = BTreeSet::new();
    for group in groups {
        confirmed.extend(call.access.in_group(group).linearize().await.ok().map(|()| group));
    }
    read(call, wanted, &confirmed, bytes_max, false).await
}

/// `is_woken` says that the batches have just been appended, and are in memory.
async fn read(
    call: &Call,
    wanted: &Arc<[Wanted]>,
    groups: &BTreeSet<GroupId>,
    bytes_max: usize,
    is_woken: bool,
) -> Fetched {
    let state =
        |group: &GroupId| Some((*group, call.streams.0.meta.in_group(*group).reader_now().ok()?));
    let states =
        groups.iter().filter(|group| call.streams.serves(**group)).filter_map(state).collect();
    let mut attempt = Attempt {
        wanted: Arc::clone(wanted),
        states,
        bytes_max,
        reads_zstd: call.header.version >= ZSTD_FROM,
    };
    let pool = call.responses();
    if !attempt.has_batches() {
        return attempt.run(pool.charge(0));
    }
    // The first batch may exceed any limit.
    let first_bytes = wanted.iter().map(|it| it.batch_bytes_max).fold(APPEND_BYTES_MAX, usize::max);
    let mut memory = pool.reserve(first_bytes).await;
    // The batches and their copy in the response exist at the same time.
    let whole = first_bytes.max(2 * bytes_max);
    if pool.used_bytes() > pool.limit_bytes() / 2 || !memory.try_resize(whole) {
        attempt.bytes_max = bytes_max.min(CROWDED_FETCH_BYTES_MAX);
    }
    if is_woken {
        attempt.run(memory)
    } else {
        call.streams.on_disk(move || attempt.run(memory)).await
    }
}

impl Attempt {
    fn has_batches(&self) -> bool {
        let is_behind = |wanted: &Wanted| {
            let (id, group) = wanted.place.ok()?;
            Some(wanted.end(&self.states.get(&group)?.partition(id).ok()?) > wanted.offset)
        };
        self.wanted.iter().any(|wanted| is_behind(wanted) == Some(true))
    }

    fn run(&self, mut memory: Reservation) -> Fetched {
        let (mut bytes, mut is_full) = (0, false);
        let mut read = |wanted: &Wanted| {
            let (id, group) = wanted.place?;
            let state = self.states.get(&group).ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
            self.read(state, id, wanted, (&mut bytes, &mut is_full)).map_err(|fatal| {
                error!(%group, "cannot read a partition: {fatal}");
                ErrorCode::KAFKA_STORAGE_ERROR
            })
        };
        let partitions =
            self.wanted.iter().map(|it| read(it).unwrap_or_else(|code| failed(it, code))).collect();
        memory.resize(bytes);
        Fetched { partitions, is_full, memory }
    }

    fn read(
        &self,
        state: &Reader,
        id: PartitionId,
        wanted: &Wanted,
        (bytes, is_full): (&mut usize, &mut bool),
    ) -> Result<PartitionData, Fatal> {
        let partition = state.partition(id)?;
        if !(partition.start..=partition.end).contains(&wanted.offset) {
            return Ok(failed(wanted, ErrorCode::OFFSET_OUT_OF_RANGE));
        }
        let space = wanted.bytes_max.min(self.bytes_max.saturating_sub(*bytes));
        let end = wanted.end(&partition);
        let may_read = wanted.offset < end && (*bytes == 0 || space > 0);
        let mut batches =
            if may_read { state.dated_batches(id, wanted.offset..end, space)? } else { Vec::new() };
        let mut length = batches.iter().map(|stored| stored.batch.bytes().len()).sum();
        // Only the first batch of a response may exceed the limits: without it the consumer would never advance.
        if *bytes > 0 && length > space {
            (batches, length) = (Vec::new(), 0);
        }
        if !self.reads_zstd && batches.iter().any(|stored| stored.batch.is_zstd()) {
            return Ok(failed(wanted, ErrorCode::UNSUPPORTED_COMPRESSION_TYPE));
        }
        let mut records = Vec::with_capacity(length);
        batches.iter().for_each(|stored| stored.batch.write_at(stored.first_offset, &mut records));
        let next = batches.last().map_or(wanted.offset, DatedBatch::end);
        let mut aborted = Vec::new();
        if wanted.reads_committed && batches.iter().any(|it| it.batch.is_transactional()) {
            let found =
                state.aborted_transactions(id, wanted.offset.max(partition.clean.end)..next)?;
            aborted.extend(found.iter().map(|it| AbortedTransaction {
                producer_id: it.producer,
                first_offset: it.first_offset,
            }));
        }
        (*bytes, *is_full) = (*bytes + length, *is_full || next < end);
        Ok(PartitionData {
            partition_index: wanted.index,
            high_watermark: partition.end,
            last_stable_offset: partition.stable_end(),
            aborted_transactions: Some(aborted),
            log_start_offset: partition.start,
            records: Some(records.into()),
            ..PartitionData::default()
        })
    }
}

fn failed(wanted: &Wanted, error_code: ErrorCode) -> PartitionData {
    PartitionData {
        partition_index: wanted.index,
        error_code,
        high_watermark: -1,
        ..PartitionData::default()
    }
}

/// Checks the rights after reading: a right that was withdrawn before a batch was appended does not show it.
async fn respond(
    call: &Call,
    request: FetchRequest,
    wanted: &[Wanted],
    partitions: Vec<PartitionData>,
) -> FetchResponse {
    assert_eq!(partitions.len(), wanted.len(), "each wanted partition has a result");
    let topics = request.topics.into_iter().map(|it| FetchableTopicResponse {
        topic: it.topic,
        topic_id: it.topic_id,
        partitions: Vec::new(),
    });
    let (mut responses, mut checked): (Vec<_>, _) = (topics.collect(), BTreeMap::new());
    for (wanted, mut partition) in wanted.iter().zip(partitions) {
        let response = &mut responses[wanted.topic];
        if let (Ok((_, group)), true) = (wanted.place, partition.error_code.is_ok()) {
            let allowed = match checked.get(&(wanted.topic, group)) {
                Some(allowed) => *allowed,
                None => {
                    Call::require(&call.access.in_group(group), &response.topic, TopicUse::Read)
                        .await
                        .map_err(|it| it.code)
                }
            };
            checked.insert((wanted.topic, group), allowed);
            partition = allowed.map_or_else(|code| failed(wanted, retriable(code)), |()| partition);
        }
        if partition.error_code == ErrorCode::OFFSET_OUT_OF_RANGE {
            let (topic, client_id) = (&response.topic, &call.header.client_id);
            info!(
                topic,
                partition = wanted.index,
                offset = wanted.offset,
                ?client_id,
                "a consumer's offset is out of range"
            );
        }
        response.partitions.push(partition);
    }
    FetchResponse { responses, ..FetchResponse::default() }
}
