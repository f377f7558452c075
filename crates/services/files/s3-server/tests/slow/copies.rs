//! Copies of objects, also into parts.

use crate::client::{HELLO_ETAG, Request, pattern, request};
use crate::server::Server;
use crate::uploads::{completion, create};

fn copy(target: &str, source: &str) -> Request {
    request(format!("PUT /bucket/{target}")).header("x-amz-copy-source", source)
}

#[test]
fn a_copy_keeps_or_replaces_the_headers() {
    let (server, data) = (Server::start(), pattern(200_000));
    server.ok(request("PUT /bucket/a%20%3F+").body(&data).header("x-amz-meta-a", "old"));
    let replace = |request: Request| request.header("x-amz-metadata-directive", "REPLACE");
    for (request, metadata) in [
        (copy("key", "bucket/a+%3F%2B"), "old"),
        (
            replace(copy("key", "/bucket%2Fa%20%3F%2B?versionId=null"))
                .header("x-amz-meta-a", "new"),
            "new",
        ),
        (replace(copy("key", "bucket/key")), ""),
    ] {
        assert_eq!(server.outcome(request), "200");
        let response = server.ok(crate::client::request("GET /bucket/key"));
        assert!(response.body == data && response.header("x-amz-meta-a") == metadata);
    }
}

#[test]
fn a_copy_that_cannot_succeed_is_refused_with_its_status() {
    let server = Server::start();
    for key in ["source", "exists"] {
        server.ok(request(format!("PUT /bucket/{key}")).body("hello world"));
    }
    let plain = || copy("key", "bucket/source");
    for (request, outcome) in [
        (copy("key", "bucket/absent"), "404 NoSuchKey"),
        (copy("key", "bucket"), "400 InvalidArgument"),
        (copy("key", "bucket/source?versionId=3"), "400 InvalidArgument"),
        (copy("source", "bucket/source"), "400 InvalidRequest"),
        (copy("exists", "bucket/source").header("if-none-match", "*"), "412 PreconditionFailed"),
        (plain().header("x-amz-copy-source-if-match", "other"), "412 PreconditionFailed"),
        (plain().header("x-amz-copy-source-if-none-match", HELLO_ETAG), "412 PreconditionFailed"),
        (plain().header("x-amz-metadata-directive", "MERGE"), "400 InvalidArgument"),
        (plain().body("data"), "400 InvalidRequest"),
    ] {
        assert_eq!(server.outcome(request.clone()), outcome, "{}", request.head());
    }
    assert_eq!(server.outcome(request("GET /bucket/key")), "404 NoSuchKey");
}

#[test]
fn a_range_is_copied_into_a_part() {
    let (server, data) = (Server::start(), pattern(200_000));
    server.ok(request("PUT /bucket/source").body(&data));
    let id = create(&server, request("POST /bucket/key?uploads"));
    let part = |range| {
        copy(&format!("key?partNumber=1&uploadId={id}"), "bucket/source")
            .header("x-amz-copy-source-range", range)
    };
    assert_eq!(server.outcome(part("bytes=5-200000")), "400 InvalidArgument");
    let response = server.ok(part("bytes=5-99999"));
    server.ok(completion(&id, &[(1, response.all("ETag")[0])]));
    assert!(server.ok(request("GET /bucket/key")).body == data[5..100_000]);
}

#[test]
fn a_plus_in_the_source_is_a_space() {
    let server = Server::start();
    server.ok(request("PUT /bucket/a%20b").body("space"));
    server.ok(request("PUT /bucket/a%2Bb").body("plus"));
    for (source, expected) in [("bucket/a+b", "space"), ("bucket/a%2Bb", "plus")] {
        server.ok(copy("key", source));
        assert_eq!(server.ok(request("GET /bucket/key")).text(), expected);
    }
}
