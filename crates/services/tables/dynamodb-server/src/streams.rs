//! The operations of DynamoDB Streams. A stream has one shard, and the rights to its table apply to it.

mod names;
mod record;
pub(crate) mod specification;

use crate::description::key_schema;
use crate::error::{Error, Result};
use crate::limits::{LISTED_MAX, STREAM_RECORDS_MAX};
use crate::parameters::TableName;
use crate::reply::{Reply, seconds, without_nulls};
use crate::service::Call;
use names::{SequenceNumber, ShardIterator, StreamName, shard_id};
use record::Record;
use serde::Deserialize;
use serde_json::{Value, json};
use std::ops::Range;
use synod_access::Access;
use synod_auth::{Need, TableUse};
use synod_items::{ensure, invalid};
use synod_table_rules::{Error as TableError, Stream};
use synod_table_server::needs_for;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct ListStreams {
    table_name: Option<TableName>,
    limit: Option<usize>,
    exclusive_start_stream_arn: Option<String>,
}

pub(crate) async fn list(call: &Call<'_>, request: ListStreams) -> Result<Value> {
    let limit = request.limit.unwrap_or(LISTED_MAX).min(LISTED_MAX);
    ensure!(limit > 0, "Limit must be greater than or equal to 1");
    let after = request.exclusive_start_stream_arn.as_deref().map(StreamName::parse).transpose()?;
    let table = request.table_name.map(|name| name.0);
    let user = call.user(&table);
    let need = table.clone().map_or(Need::Login, |table| Need::Table(table, TableUse::See));
    call.tables.require(&user, &[need]).await?;

    let found = call.streams()?.list(table.as_deref()).await?;
    let mut names: Vec<_> = found.iter().map(StreamName::of).collect();
    names.retain(|name| after.as_ref().is_none_or(|after| name > after));
    names.retain(|name| user.allows(&Need::Table(name.table.clone(), TableUse::See)));
    names.sort();
    let last = (names.len() > limit).then(|| names[limit - 1].arn(&call.region));
    let listed = |name: &StreamName| json!({ "StreamArn": name.arn(&call.region), "TableName": name.table, "StreamLabel": name.label });
    let streams: Vec<_> = names.iter().take(limit).map(listed).collect();
    Ok(without_nulls(json!({ "Streams": streams, "LastEvaluatedStreamArn": last })))
}

/// The stream with a name as of now, and the user who has this right to its table.
async fn find(call: &Call<'_>, name: &StreamName, used: TableUse) -> Result<(Stream, Access)> {
    let user = call.user([&name.table]);
    call.tables.require(&user, &needs_for(&name.table, used)).await?;
    let mut streams = call.streams()?.list(Some(&name.table)).await?;
    streams.retain(|stream| stream.label == name.label);
    let stream = streams.pop().ok_or_else(|| {
        let arn = name.arn(&call.region);
        TableError::NotFound(format!("Requested resource not found: Stream: {arn:.500} not found"))
    })?;
    Ok((stream, user))
}

/// The offsets of the records that a stream has.
async fn retained(call: &Call<'_>, stream: &Stream) -> Result<Range<i64>> {
    Ok(call.streams()?.read(stream, 0, 0).await?.retained)
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct DescribeStream {
    stream_arn: String,
    limit: Option<usize>,
    exclusive_start_shard_id: Option<String>,
    /// It selects the children of a shard, and there are none.
    shard_filter: Option<Value>,
}

pub(crate) async fn describe(call: &Call<'_>, request: DescribeStream) -> Result<Value> {
    ensure!(request.limit != Some(0), "Limit must be greater than or equal to 1");
    let name = StreamName::parse(&request.stream_arn)?;
    let (stream, user) = find(call, &name, TableUse::See).await?;
    let table = match call.tables.describe(&user, &name.table).await {
        Err(TableError::NotFound(_)) => None,
        found => Some(found?.table).filter(|table| table.id == stream.table_id),
    };
    let status = match (stream.is_enabled, &table) {
        (false, _) => "DISABLED",
        (true, None) => "DISABLING",
        (true, Some(_)) => "ENABLED",
    };
    let mut shards = Vec::new();
    let is_passed = request.exclusive_start_shard_id.is_some_and(|id| id >= shard_id(&stream));
    if !is_passed && request.shard_filter.is_none() {
        shards.push(shard_description(&stream, retained(call, &stream).await?));
    }
    let described = json!({
        "StreamArn": name.arn(&call.region), "StreamLabel": name.label, "StreamStatus": status,
        "StreamViewType": stream.view.name(), "CreationRequestDateTime": seconds(stream.created_ms),
        "TableName": name.table, "KeySchema": table.map(|table| key_schema(&table.key)), "Shards": shards,
    });
    Ok(json!({ "StreamDescription": without_nulls(described) }))
}

fn shard_description(stream: &Stream, retained: Range<i64>) -> Value {
    let first = SequenceNumber::before(stream, retained.start);
    let mut range = json!({ "StartingSequenceNumber": first.text() });
    if !stream.is_enabled {
        let last = if retained.is_empty() {
            first
        } else {
            SequenceNumber::of_record(stream, retained.end - 1)
        };
        range["EndingSequenceNumber"] = last.text().into();
    }
    json!({ "ShardId": shard_id(stream), "SequenceNumberRange": range })
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum IteratorType {
    TrimHorizon,
    Latest,
    AtSequenceNumber,
    AfterSequenceNumber,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct GetShardIterator {
    stream_arn: String,
    shard_id: String,
    shard_iterator_type: IteratorType,
    sequence_number: Option<String>,
}

impl GetShardIterator {
    /// The offset at which the iterator begins.
    fn offset_in(&self, stream: &Stream, retained: &Range<i64>) -> Result<i64> {
        let parse = |text| SequenceNumber::parse(stream, text);
        let number = self.sequence_number.as_deref().map(parse).transpose()?;
        let offset = match (self.shard_iterator_type, number) {
            (IteratorType::TrimHorizon, None) => retained.start,
            (IteratorType::Latest, None) => retained.end,
            (IteratorType::AtSequenceNumber, Some(number)) => number.offset_at(),
            (IteratorType::AfterSequenceNumber, Some(number)) => number.offset_after(),
            _ => return Err(invalid!("AT_SEQUENCE_NUMBER and AFTER_SEQUENCE_NUMBER need a SequenceNumber, and the other types take none").into()),
        };
        check_retained(offset, retained).map(|()| offset)
    }
}

/// Refuses an offset at which a consumer would miss records.
fn check_retained(offset: i64, retained: &Range<i64>) -> Result<()> {
    if offset < retained.start {
        return Err(Error::new(
            "TrimmedDataAccessException",
            "The records at this place of the stream have expired: begin again with TRIM_HORIZON",
        ));
    }
    ensure!(offset <= retained.end, "{}", SequenceNumber::unknown());
    Ok(())
}

pub(crate) async fn get_iterator(call: &Call<'_>, request: GetShardIterator) -> Result<Value> {
    let name = StreamName::parse(&request.stream_arn)?;
    let (stream, _) = find(call, &name, TableUse::Read).await?;
    if request.shard_id != shard_id(&stream) {
        let text = "Requested resource not found: Shard does not exist".to_owned();
        return Err(TableError::NotFound(text).into());
    }
    let offset = request.offset_in(&stream, &retained(call, &stream).await?)?;
    Ok(json!({ "ShardIterator": ShardIterator { stream: name, offset }.text(&call.region) }))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct GetRecords {
    shard_iterator: String,
    limit: Option<u32>,
}

pub(crate) async fn get_records(
    call: &Call<'_>,
    request: GetRecords,
) -> Result<Reply<Vec<Record>>> {
    let limit = request.limit.unwrap_or(STREAM_RECORDS_MAX);
    ensure!((1..=STREAM_RECORDS_MAX).contains(&limit), "Limit must be 1 to {STREAM_RECORDS_MAX}");
    let mut iterator = ShardIterator::parse(&request.shard_iterator)?;
    // In this order: a stream that was disabled before the read has no records behind the page's end.
    let (stream, user) = find(call, &iterator.stream, TableUse::Read).await?;
    let page = call.streams()?.read(&stream, iterator.offset, limit).await?;
    // The page may have changes that were made after the user lost the right.
    call.tables.require_now(&user, &needs_for(&stream.table, TableUse::Read)).await?;
    check_retained(iterator.offset, &page.retained)?;

    let mut records = Vec::new();
    for (offset, message) in page.records {
        records.push(Record::of(&stream, offset, &message, &call.region)?);
    }
    iterator.offset = page.next;
    let has_more = stream.is_enabled || page.next < page.retained.end;
    let next = has_more.then(|| iterator.text(&call.region));
    Ok(Reply::of("Records", Some(records)).with("NextShardIterator", next))
}
