//! Real nodes in the process of a test, on real threads and in temporary directories.
//!
//! They have no services and no ports for clients: the test starts what it wants to test on a [`NodeHandle`]. That suits tests that need
//! real sockets or threads, such as those with other people's clients. Tests of faults, or of time, use `synod-sim-nodes`.
//!
//! # Invariants
//! When the last clone of a [`TestNode`] is gone, so are its threads and its directory.
//!
//! # Tests
//! Those of `synod-access`, `synod-etcd-server` and `synod-compute` use all of it.

use std::net::{SocketAddr, TcpListener};
use std::ops::Deref;
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use synod_access::{AccessControl, Backend, Context, Failure};
use synod_consensus::GroupId;
use synod_contract::release::published_release;
use synod_node::{ClusterVersion, JoinTarget, Node, NodeConfig, create_join_token};
pub use synod_node::{HostFault, NodeHandle};
use tempfile::TempDir;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

/// Only ends a start that hangs.
const START_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The log writes each segment once before it uses it.
const SEGMENT_BYTES: u64 = 256 << 10;

/// A busy machine must not cause an election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(20);

/// A member of a new cluster. Clones are the same node.
#[derive(Clone)]
pub struct TestNode {
    handle: NodeHandle,
    running: Arc<Running>,
}

/// Stops the node when it is dropped.
struct Running {
    thread: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
    directory: TempDir,
    peer_urls: Vec<String>,
}

impl TestNode {
    /// The context of the default key space.
    pub const CONTEXT: Context = Context::new(GroupId::DEFAULT);

    /// Starts a cluster of one node, and blocks until it serves. Its name is `n1`. Nothing listens at the URLs that it publishes.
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
        let config = config_of("n1", "http://127.0.0.1:2380".to_owned());
        Self::start_with(NodeConfig { founding_version: version, ..config }, Vec::new())
    }

    /// Starts the members `n1`, `n2` and so on, and blocks until all serve. `advertise` gets the address of each peer port, and returns
    /// the one that the others dial.
    ///
    /// # Panics
    /// If a node does not start.
    #[must_use]
    pub fn start_cluster(count: u64, advertise: impl Fn(SocketAddr) -> SocketAddr) -> Vec<Self> {
        let mut members: Vec<Self> = Vec::new();
        for name in (1..=count).map(|number| format!("n{number}")) {
            let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
            let address = advertise(listener.local_addr().expect("the listener is bound"));
            // Several founders would wait for an election timeout. One leads at once.
            let config = NodeConfig {
                election_timeout: ELECTION_TIMEOUT,
                may_bootstrap: members.is_empty(),
                join: members.first().map(Self::invitation),
                ..config_of(&name, format!("http://{address}"))
            };
            members.push(Self::start_with(config, vec![listener]));
        }
        members
    }

    fn invitation(&self) -> JoinTarget {
        let token = create_join_token(self.running.directory.path(), START_TIMEOUT, false);
        let token = token.expect("the directory is writable");
        JoinTarget { addresses: self.running.peer_urls.clone(), token: Some(token) }
    }

    fn start_with(mut config: NodeConfig, listeners: Vec<TcpListener>) -> Self {
        let directory = tempfile::tempdir().expect("there is a temporary directory");
        config.data_directory = directory.path().to_owned();
        let peer_urls = config.peer_urls.clone();
        let (report, started) = mpsc::channel();
        let (stop, stopped) = oneshot::channel();
        let thread = thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.expect("the system has descriptors");
            runtime.block_on(run(config, listeners, report, stopped));
        });
        let handle = started.recv().expect("the node starts");
        let running = Running { thread: Some((stop, thread)), directory, peer_urls };
        Self { handle, running: Arc::new(running) }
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
        let (stop, thread) = self.thread.take().expect("it is dropped once");
        drop(stop);
        assert!(thread.join().is_ok() || thread::panicking(), "the node has panicked");
    }
}

/// It has no data directory yet.
fn config_of(name: &str, peer_url: String) -> NodeConfig {
    NodeConfig {
        initial_cluster: [(name.to_owned(), peer_url.clone())].into(),
        peer_urls: vec![peer_url],
        client_urls: vec!["http://127.0.0.1:2379".to_owned()],
        release: published_release(env!("CARGO_PKG_VERSION")),
        segment_bytes: SEGMENT_BYTES,
        ..NodeConfig::new(name, "", &[])
    }
}

async fn run(
    config: NodeConfig,
    listeners: Vec<TcpListener>,
    report: mpsc::Sender<NodeHandle>,
    stopped: oneshot::Receiver<()>,
) {
    let version = config.founding_version;
    let node = Node::start(config, listeners).await.expect("a node starts in an empty directory");
    let serving = timeout(START_TIMEOUT, await_service(&node.handle(), version)).await;
    serving.expect("a new cluster serves");
    report.send(node.handle()).expect("the test waits");
    let _ = stopped.await;
    node.stop().await;
}

async fn await_service(node: &NodeHandle, version: ClusterVersion) {
    let context = &TestNode::CONTEXT;
    let has_published = || node.members(context).iter().all(|it| !it.client_urls.is_empty());
    let votes_in = |group| {
        let membership = || node.host().group_status(group).membership;
        node.host().groups().contains(&group)
            && !membership().is_joint()
            && membership().voters.contains(&node.store())
    };
    while node.linearize(context).await.is_err()
        || !has_published()
        || ![GroupId::META, GroupId::DEFAULT].into_iter().all(votes_in)
        || node.cluster_version() < version
    {
        sleep(POLL_INTERVAL).await;
    }
    node.environment().clock.confirmation().await;
}
