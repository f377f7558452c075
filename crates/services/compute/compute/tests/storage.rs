//! Versions of input files, and outputs of several runs, on the files of a real node.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use std::net::TcpListener;
use std::sync::Arc;

use futures::TryStreamExt;
use synod_access::{Access, AccessControl, Context};
use synod_compute::error::Error;
use synod_compute::storage::{Begun, InputFile, Output, OutputKind, Storage};
use synod_consensus::GroupId;
use synod_files_server::{FilesOptions, FilesService, ListRequest};
use synod_node::{Node, NodeConfig};
use tempfile::TempDir;

struct Cluster {
    storage: Storage,
    access: Access,
    service: FilesService,
    node: Node,
    directory: TempDir,
}

impl Cluster {
    async fn start() -> Self {
        let (directory, listener) =
            (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
        let url = format!("http://{}", listener.local_addr().unwrap());
        let config = NodeConfig {
            initial_cluster: [("a".to_owned(), url.clone())].into(),
            peer_urls: vec![url],
            ..NodeConfig::new("a", directory.path().join("a"), &[&synod_files_server::FILES])
        };
        let node = Node::start(config, vec![listener]).await.unwrap();
        let control = AccessControl::from(node.handle());
        let access = control.as_node(Context::new(GroupId::DEFAULT));
        let options = FilesOptions {
            reserve_bytes: Some(0),
            ..FilesOptions::new(directory.path().join("chunks"))
        };
        let service = FilesService::start(control, Arc::new(node.handle()), options).await.unwrap();
        while service.files().create_bucket(&access, "data").await.is_err() {
            tokio::task::yield_now().await;
        }
        Self {
            storage: Storage::new(access.clone(), Some(service.files())),
            access,
            service,
            node,
            directory,
        }
    }

    async fn stop(self) {
        self.service.stop().await;
        self.node.stop().await;
    }

    async fn write(&self, url: &str, bytes: impl Into<Vec<u8>>) -> Result<(), Error> {
        let mut writer = self.storage.create(url).await?;
        writer.write(bytes.into().into()).await?;
        writer.commit().await
    }

    async fn read(&self, file: &InputFile) -> Result<Vec<u8>, Error> {
        Ok(self.storage.read(file, 0..u64::MAX).try_collect::<Vec<_>>().await?.concat())
    }

    async fn keys(&self) -> Vec<String> {
        let [prefix, delimiter, after] = Default::default();
        let request =
            ListRequest { bucket: "data".to_owned(), prefix, delimiter, after, results_max: 100 };
        let page = self.service.files().list(&self.access, request).await.unwrap();
        page.results.iter().map(|it| it.name().to_owned()).collect()
    }

    /// Begins a run of the job `j`, whose task has staged one part.
    async fn run(&self, kind: OutputKind, content: &str) -> (Output, Vec<(String, String)>) {
        let Begun::New(output) = Output::begin(&self.storage, OUTPUT, kind, "j").await.unwrap()
        else {
            panic!("the job is done")
        };
        let staged = output.staging_url() + "attempt";
        self.write(&staged, content).await.unwrap();
        (*output, vec![(staged, "part".to_owned())])
    }
}

const OUTPUT: &str = "s3://data/reports/out";
const KINDS: [OutputKind; 2] = [OutputKind::Directory, OutputKind::File];

#[tokio::test(flavor = "multi_thread")]
async fn a_read_has_the_resolved_version_or_names_the_file() {
    let cluster = Cluster::start().await;
    let (url, size) = ("s3://data/log", 3 << 20);
    cluster.write(url, vec![1; size]).await.unwrap();
    let file = cluster.storage.resolve(url).await.unwrap().remove(0);
    let mut begun = cluster.storage.read(&file, 0..file.size);
    let first = begun.try_next().await.unwrap().unwrap();
    cluster.write(url, vec![2; size]).await.unwrap();
    let rest = begun.try_collect::<Vec<_>>().await.unwrap().concat();
    assert!(!rest.is_empty() && [&first[..], &rest].concat() == vec![1; size]);
    assert!(cluster.read(&file).await.unwrap() == vec![1; size]);

    let path = cluster.directory.path().join("local");
    std::fs::write(&path, "old").unwrap();
    std::fs::File::open(&path).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    let file = cluster.storage.resolve(path.to_str().unwrap()).await.unwrap().remove(0);
    assert_eq!(cluster.read(&file).await.unwrap(), b"old");
    std::fs::write(&path, "new").unwrap();
    assert!(cluster.read(&file).await.unwrap_err().to_string().contains("was replaced"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_runs_the_first_publishes_and_nothing_else_stays() {
    for kind in KINDS {
        let cluster = Cluster::start().await;
        let (old, old_parts) = cluster.run(kind, "old").await;
        let (new, new_parts) = cluster.run(kind, "new").await;
        let (late, summary) = (old.staging_url() + "late", "job j\nrun new\n");
        assert_eq!(new.publish(new_parts, summary).await.unwrap(), summary);
        assert!(cluster.write(&late, "late").await.is_err());
        assert_eq!(old.publish(old_parts, "job j\nrun old\n").await.unwrap(), summary);

        let parts = cluster.storage.resolve(OUTPUT).await.unwrap();
        assert_eq!(cluster.read(&parts[0]).await.unwrap(), b"new");
        let expected: &[&str] = match kind {
            OutputKind::Directory => &["reports/out/_SUCCESS", "reports/out/part"],
            OutputKind::File => &["reports/out"],
        };
        assert_eq!(cluster.keys().await, expected);
        let again = Output::begin(&cluster.storage, OUTPUT, kind, "j").await;
        assert!(matches!(again, Ok(Begun::Done(found)) if found == summary));
        let other = Output::begin(&cluster.storage, OUTPUT, kind, "k").await;
        assert!(other.unwrap_err().to_string().contains("exists already"));
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_publishes_neither_after_a_cleanup_nor_over_another_output() {
    for kind in KINDS {
        let cluster = Cluster::start().await;
        let (output, parts) = cluster.run(kind, "cancelled").await;
        Output::discard(&cluster.storage, OUTPUT, "j").await.unwrap();
        assert!(output.publish(parts, "job j\n").await.is_err());
        assert!(cluster.keys().await.is_empty());

        let (output, parts) = cluster.run(kind, "late").await;
        cluster.write(OUTPUT, "of a user").await.unwrap();
        let error = output.publish(parts, "job j\n").await.unwrap_err();
        assert!(error.to_string().contains("exists already"), "{error}");
        let kept = cluster.storage.resolve(OUTPUT).await.unwrap();
        assert_eq!(cluster.read(&kept[0]).await.unwrap(), b"of a user");
        cluster.stop().await;
    }
}
