//! Decides what the leader of a data group removes.

use crate::settings::Settings;
use crate::topics::Topics;
use std::collections::BTreeSet;
use synod_mvcc::{Fatal, PartitionCommand, Reader};
use synod_topics::{Partition, PartitionId};

/// The commands that trim the partitions of `data` by their topics' settings, and drop those whose topic is gone.
///
/// `topics` must have every change that was acknowledged when `data` was taken: otherwise a new topic looks deleted.
///
/// # Errors
/// The state cannot be read.
pub fn due(data: &Reader, topics: &Topics, now_ms: i64) -> Result<Vec<PartitionCommand>, Fatal> {
    let (mut gone, mut starts) = (BTreeSet::new(), Vec::new());
    for (id, partition) in data.partitions()? {
        let Some(topic) = topics.by_id(id.topic) else {
            gone.insert(id.topic);
            continue;
        };
        if partition.is_empty() {
            continue;
        }
        let by_time = start_by_time(data, (id, &partition), &topic.settings, now_ms)?;
        let start = by_time.max(start_by_size(data, (id, &partition), &topic.settings)?);
        starts.extend((start > partition.start).then_some((id, start)));
    }
    let trim = (!starts.is_empty()).then_some(PartitionCommand::Trim(starts));
    Ok(gone.into_iter().map(PartitionCommand::DropTopic).chain(trim).collect())
}

/// A batch ages from its arrival, whatever its timestamps: imported old events are not deleted before anyone has read them.
fn start_by_time(
    data: &Reader,
    (id, partition): (PartitionId, &Partition),
    settings: &Settings,
    now_ms: i64,
) -> Result<i64, Fatal> {
    let oldest_ms = settings.retention_ms().map(|kept_ms| now_ms.saturating_sub_unsigned(kept_ms));
    let Some(oldest_ms) = oldest_ms.filter(|oldest_ms| partition.oldest_arrival_ms < *oldest_ms)
    else {
        return Ok(partition.start);
    };
    let first = data.search_batches(id, &|place| place.arrival_ms >= oldest_ms)?;
    Ok(first.map_or(partition.end, |place| place.first_offset()))
}

/// Keeps at least the limit, as Kafka does.
fn start_by_size(
    data: &Reader,
    (id, partition): (PartitionId, &Partition),
    settings: &Settings,
) -> Result<i64, Fatal> {
    let Some(kept) = settings.retention_bytes().filter(|kept| partition.bytes > *kept) else {
        return Ok(partition.start);
    };
    let position = partition.appended_bytes - kept;
    let within = data.search_batches(id, &|place| place.position_bytes > position)?;
    let within = within.map_or(partition.end, |place| place.first_offset());
    let before = data.search_batches(id, &|place| place.last_offset + 1 >= within)?;
    Ok(before.map_or(partition.start, |place| place.first_offset()))
}
