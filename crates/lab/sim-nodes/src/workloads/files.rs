//! Objects as registers: inline, in chunks, and uploaded in parts.

use super::registers::Store;
use crate::clients::Client;
use crate::clients::s3::{Bucket, Object};
use crate::failure::Attempt;
use async_trait::async_trait;
use bytes::Bytes;

const BUCKET: Bucket = Bucket("files");

pub(super) struct Files;

/// The objects with a prefix, without that.
pub(super) async fn read_objects(
    client: &Client,
    bucket: Bucket,
    prefix: &str,
) -> Attempt<Vec<(String, Bytes)>> {
    let mut all = Vec::new();
    for key in bucket.keys(client, prefix).await? {
        let found = bucket.get(client, &key).await?;
        all.extend(found.map(|(data, _)| (key[prefix.len()..].to_owned(), data)));
    }
    Ok(all)
}

#[async_trait(?Send)]
impl Store for Files {
    /// The ETag.
    type Version = String;

    const SIZES: &[usize] = &[100, 10_000, 10_000, 10_000, 100_000];

    async fn prepare(&self, client: &Client) -> Attempt {
        BUCKET.create(client).await
    }

    async fn get(&self, client: &Client, name: &str) -> Attempt<Option<Object>> {
        BUCKET.get(client, name).await
    }

    async fn put(&self, client: &Client, name: &str, data: Bytes) -> Attempt {
        if client.chance.one_in(5) {
            return BUCKET.put_as_part(client, name, data).await;
        }
        BUCKET.put(client, name, data, None).await
    }

    async fn swap(&self, client: &Client, name: &str, old: Option<String>, data: Bytes) -> Attempt {
        let condition = old.as_deref().map_or(("if-none-match", "*"), |etag| ("if-match", etag));
        BUCKET.put(client, name, data, Some(condition)).await
    }

    async fn delete(&self, client: &Client, name: &str) -> Attempt {
        BUCKET.delete(client, name).await
    }

    async fn read_all(&self, client: &Client) -> Attempt<Vec<(String, Bytes)>> {
        read_objects(client, BUCKET, "").await
    }
}
