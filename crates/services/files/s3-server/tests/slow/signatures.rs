//! Signed requests, with and without authentication.

use crate::client::{Request, pattern, request, sha256};
use crate::server::{Key, Server};
use jiff::{SignedDuration, Timestamp};
use ring::hmac;
use synod_auth::Change;

/// Signs requests whose path and query are in canonical form already.
struct Signer {
    key: Key,
    time: String,
}

impl Signer {
    fn new(key: &Key, age_minutes: i64) -> Self {
        let time = Timestamp::UNIX_EPOCH + synod_clock::machine_time()
            - SignedDuration::from_mins(age_minutes);
        Self { key: key.clone(), time: time.strftime("%Y%m%dT%H%M%SZ").to_string() }
    }

    fn scope(&self) -> String {
        format!("{}/synod/s3/aws4_request", &self.time[..8])
    }

    fn signature(&self, kind: &str, rest: &str) -> String {
        let mac = |key: Vec<u8>, text: &str| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), text.as_bytes()).as_ref().to_vec()
        };
        let key =
            self.scope().split('/').fold(format!("AWS4{}", self.key.secret).into_bytes(), mac);
        hex::encode(mac(
            key,
            &format!("AWS4-HMAC-SHA256{kind}\n{}\n{}\n{rest}", self.time, self.scope()),
        ))
    }

    /// The names of the signed headers, and the signature.
    fn of_head(&self, request: &Request, payload: &str) -> (String, String) {
        let (start, query) = request.line.split_once('?').unwrap_or((&request.line, ""));
        let names = request.headers.keys().cloned().collect::<Vec<_>>().join(";");
        let headers: String =
            request.headers.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
        let canonical =
            format!("{}\n{query}\n{headers}\n{names}\n{payload}", start.replace(' ', "\n"));
        (names, self.signature("", &sha256(canonical)))
    }

    fn sign_as(&self, request: Request, payload: &str) -> Request {
        let request =
            request.header("x-amz-date", &self.time).header("x-amz-content-sha256", payload);
        let (names, signature) = self.of_head(&request, payload);
        let credential = format!("{}/{}", self.key.id, self.scope());
        request.header("authorization", format!("AWS4-HMAC-SHA256 Credential={credential},SignedHeaders={names},Signature={signature}"))
    }

    fn sign(&self, request: Request) -> Request {
        let payload = sha256(&request.body);
        self.sign_as(request, &payload)
    }

    /// A URL that is valid for an hour. `more` has further parameters, each after an `&`.
    fn presign(&self, line: &str, more: &str) -> Request {
        self.presign_for("localhost", line, more)
    }

    fn presign_for(&self, host: &str, line: &str, more: &str) -> Request {
        let request = |line: &str| request(line).header("host", host);
        let credential = format!("{}/{}", self.key.id, self.scope()).replace('/', "%2F");
        let line = format!(
            "{line}?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential={credential}&X-Amz-Date={}&X-Amz-Expires=3600\
             &X-Amz-SignedHeaders=host{more}",
            self.time
        );
        request(&format!(
            "{line}&X-Amz-Signature={}",
            self.of_head(&request(&line), "UNSIGNED-PAYLOAD").1
        ))
    }

    /// A put in signed chunks, without `Content-Encoding`, as minio-go sends it.
    fn put_in_chunks(&self, data: &[u8]) -> Request {
        let put =
            request("PUT /bucket/ann/chunks").header("x-amz-decoded-content-length", data.len());
        let put = self.sign_as(put, "STREAMING-AWS4-HMAC-SHA256-PAYLOAD");
        let (mut body, mut previous) =
            (Vec::new(), put.headers["authorization"].rsplit('=').next().unwrap().to_owned());
        for chunk in data.chunks(64 << 10).chain([&[][..]]) {
            previous = self
                .signature("-PAYLOAD", &format!("{previous}\n{}\n{}", sha256(""), sha256(chunk)));
            body.extend(
                [
                    format!("{:x};chunk-signature={previous}\r\n", chunk.len()).as_bytes(),
                    chunk,
                    b"\r\n",
                ]
                .concat(),
            );
        }
        put.body(body)
    }
}

#[test]
fn without_authentication_every_key_is_accepted() {
    let (server, data) = (Server::start(), pattern(100_000));
    let key = Key { id: "any".into(), secret: "any".into() };
    server.ok(Signer::new(&key, 0).put_in_chunks(&data));
    let download = Signer::new(&key, 0)
        .presign("GET /bucket/ann/chunks", "&response-content-type=text%2Fplain");
    let response = server.ok(download);
    assert!(response.body == data && response.header("content-type") == "text/plain");
    assert_eq!(
        server.outcome(request("GET /bucket/ann/chunks?response-content-type=a")),
        "400 InvalidRequest"
    );
    assert_eq!(
        server.outcome(Signer::new(&key, 61).presign("GET /bucket/ann/chunks", "")),
        "403 AccessDenied"
    );
}

#[test]
fn refusals_have_their_code_and_reach_audit_log_and_metrics() {
    let mut server = Server::start();
    let key = server.enable_authentication();
    let (ann, put) = (Signer::new(&key, 0), || request("PUT /bucket/ann/key").body("data"));
    let other = |key: Key| Signer::new(&key, 0).sign(put());
    let presigned =
        |age_minutes| Signer::new(&key, age_minutes).presign("PUT /bucket/ann/key", "").body("");
    for (request, outcome) in [
        (put(), "403 AccessDenied"),
        (ann.sign(request("PUT /bucket/bob/key").body("data")), "403 AccessDenied"),
        (other(Key { id: "unknown".into(), ..key.clone() }), "403 InvalidAccessKeyId"),
        (other(Key { secret: "wrong".into(), ..key.clone() }), "403 SignatureDoesNotMatch"),
        (ann.sign(put()).header("x-amz-meta-added", "1"), "403 AccessDenied"),
        (Signer::new(&key, 20).sign(put()), "403 RequestTimeTooSkewed"),
        (put().header("authorization", "AWS key:signature"), "400 InvalidRequest"),
        (presigned(61), "403 AccessDenied"),
        (presigned(0).header("x-amz-copy-source", "bucket/ann/secret"), "403 AccessDenied"),
    ] {
        assert_eq!(server.outcome(request.clone()), outcome, "{}", request.head());
        let event =
            server.audit.try_next().unwrap_or_else(|| panic!("not audited: {}", request.head()));
        let is_copy = request.headers.contains_key("x-amz-copy-source");
        assert_eq!(event.request, if is_copy { "s3/CopyObject" } else { "s3/PutObject" });
        assert!(
            request.line.starts_with(&format!("PUT /{}", event.resource))
                && event.resource.ends_with("/key")
        );
    }
    assert_eq!(server.outcome(ann.sign(request("GET /bucket/ann/key"))), "404 NoSuchKey");
    server.ok(presigned(59).body("data"));
    assert_eq!(server.ok(ann.sign(request("GET /bucket/ann/key"))).text(), "data");
    let metrics = server.metrics();
    for (outcome, request, count) in
        [("refused", "CopyObject", 1), ("refused", "GetObject", 1), ("done", "GetObject", 1)]
    {
        let line = format!(
            "synod_protocol_requests_total{{outcome=\"{outcome}\",protocol=\"s3\",request=\"{request}\"}} {count}\n"
        );
        assert!(metrics.contains(&line), "{line}");
    }
}

#[test]
fn a_refusal_names_what_the_right_is_missing_for() {
    let mut server = Server::start();
    let ann = Signer::new(&server.enable_authentication(), 0);
    let objects =
        ["ann/a", "bob/a", "bob/b"].map(|key| format!("<Object><Key>{key}</Key></Object>"));
    let delete =
        request("POST /bucket?delete=").body(format!("<Delete>{}</Delete>", objects.concat()));
    assert_eq!(server.ok(ann.sign(delete)).all("Code"), ["AccessDenied"; 2]);
    let copy = request("PUT /bucket/ann/key").header("x-amz-copy-source", "bucket/bob/key");
    assert_eq!(server.outcome(ann.sign(copy)), "403 AccessDenied");
    let lines = std::iter::from_fn(|| server.audit.try_next());
    assert_eq!(
        lines.map(|it| format!("{} {}", it.request, it.resource)).collect::<Vec<_>>(),
        ["s3/DeleteObjects bucket/bob/a and 1 more", "s3/CopyObject bucket/bob/key"]
    );
    let listing = server.connect().send(&ann.sign(request("GET /bucket?prefix=ann")));
    assert!(listing.text().contains("end the prefix with a slash"), "{}", listing.text());
}

#[test]
fn a_changed_chunk_creates_nothing() {
    let (server, data) = (Server::start(), pattern(200_000));
    let ann = Signer::new(&server.enable_authentication(), 0);
    let (mut changed, get) =
        (ann.put_in_chunks(&data), ann.sign(request("GET /bucket/ann/chunks")));
    changed.body[100_000] ^= 1;
    assert_eq!(server.outcome(changed), "403 SignatureDoesNotMatch");
    assert_eq!(server.outcome(get.clone()), "404 NoSuchKey");
    server.ok(ann.put_in_chunks(&data));
    assert!(server.ok(get).body == data);
}

#[test]
fn a_caller_without_a_key_is_refused_before_the_body() {
    let server = Server::start();
    server.enable_authentication();
    for line in [
        "PUT /other",
        "PUT /bucket?cors",
        "POST /bucket?delete",
        "POST /bucket/key?uploadId=1",
        "PUT /bucket/key",
    ] {
        let waiting = request(line).header("content-length", 100).header("expect", "100-continue");
        assert_eq!(server.outcome(waiting), "403 AccessDenied", "{line}");
    }
}

#[test]
fn a_right_that_is_withdrawn_during_an_upload_stops_it() {
    let server = Server::start();
    let ann = Signer::new(&server.enable_authentication(), 0);
    let put = ann
        .sign(request("PUT /bucket/ann/key").body(pattern(100_000)))
        .header("expect", "100-continue");
    let mut connection = server.connect();
    connection.write(put.head());
    assert_eq!(connection.response().status, 100);
    server.change_accounts(Change::RevokeRole { user: "ann".into(), role: "files".into() });
    connection.write(&put.body);
    assert_eq!(connection.response().outcome(), "403 AccessDenied");
    server.change_accounts(Change::GrantRole { user: "ann".into(), role: "files".into() });
    assert_eq!(server.outcome(ann.sign(request("GET /bucket/ann/key"))), "404 NoSuchKey");
}

#[test]
fn a_signature_covers_the_bucket_in_the_host_name() {
    const HOST: &str = "bucket.s3.test:9000";
    let server = Server::start();
    let signer = Signer::new(&server.enable_authentication(), 0);
    server.ok(signer.sign(request("PUT /ann/key").header("host", HOST).body("data")));
    let download = signer.presign_for(HOST, "GET /ann/key", "");
    assert_eq!(server.ok(download.clone()).text(), "data");
    let moved = download.header("host", "other.s3.test:9000");
    assert_eq!(server.outcome(moved), "403 SignatureDoesNotMatch");
    let ambiguous = request("PUT /other/key").header("host", "bucket.unknown.test").body("data");
    assert_eq!(server.outcome(ambiguous.clone()), "403 AccessDenied");
    assert_eq!(server.outcome(signer.sign(ambiguous)), "400 InvalidRequest");
}
