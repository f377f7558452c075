//! Stores that miss chunks, rot, fill up, and leave.

use crate::common::{Cluster, Gateway, content, name, until};
use std::os::unix::fs::FileExt;
use synod_access::MemberChange;
use synod_chunk_store::BLOCK_BYTES;
use synod_files_server::{Body, Deletion, Error, Problems, PutOptions, StoreStatus};

const NODES: [&str; 3] = ["n1", "n2", "n3"];

fn all_have(chunks: u64) -> impl Fn(&[StoreStatus]) -> bool {
    move |stores| stores.iter().all(|it| it.chunks == chunks && it.problems == Problems::default())
}

/// Flips a bit of a node's copy of these bytes.
fn rot(cluster: &Cluster, node: &str, bytes: &[u8]) {
    for segment in std::fs::read_dir(cluster.data(node).join("chunks/segments")).unwrap() {
        let path = segment.unwrap().path();
        let Some(at) = std::fs::read(&path).unwrap().windows(16).position(|it| *it == bytes[..16])
        else {
            continue;
        };
        let file = std::fs::OpenOptions::new().write(true).open(path).unwrap();
        return file.write_all_at(&[bytes[0] ^ 1], at as u64).unwrap();
    }
    panic!("{node} has no copy");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_fetches_what_it_missed_and_a_put_needs_two_stores() {
    let mut cluster = Cluster::start(&NODES).await;
    let third = cluster.stop_service("n3").await;
    for key in 0..5 {
        cluster.at("n1").put(&key.to_string(), &content(5000 + key)).await.unwrap();
    }
    let (gateway, body) = (cluster.at("n1"), Body { size: 5000, ..Body::default() });
    let mut put = gateway
        .files
        .begin_put(&gateway.access, name("one copy"), PutOptions::default(), body)
        .await
        .unwrap();
    let second = cluster.stop_service("n2").await;
    cluster.serve("n2", second, u64::MAX).await;
    cluster.serve("n3", third, u64::MAX).await;
    put.write(&content(5000)).await.unwrap();
    assert_eq!(put.finish().await.err(), Some(Error::Full));
    cluster.until_stores(|stores| stores[2].problems.missing == 5).await;
    let third = cluster.stop_service("n3").await;
    cluster.serve("n3", third, 0).await;
    // The chunk of the failed put is freed when its writer ends.
    cluster.until_stores(all_have(5)).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rotten_copies_are_never_returned_and_are_replaced() {
    let cluster = Cluster::start(&NODES).await;
    let (mended, lost) = (content(3 * BLOCK_BYTES), content(5000));
    cluster.at("n1").put("mended", &mended).await.unwrap();
    cluster.at("n1").put("lost", &lost).await.unwrap();
    cluster.until_stores(all_have(2)).await;
    // No copy is whole, but every block is intact somewhere.
    for (node, block) in NODES.into_iter().zip(mended.chunks(BLOCK_BYTES)) {
        rot(&cluster, node, block);
        rot(&cluster, node, &lost);
    }
    assert!(cluster.at("n1").get("mended").await.unwrap() == mended);
    cluster.until_stores(|stores| stores[0].replaced == 1).await;
    assert_eq!(cluster.at("n2").get("lost").await, Err(Error::Lost));
    let Gateway { files, access } = cluster.at("n3");
    let check = files.check(&access, true).await.unwrap();
    assert_eq!(check.lost, [name("lost")]);
    for store in check.stores.into_iter().map(|it| it.status.unwrap()) {
        assert_eq!(
            (store.replaced, store.problems),
            (1, Problems { damaged: 1, lost: 1, ..Problems::default() })
        );
    }
    // The hold keeps the pieces of the deleted object, as the time for downloads would.
    let (hold, _) = files.hold(&access).await.unwrap();
    files.delete(&access, &Deletion::of(name("lost"))).await.unwrap();
    cluster
        .until_stores(|stores| all_have(2)(stores) && stores.iter().all(|it| it.unexamined == 0))
        .await;
    drop(hold);
    cluster.until_stores(all_have(1)).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hold_keeps_deleted_objects_until_a_disk_is_full() {
    let mut cluster = Cluster::start(&NODES).await;
    let (gateway, bytes) = (cluster.at("n1"), content(9000));
    let object = gateway.put("key", &bytes).await.unwrap();
    let hold = gateway.files.export(&gateway.access).await.unwrap().unwrap();
    gateway.files.delete(&gateway.access, &Deletion::of(name("key"))).await.unwrap();
    cluster
        .until_stores(|stores| all_have(1)(stores) && stores.iter().all(|it| it.unexamined == 0))
        .await;
    let mut download = hold.read(name("key"), object).await.unwrap();
    assert!(download.next().await.unwrap().unwrap() == bytes && hold.has_lasted().await.unwrap());
    for node in ["n2", "n3"] {
        let stopped = cluster.stop_service(node).await;
        cluster.serve(node, stopped, u64::MAX).await;
    }
    cluster.until_stores(all_have(0)).await;
    assert_eq!(hold.has_lasted().await, Ok(false));
    until(async || gateway.put("small", b"x").await == Err(Error::Full)).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_put_fails_if_its_quorum_counted_a_member_that_was_removed() {
    let mut cluster = Cluster::start(&NODES).await;
    let second = cluster.stop_service("n2").await;
    cluster.serve("n2", second, u64::MAX).await;
    let (Gateway { files, access }, bytes) = (cluster.at("n1"), content((8 << 20) + 2));
    let body = Body { size: bytes.len() as u64, ..Body::default() };
    let mut put = files.begin_put(&access, name("key"), PutOptions::default(), body).await.unwrap();
    put.write(&bytes[1..]).await.unwrap();
    let (third, sent) = (cluster.at("n3"), |it: &StoreStatus| it.bytes >= 8 << 20);
    cluster.until_stores(|stores| sent(&stores[0]) && sent(&stores[2])).await;
    let id = third.access.identity().member_id;
    cluster.stop_service("n3").await.stop().await;
    until(async || {
        let _ = access.change_members(MemberChange::Remove { id }).await;
        access.members().len() == 2
    })
    .await;
    let second = cluster.stop_service("n2").await;
    cluster.serve("n2", second, 0).await;
    put.write(&bytes[..1]).await.unwrap();
    assert!(put.finish().await.is_err());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_knows_at_once_that_it_lacks_the_chunks_of_a_new_piece() {
    let mut cluster = Cluster::start(&NODES).await;
    let third = cluster.stop_service("n3").await;
    cluster.serve("n3", third, u64::MAX).await;
    let Gateway { files, access } = cluster.at("n3");
    until(async || files.own_facts().await.examined_rows.0 > 0).await;
    cluster.at("n1").put("key", &content(5000)).await.unwrap();
    files.open(&access, name("key")).await.unwrap();
    let facts = files.own_facts().await;
    assert!(facts.lacking > 0 || facts.examined_rows.0 == 0, "{facts:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_leaves_only_once_the_others_have_its_chunks() {
    let mut cluster = Cluster::start(&["n1", "n2", "n3"]).await;
    let node = cluster.stop_service("n2").await;
    cluster.serve("n2", node, u64::MAX).await;
    let (gateway, bytes) = (cluster.at("n1"), content(9000));
    gateway.put("key", &bytes).await.unwrap();
    let remove = MemberChange::Remove { id: cluster.at("n3").access.identity().member_id };
    let refusal = gateway.access.change_members(remove.clone()).await.unwrap_err();
    let refusal = format!("{refusal:?}");
    assert!(refusal.contains("Unconfirmed(1)") || refusal.contains("Comparing"), "{refusal}");
    let node = cluster.stop_service("n2").await;
    cluster.serve("n2", node, 0).await;
    until(async || gateway.access.change_members(remove.clone()).await.is_ok()).await;
    assert_eq!(cluster.at("n2").files.own_status().chunks, 1);
    cluster.stop_service("n3").await.stop().await;
    assert!(cluster.at("n2").get("key").await.unwrap() == bytes);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_is_complete_after_a_restart_without_a_walk_unless_its_segments_have_changed() {
    let mut cluster = Cluster::start(&NODES).await;
    let until_complete = async |cluster: &Cluster| {
        until(async || {
            let facts = cluster.at("n3").files.own_facts().await;
            facts.examined_rows.0 > 0 && facts.lacking == 0
        })
        .await;
    };
    cluster.at("n1").put("before", &content(5000)).await.unwrap();
    cluster.until_stores(all_have(1)).await;
    until_complete(&cluster).await;

    let third = cluster.stop_service("n3").await;
    cluster.at("n1").put("missed", &content(5001)).await.unwrap();
    cluster.serve("n3", third, 0).await;
    until_complete(&cluster).await;
    let files = cluster.at("n3").files;
    assert_eq!((files.own_status().chunks, files.walks()), (2, 0));
    drop(files);

    let third = cluster.stop_service("n3").await;
    let mut segments = std::fs::read_dir(cluster.data("n3").join("chunks/segments")).unwrap();
    let segment =
        std::fs::File::options().write(true).open(segments.next().unwrap().unwrap().path());
    segment.unwrap().set_len(5000).unwrap();
    cluster.serve("n3", third, 0).await;
    until_complete(&cluster).await;
    assert_eq!(cluster.at("n3").files.own_status().replaced, 1);
    cluster.stop().await;
}
