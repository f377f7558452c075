//! The servers that tests ask.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use synod_access::{AccessControl, Audit, AuditEvents, LoginOptions};
use synod_frontend::Metrics;
use synod_test_node::TestNode;
use synod_zookeeper_rules::Options;
use synod_zookeeper_server::{OpenPorts, Zookeeper};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

/// Runs all servers, until the end of the test program.
pub(crate) static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().unwrap());

thread_local! {
    /// The nodes of this thread's test, which run until it ends.
    static NODES: RefCell<Vec<TestNode>> = const { RefCell::new(Vec::new()) };
}

/// A ZooKeeper that somebody has started for these tests, if there is one.
pub(crate) fn real() -> Option<SocketAddr> {
    let address = std::env::var("SYNOD_ZOOKEEPER").ok()?;
    Some(address.parse().expect("SYNOD_ZOOKEEPER is an address with a port"))
}

/// A server on one real node, and two ports.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    pub(crate) second_address: SocketAddr,
    pub(crate) backend: TestNode,
    pub(crate) access_control: AccessControl,
    pub(crate) audit: AuditEvents,
    /// Until it serves.
    pub(crate) metrics: Metrics,
    ports: Option<OpenPorts>,
}

impl Server {
    /// A server whose node is still starting.
    pub(crate) fn open(options: Options) -> Self {
        RUNTIME.block_on(async {
            let first = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let second = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let [address, second_address] = [&first, &second].map(|it| it.local_addr().unwrap());
            let zookeeper = Zookeeper { options: options.into(), ..Zookeeper::default() };
            let backend = TestNode::start();
            NODES.with_borrow_mut(|nodes| nodes.push(backend.clone()));
            let (log, audit) = Audit::channel();
            let access_control =
                AccessControl::new(Arc::new(backend.handle()), LoginOptions::default(), log);
            let ports = Some(zookeeper.open_ports(vec![first.into(), second.into()]));
            let metrics = Metrics::default();
            Self { address, second_address, backend, access_control, audit, metrics, ports }
        })
    }

    pub(crate) fn serve(&mut self) {
        self.serve_until(std::future::pending());
    }

    pub(crate) fn serve_until(&mut self, closing: impl Future<Output = ()> + Send + 'static) {
        let _entered = RUNTIME.enter();
        let (ports, access_control) = (self.ports.take().unwrap(), self.access_control.clone());
        let (context, metrics) = (TestNode::CONTEXT, self.metrics.clone());
        RUNTIME.spawn(ports.serve(access_control, context, metrics, closing));
    }

    pub(crate) fn start(options: Options) -> Self {
        let mut server = Self::open(options);
        server.serve();
        server
    }
}

/// Starts a server with ZooKeeper's options.
pub(crate) fn start() -> SocketAddr {
    Server::start(Options::default()).address
}

/// The real server if there is one, and ours otherwise.
pub(crate) fn any() -> SocketAddr {
    real().unwrap_or_else(start)
}
