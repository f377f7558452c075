//! Three engines in one process, connected over loopback TCP, with a leader that tests choose.

#![allow(dead_code)]
#![allow(unreachable_pub)]
#![allow(clippy::unwrap_used)]

pub mod data;
mod members;
pub mod network;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::ipc::reader::StreamReader;
use datafusion::arrow::util::pretty::pretty_format_batches;
use datafusion::prelude::{SessionConfig, SessionContext};
use datafusion::sql::parser::DFParser;
use synod_access::AccessControl;
use synod_compute::gateway::Gateway;
use synod_compute::wire::compute_client::ComputeClient;
use synod_compute::wire::compute_server::ComputeServer;
use synod_compute::wire::{Progress, SqlRequest, sql_reply};
use synod_compute::{Engine, EngineConfig, NodeServices};
use synod_consensus::StoreId;
use synod_test_node::TestNode;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tonic::Status;

use members::WithEngines;
use network::{Network, Node};

/// Longer than anything here takes; for tests that would otherwise hang.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(120);

/// The nodes of a test, by their stores' numbers, from 1.
pub struct Cluster {
    pub network: Arc<Network>,
    engines: Vec<Option<Engine>>,
    nodes: Vec<Node>,
    pub directory: TempDir,
    /// Carries the nodes' connections, and whatever a test waits for.
    pub runtime: Runtime,
    /// Keeps the records of all engines.
    groups: TestNode,
}

impl Cluster {
    /// `count` nodes, at most three, with two task threads each; the first leads.
    pub fn start(count: u64) -> Self {
        Self::start_with(count, |config| config)
    }

    /// The same, with a changed configuration.
    pub fn start_with(count: u64, change: impl Fn(EngineConfig) -> EngineConfig) -> Self {
        let runtime = Runtime::new().unwrap();
        let network = Network::new(runtime.handle().clone());
        let directory = tempfile::tempdir().unwrap();
        let groups = TestNode::start();
        let mut cluster =
            Self { network, engines: vec![], nodes: vec![], directory, runtime, groups };
        for number in 1..=count {
            let node = cluster.network.add(StoreId(number));
            let mut config = EngineConfig::new(cluster.path(&format!("node{number}/compute")));
            config.task_threads = 2;
            // The tests are about stages on several nodes, and their files are small.
            config.single_task_bytes_max = 0;
            let access_control = AccessControl::from(WithEngines(cluster.groups.handle()));
            let tables =
                synod_table_server::Tables::new(&access_control, Arc::new(node.clone()), u64::MAX);
            let services =
                NodeServices { peers: Arc::new(node.clone()), access_control, files: None, tables };
            let engine = Engine::start(change(config), services).unwrap();
            cluster.engines.push(Some(engine));
            cluster.nodes.push(node);
        }
        cluster.appoint(1);
        cluster
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Makes a node the leader, and waits until it schedules.
    pub fn appoint(&self, number: u64) {
        self.network.appoint(Some(StoreId(number)));
        while !self.engine(number).leads() {
            std::thread::yield_now();
        }
    }

    pub fn engine(&self, number: u64) -> &Engine {
        self.engines[number as usize - 1].as_ref().unwrap()
    }

    /// Ends a node as SIGKILL would: its connections break, and nothing of it runs on.
    pub fn kill(&mut self, number: u64) {
        self.network.remove(StoreId(number));
        self.engines[number as usize - 1].take().unwrap().stop();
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
