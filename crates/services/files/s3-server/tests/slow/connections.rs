//! After every request, a connection is either usable or closed.

use crate::client::{pattern, request};
use crate::server::Server;

#[test]
fn a_client_that_expects_continue_gets_it_or_a_closed_connection() {
    let server = Server::start();
    let put = |path: &str, body| {
        request(format!("PUT {path}")).body(body).header("expect", "100-continue")
    };
    let mut connection = server.connect();
    for _ in 0..2 {
        connection.write(put("/bucket/key", "data").head());
        assert_eq!(connection.response().status, 100);
        connection.write("data");
        assert_eq!(connection.response().status, 200);
    }
    let exists = put("/bucket/key", "data").header("if-none-match", "*");
    for (request, status) in
        [(put("/bucket/empty", ""), 200), (put("/absent/key", "data"), 404), (exists, 412)]
    {
        let mut connection = server.connect();
        connection.write(request.head());
        let response = connection.response();
        assert_eq!((response.status, response.header("connection")), (status, "close"));
        connection.assert_closed();
    }
}

#[test]
fn a_refusal_reaches_a_client_that_is_still_sending() {
    let server = Server::start();
    let mut connection = server.connect();
    let response = connection.send(&request("PUT /absent/key").body(pattern(8 << 20)));
    assert_eq!(response.outcome(), "404 NoSuchBucket");
    connection.assert_closed();
}

#[test]
fn ambiguous_and_short_bodies_create_nothing() {
    let server = Server::start();
    for (rest, status) in [
        ("Content-Length: 4\r\nContent-Length: 5\r\n\r\ndata", 400),
        ("Content-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n4\r\ndata\r\n0\r\n\r\n", 411),
        (&format!("X: {}\r\nContent-Length: 0\r\n\r\n", "a".repeat(1 << 20)), 431),
    ] {
        let mut connection = server.connect();
        connection.write(format!("PUT /bucket/key HTTP/1.1\r\nHost: a\r\n{rest}"));
        assert_eq!(connection.response().status, status, "{rest:.80}");
        connection.assert_closed();
    }
    for length in [10, 100_000] {
        let mut connection = server.connect();
        connection.write(request("PUT /bucket/key").header("content-length", length).head());
        connection.write(pattern(length - 1));
        connection.end_writing();
        assert_eq!(connection.response().outcome(), "400 IncompleteBody");
    }
    assert_eq!(server.outcome(request("GET /bucket/key")), "404 NoSuchKey");
}
