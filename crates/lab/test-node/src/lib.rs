//! One real node in the process of a test, on real threads and in a temporary directory.
//!
//! It has no services and no ports: the test starts what it wants to test on its [`NodeHandle`]. That suits tests that need real
//! sockets, such as those with other people's clients. Tests of several members, or of time, use `synod-sim-nodes`.
//!
//! # Invariants
//! When the last clone of a [`TestNode`] is gone, so are its threads and its directory.
//!
//! # Tests
//! Those of `synod-access` and `synod-etcd-server` use all of it.

use std::ops::Deref;
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use synod_access::{AccessControl, Backend, Context, Failure};
use synod_consensus::GroupId;
use synod_contract::release::published_release;
use synod_node::{ClusterVersion, Node, NodeConfig};
pub use synod_node::{HostFault, NodeHandle};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

/// Only ends a start that hangs.
const START_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The log writes each segment once before it uses it.
const SEGMENT_BYTES: u64 = 256 << 10;

/// The only member of a new cluster. Clones are the same node.
#[derive(Clone)]
pub struct TestNode {
    handle: NodeHandle,
    _running: Arc<Running>,
}

/// Stops the node when it is dropped.
struct Running(Option<(oneshot::Sender<()>, JoinHandle<()>)>);

impl TestNode {
    /// The context of the default key space.
    pub const CONTEXT: Context = Context::new(GroupId::DEFAULT);

    /// Blocks until the node serves. Its name is `n1`. Nothing listens at the URLs that it publishes.
    #[must_use]
    pub fn start() -> Self {
        Self::start_at_version(ClusterVersion::NEWEST.number())
    }

    /// Like [`TestNode::start`], in a cluster of this version.
    ///
    /// # Panics
    /// If the node does not start.
    #[must_use]
    pub fn start_at_version(version: u32) -> Self {
        let version = ClusterVersion::of_number(version).expect("the version exists");
        let (report, started) = mpsc::channel();
        let (stop, stopped) = oneshot::channel();
        let thread = thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("the system has descriptors").block_on(run(version, report, stopped));
        });
        let handle = started.recv().expect("the node starts");
        Self { handle, _running: Arc::new(Running(Some((stop, thread)))) }
    }

    /// What a server needs, with the default options for logins.
    #[must_use]
    pub fn access_control(&self) -> AccessControl {
        self.handle().into()
    }

    /// It does not keep the node running.
    #[must_use]
    pub fn handle(&self) -> NodeHandle {
        self.handle.clone()
    }

    /// Lets every proposal, read and renewal fail like this, until it is called with `None`.
    pub fn fail_with(&self, failure: Option<Failure>) {
        self.host().inject(failure.map(HostFault::Fail));
    }
}

impl Deref for TestNode {
    type Target = NodeHandle;

    fn deref(&self) -> &NodeHandle {
        &self.handle
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let (stop, thread) = self.0.take().expect("it is dropped once");
        drop(stop);
        assert!(thread.join().is_ok() || thread::panicking(), "the node has panicked");
    }
}

async fn run(
    version: ClusterVersion,
    report: mpsc::Sender<NodeHandle>,
    stopped: oneshot::Receiver<()>,
) {
    let directory = tempfile::tempdir().expect("there is a temporary directory");
    let peer_url = "http://127.0.0.1:2380".to_owned();
    let config = NodeConfig {
        initial_cluster: [("n1".to_owned(), peer_url.clone())].into(),
        peer_urls: vec![peer_url],
        client_urls: vec!["http://127.0.0.1:2379".to_owned()],
        founding_version: version,
        release: published_release(env!("CARGO_PKG_VERSION")),
        segment_bytes: SEGMENT_BYTES,
        ..NodeConfig::new("n1", directory.path(), &[])
    };
    let node = Node::start(config, Vec::new()).await.expect("a node starts in an empty directory");
    let serving = timeout(START_TIMEOUT, await_service(&node.handle(), version)).await;
    serving.expect("a node without peers serves");
    report.send(node.handle()).expect("the test waits");
    let _ = stopped.await;
    node.stop().await;
}

async fn await_service(node: &NodeHandle, version: ClusterVersion) {
    let context = &TestNode::CONTEXT;
    let has_published = || node.members(context).iter().any(|it| !it.client_urls.is_empty());
    while node.linearize(context).await.is_err()
        || !has_published()
        || node.cluster_version() < version
    {
        sleep(POLL_INTERVAL).await;
    }
    node.environment().clock.confirmation().await;
}
