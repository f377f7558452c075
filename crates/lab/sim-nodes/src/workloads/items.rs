//! Items as registers, in a table whose indexes must equal it. Meanwhile the table splits, and an index comes and goes.

use super::registers::Store;
use crate::clients::Client;
use crate::clients::dynamodb::{INDEXED, Table, binary, item, key, send};
use crate::failure::{Attempt, expect};
use async_trait::async_trait;
use bytes::Bytes;
use serde_json::{Value as Json, json};

const TABLE: Table = Table("items");

const SECOND_INDEX: &str = "second";

/// One in so many puts follows the creation or the deletion of the second index.
const INDEX_CHANGE_ODDS: usize = 25;

pub(super) struct Items;

fn put_request(client: &Client, name: &str, data: &[u8]) -> Json {
    let mut item = item(name, data);
    item[INDEXED] = json!({"S": client.chance.choose(&["red", "green", "blue"])});
    json!({"TableName": TABLE.0, "Item": item})
}

#[async_trait(?Send)]
impl Store for Items {
    /// The data itself.
    type Version = Bytes;

    const SIZES: &[usize] = &[0, 100, 4000, 4000, 20_000];

    async fn prepare(&self, client: &Client) -> Attempt {
        TABLE.create(client, true).await
    }

    async fn get(&self, client: &Client, name: &str) -> Attempt<Option<(Bytes, Bytes)>> {
        Ok(TABLE.get(client, name).await?.map(|data| (data.clone(), data)))
    }

    async fn put(&self, client: &Client, name: &str, data: Bytes) -> Attempt {
        TABLE.maybe_split(client).await;
        if client.chance.one_in(INDEX_CHANGE_ODDS)
            && TABLE.toggle_index(client, SECOND_INDEX).await.is_ok()
        {
            client.hurry();
        }
        send(client, "PutItem", put_request(client, name, &data)).await.map(drop)
    }

    async fn swap(&self, client: &Client, name: &str, old: Option<Bytes>, data: Bytes) -> Attempt {
        let mut request = put_request(client, name, &data);
        request["ExpressionAttributeNames"] = json!({"#data": "data"});
        request["ConditionExpression"] = json!("attribute_not_exists(#data)");
        if let Some(old) = old {
            request["ConditionExpression"] = json!("#data = :old");
            request["ExpressionAttributeValues"] = json!({":old": binary(&old)});
        }
        send(client, "PutItem", request).await.map(drop)
    }

    async fn delete(&self, client: &Client, name: &str) -> Attempt {
        send(client, "DeleteItem", json!({"TableName": TABLE.0, "Key": key(name)})).await.map(drop)
    }

    async fn read_all(&self, client: &Client) -> Attempt<Vec<(String, Bytes)>> {
        let items = TABLE.scan(client, None).await?;
        for index in TABLE.indexes(client).await? {
            let indexed = TABLE.scan(client, Some(&index)).await?;
            expect(TABLE.scan(client, None).await? == items, "a late write has changed the table")?;
            require!(History, indexed == items, "the index {index} differs from its table");
        }
        Ok(items)
    }
}
