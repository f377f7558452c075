//! A cluster of one node in this process, whose files the tests write and read directly.

use crate::common::command::{json, synod};
use crate::common::{POLL_INTERVAL, within_timeout};
use bytes::Bytes;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Output;
use std::sync::Arc;
use synod_access::{Access, AccessControl, Audit, Context, LoginOptions};
use synod_consensus::GroupId;
use synod_files_server::{
    Algorithm, Blob, Body, BucketChange, ChecksumType, CompletedPart, Completion, DIRECTORY,
    Deletion, Document, Files, FilesOptions, FilesService, Headers, Name, Object, PutOptions,
    Saved,
};
use synod_frontend::Frontend;
use synod_node::{Node, NodeConfig};
use synod_server::services::{SERVICES, declarations};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{JoinHandle, block_in_place};

pub(super) const BUCKET: &str = "photos";

/// Nothing connects to it.
const PEER_URL: &str = "http://127.0.0.1:2380";

/// Every record by its key, without the ids that a restore draws anew, and the bytes of objects.
pub(super) type Contents = BTreeMap<Bytes, (Saved, Vec<u8>)>;

pub(super) struct Member {
    node: Node,
    service: FilesService,
    pub(super) files: Files,
    pub(super) access: Access,
    pub(super) endpoint: String,
    server: (watch::Sender<bool>, JoinHandle<()>),
}

pub(super) fn name(key: &str) -> Name {
    Name::new(BUCKET, key).unwrap()
}

pub(super) fn config(data: &Path) -> NodeConfig {
    let initial_cluster = [("default".to_owned(), PEER_URL.to_owned())].into();
    NodeConfig { initial_cluster, ..NodeConfig::new("default", data, &declarations(SERVICES)) }
}

fn headers() -> Headers {
    vec![("content-type".into(), "text/plain".into()), ("x-amz-meta-by".into(), "ann".into())]
}

fn body(bytes: &[u8]) -> Body {
    Body { size: bytes.len() as u64, algorithms: Vec::new() }
}

impl Member {
    pub(super) async fn start(data: &Path) -> Self {
        let node = Node::start(config(data), Vec::new()).await.unwrap();
        let handle = Arc::new(node.handle());
        let control = AccessControl::new(handle.clone(), LoginOptions::default(), Audit::default());
        let options =
            FilesOptions { reserve_bytes: Some(0), ..FilesOptions::new(data.join(DIRECTORY)) };
        let service = FilesService::start(control.clone(), handle, options).await.unwrap();
        let (files, access) = (service.files(), control.as_node(Context::new(GroupId::DEFAULT)));
        let (closer, closing) = watch::channel(false);
        let mut frontend = Frontend::new(control, closing.into());
        frontend.extensions.insert(files.clone());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let limits = synod_service::Limits::default();
        let server = tokio::spawn(synod_server::client_port::serve_with(
            listener.into(),
            frontend,
            limits,
            |it| it,
        ));
        let ready = async {
            // After a restart, the local state of each group is behind until it has a leader.
            let meta = access.in_group(GroupId::META);
            while files.buckets(&access).await.is_err()
                || access.linearize().await.is_err()
                || meta.linearize().await.is_err()
            {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        within_timeout("for the group of files", ready).await;
        Self { node, service, files, access, endpoint, server: (closer, server) }
    }

    pub(super) async fn stop(self) {
        self.server.0.send_replace(true);
        self.server.1.await.unwrap();
        self.service.stop().await;
        self.node.stop().await;
    }

    pub(super) fn run(&self, arguments: &[&str]) -> Output {
        block_in_place(|| synod(std::slice::from_ref(&self.endpoint), arguments))
    }

    /// Makes a backup, and returns what it says of its files.
    pub(super) fn back_up(&self, directory: &str) -> Value {
        json(&self.run(&["backup", "create", directory]))["files"].take()
    }

    pub(super) async fn create_bucket(&self) {
        self.files.create_bucket(&self.access, BUCKET).await.unwrap();
        let cors = BucketChange::Cors(Some("<CORSConfiguration/>".into()));
        self.files.change_bucket(&self.access, BUCKET, &cors).await.unwrap();
    }

    pub(super) async fn put(&self, key: &str, bytes: &[u8]) {
        let options = PutOptions {
            headers: headers(),
            checksum: Some(Algorithm::Crc32),
            ..Default::default()
        };
        let mut put =
            self.files.begin_put(&self.access, name(key), options, body(bytes)).await.unwrap();
        put.write(bytes).await.unwrap();
        put.finish().await.unwrap().commit().await.unwrap();
    }

    pub(super) async fn upload(&self, key: &str, parts: &[(u16, &[u8])]) {
        let (Self { files, access, .. }, mut completion) = (self, Completion::default());
        let checksum = Some((Algorithm::Sha256, ChecksumType::Composite));
        let options = PutOptions { headers: headers(), ..Default::default() };
        let (upload, _) = files.create_upload(access, &name(key), options, checksum).await.unwrap();
        for &(number, bytes) in parts {
            let mut put = files
                .begin_part(access, name(key), (upload, number), body(bytes), None)
                .await
                .unwrap();
            put.write(bytes).await.unwrap();
            let etag = put.finish().await.unwrap().commit().await.unwrap().etag().to_string();
            completion.parts.push(CompletedPart { number, etag, checksums: Vec::new() });
        }
        files.complete_upload(access, &name(key), upload, &completion).await.unwrap();
    }

    pub(super) async fn append(&self, key: &str, bytes: &[u8]) {
        let mut stream = self.files.append(&self.access, name(key)).await.unwrap();
        stream.write(bytes).await.unwrap();
        stream.commit().await.unwrap();
    }

    pub(super) async fn delete(&self, key: &str) {
        self.files.delete(&self.access, &Deletion::of(name(key))).await.unwrap();
    }

    /// Reads as clients do, not as a backup does.
    pub(super) async fn contents(&self) -> Contents {
        let (Self { files, access, .. }, mut found) = (self, Vec::new());
        for bucket in files.buckets(access).await.unwrap() {
            let cors = files.document(access, &bucket.name, Document::Cors).await.unwrap();
            let cors = cors.map(|it| (Document::Cors, it)).into_iter().collect();
            found.push((Saved::Bucket(bucket, cors), Vec::new()));
        }
        for (name, object) in files.hold(access).await.unwrap().1.objects().map(Result::unwrap) {
            let open = files.open(access, name.clone()).await.unwrap();
            let (mut download, mut bytes) = (open.read(0..u64::MAX).await.unwrap(), Vec::new());
            while let Some(next) = download.next().await.unwrap() {
                bytes.extend_from_slice(&next);
            }
            found.push((
                Saved::Object(name, Object { blob: Blob([0; 16]), write_id: 0, ..object }),
                bytes,
            ));
        }
        found.into_iter().map(|it| (it.0.key(), it)).collect()
    }

    /// The key and bytes of each object.
    pub(super) async fn texts(&self) -> Vec<String> {
        let text = |(saved, bytes): (Saved, Vec<u8>)| match saved {
            Saved::Object(name, _) => {
                Some(format!("{}={}", name.key(), String::from_utf8(bytes).unwrap()))
            }
            Saved::Bucket(..) | Saved::Definition(_) => None,
        };
        self.contents().await.into_values().filter_map(text).collect()
    }
}
