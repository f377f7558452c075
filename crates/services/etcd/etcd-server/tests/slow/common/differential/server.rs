//! The servers to compare: started for one session, or already running.

use super::side::Side;
use super::tamper::Tamper;
use crate::common::server::Server;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use synod_testkit::oracle::Oracle;
use tonic::transport::Endpoint;

/// How long a server may take to listen.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// How long to wait before it is asked again whether it listens.
const START_RETRY: Duration = Duration::from_millis(5);

const CONNECTION_WINDOW_BYTES: u32 = 256 << 20;
const STREAM_WINDOW_BYTES: u32 = 32 << 20;

#[derive(Clone, Debug)]
pub enum Kind {
    /// A node of Synod in this process.
    InProcess,
    /// The same, and something is done to its answers.
    Tampered(Tamper),
    /// A program that understands etcd's command line.
    Etcd(PathBuf),
    /// A fresh server that is there already; good for one session.
    Endpoint(String),
}

pub struct Running {
    endpoint: String,
    tamper: Option<Tamper>,
    server: Option<Server>,
    _oracle: Option<Oracle>,
}

impl Kind {
    pub async fn start(&self) -> Running {
        match self {
            Self::InProcess => Running::in_process(None).await,
            Self::Tampered(tamper) => Running::in_process(Some(*tamper)).await,
            Self::Etcd(program) => {
                let oracle = Oracle::start_program(program);
                let endpoint = oracle.endpoint.clone();
                Running { endpoint, tamper: None, server: None, _oracle: Some(oracle) }
            }
            Self::Endpoint(endpoint) => {
                Running { endpoint: endpoint.clone(), tamper: None, server: None, _oracle: None }
            }
        }
    }
}

impl Running {
    async fn in_process(tamper: Option<Tamper>) -> Self {
        let server = Server::start().await;
        let endpoint = server.endpoint.clone();
        Self { endpoint, tamper, server: Some(server), _oracle: None }
    }

    /// Connects, trying until the server listens.
    pub async fn side(&self) -> Side {
        // What streams have said and nobody has read must not stop the other calls.
        let endpoint = Endpoint::from_shared(self.endpoint.clone())
            .unwrap()
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .initial_stream_window_size(STREAM_WINDOW_BYTES);
        let start = Instant::now();
        loop {
            match endpoint.connect().await {
                Ok(channel) => return Side::new(channel, self.tamper),
                Err(error) => assert!(start.elapsed() < START_TIMEOUT, "no server: {error}"),
            }
            tokio::time::sleep(START_RETRY).await;
        }
    }

    pub async fn stop(self) {
        if let Some(server) = self.server {
            server.stop().await;
        }
    }
}
