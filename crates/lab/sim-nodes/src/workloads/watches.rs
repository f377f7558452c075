//! Watchers get every change once and in order, also when they move to other members.

use super::Workload;
use crate::checks::Changes;
use crate::clients::{Client, TIMEOUT};
use crate::failure::{Attempt, Failure, expect};
use crate::payload::{payload, value_of};
use async_trait::async_trait;
use synod_client::{Get, Watch};
use tokio::time::timeout;

const PREFIX: &str = "watched/";

#[derive(Default)]
pub(super) struct Watches {
    changes: Changes<i64>,
}

/// Puts one of a few keys with a prefix. Its revision must be above all that clients have seen there.
pub(super) async fn put_change(client: &Client, prefix: &str, changes: &Changes<i64>) -> Attempt {
    let (value, seen) = (client.world.new_value(), changes.last());
    let key = format!("{prefix}{}", client.chance.below(5));
    let put = client.etcd().put(key, payload(value, client.chance.choose(&[0, 2000]))).await;
    let revision = changes.written(value, put.map(|put| put.revision).map_err(Failure::from))?;
    require!(History, Some(revision) > seen, "revision {revision} follows {seen:?}");
    client.world.acknowledged_writes.update(|writes| writes + 1);
    Ok(())
}

impl Watches {
    /// Begins some revisions ago.
    async fn watch(&self, client: &Client) -> Attempt {
        let (etcd, members) = (client.etcd_with_failover(), client.world.members());
        let now = etcd.get(Get::new(PREFIX)).await?.revision;
        let first = (now - client.chance.choose(&[0, 5, 100])).max(1);
        let mut watcher = etcd.watch(Watch::prefix(PREFIX).from(first)).await?;
        let stream = self.changes.begin_stream();
        loop {
            // A watcher has no timeout: a member that cannot serve it must end the watch.
            let Ok(changes) = timeout(TIMEOUT, watcher.next()).await else {
                expect(members.iter().all(|it| client.world.is_member(it)), "members have left")?;
                continue;
            };
            for event in changes?.events {
                let changed = event.kv.unwrap_or_default();
                self.changes.delivered(stream, changed.mod_revision, value_of(&changed.value));
            }
            client.note_success();
        }
    }
}

#[async_trait(?Send)]
impl Workload for Watches {
    fn roles(&self) -> &'static [&'static str] {
        &["writer", "writer", "watcher", "watcher", "watcher", "watcher"]
    }

    async fn work(&self, role: &str, client: &Client) -> Attempt {
        if role == "watcher" {
            return self.watch(client).await;
        }
        put_change(client, PREFIX, &self.changes).await?;
        client.succeeded().await;
        Ok(())
    }

    async fn check(&self, client: &Client) -> Attempt {
        let seen = self.changes.last();
        let found = client.etcd().get(Get::prefix(PREFIX)).await?.kvs;
        found.iter().for_each(|key| self.changes.note(key.mod_revision, value_of(&key.value)));
        let newest = found.iter().map(|key| key.mod_revision).max();
        require!(History, newest >= seen, "the newest change is {newest:?}, and was {seen:?}");
        self.changes.check_streams();
        Ok(())
    }
}
