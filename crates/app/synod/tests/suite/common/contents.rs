//! Everything that a server of etcd's API has.

use super::clients::Clients;
use super::within_timeout;
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_etcd_server::proto::etcdserverpb::lease_client::LeaseClient;
use synod_etcd_server::proto::mvccpb::{Event, KeyValue};
use tonic::transport::{Channel, Endpoint};

/// Everything that clients can learn from a server about its past and present.
#[derive(PartialEq, Debug)]
pub struct Contents {
    pub revision: i64,
    pub keys: Vec<KeyValue>,
    pub events: Vec<Event>,
    /// By id: the time to live, in seconds, and the keys.
    pub leases: BTreeMap<i64, (i64, Vec<Bytes>)>,
}

impl Contents {
    /// The events are those since `compacted`.
    pub async fn of(endpoint: &str, compacted: i64) -> Self {
        let mut clients = Clients::connect(endpoint).await;
        let all = clients.get_all().await;
        let revision = all.header.unwrap().revision;
        let mut events = Vec::new();
        let mut watching = clients.watch_from(compacted).await.unwrap();
        while events
            .last()
            .is_none_or(|event: &Event| event.kv.as_ref().unwrap().mod_revision < revision)
        {
            let response = within_timeout("for events", watching.responses.message()).await;
            let response = response.unwrap().unwrap();
            assert!(!response.canceled, "{response:?}");
            events.extend(response.events);
        }
        let mut client = lease_client(endpoint).await;
        let mut leases = BTreeMap::new();
        for lease in
            client.lease_leases(pb::LeaseLeasesRequest {}).await.unwrap().into_inner().leases
        {
            let request = pb::LeaseTimeToLiveRequest { id: lease.id, keys: true };
            let lease = client.lease_time_to_live(request).await.unwrap().into_inner();
            let mut keys = lease.keys;
            keys.sort();
            leases.insert(lease.id, (lease.granted_ttl, keys));
        }
        Self { revision, keys: all.kvs, events, leases }
    }

    /// Reports only the first difference: there may be thousands of keys.
    pub fn assert_equal(&self, other: &Self) {
        let sizes = |it: &Self| (it.revision, it.keys.len(), it.events.len());
        assert_eq!(sizes(self), sizes(other));
        self.keys.iter().zip(&other.keys).for_each(|(one, other)| assert_eq!(one, other));
        self.events.iter().zip(&other.events).for_each(|(one, other)| assert_eq!(one, other));
        assert_eq!(self.leases, other.leases);
    }
}

pub async fn lease_client(endpoint: &str) -> LeaseClient<Channel> {
    let endpoint = Endpoint::from_shared(endpoint.to_owned()).unwrap();
    LeaseClient::new(endpoint.connect().await.unwrap())
}
