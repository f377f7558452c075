//! Items through DynamoDB's API. Each has the key `name`.

use super::Client;
use crate::cluster::DYNAMODB_PORT;
use crate::failure::{Attempt, Failure, expect, tolerate};
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http::Request;
use serde_json::{Value as Json, json};
use synod_api::synod::tables::v1::{SplitRequest, tables_client::TablesClient};

/// The attribute of all indexes. The first index has the same name.
pub(crate) const INDEXED: &str = "colour";

/// A table, by its name.
#[derive(Clone, Copy)]
pub(crate) struct Table(pub(crate) &'static str);

const SPLIT_ODDS: usize = 15;

const STREAM_OPERATIONS: [&str; 4] =
    ["ListStreams", "DescribeStream", "GetShardIterator", "GetRecords"];

pub(crate) async fn send(client: &Client, operation: &str, body: Json) -> Attempt<Json> {
    let service =
        if STREAM_OPERATIONS.contains(&operation) { "DynamoDBStreams" } else { "DynamoDB" };
    let request = Request::post("/")
        .header("content-type", "application/x-amz-json-1.0")
        .header("x-amz-target", format!("{service}_20120810.{operation}"))
        .body(body.to_string().into());
    let response = client.http(DYNAMODB_PORT, request.expect("it is valid")).await?;
    let text = || format!("{} {}", response.status(), String::from_utf8_lossy(response.body()));
    match response.status().as_u16() {
        200 => Ok(serde_json::from_slice(response.body()).expect("a response is JSON")),
        400..500 => Err(Failure::NotDone(text())),
        _ => Err(Failure::Unknown(text())),
    }
}

pub(crate) fn key(name: &str) -> Json {
    json!({"name": {"S": name}})
}

pub(crate) fn binary(data: &[u8]) -> Json {
    json!({"B": BASE64_STANDARD.encode(data)})
}

pub(crate) fn item(name: &str, data: &[u8]) -> Json {
    json!({"name": {"S": name}, "data": binary(data)})
}

/// The name and the data of an item.
pub(crate) fn contents(item: &Json) -> (String, Bytes) {
    let data = BASE64_STANDARD.decode(item["data"]["B"].as_str().unwrap_or_default());
    (item["name"]["S"].as_str().unwrap_or_default().to_owned(), data.unwrap_or_default().into())
}

fn attribute(name: &str) -> Json {
    json!({"AttributeName": name, "AttributeType": "S"})
}

fn schema(name: &str) -> Json {
    json!([{"AttributeName": name, "KeyType": "HASH"}])
}

fn index(name: &str) -> Json {
    json!({"IndexName": name, "KeySchema": schema(INDEXED), "Projection": {"ProjectionType": "ALL"}})
}

impl Table {
    /// Succeeds once the table is active.
    pub(crate) async fn create(self, client: &Client, has_index: bool) -> Attempt {
        let mut request = json!({
            "TableName": self.0,
            "BillingMode": "PAY_PER_REQUEST",
            "AttributeDefinitions": [attribute("name")],
            "KeySchema": schema("name"),
        });
        if has_index {
            request["AttributeDefinitions"] = json!([attribute("name"), attribute(INDEXED)]);
            request["GlobalSecondaryIndexes"] = json!([index(INDEXED)]);
        }
        tolerate("ResourceInUse", send(client, "CreateTable", request).await)?;
        expect(self.describe(client).await?["TableStatus"] == "ACTIVE", "the table is not active")
    }

    async fn describe(self, client: &Client) -> Attempt<Json> {
        Ok(send(client, "DescribeTable", json!({"TableName": self.0})).await?["Table"].take())
    }

    /// The names of its indexes, once all are built.
    pub(crate) async fn indexes(self, client: &Client) -> Attempt<Vec<String>> {
        let table = self.describe(client).await?;
        let indexes = table["GlobalSecondaryIndexes"].as_array().into_iter().flatten();
        expect(indexes.clone().all(|it| it["IndexStatus"] == "ACTIVE"), "an index is not active")?;
        Ok(indexes.filter_map(|it| Some(it["IndexName"].as_str()?.to_owned())).collect())
    }

    /// Begins to build an index, or deletes it if it exists.
    pub(crate) async fn toggle_index(self, client: &Client, name: &str) -> Attempt {
        let mut request = json!({"TableName": self.0});
        if self.indexes(client).await?.iter().any(|index| index == name) {
            request["GlobalSecondaryIndexUpdates"] = json!([{"Delete": {"IndexName": name}}]);
        } else {
            request["AttributeDefinitions"] = json!([attribute(INDEXED)]);
            request["GlobalSecondaryIndexUpdates"] = json!([{"Create": index(name)}]);
        }
        send(client, "UpdateTable", request).await.map(drop)
    }

    /// Now and then, begins to spread the table over more groups. The client's next requests meet the move.
    pub(crate) async fn maybe_split(self, client: &Client) {
        if client.chance.one_in(SPLIT_ODDS) {
            let request = SplitRequest { table: self.0.into(), groups: 0 };
            // It is refused once the table has all groups.
            if call!(client, TablesClient::split, request).is_ok() {
                client.hurry();
            }
        }
    }

    pub(crate) async fn get(self, client: &Client, name: &str) -> Attempt<Option<Bytes>> {
        let request = json!({"TableName": self.0, "Key": key(name), "ConsistentRead": true});
        Ok(send(client, "GetItem", request).await?.get("Item").map(|item| contents(item).1))
    }

    /// All items, from the table or from an index.
    pub(crate) async fn scan(
        self,
        client: &Client,
        index: Option<&str>,
    ) -> Attempt<Vec<(String, Bytes)>> {
        let mut request = json!({"TableName": self.0, "ConsistentRead": index.is_none()});
        if let Some(index) = index {
            request["IndexName"] = json!(index);
        }
        let mut items = Vec::new();
        loop {
            let page = send(client, "Scan", request.clone()).await?;
            items.extend(page["Items"].as_array().into_iter().flatten().map(contents));
            let Some(last) = page.get("LastEvaluatedKey") else { break };
            request["ExclusiveStartKey"] = last.clone();
        }
        items.sort();
        Ok(items)
    }
}
