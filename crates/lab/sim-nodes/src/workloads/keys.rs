//! Keys as registers, in the default key space or in that of a team.

use super::registers::Store;
use crate::clients::Client;
use crate::cluster::CLIENT_PORT;
use crate::failure::{Attempt, Failure, tolerate};
use async_trait::async_trait;
use bytes::Bytes;
use synod_api::synod::keyspace::v1::{CreateRequest, key_spaces_client::KeySpacesClient};
use synod_client::{Compare, Delete, Get, Put, Txn};

pub(super) const NAME_IS_TAKEN: &str = "there is a key space with this name";

const PREFIX: &str = "keys/";

pub(super) struct Keys {
    port: u16,
}

impl Keys {
    pub(super) const DEFAULT: Self = Self { port: CLIENT_PORT };
    pub(super) const OF_TEAM: Self = Self { port: 2401 };
}

/// The keys with a prefix, without that.
pub(super) async fn read_prefix(
    etcd: &synod_client::Client,
    prefix: &'static str,
) -> Attempt<Vec<(String, Bytes)>> {
    let found = etcd.get(Get::prefix(prefix)).await?.kvs.into_iter();
    Ok(found
        .map(|it| (String::from_utf8_lossy(&it.key[prefix.len()..]).into(), it.value))
        .collect())
}

#[async_trait(?Send)]
impl Store for Keys {
    type Version = i64;

    const SIZES: &[usize] = &[0, 0, 100, 100, 1000, 1000, 5000, 70_000];

    async fn prepare(&self, client: &Client) -> Attempt {
        if self.port == CLIENT_PORT {
            return Ok(());
        }
        let request =
            CreateRequest { name: "team".into(), port: self.port.into(), ..Default::default() };
        tolerate(NAME_IS_TAKEN, call!(client, KeySpacesClient::create, request))
    }

    async fn get(&self, client: &Client, name: &str) -> Attempt<Option<(Bytes, i64)>> {
        let mut found = client.etcd_at(self.port).get(Get::new(format!("{PREFIX}{name}"))).await?;
        Ok(found.kvs.pop().map(|it| (it.value, it.mod_revision)))
    }

    async fn put(&self, client: &Client, name: &str, data: Bytes) -> Attempt {
        client.etcd_at(self.port).put(format!("{PREFIX}{name}"), data).await?;
        Ok(())
    }

    async fn swap(&self, client: &Client, name: &str, old: Option<i64>, data: Bytes) -> Attempt {
        let key = format!("{PREFIX}{name}");
        let txn = Txn::new().when(Compare::modified_at(key.clone(), old.unwrap_or(0)));
        let answer = client.etcd_at(self.port).txn(txn.then(Put::new(key, data))).await?;
        if answer.succeeded { Ok(()) } else { Err(Failure::NotDone("it has changed".into())) }
    }

    async fn delete(&self, client: &Client, name: &str) -> Attempt {
        client.etcd_at(self.port).delete(Delete::new(format!("{PREFIX}{name}"))).await?;
        Ok(())
    }

    async fn read_all(&self, client: &Client) -> Attempt<Vec<(String, Bytes)>> {
        read_prefix(&client.etcd_at(self.port), PREFIX).await
    }
}
