//! A real node whose file cannot be applied, because the other member of its cluster is stopped.

use crate::flags::StartFlags;
use crate::open_files::OpenFiles;
use crate::plan::Plan;
use crate::serve::serve_until;
use clap::Parser;
use std::net::SocketAddr;
use std::time::Duration;
use synod_cli::signals::StopRequests;
use synod_testkit::address;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

/// In place of half a minute.
const CLIENTS_WAIT: Duration = Duration::from_millis(10);
/// Only against a test that hangs.
const TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

const NOT_APPLIED: &str = "--apply is not applied yet";
const OK: &str = "HTTP/1.0 200";

#[derive(Parser)]
struct Start {
    #[command(flatten)]
    flags: StartFlags,
}

/// Two members.
struct Cluster {
    directory: TempDir,
    clients: [SocketAddr; 2],
    peers: [SocketAddr; 2],
    probes: [SocketAddr; 2],
}

impl Cluster {
    /// Both members have run together, and are stopped.
    async fn found() -> Self {
        let [clients, peers, probes] = [(); 3].map(|()| [address::free(), address::free()]);
        let cluster = Self { directory: tempfile::tempdir().unwrap(), clients, peers, probes };
        let are_ready = async {
            for probe in probes {
                wait_for_page(probe, "/readyz", OK).await;
            }
        };
        cluster.run(0, None, cluster.run(1, None, are_ready)).await;
        cluster
    }

    /// Runs a member, with a `file` for `--apply`, until `meanwhile` completes.
    async fn run(&self, member: usize, file: Option<&str>, meanwhile: impl Future<Output = ()>) {
        let (stop, stopped) = oneshot::channel::<()>();
        let requests = StopRequests::listen(false).unwrap().or(stopped);
        let files = OpenFiles::of_limit(1 << 20).unwrap();
        let node = Box::pin(serve_until(self.plan(member, file), files, requests));
        let clients = async {
            timeout(TIMEOUT, meanwhile).await.unwrap();
            drop(stop);
        };
        tokio::join!(async { node.await.unwrap() }, clients);
    }

    fn plan(&self, member: usize, file: Option<&str>) -> Plan {
        let directory = self.directory.path();
        let [first, second] = self.peers;
        let mut flags = vec![
            "start".to_owned(),
            format!("--name=n{member}"),
            format!("--data-dir={}/n{member}", directory.display()),
            format!("--initial-cluster=n0=http://{first},n1=http://{second}"),
            format!("--listen-client-urls=http://{}", self.clients[member]),
            format!("--listen-peer-urls=http://{}", self.peers[member]),
            format!("--listen-metrics-urls=http://{}", self.probes[member]),
        ];
        if let Some(text) = file {
            let path = directory.join("resources.toml");
            std::fs::write(&path, text).unwrap();
            flags.push(format!("--apply={}", path.display()));
        }
        let plan = Plan::of_flags(Start::parse_from(flags).flags).unwrap();
        Plan { clients_wait_max: CLIENTS_WAIT, ..plan }
    }
}

/// Waits until the node listens.
async fn send(address: SocketAddr, request: &str) -> TcpStream {
    loop {
        if let Ok(mut socket) = TcpStream::connect(address).await {
            socket.write_all(request.as_bytes()).await.unwrap();
            return socket;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// A read without a login, for which the node needs no majority.
async fn send_local_read(address: SocketAddr) -> TcpStream {
    let body = r#"{"key": "YQ==", "serializable": true}"#;
    let length = body.len();
    let request = format!("POST /v3/kv/range HTTP/1.0\r\nContent-Length: {length}\r\n\r\n{body}");
    send(address, &request).await
}

async fn response(mut socket: TcpStream) -> String {
    let mut text = String::new();
    socket.read_to_string(&mut text).await.unwrap();
    text
}

async fn page(address: SocketAddr, path: &str) -> String {
    response(send(address, &format!("GET {path} HTTP/1.0\r\n\r\n")).await).await
}

async fn wait_for_page(address: SocketAddr, path: &str, part: &str) {
    while !page(address, path).await.contains(part) {
        sleep(POLL_INTERVAL).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn after_its_wait_a_node_serves_clients_and_is_not_ready_until_the_file_is_applied() {
    let cluster = Cluster::found().await;
    let client = cluster.clients[0];
    let checks = async {
        let read = response(send_local_read(client).await).await;
        assert!(read.starts_with(OK), "{read}");
        let probe = page(client, "/readyz/complete").await;
        assert!(!probe.starts_with(OK) && probe.contains(NOT_APPLIED), "{probe}");
        cluster.run(1, None, wait_for_page(client, "/readyz", OK)).await;
    };
    cluster.run(0, Some("user = [{ name = 'ann' }]"), checks).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_wait_without_limit_for_a_file_that_enables_authentication() {
    let cluster = Cluster::found().await;
    let checks = async {
        let early = send_local_read(cluster.clients[0]).await;
        wait_for_page(cluster.probes[0], "/readyz/complete", NOT_APPLIED).await;
        let is_refused = async {
            let read = response(early).await;
            assert!(read.contains("user name is empty"), "{read}");
        };
        cluster.run(1, None, is_refused).await;
    };
    let file = "authentication = true\nuser = [{ name = 'root', password = 'secret' }]";
    cluster.run(0, Some(file), checks).await;
}
