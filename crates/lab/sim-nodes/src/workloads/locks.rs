//! Clients replace a key under a lock. Only their sequencers guard it, and no update may be lost.

use super::Workload;
use super::keys::read_prefix;
use crate::checks::{History, State};
use crate::clients::{Client, TIMEOUT};
use crate::failure::{Attempt, Failure};
use crate::payload::{payload, value_of};
use async_trait::async_trait;
use std::time::Duration;
use synod_client::{Compare, Get, Guard, Put, SessionOptions, Txn};
use tokio::time::timeout;

const PREFIX: &str = "guarded/";
const NAME: &str = "counter";

#[derive(Default)]
pub(super) struct Locks {
    history: History,
}

impl Locks {
    async fn update(&self, client: &Client, guard: &Guard) -> Attempt {
        let key = format!("{PREFIX}{NAME}");
        let read = async {
            let found = client.etcd().get(Get::new(key.clone())).await?;
            Ok((found.value().map(|data| value_of(data)), ()))
        };
        let (old, ()) = self.history.read(client, NAME, read).await?;
        let value = client.world.new_value();
        let txn = Txn::new().when(Compare::sequencer(guard.sequencer()));
        let write = async {
            let answer = client.etcd().txn(txn.then(Put::new(key, payload(value, 0)))).await?;
            if answer.succeeded { Ok(()) } else { Err(Failure::NotDone("the lock is lost".into())) }
        };
        self.history.swap(client, (NAME, old, value), write).await
    }
}

#[async_trait(?Send)]
impl Workload for Locks {
    fn roles(&self) -> &'static [&'static str] {
        &["holder", "holder", "holder"]
    }

    async fn work(&self, _: &str, client: &Client) -> Attempt {
        let options =
            SessionOptions { ttl_seconds: 4, grace: Duration::from_secs(4), lock_delay_seconds: 0 };
        let session = client.etcd_with_failover().session(options).await?;
        for _ in 0..20 {
            let guard = timeout(3 * TIMEOUT, session.lock("lock").acquire()).await??;
            self.update(client, &guard).await?;
            guard.release().await?;
            client.succeeded().await;
        }
        Ok(session.close().await?)
    }

    fn history(&self) -> Option<&History> {
        Some(&self.history)
    }

    async fn state(&self, client: &Client) -> Attempt<State> {
        let all = read_prefix(&client.etcd(), PREFIX).await?;
        Ok(all.into_iter().map(|(name, data)| (name, value_of(&data))).collect())
    }
}
