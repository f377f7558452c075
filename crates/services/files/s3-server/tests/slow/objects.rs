//! Puts, downloads and deletions.

use crate::client::{HELLO_ETAG, pattern, request};
use crate::server::Server;

#[test]
fn an_object_keeps_its_key_and_headers() {
    let server = Server::start();
    for key in ["a/b", "a/b/c", "a/b/", "a//b", "/a", "a/../b", "a+b", "a%20b", "%C3%BC%25"] {
        server.ok(request(format!("PUT /bucket/{key}")).body(key));
    }
    assert_eq!(server.ok(request("GET /bucket?list-type=2")).all("KeyCount"), ["9"]);
    let response = server.ok(request("GET /bucket/a%2Fb"));
    assert_eq!((response.text(), response.header("content-type")), ("a/b", "binary/octet-stream"));
    assert!(!response.header("x-amz-request-id").is_empty());

    let put = request("PUT /bucket/key").body("hello world");
    server.ok(put.clone().header("content-type", "text/plain").header("x-amz-meta-owner", "Zoë"));
    let response = server.ok(request("HEAD /bucket/key"));
    let headers = ["content-type", "x-amz-meta-owner", "content-length", "etag"]
        .map(|name| response.header(name));
    assert_eq!(headers, ["text/plain", "Zoë", "11", HELLO_ETAG]);

    assert_eq!(
        server.outcome(put.header("x-amz-meta-a", "a".repeat(2048))),
        "400 MetadataTooLarge"
    );
    assert_eq!(
        server.outcome(request(format!("PUT /bucket/{}", "a".repeat(1025))).body("")),
        "400 KeyTooLongError"
    );
    assert_eq!(server.outcome(request("PUT /bucket/a%00").body("")), "400 InvalidArgument");
}

#[test]
fn ranges_select_the_right_bytes() {
    let server = Server::start();
    for size in [100, 300_000] {
        let data = pattern(size);
        server.ok(request("PUT /bucket/key").body(&data));
        let get = |range: &str| request("GET /bucket/key").header("range", range);
        for (range, start, end) in
            [("bytes=3-9", 3, 10), ("bytes=-7", size - 7, size), ("bytes=5-999999", 5, size)]
        {
            let response = server.ok(get(range));
            assert!(response.status == 206 && response.body == data[start..end], "{range}");
            assert_eq!(
                response.header("content-range"),
                format!("bytes {start}-{}/{size}", end - 1)
            );
        }
        for ignored in
            [get("bytes=0-1,4-5"), get("bytes=9-1"), get("bytes=0-1").header("if-range", "\"old\"")]
        {
            let response = server.ok(ignored);
            assert!(response.status == 200 && response.body == data);
        }
        assert_eq!(server.outcome(get(&format!("bytes={size}-"))), "416 InvalidRange");
    }
    server.ok(request("PUT /bucket/key").body(""));
    assert_eq!(server.ok(request("HEAD /bucket/key")).header("content-length"), "0");
    assert_eq!(
        server.outcome(request("GET /bucket/key").header("range", "bytes=0-")),
        "416 InvalidRange"
    );
}

#[test]
fn conditions_are_enforced() {
    let server = Server::start();
    let (past, future) = ("Thu, 01 Jan 1970 00:00:00 GMT", "Fri, 01 Jan 2100 00:00:00 GMT");
    for (method, name, value, outcome) in [
        ("PUT", "if-match", HELLO_ETAG, "404 NoSuchKey"),
        ("PUT", "if-none-match", "*", "200"),
        ("PUT", "if-none-match", "*", "412 PreconditionFailed"),
        ("PUT", "if-match", "\"other\"", "412 PreconditionFailed"),
        ("PUT", "if-match", HELLO_ETAG, "200"),
        ("PUT", "if-unmodified-since", past, "501 NotImplemented"),
        ("GET", "if-match", "\"other\"", "412 PreconditionFailed"),
        ("GET", "if-none-match", HELLO_ETAG, "304"),
        ("GET", "if-modified-since", future, "304"),
        ("GET", "if-modified-since", past, "200"),
        ("HEAD", "if-unmodified-since", past, "412"),
        ("DELETE", "if-match", "\"other\"", "412 PreconditionFailed"),
        ("DELETE", "if-match", HELLO_ETAG, "204"),
        ("DELETE", "accept", "*/*", "204"),
    ] {
        let request = request(format!("{method} /bucket/key")).header(name, value);
        let request = if method == "PUT" { request.body("hello world") } else { request };
        assert_eq!(server.outcome(request), outcome, "{method} {name}: {value}");
    }
}

#[test]
fn each_key_of_a_deletion_has_its_own_result() {
    let server = Server::start();
    for key in ["a%26b", "kept", "versioned"] {
        server.ok(request(format!("PUT /bucket/{key}")).body("hello world"));
    }
    let objects = "<Object><Key>a&amp;b</Key></Object><Object><Key>absent</Key><VersionId>null</VersionId></Object>\
        <Object><Key>kept</Key><ETag>other</ETag></Object><Object><Key>versioned</Key><VersionId>3</VersionId></Object>";
    let delete = |quiet| {
        request("POST /bucket?delete")
            .body(format!("<Delete>{objects}<Quiet>{quiet}</Quiet></Delete>"))
    };
    let response = server.ok(delete(false));
    assert_eq!(response.all("Key"), ["a&amp;b", "absent", "kept", "versioned"]);
    assert_eq!(response.all("Code"), ["PreconditionFailed", "InvalidArgument"]);
    assert_eq!(server.ok(delete(true)).all("Key"), ["kept", "versioned"]);
    assert_eq!(server.ok(request("GET /bucket")).all("Key"), ["kept", "versioned"]);
    let mut elsewhere = delete(false);
    elsewhere.line = "POST /absent?delete".into();
    assert_eq!(server.outcome(elsewhere), "404 NoSuchBucket");
}

#[test]
fn no_response_repeats_a_key_that_xml_cannot_represent() {
    let server = Server::start();
    server.ok(request("PUT /bucket/a%01").body("a"));
    server.ok(request("PUT /bucket/b").body("b"));
    for key in ["a\x01", "a&#x1;"] {
        let objects = format!("<Object><Key>b</Key></Object><Object><Key>{key}</Key></Object>");
        let delete = request("POST /bucket?delete").body(format!("<Delete>{objects}</Delete>"));
        assert_eq!(server.outcome(delete), "400 MalformedXML");
    }
    server.ok(request("DELETE /bucket/a%01"));
    assert_eq!(server.ok(request("GET /bucket")).all("Key"), ["b"]);

    let created = server.ok(request("POST /bucket/a%01?uploads"));
    let upload = format!("/bucket/a%01?uploadId={}", created.all("UploadId")[0]);
    server.ok(request(format!("PUT {upload}&partNumber=1")).body("data"));
    let parts = server.ok(request(format!("GET {upload}")));
    let part =
        format!("<Part><PartNumber>1</PartNumber><ETag>{}</ETag></Part>", parts.all("ETag")[0]);
    let body = format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>");
    for response in [created, parts, server.ok(request(format!("POST {upload}")).body(body))] {
        assert!(!response.text().contains("&#x1;"), "{}", response.text());
    }
}
