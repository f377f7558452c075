//! Every format of a body, and bodies that differ from what was declared.

use crate::client::{HELLO_CRC32, HELLO_ETAG, Request, checksum, pattern, request, sha256};
use crate::server::Server;
use synod_files_server::Algorithm;

fn put() -> Request {
    request("PUT /bucket/key").body("hello world")
}

fn framed(body: &str, length: usize) -> Request {
    put()
        .body(body)
        .header("x-amz-content-sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER")
        .header("x-amz-trailer", "x-amz-checksum-crc32")
        .header("x-amz-decoded-content-length", length)
}

const FRAMED: &str = "6\r\nhello \r\n5\r\nworld\r\n0\r\nx-amz-checksum-crc32:DUoRhQ==\r\n\r\n";

#[test]
fn a_body_that_differs_from_its_declaration_creates_nothing() {
    let server = Server::start();
    let format = |value| put().header("x-amz-content-sha256", value);
    let large = |request: Request| request.body(pattern(100_000));
    for (request, outcome) in [
        (format(sha256("other")), "400 XAmzContentSHA256Mismatch"),
        (large(format(sha256("other"))), "400 XAmzContentSHA256Mismatch"),
        (format("STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD".into()), "400 InvalidArgument"),
        (format("STREAMING-UNSIGNED-PAYLOAD-TRAILER".into()), "400 InvalidRequest"),
        (format("STREAMING-AWS4-HMAC-SHA256-PAYLOAD".into()), "411 MissingContentLength"),
        (put().header("content-md5", "AAAAAAAAAAAAAAAAAAAAAA=="), "400 BadDigest"),
        (put().header("content-md5", "AAAA"), "400 InvalidDigest"),
        (large(put().header("x-amz-checksum-crc32", HELLO_CRC32)), "400 BadDigest"),
        (put().header("x-amz-checksum-xxhash64", "AAAAAAAAAAA="), "400 InvalidRequest"),
        (put().header("x-amz-sdk-checksum-algorithm", "SHA512"), "400 InvalidRequest"),
        (put().header("x-amz-decoded-content-length", 5), "400 InvalidRequest"),
        (request("PUT /bucket/key"), "411 MissingContentLength"),
        (put().header("content-length", (5u64 << 30) + 1), "400 EntityTooLarge"),
        (framed(FRAMED, 10), "400 IncompleteBody"),
        (framed(FRAMED, 12), "400 IncompleteBody"),
        (framed(&FRAMED[..16], 11), "400 IncompleteBody"),
        (framed(&FRAMED.replace("world", "earth"), 11), "400 BadDigest"),
        (framed(&format!("{FRAMED}more\r\n"), 11), "400 InvalidRequest"),
        (framed("b\r\nhello world\r\n0\r\n\r\n", 11), "400 MalformedTrailerError"),
    ] {
        let mut connection = server.connect();
        let response = connection.send(&request);
        assert_eq!(response.outcome(), outcome, "{}", request.head());
        if response.header("connection") == "close" {
            connection.assert_closed();
            connection = server.connect();
        }
        assert_eq!(connection.send(&crate::client::request("HEAD /bucket/key")).status, 404);
    }
}

#[test]
fn chunks_within_http_chunks_are_decoded_and_their_coding_is_not_stored() {
    let server = Server::start();
    let mut put = framed("", 11)
        .header("transfer-encoding", "chunked")
        .header("content-encoding", "gzip, aws-chunked");
    put.headers.remove("content-length");
    put.body = FRAMED
        .bytes()
        .flat_map(|byte| [b'1', b'\r', b'\n', byte, b'\r', b'\n'])
        .chain(*b"0\r\n\r\n")
        .collect();
    let response = server.ok(put);
    assert_eq!(
        (response.header("etag"), response.header("x-amz-checksum-crc32")),
        (HELLO_ETAG, HELLO_CRC32)
    );
    let response = server.ok(request("GET /bucket/key"));
    assert_eq!((response.text(), response.header("content-encoding")), ("hello world", "gzip"));
}

#[test]
fn a_checksum_is_returned_on_request_and_never_for_a_range() {
    let (server, data) = (Server::start(), pattern(5000));
    let get = request("GET /bucket/key").header("x-amz-checksum-mode", "ENABLED");
    for (algorithm, name) in
        Algorithm::ALL.into_iter().zip(["crc32", "crc32c", "crc64nvme", "sha1", "sha256"])
    {
        let (name, value) = (format!("x-amz-checksum-{name}"), checksum(algorithm, &data));
        let put =
            put().body(&data).header(&name, &value).header("x-amz-content-sha256", sha256(&data));
        assert_eq!(server.ok(put).header(&name), value);
        assert_eq!(server.ok(get.clone()).header(&name), value);
        assert_eq!(server.ok(request("GET /bucket/key")).header(&name), "");
        assert_eq!(server.ok(get.clone().header("range", "bytes=1-")).header(&name), "");
    }
    server.ok(put().body(&data));
    assert_eq!(
        server.ok(get).header("x-amz-checksum-crc64nvme"),
        checksum(Algorithm::Crc64Nvme, &data)
    );
}

#[test]
fn oversized_and_deep_xml_is_refused() {
    let server = Server::start();
    let delete = |body: String| server.outcome(request("POST /bucket?delete").body(body));
    let keys =
        |count| format!("<Delete>{}</Delete>", "<Object><Key>a</Key></Object>".repeat(count));
    assert_eq!(delete(keys(1000)), "200");
    assert_eq!(delete(keys(1001)), "400 MalformedXML");
    assert_eq!(delete(keys(0)), "400 MalformedXML");
    assert_eq!(delete("<Delete>".repeat(100_000)), "400 MalformedXML");
    let huge = request("POST /bucket?delete").header("content-length", (2 << 20) + 1);
    assert_eq!(server.outcome(huge), "400 MaxMessageLengthExceeded");
    let mut endless = request("POST /bucket?delete").header("transfer-encoding", "chunked");
    endless.body = [b"ffffffff\r\n".to_vec(), vec![b' '; (2 << 20) + 1]].concat();
    assert_eq!(server.outcome(endless), "400 MaxMessageLengthExceeded");
    let damaged =
        request("POST /bucket?delete").body(keys(1)).header("x-amz-checksum-crc32", HELLO_CRC32);
    assert_eq!(server.outcome(damaged), "400 BadDigest");
}
