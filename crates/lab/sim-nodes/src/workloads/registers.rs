//! Puts, reads, deletions and compare-and-swaps of named values, in any store.

use super::Workload;
use crate::checks::{History, State};
use crate::clients::Client;
use crate::failure::Attempt;
use crate::payload::{Value, payload, value_of};
use async_trait::async_trait;
use bytes::Bytes;

/// The registers that are overwritten and deleted.
const PLAIN: [&str; 3] = ["plain-a", "plain-b", "plain-c"];

/// Those that are only swapped.
const SWAPPED: [&str; 2] = ["swapped-a", "swapped-b"];

#[async_trait(?Send)]
pub(super) trait Store {
    /// What a swap compares.
    type Version;

    /// The sizes of its values, in bytes.
    const SIZES: &[usize];

    async fn prepare(&self, client: &Client) -> Attempt;

    /// Linearizable.
    async fn get(&self, client: &Client, name: &str) -> Attempt<Option<(Bytes, Self::Version)>>;

    async fn put(&self, client: &Client, name: &str, data: Bytes) -> Attempt;

    /// Is refused unless the register has this version, or is missing for `None`.
    async fn swap(
        &self,
        client: &Client,
        name: &str,
        old: Option<Self::Version>,
        data: Bytes,
    ) -> Attempt;

    async fn delete(&self, client: &Client, name: &str) -> Attempt;

    async fn read_all(&self, client: &Client) -> Attempt<Vec<(String, Bytes)>>;
}

pub(super) struct Registers<S> {
    store: S,
    history: History,
}

impl<S: Store> Registers<S> {
    pub(super) fn new(store: S) -> Self {
        Self { store, history: History::default() }
    }

    async fn get(
        &self,
        client: &Client,
        name: &str,
    ) -> Attempt<(Option<Value>, Option<S::Version>)> {
        let request = async {
            let found = self.store.get(client, name).await?;
            Ok(found.map(|(data, version)| (value_of(&data), version)).unzip())
        };
        self.history.read(client, name, request).await
    }

    async fn write(&self, client: &Client) -> Attempt {
        let (Self { store, history }, chance) = (self, &client.chance);
        let value = client.world.new_value();
        let data = payload(value, chance.choose(S::SIZES));
        match chance.below(8) {
            0 => {
                let name = chance.choose(&PLAIN);
                history.write(client, (name, None), store.delete(client, name)).await
            }
            // No later write can hide the loss of this one.
            1 => {
                let name = format!("new-{value}");
                history.write(client, (&name, Some(value)), store.put(client, &name, data)).await
            }
            2..5 => {
                let name = chance.choose(&PLAIN);
                history.write(client, (name, Some(value)), store.put(client, name, data)).await
            }
            _ => {
                let name = chance.choose(&SWAPPED);
                let (old, version) = self.get(client, name).await?;
                history
                    .swap(client, (name, old, value), store.swap(client, name, version, data))
                    .await
            }
        }
    }
}

#[async_trait(?Send)]
impl<S: Store> Workload for Registers<S> {
    async fn prepare(&self, client: &Client) -> Attempt {
        self.store.prepare(client).await
    }

    fn roles(&self) -> &'static [&'static str] {
        &["writer", "writer", "writer", "reader"]
    }

    async fn work(&self, role: &str, client: &Client) -> Attempt {
        if role == "writer" {
            self.write(client).await?;
        } else {
            let newest = self.history.newest_names().pop().filter(|_| client.chance.one_in(2));
            self.get(client, newest.as_deref().unwrap_or(client.chance.choose(&PLAIN))).await?;
        }
        client.succeeded().await;
        Ok(())
    }

    fn history(&self) -> Option<&History> {
        Some(&self.history)
    }

    async fn state(&self, client: &Client) -> Attempt<State> {
        let all = self.store.read_all(client).await?;
        Ok(all.into_iter().map(|(name, data)| (name, value_of(&data))).collect())
    }
}
