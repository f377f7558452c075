//! Streams and paths on several nodes.

use crate::common::{BUCKET, Cluster, Gateway, content};
use synod_files_server::limits::{INLINE_BYTES_MAX, PART_BYTES_MIN};
use synod_files_server::{Attributes, FileStream, IfExists, NewFile, Path, Refusal};

fn path(key: &str) -> Path {
    Path::new(BUCKET, key).unwrap()
}

async fn stream(gateway: &Gateway, key: &str, bytes: &[u8]) -> FileStream {
    let file = NewFile {
        path: path(key),
        overwrites: false,
        attributes: Attributes::default(),
        within: None,
    };
    let mut stream = gateway.files.create_file(&gateway.access, file).await.unwrap();
    for bytes in bytes.chunks(3001) {
        stream.write(bytes).await.unwrap();
    }
    stream
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_of_any_length_appears_at_its_end_and_a_broken_one_leaves_nothing() {
    let cluster = Cluster::start(&["a", "b", "c"]).await;
    let (writer, reader, piece) = (cluster.at("a"), cluster.at("b"), PART_BYTES_MIN as usize);
    for (length, pieces) in
        [(0, 0), (INLINE_BYTES_MAX, 0), (INLINE_BYTES_MAX + 1, 1), (piece, 1), (2 * piece + 1, 3)]
    {
        let (key, bytes) = (length.to_string(), content(length));
        let open = stream(&writer, &key, &bytes).await;
        assert_eq!(reader.files.item(&reader.access, &path(&key)).await, Ok(None));
        assert_eq!(open.commit().await.unwrap().pieces().count(), pieces);
        assert!(reader.get(&key).await.unwrap() == bytes, "{length}");
    }
    let (late, first) = (
        stream(&writer, "raced", &content(piece + 1)).await,
        stream(&reader, "raced", b"first").await,
    );
    first.commit().await.unwrap();
    assert_eq!(late.commit().await, Err(Refusal::AlreadyExists.into()));
    drop(stream(&writer, "broken", &content(piece + 1)).await);
    let records = reader.files.check(&reader.access, false).await.unwrap().records;
    assert_eq!((records.objects, records.broken, records.orphans), (6, 0, 0));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_rename_or_deletion_succeeds_only_once_its_gateway_is_gone() {
    let mut cluster = Cluster::start(&["a", "b", "c"]).await;
    let (first, second) = (cluster.at("a"), cluster.at("b"));
    for key in ["from/file", "deleted"] {
        first.put(key, b"bytes").await.unwrap();
    }
    let both = async |Gateway { files, access }: &Gateway, to| {
        let renamed = files.rename_path(access, &path("from"), &path(to), IfExists::MoveInto).await;
        (renamed, files.remove(access, &path("deleted"), false).await.unwrap())
    };
    assert_eq!(both(&first, "to").await, (Ok(()), true));
    assert_eq!(both(&second, "to").await, (Err(Refusal::NoSuchKey.into()), false));
    cluster.stop_service("a").await.stop().await;
    assert_eq!(both(&second, "to").await, (Ok(()), true));
    assert_eq!(both(&second, "elsewhere").await.0, Err(Refusal::NoSuchKey.into()));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_stream_does_not_bring_its_directory_back() {
    let cluster = Cluster::start(&["a"]).await;
    let gateway = cluster.at("a");
    let Gateway { files, access } = &gateway;
    files.make_directory(access, &path("out/_temporary"), Attributes::default()).await.unwrap();
    let late = stream(&gateway, "out/_temporary/attempt/part", b"late").await;
    assert!(files.remove(access, &path("out/_temporary"), true).await.unwrap());
    assert_eq!(late.commit().await, Err(Refusal::NoSuchParent.into()));

    // A directory that only other files imply may vanish with them.
    gateway.put("implied/other", b"").await.unwrap();
    let open = stream(&gateway, "implied/file", b"bytes").await;
    files
        .delete(access, &synod_files_server::Deletion::of(crate::common::name("implied/other")))
        .await
        .unwrap();
    open.commit().await.unwrap();
    cluster.stop().await;
}
