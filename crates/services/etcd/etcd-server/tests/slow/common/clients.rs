//! The generated clients, connected to one server.

use std::time::{Duration, Instant};
use synod_etcd_server::proto::etcdserverpb::{
    auth_client::AuthClient, cluster_client::ClusterClient, kv_client::KvClient,
    lease_client::LeaseClient, maintenance_client::MaintenanceClient, watch_client::WatchClient,
};
use synod_etcd_server::proto::synod::lock::v1::locks_client::LocksClient;
use synod_etcd_server::proto::v3electionpb::election_client::ElectionClient;
use synod_etcd_server::proto::v3lockpb::lock_client::LockClient;
use tonic::transport::{Channel, Endpoint};

/// How long a server may take to listen.
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// How long to wait before it is asked again whether it listens.
const START_RETRY: Duration = Duration::from_millis(5);

#[derive(Clone)]
pub struct Clients {
    pub auth: AuthClient<Channel>,
    pub kv: KvClient<Channel>,
    pub watch: WatchClient<Channel>,
    pub lease: LeaseClient<Channel>,
    pub cluster: ClusterClient<Channel>,
    pub maintenance: MaintenanceClient<Channel>,
    pub lock: LockClient<Channel>,
    pub election: ElectionClient<Channel>,
    pub locks: LocksClient<Channel>,
}

impl Clients {
    /// Connects, trying until the server listens.
    pub async fn connect(endpoint: &str) -> Self {
        let endpoint = Endpoint::from_shared(endpoint.to_owned()).unwrap();
        let start = Instant::now();
        let channel = loop {
            match endpoint.connect().await {
                Ok(channel) => break channel,
                Err(error) => assert!(start.elapsed() < START_TIMEOUT, "no server: {error}"),
            }
            tokio::time::sleep(START_RETRY).await;
        };
        Self {
            auth: AuthClient::new(channel.clone()),
            kv: KvClient::new(channel.clone()).max_decoding_message_size(usize::MAX),
            watch: WatchClient::new(channel.clone()).max_decoding_message_size(usize::MAX),
            lease: LeaseClient::new(channel.clone()),
            cluster: ClusterClient::new(channel.clone()),
            maintenance: MaintenanceClient::new(channel.clone()),
            lock: LockClient::new(channel.clone()),
            election: ElectionClient::new(channel.clone()),
            locks: LocksClient::new(channel),
        }
    }
}
