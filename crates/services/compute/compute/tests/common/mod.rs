//! Real nodes with engines in one process, with a leader that tests choose.

#![allow(dead_code)]
#![allow(unreachable_pub)]
#![allow(clippy::unwrap_used)]

pub mod data;
mod links;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::ipc::reader::StreamReader;
use datafusion::arrow::util::pretty::pretty_format_batches;
use datafusion::prelude::{SessionConfig, SessionContext};
use datafusion::sql::parser::DFParser;
use synod_access::Peers;
use synod_compute::gateway::Gateway;
use synod_compute::wire::compute_client::ComputeClient;
use synod_compute::wire::compute_server::ComputeServer;
use synod_compute::wire::{Progress, SqlRequest, sql_reply};
use synod_compute::{Engine, EngineConfig, NodeServices};
use synod_consensus::{GroupId, StoreId};
use synod_test_node::TestNode;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tonic::Status;

use links::Links;

/// Longer than anything here takes; for tests that would otherwise hang.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(120);

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The nodes of a test, numbered from 1.
pub struct Cluster {
    engines: Vec<Option<Engine>>,
    nodes: Vec<Option<TestNode>>,
    pub links: Links,
    pub directory: TempDir,
    /// Carries the nodes' connections, and whatever a test waits for.
    pub runtime: Runtime,
}

impl Cluster {
    /// `count` nodes with two task threads each; the first leads.
    pub fn start(count: u64) -> Self {
        Self::start_with(count, |config| config)
    }

    /// The same, with a changed configuration.
    pub fn start_with(count: u64, change: impl Fn(EngineConfig) -> EngineConfig) -> Self {
        let runtime = Runtime::new().unwrap();
        let links = Links::default();
        let nodes = TestNode::start_cluster(count, |address| links.relay_to(address, &runtime));
        let nodes = nodes.into_iter().map(Some).collect();
        let directory = tempfile::tempdir().unwrap();
        let mut cluster = Self { engines: vec![], nodes, links, directory, runtime };
        cluster.elect(1);
        for number in 1..=count {
            let mut config = EngineConfig::new(cluster.path(&format!("node{number}/compute")));
            config.task_threads = 2;
            // The tests are about stages on several nodes, and their files are small.
            config.single_task_bytes_max = 0;
            let engine = start_engine(cluster.node(number), change(config));
            cluster.engines.push(Some(engine));
        }
        cluster.appoint(1);
        cluster
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Makes a node the leader, and waits until it schedules.
    pub fn appoint(&self, number: u64) {
        self.elect(number);
        wait_for("the leader schedules", || self.engine(number).leads());
    }

    fn elect(&self, number: u64) {
        let successor = self.store(number);
        let nodes = || self.nodes.iter().flatten();
        wait_for("all nodes know the leader", || {
            if let Some(leader) = nodes().find(|node| leader_of(node) == Some(node.store()))
                && leader.store() != successor
            {
                _ = self.runtime.block_on(leader.host().transfer(GroupId::META, successor));
            }
            nodes().all(|node| leader_of(node) == Some(successor))
        });
    }

    /// Stops all other nodes, and waits until this one has no leader.
    pub fn leave_alone(&mut self, number: u64) {
        for other in (1..=self.nodes.len() as u64).filter(|other| *other != number) {
            self.kill(other);
            self.nodes[other as usize - 1] = None;
        }
        wait_for("the node has no leader", || leader_of(self.node(number)).is_none());
    }

    fn node(&self, number: u64) -> &TestNode {
        self.nodes[number as usize - 1].as_ref().unwrap()
    }

    pub fn store(&self, number: u64) -> StoreId {
        self.node(number).store()
    }

    pub fn engine(&self, number: u64) -> &Engine {
        self.engines[number as usize - 1].as_ref().unwrap()
    }

    /// Ends an engine as SIGKILL would: its streams break, and nothing of it runs on. Its node stays, so no election follows.
    pub fn kill(&mut self, number: u64) {
        self.engines[number as usize - 1].take().unwrap().stop();
    }

    /// Kills the engine of node 1, which leads, and appoints another node.
    pub fn kill_leader(&mut self, successor: u64) {
        let engine = self.engines[0].take().unwrap();
        // That may take seconds, and requests fail if a leader stays without an engine for so long.
        let stopping = std::thread::spawn(|| engine.stop());
        wait_for("the engine is gone", || {
            let service = synod_access::Service::COMPUTE;
            let opening =
                Peers::open_stream(&self.node(successor).handle(), self.store(1), service);
            self.runtime.block_on(opening).is_err()
        });
        self.appoint(successor);
        stopping.join().unwrap();
    }

    /// The rows of a query that is put to a node.
    pub fn sql(&self, number: u64, text: &str) -> Result<Vec<RecordBatch>, Status> {
        self.runtime.block_on(sql(self.service(number), text, |_| {}))
    }

    /// What clients of a node speak to.
    pub fn service(&self, number: u64) -> Service {
        self.engine(number).service()
    }

    /// What the query's answer looks like, its lines sorted.
    pub fn answer(&self, number: u64, text: &str) -> String {
        lines(&self.sql(number, text).unwrap())
    }

    /// What one process answers.
    pub fn expected(&self, text: &str) -> String {
        self.runtime.block_on(alone(text))
    }
}

fn start_engine(node: &TestNode, config: EngineConfig) -> Engine {
    let (peers, access_control) = (Arc::new(node.handle()), node.access_control());
    let tables = synod_table_server::Tables::new(&access_control, peers.clone(), u64::MAX);
    Engine::start(config, NodeServices { peers, access_control, files: None, tables }).unwrap()
}

fn leader_of(node: &TestNode) -> Option<StoreId> {
    *Peers::leader(&node.handle()).borrow()
}

pub fn wait_for(what: &str, is_true: impl Fn() -> bool) {
    let begun = Instant::now();
    while !is_true() {
        assert!(begun.elapsed() < TEST_TIMEOUT, "not in time: {what}");
        std::thread::sleep(POLL_INTERVAL);
    }
}

pub type Service = ComputeServer<Gateway>;

/// Puts a query to an engine; progress is shown to `seen`.
pub async fn sql(
    service: Service,
    text: &str,
    mut seen: impl FnMut(Progress),
) -> Result<Vec<RecordBatch>, Status> {
    let mut client = ComputeClient::new(service);
    let request = SqlRequest { text: text.to_owned(), ..SqlRequest::default() };
    let answered = async {
        let mut replies = client.sql(request).await?.into_inner();
        let mut bytes = Vec::new();
        while let Some(reply) = replies.message().await? {
            match reply.reply.unwrap() {
                sql_reply::Reply::Notice(_) | sql_reply::Reply::Session(_) => {}
                sql_reply::Reply::Arrow(piece) => bytes.extend_from_slice(&piece),
                sql_reply::Reply::Progress(progress) => seen(progress),
            }
        }
        let reader = StreamReader::try_new(bytes.as_slice(), None).unwrap();
        Ok(reader.map(Result::unwrap).collect())
    };
    tokio::time::timeout(TEST_TIMEOUT, answered).await.expect("a query must not hang")
}

/// The answer of DataFusion in one process, in the form of [`Cluster::answer`].
pub async fn alone(text: &str) -> String {
    lines(&alone_rows(text).await)
}

/// The same as rows.
pub async fn alone_rows(text: &str) -> Vec<RecordBatch> {
    let session = SessionContext::new_with_config(SessionConfig::new()).enable_url_table();
    let mut rows = vec![];
    for statement in DFParser::parse_sql(text).unwrap() {
        let plan = session.state().statement_to_plan(statement).await.unwrap();
        rows = session.execute_logical_plan(plan).await.unwrap().collect().await.unwrap();
    }
    rows
}

/// Rows as sorted lines of text: order is judged by tests that ask for an order.
pub fn lines(rows: &[RecordBatch]) -> String {
    let table = pretty_format_batches(rows).unwrap().to_string();
    let mut lines: Vec<&str> = table.lines().collect();
    lines.sort_unstable();
    lines.join("\n")
}
