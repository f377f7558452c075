//! Reads the topic of a table's feed as the stream of that table.

use synod_kafka_wire::records;
use synod_mvcc::Reader;
use synod_partitions::PartitionId;
use synod_table_rules::StreamPage;
use synod_table_rules::limits::PAGE_BYTES_MAX;

/// The label of a stream that was created at this time, in milliseconds since 1970. DynamoDB's has no time zone.
#[must_use]
pub fn stream_label(created_ms: i64) -> String {
    let time = jiff::Timestamp::from_millisecond(created_ms).unwrap_or_default();
    format!("{time:.3}").trim_end_matches('Z').to_owned()
}

/// Reads up to `count_max` records from the state of a data group, and none if it lacks the offset `from`.
///
/// # Errors
/// The state cannot be read.
pub fn read_stream(
    data: &Reader,
    id: PartitionId,
    from: i64,
    count_max: usize,
) -> Result<StreamPage, Box<dyn std::error::Error + Send + Sync>> {
    let partition = data.partition(id)?;
    let retained = partition.start..partition.end;
    let mut page = StreamPage { records: Vec::new(), next: from, retained };
    if count_max == 0 {
        return Ok(page);
    }
    for stored in data.dated_batches(id, from..partition.end, PAGE_BYTES_MAX)? {
        for record in records::read(stored.batch.bytes(), usize::MAX)? {
            let record = record?;
            let offset = stored.first_offset + i64::from(record.offset_delta);
            let Some(value) = record.value.filter(|_| offset >= from) else { continue };
            if page.records.len() == count_max {
                return Ok(StreamPage { next: offset, ..page });
            }
            page.records.push((offset, value));
        }
        page.next = stored.end();
    }
    Ok(page)
}
