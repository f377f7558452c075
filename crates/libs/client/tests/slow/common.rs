//! Servers on loopback, one or several for the same node.

#![allow(dead_code, unreachable_pub, reason = "each test uses a part of it")]
#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use std::future::Future;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;
use synod_client::{Client, Options, Session, SessionOptions};
use synod_server::client_port::serve;
use synod_service::Limits;
use synod_test_node::TestNode;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// Longer than anything here takes on a slow machine; reaching it fails the test.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// How many hosts this process has given out.
static GIVEN: AtomicU8 = AtomicU8::new(0);

/// A loopback host from which nothing ever connects, so that no other process takes a port of it
/// that is free for a while. Different for every call, and for processes that live at the same
/// time.
fn own_host() -> IpAddr {
    let [low, high, ..] = std::process::id().to_le_bytes();
    let number = GIVEN.fetch_add(1, Ordering::Relaxed);
    assert!(number < u8::MAX, "a test process starts a few dozen servers");
    let own = IpAddr::V4(Ipv4Addr::new(127, 64 + high % 64, low, number + 1));
    let there = std::net::TcpListener::bind((own, 0)).is_ok();
    if there { own } else { IpAddr::V4(Ipv4Addr::LOCALHOST) }
}

/// An address at which nobody listens.
pub fn nobody() -> SocketAddr {
    std::net::TcpListener::bind((own_host(), 0)).unwrap().local_addr().unwrap()
}

/// One door to a key space; several doors to one are several members to a client.
pub struct Server {
    pub address: SocketAddr,
    stop: oneshot::Sender<()>,
    serving: JoinHandle<()>,
}

impl Server {
    pub async fn start(backend: &TestNode) -> Self {
        Self::start_at(backend, SocketAddr::new(own_host(), 0)).await
    }

    pub async fn start_at(backend: &TestNode, address: SocketAddr) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap();
        let (stop, stopped) = oneshot::channel::<()>();
        let shutdown = async {
            // Dropping the sender stops the server as well.
            let _ = stopped.await;
        };
        let limits = Limits::default();
        let node = backend.clone();
        let serving =
            tokio::spawn(async move { serve(listener, node.handle(), limits, shutdown).await });
        Self { address, stop, serving }
    }

    /// Stops it and waits until it has.
    pub async fn stop(self) {
        let _ = self.stop.send(());
        self.serving.await.unwrap();
    }

    /// Ends it in the middle of what it does.
    pub async fn crash(self) {
        self.serving.abort();
        let _ = self.serving.await;
    }
}

/// A key space with one door, and a client of it.
pub struct TestCluster {
    pub backend: TestNode,
    pub server: Server,
    pub client: Client,
}

impl TestCluster {
    pub async fn start() -> Self {
        let backend = TestNode::start();
        let server = Server::start(&backend).await;
        let client = client(&[&server]);
        Self { backend, server, client }
    }

    pub async fn session(&self) -> Session {
        self.client.session(SessionOptions::default()).await.unwrap()
    }
}

pub fn client(servers: &[&Server]) -> Client {
    client_with(servers, Options::default())
}

pub fn client_with(servers: &[&Server], options: Options) -> Client {
    let addresses = servers.iter().map(|server| server.address.to_string());
    Client::connect(addresses, options).unwrap()
}

/// Waits for something that happens soon or never.
pub async fn within_timeout<T>(what: &str, future: impl Future<Output = T>) -> T {
    let waited = tokio::time::timeout(TIMEOUT, future).await;
    waited.unwrap_or_else(|_| panic!("waited in vain: {what}"))
}
