//! Multipart uploads.

use crate::client::{Request, checksum, pattern, request};
use crate::server::Server;
use base64::Engine;
use base64::prelude::BASE64_STANDARD as BASE64;
use synod_files_server::Algorithm::Crc32;

pub(crate) fn completion(id: &str, parts: &[(usize, &str)]) -> Request {
    let part = |(number, etag): &_| {
        format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>")
    };
    let parts: String = parts.iter().map(part).collect();
    request(format!("POST /bucket/key?uploadId={id}"))
        .body(format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"))
}

pub(crate) fn create(server: &Server, request: Request) -> String {
    server.ok(request).all("UploadId")[0].into()
}

fn part(id: &str, number: usize, data: &[u8]) -> Request {
    request(format!("PUT /bucket/key?partNumber={number}&uploadId={id}")).body(data)
}

#[test]
fn parts_become_one_object() {
    let (server, data) = (Server::start(), pattern((5 << 20) + 9));
    let (first, last) = data.split_at(5 << 20);
    let id = create(
        &server,
        request("POST /bucket/key?uploads").header("x-amz-checksum-algorithm", "CRC32"),
    );
    let etags = [(7, last), (2, first)]
        .map(|(number, data)| server.ok(part(&id, number, data)).header("etag").to_owned());
    let page = server.ok(request(format!("GET /bucket/key?uploadId={id}&max-parts=1")));
    assert_eq!(
        (page.all("NextPartNumberMarker"), page.all("IsTruncated")),
        (vec!["2"], vec!["true"])
    );
    let page = server.ok(request(format!("GET /bucket/key?uploadId={id}&part-number-marker=2")));
    assert_eq!(page.all("ChecksumCRC32"), [checksum(Crc32, last)]);

    let listed = |number: usize, etag: &str, data: &[u8]| {
        let own = format!("<ChecksumCRC32>{}</ChecksumCRC32>", checksum(Crc32, data));
        format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag>{own}</Part>")
    };
    let listed = listed(2, &etags[1], first) + &listed(7, &etags[0], last);
    let complete = request(format!("POST /bucket/key?uploadId={id}"))
        .body(format!("<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>"));
    assert_eq!(
        server.outcome(complete.clone().header("x-amz-checksum-crc32", "AAAAAA==-2")),
        "400 BadDigest"
    );
    assert_eq!(
        server.outcome(complete.clone().header("x-amz-mp-object-size", 1)),
        "400 InvalidRequest"
    );
    assert_eq!(
        server.outcome(complete.clone().header("x-amz-checksum-type", "FULL_OBJECT")),
        "400 BadDigest"
    );
    let response = server.ok(complete.clone());
    let parts = [first, last].map(|data| BASE64.decode(checksum(Crc32, data)).unwrap()).concat();
    assert_eq!(response.all("ChecksumCRC32"), [format!("{}-2", checksum(Crc32, &parts))]);
    assert_eq!(server.ok(complete).text(), response.text(), "a retry gets the same response");

    let whole = server.ok(request("GET /bucket/key"));
    assert!(whole.body == data && whole.header("etag").ends_with("-2\""));
    let second = server.ok(request("GET /bucket/key?partNumber=2"));
    assert_eq!(
        (second.status, second.header("x-amz-mp-parts-count"), &second.body[..]),
        (206, "2", last)
    );
    assert_eq!(server.outcome(request("GET /bucket/key?partNumber=3")), "416 InvalidPartNumber");
}

#[test]
fn wrong_parts_and_completions_are_refused() {
    let server = Server::start();
    server.ok(request("PUT /bucket/key").body("old"));
    let id = create(&server, request("POST /bucket/key?uploads"));
    let response = server.ok(part(&id, 1, b"a"));
    let etag = response.header("etag");
    server.ok(part(&id, 10_000, b"a"));
    let too_many: Vec<_> = (1..=10_001).map(|number| (number, etag)).collect();
    for (request, outcome) in [
        (part(&id, 0, b"a"), "400 InvalidArgument"),
        (part(&id, 10_001, b"a"), "400 InvalidArgument"),
        (part("unknown", 1, b"a"), "404 NoSuchUpload"),
        (request(format!("PUT /bucket/key?uploadId={id}")).body("a"), "400 InvalidArgument"),
        (completion(&id, &too_many), "400 InvalidArgument"),
        (completion(&id, &[]), "400 MalformedXML"),
        (completion(&id, &[(1, "other")]), "400 InvalidPart"),
        (completion(&id, &[(10_000, etag), (1, etag)]), "400 InvalidPartOrder"),
        (completion(&id, &[(1, etag), (10_000, etag)]), "400 EntityTooSmall"),
        (completion(&id, &[(1, etag)]).header("if-none-match", "*"), "412 PreconditionFailed"),
        (request(format!("DELETE /bucket/key?uploadId={id}")), "204"),
        (completion(&id, &[(1, etag)]), "404 NoSuchUpload"),
    ] {
        assert_eq!(server.outcome(request.clone()), outcome, "{}", request.head());
    }
    assert_eq!(server.ok(request("GET /bucket/key")).text(), "old");
}

#[test]
fn pages_list_every_upload_of_a_key() {
    let server = Server::start();
    let mut ids =
        ["a", "a", "b"].map(|key| create(&server, request(format!("POST /bucket/{key}?uploads"))));
    ids[..2].sort();
    let mut markers = String::new();
    for (id, is_truncated) in ids.iter().zip(["true", "true", "false"]) {
        let page = server.ok(request(format!("GET /bucket?uploads&max-uploads=1{markers}")));
        assert_eq!(
            (page.all("UploadId"), page.all("IsTruncated")),
            (vec![id.as_str()], vec![is_truncated])
        );
        let [key, id] = ["NextKeyMarker", "NextUploadIdMarker"].map(|name| page.all(name).concat());
        markers = format!("&key-marker={key}&upload-id-marker={id}");
    }
}
