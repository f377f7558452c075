//! Requests that go on after clients have changed what they were meant for.

use crate::common::{BUCKET, Cluster, content, name};
use bytes::Bytes;
use futures::{StreamExt, poll, stream};
use std::pin::pin;
use std::time::Duration;
use synod_files_rules::{Bucket, BucketChange, Documents, Saved, Settings};
use synod_files_server::limits::REMOVAL_GAP_MAX;
use synod_files_server::{Error, Path, Refusal, RestoreItem, RestoreKind};
use synod_node::ClusterVersion;
use tokio::sync::mpsc;

/// Enough for several steps of a deletion.
const FILES: usize = 1_000;

#[tokio::test(flavor = "multi_thread")]
async fn a_recursive_deletion_does_not_go_on_in_the_next_directory_of_its_name() {
    let cluster = Cluster::start(&["a", "b", "c"]).await;
    let sleeper = cluster.at("a");
    let other = cluster.at("b");
    let keys: Vec<_> = (0..FILES).map(|number| format!("out/{number:04}")).collect();
    let put = async |key: &String| drop(other.put(key, b"old").await.unwrap());
    stream::iter(&keys).for_each_concurrent(32, put).await;

    // The gateway's request has a runtime of its own, whose clock can jump.
    let scenario = async move {
        let directory = Path::new(BUCKET, "out").unwrap();
        let mut removal = pin!(sleeper.files.remove(&sleeper.access, &directory, true));
        while other.get(&keys[0]).await.is_ok() && other.get(&keys[FILES - 1]).await.is_ok() {
            assert!(poll!(&mut removal).is_pending());
        }
        assert_eq!(other.files.remove(&other.access, &directory, true).await, Ok(true));
        other.put("out/result", b"new").await.unwrap();
        tokio::time::pause();
        tokio::time::advance(REMOVAL_GAP_MAX + Duration::from_secs(1)).await;
        tokio::time::resume();

        assert!(matches!(removal.await, Err(Error::Interrupted(_))));
        assert_eq!(other.get("out/result").await.unwrap(), b"new");
    };
    let run = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(scenario);
    };
    tokio::task::spawn_blocking(run).await.unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_does_not_bring_back_what_a_client_deletes_while_its_bytes_arrive() {
    let cluster = Cluster::start(&["a", "b", "c"]).await;
    let gateway = cluster.at("a");
    let bytes = Bytes::from(content(100_000));
    let saved = Saved::Object(name("report"), gateway.put("model", &bytes).await.unwrap());
    let restore =
        gateway.files.begin_restore(&gateway.access, RestoreKind::Whole(7), &[]).await.unwrap();

    let (items, received) = mpsc::channel(1);
    let client = async {
        items.send(RestoreItem::Record(saved.key(), saved.value())).await.unwrap();
        items.send(RestoreItem::Data(bytes.slice(..1))).await.unwrap();
        // The channel has room again only once the restore reads the object's bytes.
        let rest = items.reserve_owned().await.unwrap();
        gateway.put("report", b"newer").await.unwrap();
        let path = Path::new(BUCKET, "report").unwrap();
        assert_eq!(gateway.files.remove(&gateway.access, &path, false).await, Ok(true));
        rest.send(RestoreItem::Data(bytes.slice(1..)));
    };
    let (restored, ()) = tokio::join!(restore.run(received), client);

    assert_eq!(restored.unwrap().skipped, 1);
    assert!(matches!(gateway.get("report").await, Err(Error::Refused(Refusal::NoSuchKey))));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_writes_the_saved_bytes_although_a_version_with_them_exists() {
    let cluster = Cluster::start(&["a"]).await;
    let gateway = cluster.at("a");
    let (files, access) = (&gateway.files, &gateway.access);
    files.change_bucket(access, BUCKET, &BucketChange::Versioning(true)).await.unwrap();
    let bytes = Bytes::from(content(100_000));
    let existing = gateway.put("existing", &bytes).await.unwrap();

    let (items, received) = mpsc::channel(4);
    for key in ["existing", "missing"] {
        let saved = Saved::Object(name(key), existing.clone());
        items.send(RestoreItem::Record(saved.key(), saved.value())).await.unwrap();
        items.send(RestoreItem::Data(bytes.clone())).await.unwrap();
    }
    drop(items);
    let restore = files.begin_restore(access, RestoreKind::Part, &[]).await.unwrap();
    assert_eq!(restore.run(received).await.unwrap().objects, 1);
    assert_ne!(files.open(access, name("missing")).await.unwrap().object().blob, existing.blob);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_whole_restore_writes_no_setting_that_the_previous_release_cannot_read() {
    let cluster = Cluster::start_with_version(&["a"], ClusterVersion::MIN).await;
    let gateway = cluster.at("a");
    let settings = Settings { encrypts: true, has_bucket_key: true, ..Settings::default() };
    let bucket = Bucket { name: "newer".into(), created_ms: 1, settings };
    let saved = Saved::Bucket(bucket, Documents::default());
    let (items, received) = mpsc::channel(1);
    items.send(RestoreItem::Record(saved.key(), saved.value())).await.unwrap();
    drop(items);
    let restore =
        gateway.files.begin_restore(&gateway.access, RestoreKind::Whole(7), &[]).await.unwrap();
    assert!(matches!(restore.run(received).await, Err(Error::Unavailable(_))));
    cluster.stop().await;
}
