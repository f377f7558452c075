//! Two clients enable the stream of a table at once. It has one stream then, with every change once and in order.

use super::Workload;
use crate::checks::{History, State};
use crate::clients::Client;
use crate::clients::dynamodb::{Table, contents, item, send};
use crate::failure::{Attempt, Failure, expect};
use crate::payload::{Value, payload, value_of};
use async_trait::async_trait;
use serde_json::{Value as Json, json};
use std::time::Duration;
use tokio::time::sleep;

const TABLE: Table = Table("streamed");

/// A stream usually has a change after this time.
const STREAM_DELAY: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct TableStreams {
    /// Each change is a register, which the stream has or lacks.
    history: History,
}

async fn enable(client: &Client, view: &str) -> Attempt<Json> {
    let stream = json!({"StreamEnabled": true, "StreamViewType": view});
    send(client, "UpdateTable", json!({"TableName": TABLE.0, "StreamSpecification": stream})).await
}

async fn stream_arn(client: &Client) -> Attempt<Json> {
    let listed = send(client, "ListStreams", json!({"TableName": TABLE.0})).await?;
    let streams = listed["Streams"].as_array().cloned().unwrap_or_default();
    require!(History, streams.len() <= 1, "a table has the streams {streams:?}");
    Ok(streams.first().ok_or(Failure::unknown("the table has no stream"))?["StreamArn"].clone())
}

/// The values of all changes so far.
async fn read_stream(client: &Client) -> Attempt<Vec<Value>> {
    let arn = stream_arn(client).await?;
    let described = send(client, "DescribeStream", json!({"StreamArn": arn})).await?;
    let shard = &described["StreamDescription"]["Shards"][0]["ShardId"];
    let request = json!({"StreamArn": arn, "ShardId": shard, "ShardIteratorType": "TRIM_HORIZON"});
    let mut iterator = send(client, "GetShardIterator", request).await?["ShardIterator"].clone();
    let mut values = Vec::new();
    loop {
        let page = send(client, "GetRecords", json!({"ShardIterator": iterator})).await?;
        let records = page["Records"].as_array().cloned().unwrap_or_default();
        if records.is_empty() {
            return Ok(values);
        }
        values.extend(records.iter().map(|it| value_of(&contents(&it["dynamodb"]["NewImage"]).1)));
        iterator = page["NextShardIterator"].clone();
    }
}

impl TableStreams {
    /// All changes are of one item, so the stream has them in their order.
    async fn put(&self, client: &Client) -> Attempt<Value> {
        let value = client.world.new_value();
        let request = json!({"TableName": TABLE.0, "Item": item("one", &payload(value, 0))});
        let change = (&*value.to_string(), Some(value));
        self.history.write(client, change, send(client, "PutItem", request)).await.map(|_| value)
    }
}

#[async_trait(?Send)]
impl Workload for TableStreams {
    async fn prepare(&self, client: &Client) -> Attempt {
        TABLE.create(client, false).await?;
        let other = Client::roaming(&client.world);
        let both = tokio::join!(enable(client, "NEW_IMAGE"), enable(&other, "NEW_AND_OLD_IMAGES"));
        require!(History, both.0.is_err() || both.1.is_err(), "two views are enabled: {both:?}");
        stream_arn(client).await.map(drop)
    }

    fn roles(&self) -> &'static [&'static str] {
        &["writer", "writer"]
    }

    async fn work(&self, _: &str, client: &Client) -> Attempt {
        TABLE.maybe_split(client).await;
        self.put(client).await?;
        client.succeeded().await;
        Ok(())
    }

    async fn check(&self, client: &Client) -> Attempt {
        let last = self.put(client).await?;
        let state = async {
            sleep(STREAM_DELAY).await;
            let values = read_stream(client).await?;
            expect(values.contains(&last), "the stream lacks the last change")?;
            self.history.check_order_in("the stream", &values);
            Ok(State::from_iter(values.into_iter().map(|value| (value.to_string(), value))))
        };
        self.history.read_all_and_check(client, state).await
    }
}
