//! Clusters whose nodes have the service, and the calls of a protocol.

use futures::future::join_all;
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{Access, AccessControl, Context};
use synod_consensus::GroupId;
use synod_files_server::{
    Body, Error, Files, FilesOptions, FilesService, Name, Object, PutOptions, StoreStatus,
};
use synod_node::{ClusterVersion, Node, NodeConfig};
use synod_random::SplitMix64;

pub(crate) const BUCKET: &str = "bucket";

pub(crate) struct Cluster {
    directory: tempfile::TempDir,
    running: BTreeMap<String, (Node, FilesService, Gateway)>,
}

/// A client of one node.
#[derive(Clone)]
pub(crate) struct Gateway {
    pub(crate) files: Files,
    pub(crate) access: Access,
}

impl Cluster {
    /// Starts the nodes, and creates a bucket.
    pub(crate) async fn start(names: &[&str]) -> Self {
        Self::start_with_version(names, ClusterVersion::NEWEST).await
    }

    pub(crate) async fn start_with_version(names: &[&str], version: ClusterVersion) -> Self {
        let cluster = Self::start_nodes(names, version).await;
        for name in names {
            cluster.until_ready(name).await;
        }
        let Gateway { files, access } = cluster.at(names[0]);
        files.create_bucket(&access, BUCKET).await.unwrap();
        cluster
    }

    async fn start_nodes(names: &[&str], founding_version: ClusterVersion) -> Self {
        let mut cluster =
            Self { directory: tempfile::tempdir().unwrap(), running: BTreeMap::new() };
        let bind = |name: &&str| ((*name).to_owned(), TcpListener::bind("127.0.0.1:0").unwrap());
        let listeners: Vec<_> = names.iter().map(bind).collect();
        let url = |(name, it): &(String, TcpListener)| {
            (name.clone(), format!("http://{}", it.local_addr().unwrap()))
        };
        let urls: BTreeMap<_, _> = listeners.iter().map(url).collect();
        let start = |(name, listener): (String, TcpListener)| {
            let (initial_cluster, peer_urls) = (urls.clone(), vec![urls[&name].clone()]);
            let config = NodeConfig {
                initial_cluster,
                peer_urls,
                founding_version,
                ..NodeConfig::new(&name, cluster.data(&name), &[&synod_files_server::FILES])
            };
            async move { (name, Node::start(config, vec![listener]).await.unwrap()) }
        };
        for (name, node) in with_timeout(join_all(listeners.into_iter().map(start))).await {
            cluster.serve(&name, node, 0).await;
        }
        cluster
    }

    pub(crate) fn data(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) async fn serve(&mut self, name: &str, node: Node, reserve_bytes: u64) {
        let directory = self.data(name).join(synod_files_server::DIRECTORY);
        let options = FilesOptions {
            cluster: node.handle().cluster().0,
            reserve_bytes: Some(reserve_bytes),
            keep_deleted: Duration::ZERO.into(),
            retention_max: Duration::MAX.into(),
            stream_piece_bytes: synod_files_server::limits::PART_BYTES_MIN,
            ..FilesOptions::new(directory)
        };
        let control = AccessControl::from(node.handle());
        let access = control.as_node(Context::new(GroupId::DEFAULT));
        let service = FilesService::start(control, Arc::new(node.handle()), options).await.unwrap();
        let gateway = Gateway { files: service.files(), access };
        self.running.insert(name.to_owned(), (node, service, gateway));
    }

    pub(crate) async fn until_ready(&self, name: &str) {
        until(async || self.at(name).files.ready().is_ok()).await;
    }

    pub(crate) fn at(&self, name: &str) -> Gateway {
        self.running[name].2.clone()
    }

    /// Stops the service of a node, which goes on voting.
    pub(crate) async fn stop_service(&mut self, name: &str) -> Node {
        let (node, service, _) = self.running.remove(name).unwrap();
        service.stop().await;
        node
    }

    pub(crate) async fn stop(mut self) {
        while let Some(name) = self.running.keys().next().cloned() {
            self.stop_service(&name).await.stop().await;
        }
    }

    /// Waits until the stores, by name, meet a condition.
    pub(crate) async fn until_stores(&self, hold: impl Fn(&[StoreStatus]) -> bool) {
        until(async || {
            hold(&self.running.values().map(|it| it.2.files.own_status()).collect::<Vec<_>>())
        })
        .await;
    }
}

impl Gateway {
    pub(crate) async fn put_with(
        &self,
        key: &str,
        bytes: &[u8],
        options: PutOptions,
    ) -> Result<Object, Error> {
        let body = Body { size: bytes.len() as u64, ..Body::default() };
        let mut put = self.files.begin_put(&self.access, name(key), options, body).await?;
        for bytes in bytes.chunks(100_000) {
            put.write(bytes).await?;
        }
        put.finish().await?.commit().await
    }

    pub(crate) async fn put(&self, key: &str, bytes: &[u8]) -> Result<Object, Error> {
        self.put_with(key, bytes, PutOptions::default()).await
    }

    pub(crate) async fn read(&self, key: &str, range: Range<usize>) -> Result<Vec<u8>, Error> {
        let object = self.files.open(&self.access, name(key)).await?;
        let (mut download, mut bytes) =
            (object.read(range.start as u64..range.end as u64).await?, Vec::new());
        while let Some(next) = download.next().await? {
            bytes.extend_from_slice(&next);
        }
        Ok(bytes)
    }

    pub(crate) async fn get(&self, key: &str) -> Result<Vec<u8>, Error> {
        self.read(key, 0..usize::MAX).await
    }
}

pub(crate) fn name(key: &str) -> Name {
    Name::new(BUCKET, key).unwrap()
}

/// Bytes that depend on their number.
pub(crate) fn content(length: usize) -> Vec<u8> {
    let (mut random, mut bytes) = (SplitMix64::new(length as u64), Vec::with_capacity(length + 8));
    while bytes.len() < length {
        bytes.extend_from_slice(&random.draw().to_le_bytes());
    }
    bytes.truncate(length);
    bytes
}

/// Fails the test after longer than anything here takes.
pub(crate) async fn with_timeout<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(120), future)
        .await
        .expect("it should have happened by now")
}

pub(crate) async fn until(holds: impl AsyncFn() -> bool) {
    with_timeout(async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
}
