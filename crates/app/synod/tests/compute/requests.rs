//! Sends requests to the compute engine: by the command line or, if a test must see the progress of
//! a job, by its gRPC API.

use crate::common::cluster::Cluster;
use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::buffer::Buffer;
use datafusion::arrow::ipc::reader::StreamDecoder;
use datafusion::arrow::util::display::array_value_to_string;
use std::process::Command;
use std::time::{Duration, Instant};
use synod_compute::wire::compute_client::ComputeClient;
use synod_compute::wire::{
    MapReduceDone, MapReduceRequest, Progress, SqlRequest, map_reduce_reply, sql_reply,
};
use synod_etcd_server::proto::etcdserverpb::MemberListRequest;
use synod_etcd_server::proto::etcdserverpb::cluster_client::ClusterClient;
use synod_testkit::synod_binary;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

/// Longer than any job here takes on a slow machine; reaching it fails the test.
pub const JOB_TIMEOUT: Duration = Duration::from_secs(120);

/// What a command printed, and how it ended.
#[derive(Debug)]
pub struct CommandOutput {
    pub out: String,
    pub error: String,
    pub code: Option<i32>,
}

/// Runs the command line against these members.
pub fn synod(endpoints: &[String], arguments: &[&str]) -> CommandOutput {
    let mut command = Command::new(synod_binary());
    command.arg("--endpoints").arg(endpoints.join(","));
    let output = command.args(arguments).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    CommandOutput {
        out: text(output.stdout),
        error: text(output.stderr),
        code: output.status.code(),
    }
}

/// The same, for commands that must succeed; what was printed.
pub fn printed(endpoints: &[String], arguments: &[&str]) -> String {
    let said = synod(endpoints, arguments);
    assert_eq!(said.code, Some(0), "{arguments:?}: {said:?}");
    said.out
}

/// A request under way.
pub struct PendingRequest<T> {
    progress: watch::Receiver<Progress>,
    answer: JoinHandle<Result<T, Status>>,
    begun: Instant,
}

impl<T> PendingRequest<T> {
    /// Waits for progress of some kind; fails if the job ends before.
    pub async fn progress(&mut self, is_meant: impl Fn(&Progress) -> bool) -> Progress {
        let waiting = self.progress.wait_for(|progress| is_meant(progress));
        let seen = timeout(JOB_TIMEOUT, waiting).await.expect("it should get so far");
        seen.expect("the job ended too soon: make it longer").clone()
    }

    /// What came of it, after how long, and what was last told of its progress.
    pub async fn end(self) -> Ended<T> {
        let ended = timeout(JOB_TIMEOUT, self.answer).await;
        let progress = self.progress.borrow().clone();
        let answer = ended.unwrap_or_else(|_| panic!("it should end: {progress:?}")).unwrap();
        Ended { answer, took: self.begun.elapsed(), progress }
    }
}

/// How a request ended.
#[derive(Debug)]
pub struct Ended<T> {
    pub answer: Result<T, Status>,
    pub took: Duration,
    pub progress: Progress,
}

async fn channel(endpoint: &str) -> Channel {
    Endpoint::from_shared(endpoint.to_owned()).unwrap().connect().await.unwrap()
}

async fn client(endpoint: &str) -> ComputeClient<Channel> {
    ComputeClient::new(channel(endpoint).await)
}

/// Asks one node for the rows of a query, each as its cells with commas between.
pub async fn ask_sql(endpoint: &str, text: &str) -> PendingRequest<Vec<String>> {
    send_sql(endpoint, SqlRequest { text: text.to_owned(), ..SqlRequest::default() }).await
}

/// Like [`ask_sql`], for a request with more than a text.
pub async fn send_sql(endpoint: &str, request: SqlRequest) -> PendingRequest<Vec<String>> {
    let (begun, mut client) = (Instant::now(), client(endpoint).await);
    let (told, progress) = watch::channel(Progress::default());
    let answer = tokio::spawn(async move {
        let mut replies = client.sql(request).await?.into_inner();
        let mut bytes = Vec::new();
        while let Some(reply) = replies.message().await? {
            match reply.reply {
                Some(sql_reply::Reply::Progress(progress)) => drop(told.send_replace(progress)),
                Some(sql_reply::Reply::Notice(_) | sql_reply::Reply::Session(_)) => {}
                Some(sql_reply::Reply::Arrow(piece)) => bytes.extend_from_slice(&piece),
                None => {}
            }
        }
        Ok(rows(bytes))
    });
    PendingRequest { progress, answer, begun }
}

/// Asks one node for a job.
pub async fn ask_mapreduce(
    endpoint: &str,
    request: MapReduceRequest,
) -> PendingRequest<MapReduceDone> {
    let (begun, mut client) = (Instant::now(), client(endpoint).await);
    let (told, progress) = watch::channel(Progress::default());
    let answer = tokio::spawn(async move {
        let mut replies = client.map_reduce(request).await?.into_inner();
        let mut done = None;
        while let Some(reply) = replies.message().await? {
            match reply.reply {
                Some(map_reduce_reply::Reply::Progress(progress)) => {
                    drop(told.send_replace(progress));
                }
                Some(map_reduce_reply::Reply::Notice(_)) => {}
                Some(map_reduce_reply::Reply::Done(last)) => done = Some(last),
                None => {}
            }
        }
        Ok(done.expect("a job that ends well says so"))
    });
    PendingRequest { progress, answer, begun }
}

fn rows(bytes: Vec<u8>) -> Vec<String> {
    let (mut decoder, mut rest) = (StreamDecoder::new(), Buffer::from(bytes));
    let mut rows = Vec::new();
    while let Some(batch) = decoder.decode(&mut rest).unwrap() {
        rows.extend((0..batch.num_rows()).map(|row| cells(&batch, row)));
    }
    decoder.finish().unwrap();
    rows
}

fn cells(batch: &RecordBatch, row: usize) -> String {
    let cell = |column: &ArrayRef| array_value_to_string(column, row).unwrap();
    batch.columns().iter().map(cell).collect::<Vec<_>>().join(",")
}

/// Which node schedules a job: its store's id begins the job's name.
pub async fn scheduler_of(cluster: &Cluster, progress: &Progress, ask: usize) -> usize {
    let (store, _) = progress.job.split_once('-').expect("a job is named by its scheduler");
    let endpoint = cluster.nodes[ask].endpoint();
    let mut client = ClusterClient::new(channel(&endpoint).await);
    let members = client.member_list(MemberListRequest::default()).await.unwrap().into_inner();
    let id = u64::from_str_radix(store, 16).unwrap();
    let name = &members.members.iter().find(|member| member.id == id).unwrap().name;
    cluster.nodes.iter().position(|node| node.name == *name).unwrap()
}
