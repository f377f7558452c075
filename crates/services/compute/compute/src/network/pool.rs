//! Connections for shuffle data, one to each node, shared by all tasks.
//!
//! A gRPC connection multiplexes fetches and reconnects by itself, so no task needs one of its own.
//!
//! # Invariants
//! Connections run on the engine's threads. Those of tasks may compute for longer than a ping waits.

use std::collections::BTreeMap;
use std::sync::Arc;

use ballista_core::client::BallistaClient;
use ballista_core::client_pool::{BallistaClientPool, PooledClient};
use ballista_core::error::{BallistaError, Result};
use ballista_core::extension::BallistaConfigGrpcEndpoint;
use ballista_core::utils::GrpcClientConfig;
use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::limits;

/// One connection for each node.
pub(crate) struct Connections {
    runtime: Handle,
    /// Never shrinks, so there are as many as there ever were nodes in the cluster.
    clients: Mutex<BTreeMap<String, BallistaClient>>,
}

impl std::fmt::Debug for Connections {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connections").finish_non_exhaustive()
    }
}

impl Connections {
    /// `runtime` is that of the engine.
    pub(crate) fn new(runtime: Handle) -> Self {
        Self { runtime, clients: Mutex::default() }
    }

    /// Returns the connection to the executor that is registered as `host`.
    pub(crate) async fn client(
        &self,
        host: &str,
        port: u16,
        endpoint: Option<Arc<BallistaConfigGrpcEndpoint>>,
    ) -> Result<BallistaClient> {
        if let Some(client) = self.clients.lock().get(host) {
            return Ok(client.clone());
        }
        let owned_host = host.to_owned();
        let connecting = self.runtime.spawn(async move {
            BallistaClient::try_new(
                &owned_host,
                port,
                limits::MESSAGE_BYTES_MAX,
                false,
                endpoint,
                limits::FETCH_ATTEMPTS_MAX,
                limits::FETCH_RETRY_DELAY.as_millis() as u64,
                0,
                0,
            )
            .await
        });
        let stopped =
            |error| BallistaError::GrpcConnectionError(format!("cannot connect: {error}"));
        let client = connecting.await.map_err(stopped)??;
        self.clients.lock().insert(host.to_owned(), client.clone());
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

#[cfg(test)]
mod tests {
    use arrow_flight::flight_service_server::FlightServiceServer;
    use ballista_core::serde::scheduler::{PartitionId, ShuffleLayout};
    use ballista_executor::flight_service::BallistaFlightService;
    use tokio::runtime::{Builder, Runtime};
    use tonic::transport::Server;
    use tonic::transport::server::TcpIncoming;

    use super::*;

    #[test]
    fn a_connection_does_not_need_the_threads_of_the_task_that_opened_it() {
        let engine = Runtime::new().unwrap();
        let incoming = engine.block_on(async { TcpIncoming::bind(([127, 0, 0, 1], 0).into()) });
        let incoming = incoming.unwrap();
        let port = incoming.local_addr().unwrap().port();
        let service = FlightServiceServer::new(BallistaFlightService::new("/no-data".to_owned()));
        engine.spawn(Server::builder().add_service(service).serve_with_incoming(incoming));

        let connections = Connections::new(engine.handle().clone());
        let task = Builder::new_current_thread().enable_all().build().unwrap();
        let mut client = task.block_on(connections.client("127.0.0.1", port, None)).unwrap();
        drop(task);

        let partition = PartitionId::new(&"job".to_owned().into(), 1, 0);
        let fetch =
            client.fetch_partition("id", &partition, None, ShuffleLayout::Passthrough, false);
        let error = engine.block_on(fetch).err().unwrap().to_string();
        assert!(error.contains("Failed to open file"), "not the answer of the server: {error}");
    }
}
