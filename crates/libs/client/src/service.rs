//! Services that programs find by name.
//!
//! A server of a service is a key under `NAME/`, attached to a lease, with the value that etcd's packages for Go use
//! (`go.etcd.io/etcd/client/v3/naming`). So gRPC programs in Go find these servers, and their servers are found here.

mod registration;

use crate::{Client, Error, Get, Keys, Watch, Watcher};
use bytes::Bytes;
pub use registration::Registration;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use synod_api::mvccpb::{Event, KeyValue, event::EventType};
use tokio::time::{Instant, timeout_at};

/// How often what a watch has reported is compared with the keys. A watch does not notice that its cluster was recreated or restored: it
/// waits for revisions of the old one.
const VERIFY_INTERVAL: Duration = Duration::from_secs(5);
/// How long servers stay listed that such a cluster does not know: three times as long as they take to notice it and register again.
const REREGISTRATION_GRACE: Duration = Duration::from_secs(15);

/// A server of a service.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Instance {
    /// `HOST:PORT`.
    pub address: String,
    /// How many requests it should get, compared with the others.
    pub weight: u32,
}

impl Instance {
    /// A server with the weight 1.
    pub fn new(address: impl Into<String>) -> Self {
        Self { address: address.into(), weight: 1 }
    }

    /// The service and the server that a key describes; `None` if it is another kind of key.
    #[must_use]
    pub fn of_key(key: &[u8], value: &[u8]) -> Option<(String, Self)> {
        let (instance, key) = (Self::decode(value)?, std::str::from_utf8(key).ok()?);
        let named = key.strip_suffix(&instance.address).and_then(|it| it.strip_suffix('/'));
        let service = named.or_else(|| Some(key.rsplit_once('/')?.0))?;
        Some((service.to_owned(), instance))
    }

    fn encode(&self) -> String {
        let metadata =
            if self.weight == 1 { Value::Null } else { json!({ "weight": self.weight }) };
        json!({ "Op": 0, "Addr": self.address, "Metadata": metadata }).to_string()
    }

    /// Reads a value; `None` if it does not describe a server.
    fn decode(value: &[u8]) -> Option<Self> {
        let value: Value = serde_json::from_slice(value).ok()?;
        let address = value.get("Addr")?.as_str().filter(|address| !address.is_empty())?.to_owned();
        let weight = value.get("Metadata").and_then(|metadata| metadata.get("weight")?.as_u64());
        let weight = weight.map_or(1, |weight| u32::try_from(weight).unwrap_or(u32::MAX));
        Some(Self { address, weight })
    }
}

impl Client {
    /// Returns the servers of a service, and follows their changes.
    ///
    /// # Errors
    /// No member could answer in time, or the cluster refused.
    pub async fn instances(&self, service: &str) -> Result<Instances, Error> {
        let prefix = Bytes::from(format!("{service}/"));
        let read = self.get(Get::prefix(prefix.clone())).await?;
        let watcher = self.watch_after(&prefix, read.revision).await?;
        Ok(Instances {
            client: self.clone(),
            known: servers(&prefix, read.kvs),
            prefix,
            watcher,
            verify_at: Instant::now() + VERIFY_INTERVAL,
            forgotten: Servers::new(),
            grace_ends_at: Instant::now(),
        })
    }

    async fn watch_after(&self, prefix: &Bytes, revision: i64) -> Result<Watcher, Error> {
        self.watch(Watch::new(Keys::prefix(prefix.clone())).from(revision + 1)).await
    }
}

/// Servers by their keys.
type Servers = BTreeMap<Bytes, Instance>;

/// The server that a key under `prefix` describes, unless it belongs to a service with a longer name, as `web/admin` is for `web`.
fn server(prefix: &[u8], kv: &KeyValue) -> Option<Instance> {
    let (instance, name) = (Instance::decode(&kv.value)?, kv.key.strip_prefix(prefix)?);
    let slash = name.iter().position(|byte| *byte == b'/');
    // Programs in Go may end a key with a URL or a socket's path.
    let is_own = slash.is_none_or(|slash| name[..slash].ends_with(b":"))
        || name.starts_with(instance.address.as_bytes());
    is_own.then_some(instance)
}

fn servers(prefix: &[u8], kvs: Vec<KeyValue>) -> Servers {
    kvs.into_iter().filter_map(|kv| server(prefix, &kv).map(|it| (kv.key, it))).collect()
}

/// The servers of a service.
#[derive(Debug)]
pub struct Instances {
    client: Client,
    prefix: Bytes,
    known: Servers,
    watcher: Watcher,
    verify_at: Instant,
    /// Servers of an earlier cluster, which probably still run. They count until `grace_ends_at`.
    forgotten: Servers,
    grace_ends_at: Instant,
}

impl Instances {
    /// The servers, as far as this client has heard, ordered by address.
    #[must_use]
    pub fn current(&self) -> Vec<Instance> {
        let mut all: Vec<Instance> =
            self.known.values().chain(self.forgotten.values()).cloned().collect();
        // The sort is stable, so the newest registration of an address comes before those on standby keys.
        all.sort_by(|one, other| one.address.cmp(&other.address));
        all.dedup_by(|one, other| one.address == other.address);
        all
    }

    /// Waits until servers have come or gone, without a time limit and across lost members. If the cluster is recreated or restored,
    /// this follows the new one, and gives the known servers 15 s to register there.
    ///
    /// # Errors
    /// The cluster refused.
    pub async fn changed(&mut self) -> Result<(), Error> {
        let before = self.current();
        while self.current() == before {
            let next = match Instant::now() < self.verify_at {
                true => timeout_at(self.verify_at, self.watcher.next()).await.ok(),
                false => None,
            };
            match next {
                Some(Ok(changes)) => changes.events.into_iter().for_each(|event| self.apply(event)),
                // Some changes are gone, but not what they have led to.
                Some(Err(Error::Refused(refusal))) if refusal.compacted_at.is_some() => {
                    let read = self.client.get(Get::prefix(self.prefix.clone())).await?;
                    let found = servers(&self.prefix, read.kvs);
                    self.begin_anew(found, read.revision, self.watcher.has_met_other_cluster())
                        .await?;
                }
                Some(Err(error)) => return Err(error),
                None => {
                    let verified = self.verify().await;
                    self.verify_at = Instant::now() + VERIFY_INTERVAL;
                    if let Err(error @ Error::Refused(_)) = verified {
                        return Err(error);
                    }
                }
            }
        }
        Ok(())
    }

    /// Reads the keys, and begins anew with them if the watch has missed something.
    async fn verify(&mut self) -> Result<(), Error> {
        let all = Get::prefix(self.prefix.clone());
        let read = self.client.get(all.clone()).await?;
        let (found, followed) = (servers(&self.prefix, read.kvs), self.watcher.next_revision() - 1);
        if Instant::now() >= self.grace_ends_at {
            self.forgotten.clear();
        }
        if found == self.known && read.revision >= followed {
            return Ok(());
        }
        // The watch may only be late. Then the cluster's history has what this client knows.
        let is_other_history = read.revision < followed
            || (self.client.get(all.at(followed)).await)
                .is_ok_and(|past| servers(&self.prefix, past.kvs) != self.known);
        self.begin_anew(found, read.revision, is_other_history).await
    }

    /// Follows the keys from `revision` on, at which they describe the servers `found`.
    async fn begin_anew(
        &mut self,
        found: Servers,
        revision: i64,
        is_other_history: bool,
    ) -> Result<(), Error> {
        self.watcher = self.client.watch_after(&self.prefix, revision).await?;
        let old = std::mem::replace(&mut self.known, found);
        if is_other_history {
            self.forgotten.extend(old);
            self.grace_ends_at = Instant::now() + REREGISTRATION_GRACE;
        }
        let is_back = |address: &str| self.known.values().any(|it| it.address == address);
        self.forgotten.retain(|_, server| !is_back(&server.address));
        Ok(())
    }

    fn apply(&mut self, event: Event) {
        let kind = event.r#type();
        let Some(kv) = event.kv else { return };
        match server(&self.prefix, &kv).filter(|_| kind == EventType::Put) {
            Some(instance) => {
                self.forgotten.retain(|_, server| server.address != instance.address);
                self.known.insert(kv.key, instance);
            }
            None => drop(self.known.remove(&kv.key)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_those_of_etcds_packages() {
        let instance = Instance::new("10.0.0.5:80");
        assert_eq!(instance.encode(), r#"{"Addr":"10.0.0.5:80","Metadata":null,"Op":0}"#);
        for instance in [instance, Instance { address: "a:1".into(), weight: 0 }] {
            assert_eq!(Instance::decode(instance.encode().as_bytes()), Some(instance));
        }
        let of_go = br#"{"Op":0,"Addr":"a:1","Metadata":"anything"}"#;
        assert_eq!(Instance::decode(of_go), Some(Instance::new("a:1")));
        for other in ["", "{}", "[]", r#"{"Addr":""}"#, "a claim of a lock"] {
            assert_eq!(Instance::decode(other.as_bytes()), None, "{other}");
        }
    }
}
