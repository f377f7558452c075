//! Recognizes the retry of a stored batch that a limit would refuse now.
//!
//! 1. A batch fills its topic's quota, and the response is lost.
//! 2. The producer sends the batch again, and the quota refuses it.
//! 3. The application sends the message a second time. kafkajs instead gives the sequence number to its next message, which the
//!    partition then takes for a duplicate: it is acknowledged, and lost.

use crate::Call;
use crate::append_queue::Appended;
use std::sync::Arc;
use synod_auth::TopicUse;
use synod_kafka_rules::Error;
use synod_kafka_rules::topics::Topic;
use synod_kafka_wire::ErrorCode;
use synod_partitions::{Admission, Batch, Producer};

/// Whether the code of a refusal depends on free space or on a topic's settings, which may have changed since the first attempt.
pub(super) fn is_limit(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::KAFKA_STORAGE_ERROR
            | ErrorCode::MESSAGE_TOO_LARGE
            | ErrorCode::INVALID_TIMESTAMP
            | ErrorCode::INVALID_RECORD
    )
}

/// The outcome of the first attempt, if the partition has the batch. It proposes nothing, so it works on a full disk.
pub(super) async fn first_attempt(
    call: &Call,
    topic: &Result<Arc<Topic>, Error>,
    index: i32,
    batch: &Batch,
) -> Option<Appended> {
    let sequence = batch.sequence()?;
    let (id, group) = call.partition(topic, index).ok()?;
    let access = call.access.in_group(group);
    Call::require(&access, &topic.as_ref().ok()?.name, TopicUse::Write).await.ok()?;
    let state = access.as_node().reader_now().ok()?;
    let read = move || (state.producer(id, sequence.producer), state.partition(id));
    let (producer, partition) = call.streams.on_disk(read).await;
    match Producer::admit(producer.ok()?.as_ref(), sequence, batch.offsets()) {
        Ok(Admission::Duplicate(offset)) => Some((Ok(offset), Some(partition.ok()?.start))),
        Ok(Admission::Next) | Err(_) => None,
    }
}
