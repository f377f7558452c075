//! Znodes as registers, and ephemeral znodes, which live as long as their sessions.

use super::Workload;
use super::leases::least_true_time;
use super::registers::Store;
use crate::clients::Client;
use crate::clients::zookeeper::{self, ANY_VERSION, EXPIRED, SESSION_TIMEOUT};
use crate::failure::{Attempt, expect, tolerate};
use async_trait::async_trait;
use bytes::Bytes;
use std::time::Duration;
use synod_sim_os::elapsed;
use synod_zookeeper_rules::wire::{Request, SetData};
use tokio::time::sleep;

const REGISTERS: &str = "/registers";
const EPHEMERALS: &str = "/ephemerals";

pub(super) struct Znodes;

pub(super) async fn create_parent(client: &Client, path: &str) -> Attempt {
    tolerate("NodeExists", zookeeper::create(client, path, Bytes::new(), false).await)
}

fn path_of(name: &str) -> String {
    format!("{REGISTERS}/{name}")
}

async fn set(client: &Client, name: &str, data: Bytes, version: i32) -> Attempt {
    let set = SetData { path: path_of(name).as_str().into(), data: Some(data), version };
    zookeeper::send(client, &Request::SetData(set)).await.map(drop)
}

#[async_trait(?Send)]
impl Store for Znodes {
    type Version = i32;

    const SIZES: &[usize] = &[0, 100, 1000, 20_000];

    async fn prepare(&self, client: &Client) -> Attempt {
        create_parent(client, REGISTERS).await
    }

    async fn get(&self, client: &Client, name: &str) -> Attempt<Option<(Bytes, i32)>> {
        zookeeper::sync(client).await?;
        let found = zookeeper::get(client, &path_of(name)).await?;
        Ok(found.map(|found| (found.data.unwrap_or_default(), found.stat.version)))
    }

    async fn put(&self, client: &Client, name: &str, data: Bytes) -> Attempt {
        match set(client, name, data.clone(), ANY_VERSION).await {
            Err(failure) if failure.says("NoNode") => self.swap(client, name, None, data).await,
            result => result,
        }
    }

    async fn swap(&self, client: &Client, name: &str, old: Option<i32>, data: Bytes) -> Attempt {
        match old {
            Some(version) => set(client, name, data, version).await,
            None => zookeeper::create(client, &path_of(name), data, false).await,
        }
    }

    async fn delete(&self, client: &Client, name: &str) -> Attempt {
        zookeeper::delete(client, &path_of(name)).await
    }

    async fn read_all(&self, client: &Client) -> Attempt<Vec<(String, Bytes)>> {
        zookeeper::read_children(client, REGISTERS).await
    }
}

pub(super) struct Ephemerals;

#[async_trait(?Send)]
impl Workload for Ephemerals {
    async fn prepare(&self, client: &Client) -> Attempt {
        create_parent(client, EPHEMERALS).await
    }

    fn roles(&self) -> &'static [&'static str] {
        &["owner", "owner"]
    }

    /// Creates a znode, looks at it from one member after the other, and abandons the session.
    async fn work(&self, _: &str, client: &Client) -> Attempt {
        zookeeper::abandon_session(client);
        let path = format!("{EPHEMERALS}/{}", client.world.new_value());
        let begun = elapsed();
        zookeeper::create(client, &path, Bytes::new(), true).await?;
        client.world.acknowledged_writes.update(|writes| writes + 1);
        let session = zookeeper::session_id(client);
        for _ in 0..client.chance.below(40) {
            let found = zookeeper::get(client, &path).await;
            match found {
                Ok(found) => {
                    let owner = found.map(|found| found.stat.ephemeral_owner);
                    require!(History, owner == Some(session), "{path} has the owner {owner:?}");
                    client.succeeded().await;
                }
                Err(failure) if failure.says(EXPIRED) => {
                    let age = elapsed() - begun;
                    let is_in_time = age >= least_true_time(SESSION_TIMEOUT);
                    require!(History, is_in_time, "a session has expired after {age:?}");
                    return Err(failure);
                }
                Err(_) => {
                    client.move_on();
                    sleep(Duration::from_millis(200)).await;
                }
            }
        }
        Ok(())
    }

    async fn check(&self, client: &Client) -> Attempt {
        let left = zookeeper::read_children(client, EPHEMERALS).await?;
        expect(left.is_empty(), format!("{left:?} outlive their sessions"))
    }
}
