//! Puts, gets and deletions through different nodes.

use crate::common::{BUCKET, Cluster, Gateway, content, name};
use futures::future::join_all;
use synod_chunk_store::{BLOCK_BYTES, CHUNK_BYTES_MAX};
use synod_files_server::limits::{INLINE_BYTES_MAX, PART_BYTES_MIN};
use synod_files_server::{
    Algorithm, Body, Checksum, ChecksumType, CompletedPart, Completion, Conditions, Deletion,
    ListRequest, PutOptions, Refusal,
};

const NODES: [&str; 3] = ["n1", "n2", "n3"];

#[tokio::test(flavor = "multi_thread")]
async fn objects_of_every_size_are_read_through_other_nodes() {
    let cluster = Cluster::start(&NODES).await;
    for length in [
        0,
        1,
        INLINE_BYTES_MAX,
        INLINE_BYTES_MAX + 1,
        BLOCK_BYTES,
        CHUNK_BYTES_MAX,
        CHUNK_BYTES_MAX + 70_000,
    ] {
        let bytes = content(length);
        let object = cluster.at("n1").put("key", &bytes).await.unwrap();
        assert_eq!(
            (object.etag.md5, object.runs.is_empty()),
            (synod_files_server::md5(&bytes), length <= INLINE_BYTES_MAX)
        );
        assert!(cluster.at("n2").get("key").await.unwrap() == bytes, "{length}");
        for range in
            [0..length.min(1), length / 3..length / 2, length.saturating_sub(70_001)..length]
        {
            assert!(
                cluster.at("n3").read("key", range.clone()).await.unwrap() == bytes[range],
                "{length}"
            );
        }
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn parts_in_any_order_become_one_object() {
    let cluster = Cluster::start(&["n1"]).await;
    let (gateway, bytes) = (cluster.at("n1"), content(PART_BYTES_MIN as usize + 10));
    let Gateway { files, access } = &gateway;
    let kind = (Algorithm::Crc32, ChecksumType::FullObject);
    let (upload, _) =
        files.create_upload(access, &name("key"), Default::default(), Some(kind)).await.unwrap();
    let (first, last) = bytes.split_at(PART_BYTES_MIN as usize);
    let mut parts = Vec::new();
    for (number, bytes) in [(7, last), (2, first)] {
        let body = Body { size: bytes.len() as u64, ..Body::default() };
        let mut put =
            files.begin_part(access, name("key"), (upload, number), body, None).await.unwrap();
        put.write(bytes).await.unwrap();
        let etag = put.finish().await.unwrap().commit().await.unwrap().etag().to_string();
        parts.insert(0, CompletedPart { number, etag, checksums: Vec::new() });
    }
    assert!(files.parts(access, &name("key"), upload, 0, 1).await.unwrap().is_truncated);
    let completion = Completion { parts, ..Completion::default() };
    let object = files.complete_upload(access, &name("key"), upload, &completion).await.unwrap();
    assert_eq!(
        object.checksum,
        Some((Checksum::of(Algorithm::Crc32, &bytes), ChecksumType::FullObject))
    );
    assert!(gateway.get("key").await.unwrap() == bytes);
    assert_eq!(
        gateway.read("key", first.len() - 3..first.len() + 3).await.unwrap(),
        bytes[first.len() - 3..][..6]
    );
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_many_creates_a_key_and_all_of_them_overwrite_it() {
    let cluster = Cluster::start(&NODES).await;
    for (conditions, winners) in [(Conditions::absent(), 1), (Conditions::default(), 30)] {
        let put = |client: usize| {
            let options = PutOptions { conditions: conditions.clone(), ..PutOptions::default() };
            let gateway = cluster.at(NODES[client % 3]);
            async move { gateway.put_with("key", &content(client * 300), options).await }
        };
        let (won, lost): (Vec<_>, Vec<_>) =
            join_all((0..30).map(put)).await.into_iter().partition(Result::is_ok);
        assert_eq!(won.len(), winners, "{lost:?}");
        assert!(lost.iter().all(|it| *it == Err(Refusal::PreconditionFailed.into())), "{lost:?}");
    }
    let Gateway { files, access } = cluster.at("n1");
    let records = files.check(&access, false).await.unwrap().records;
    assert_eq!((records.objects, records.broken, records.orphans), (1, 0, 0));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_of_many_deletions_has_its_own_result() {
    let cluster = Cluster::start(&["n1"]).await;
    let gateway = cluster.at("n1");
    let keys: Vec<String> = (0..300).map(|it| format!("key{it}")).collect();
    join_all(keys.iter().map(|key| gateway.put(key, b"x")))
        .await
        .into_iter()
        .for_each(|it| drop(it.unwrap()));
    let mut objects: Vec<_> = keys.iter().map(|key| Deletion::of(name(key))).collect();
    objects[1].conditions = Conditions::absent();
    objects.extend(["key299", "absent"].map(|key| Deletion::of(name(key))));
    let results = gateway.files.delete_many(&gateway.access, &objects).await;
    let failed: Vec<_> =
        results.into_iter().enumerate().filter_map(|(at, it)| Some((at, it.err()?))).collect();
    assert_eq!(failed, [(1, Refusal::PreconditionFailed.into())]);
    let request = ListRequest { bucket: BUCKET.into(), results_max: 9, ..ListRequest::default() };
    let page = gateway.files.list(&gateway.access, request).await.unwrap();
    assert!(page.results.iter().map(|it| it.name()).eq(["key1"]));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_of_another_size_creates_nothing() {
    let cluster = Cluster::start(&["n1"]).await;
    let gateway = cluster.at("n1");
    let begin = || {
        gateway.files.begin_put(
            &gateway.access,
            name("key"),
            PutOptions::default(),
            Body { size: 9000, ..Body::default() },
        )
    };
    assert_eq!(begin().await.unwrap().write(&[0; 9001]).await, Err(Refusal::SizeMismatch.into()));
    assert_eq!(begin().await.unwrap().finish().await.err(), Some(Refusal::SizeMismatch.into()));
    assert_eq!(gateway.get("key").await, Err(Refusal::NoSuchKey.into()));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undeletion_copies_what_is_too_large_for_one_put() {
    let cluster = Cluster::start(&["n1"]).await;
    let gateway = cluster.at("n1");
    let Gateway { files, access } = &gateway;
    let versioning = synod_files_server::BucketChange::Versioning(true);
    files.change_bucket(access, BUCKET, &versioning).await.unwrap();
    // In these tests, a piece of a copy has the smallest size of a part.
    let bytes = content(PART_BYTES_MIN as usize + 1);
    let at_ms = gateway.put("key", &bytes).await.unwrap().modified_ms;
    gateway.put("key", b"overwritten").await.unwrap();
    files.delete(access, &Deletion::of(name("key"))).await.unwrap();
    let undeleted = files.undelete(access, [BUCKET, "", ""].map(Into::into), at_ms).await.unwrap();
    assert_eq!(undeleted.objects, 1);
    assert_eq!(files.open(access, name("key")).await.unwrap().object().etag.parts, 2);
    assert!(gateway.get("key").await.unwrap() == bytes);
    cluster.stop().await;
}
