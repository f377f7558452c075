//! A cluster of one real node with ports for S3 and WebHDFS, and the bucket `bucket`. Its domain is `s3.test`, and its own
//! name `bucket.node.test`.

use crate::client::{Connection, Request, Response, request};
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::{Duration, Instant};
use synod_access::{AccessControl, Audit, AuditEvents, Backend, Failure, LoginOptions};
use synod_auth::{Caller, Change, Grant, Permission, ROOT, Resource, new_access_key_id};
use synod_files_server::{FilesOptions, FilesService};
use synod_frontend::{ClientPort, Dialect, Frontend, Pages, Protocol};
use synod_node::{Node, NodeConfig};
use synod_s3_server::{Hosts, S3};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

pub(crate) struct Server {
    pub(crate) audit: AuditEvents,
    addresses: Addresses,
    running: Option<(Node, FilesService, watch::Sender<bool>)>,
    runtime: Runtime,
    _directory: TempDir,
}

struct Addresses {
    s3: SocketAddr,
    webhdfs: SocketAddr,
    metrics: SocketAddr,
}

/// An access key.
#[derive(Clone)]
pub(crate) struct Key {
    pub(crate) id: String,
    pub(crate) secret: String,
}

impl Server {
    pub(crate) fn start() -> Self {
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let (directory, (log, audit)) = (tempfile::tempdir().unwrap(), Audit::channel());
        let (closer, closing) = watch::channel(false);
        let (node, files, addresses) = runtime.block_on(async {
            let node = start_node(&directory).await;
            let control = AccessControl::new(Arc::new(node.handle()), LoginOptions::default(), log);
            let options = FilesOptions {
                reserve_bytes: Some(0),
                ..FilesOptions::new(directory.path().join("chunks"))
            };
            let files = FilesService::start(control.clone(), Arc::new(node.handle()), options)
                .await
                .unwrap();
            let mut frontend = Frontend::new(control, closing.into());
            frontend.extensions.insert(files.files());
            (node, files, serve(frontend).await)
        });
        let server = Self {
            audit,
            addresses,
            running: Some((node, files, closer)),
            runtime,
            _directory: directory,
        };
        // The group of files begins after the node.
        until(|| server.outcome(request("PUT /bucket")) == "200");
        until(|| server.outcome(request("PUT /bucket/ready").body([0; 5000])) == "200");
        server.ok(request("DELETE /bucket/ready"));
        server
    }

    pub(crate) fn connect(&self) -> Connection {
        Connection::open(self.addresses.s3)
    }

    pub(crate) fn connect_webhdfs(&self) -> Connection {
        Connection::open(self.addresses.webhdfs)
    }

    /// Sends a request that must succeed.
    #[track_caller]
    pub(crate) fn ok(&self, request: Request) -> Response {
        let response = self.connect().send(&request);
        assert!(response.status < 300, "{}{}", request.head(), response.text());
        response
    }

    /// See [`Response::outcome`].
    pub(crate) fn outcome(&self, request: Request) -> String {
        self.connect().send(&request).outcome()
    }

    pub(crate) fn metrics(&self) -> String {
        Connection::open(self.addresses.metrics).send(&request("GET /metrics")).text().into()
    }

    pub(crate) fn change_accounts(&self, change: Change) {
        let node = self.running.as_ref().unwrap().0.handle();
        self.runtime.block_on(async { node.change_accounts(change, Caller::Node).await }).unwrap();
    }

    /// Enables authentication, and returns the key of a user who may read and write `bucket/ann/`.
    pub(crate) fn enable_authentication(&self) -> Key {
        let (node, id) = (self.running.as_ref().unwrap().0.handle(), new_access_key_id([1; 18]));
        let resource = Resource::Files { bucket: "bucket".into(), prefix: "ann/".into() };
        for change in [
            Change::AddUser { name: ROOT.into(), password: None },
            Change::GrantRole { user: ROOT.into(), role: ROOT.into() },
            Change::AddUser { name: "ann".into(), password: None },
            Change::AddRole { name: "files".into() },
            Change::GrantRight {
                role: "files".into(),
                grant: Grant { resource, permission: Permission::ReadWrite },
            },
            Change::GrantRole { user: "ann".into(), role: "files".into() },
            Change::AddKey { user: "ann".into(), id: id.clone(), created_at: 0 },
            Change::Enable,
        ] {
            self.change_accounts(change);
        }
        let secret = node.accounts().read().secret_of(&id).unwrap().reveal().into();
        Key { id, secret }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let (node, files, closer) = self.running.take().unwrap();
        drop(closer);
        self.runtime.block_on(async {
            files.stop().await;
            node.stop().await;
        });
    }
}

async fn start_node(directory: &TempDir) -> Node {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let config = NodeConfig {
        initial_cluster: [("one".into(), url.clone())].into(),
        peer_urls: vec![url],
        ..NodeConfig::new("one", directory.path().join("data"), &[&synod_files_server::FILES])
    };
    Node::start(config, vec![listener]).await.unwrap()
}

async fn serve(frontend: Frontend) -> Addresses {
    let port =
        async || ClientPort::from(tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap());
    let (s3, webhdfs, metrics) = (port().await, port().await, port().await);
    let addresses = Addresses {
        s3: s3.address().unwrap(),
        webhdfs: webhdfs.address().unwrap(),
        metrics: metrics.address().unwrap(),
    };
    let hosts = Hosts::new(vec!["s3.test".parse().unwrap()], &["bucket.node.test".to_owned()]);
    let protocol = S3 { hosts: hosts.into() };
    tokio::spawn(protocol.open(vec![s3])(frontend.clone()));
    tokio::spawn(synod_webhdfs_server::WebHdfs.open(vec![webhdfs])(frontend.clone()));
    let status_of = |failure: Failure| tonic::Status::internal(failure.to_string());
    let dialect = Dialect { version: "", version_page: |_| String::new(), status_of };
    tokio::spawn(Pages { frontend, dialect }.serve(metrics));
    addresses
}

fn until(holds: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while !holds() {
        assert!(Instant::now() < deadline, "the node does not become ready");
        std::thread::sleep(Duration::from_millis(10));
    }
}
