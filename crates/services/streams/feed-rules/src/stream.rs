//! Reads the topic of a table's feed as the stream of that table.

use synod_kafka_rules::feed::{Feed, TABLE_SCHEME};
use synod_kafka_wire::records;
use synod_mvcc::Reader;
use synod_partitions::PartitionId;
use synod_table_rules::limits::PAGE_BYTES_MAX;
use synod_table_rules::{StreamPage, StreamView};

/// Separates the table from the view in the source of a stream. No table has it in its name.
const VIEW_SEPARATOR: char = '#';

/// The source of a stream's feed, which also stores its view.
#[must_use]
pub fn stream_source(table: &str, view: StreamView) -> String {
    format!("{TABLE_SCHEME}{table}{VIEW_SEPARATOR}{}", view.name())
}

/// The source of a feed as [`Source::parse`](crate::Source::parse) takes it, and the view if the feed is that of a stream.
#[must_use]
pub fn split_source(feed: &Feed) -> (&str, Option<StreamView>) {
    match feed.source.split_once(VIEW_SEPARATOR) {
        Some((source, view)) if feed.table.is_some() => (source, StreamView::named(view)),
        _ => (&feed.source, None),
    }
}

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
        page.next = stored.end();
        // A transactional producer leaves one even in a topic that has refused its messages.
        if stored.batch.is_marker() {
            continue;
        }
        for record in records::read(stored.batch.bytes(), usize::MAX)? {
            let record = record?;
            let offset = stored.first_offset + i64::from(record.offset_delta);
            let Some(value) = record.value.filter(|_| offset >= from) else { continue };
            if page.records.len() == count_max {
                return Ok(StreamPage { next: offset, ..page });
            }
            page.records.push((offset, value));
        }
    }
    Ok(page)
}
