//! Connections for shuffle data, one to each node, shared by all tasks.
//!
//! A gRPC connection multiplexes fetches and reconnects by itself, so no task needs one of its own.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use ballista_core::client::BallistaClient;
use ballista_core::client_pool::{BallistaClientPool, PooledClient};
use ballista_core::error::Result;
use ballista_core::extension::BallistaConfigGrpcEndpoint;
use ballista_core::utils::GrpcClientConfig;

use crate::limits;

/// One connection for each node.
#[derive(Default)]
pub(crate) struct Connections {
    /// Never shrinks, so there are as many as there ever were nodes in the cluster.
    clients: Mutex<BTreeMap<String, BallistaClient>>,
}

impl std::fmt::Debug for Connections {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connections").finish_non_exhaustive()
    }
}

impl Connections {
    /// Returns the connection to the executor that is registered as `host`.
    pub(crate) async fn client(
        &self,
        host: &str,
        port: u16,
        endpoint: Option<Arc<BallistaConfigGrpcEndpoint>>,
    ) -> Result<BallistaClient> {
        if let Some(client) = self.clients.lock().expect("no holder panics").get(host) {
            return Ok(client.clone());
        }
        let client = BallistaClient::try_new(
            host,
            port,
            limits::MESSAGE_BYTES_MAX,
            false,
            endpoint,
            limits::FETCH_ATTEMPTS_MAX,
            limits::FETCH_RETRY_DELAY.as_millis() as u64,
            0,
            0,
        )
        .await?;
        self.clients.lock().expect("no holder panics").insert(host.to_owned(), client.clone());
        Ok(client)
    }
}

#[tonic::async_trait]
impl BallistaClientPool for Connections {
    async fn acquire(
        &self,
        host: &str,
        port: u16,
        _config: &GrpcClientConfig,
        endpoint: Option<Arc<BallistaConfigGrpcEndpoint>>,
    ) -> Result<PooledClient> {
        let client = self.client(host, port, endpoint).await?;
        Ok(PooledClient::new(client, Box::new(drop)))
    }

    async fn evict_idle(&self) {}
}
