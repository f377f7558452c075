//! Requests of HTTP/1.1.

use crate::servers::{
    absent, exchange, proxy, request, serve, serve_nothing, serve_raw, serve_text, target,
};
use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use std::collections::BTreeSet;
use std::time::Duration;
use synod_balance::Policy;
use synod_proxy::{KeySource, Settings};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};

/// Answers with what the server got.
async fn describe(request: Request<Incoming>) -> Response<Full<Bytes>> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    let mut text = format!("{} {} {:?}\n", head.method, head.uri, head.version);
    for (name, value) in &head.headers {
        text += &format!("{name}: {}\n", value.to_str().unwrap());
    }
    Response::new(Full::from([text.as_bytes(), b"\n", &body].concat()))
}

#[tokio::test]
async fn a_request_arrives_as_it_was_sent() {
    let proxy = proxy(Settings::default(), &[serve(describe).await]);
    let got = request(&proxy, "POST", "some text").await;
    let expected = "POST /a?b HTTP/1.1\nhost: x\ncontent-length: 9\nx-forwarded-for: 127.0.0.1\n\
                    x-forwarded-proto: http\nvia: 1.1 synod\n\nsome text";
    assert_eq!(got, (200, expected.to_owned()));
}

#[tokio::test]
async fn a_body_in_chunks_arrives_whole() {
    let proxy = proxy(Settings::default(), &[serve(describe).await]);
    let sent = "PUT / HTTP/1.1\r\nhost: x\r\nconnection: close\r\ntransfer-encoding: chunked\r\n\r\n\
                4\r\nsome\r\n5\r\n text\r\n0\r\n\r\n";
    assert!(exchange(&proxy, sent).await.ends_with("\n\nsome text"));
}

#[tokio::test]
async fn requests_that_servers_could_read_in_two_ways_are_refused() {
    let proxy = proxy(Settings::default(), &[serve(describe).await]);
    for headers in [
        "content-length: 3\r\ncontent-length: 4",
        "transfer-encoding: chunked, identity",
        "transfer-encoding : chunked",
        "content-length: +3",
    ] {
        let sent = format!("POST / HTTP/1.1\r\nhost: x\r\n{headers}\r\n\r\nabcd");
        let answer = exchange(&proxy, &sent).await;
        assert!(answer.starts_with("HTTP/1.1 400"), "{headers}: {answer}");
    }
    // A length beside chunks is dropped (RFC 9112, section 6.3).
    let sent = "POST / HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 3\r\n\
                transfer-encoding: chunked\r\n\r\n4\r\nabcd\r\n0\r\n\r\n";
    let answer = exchange(&proxy, sent).await;
    assert!(answer.ends_with("\n\nabcd"), "{answer}");
    assert!(!answer.contains("content-length: 3"), "{answer}");
}

#[tokio::test]
async fn a_server_that_is_gone_is_not_noticed() {
    let proxy = proxy(Settings::default(), &[absent(), serve_text("here").await, absent()]);
    for method in ["GET", "POST", "DELETE"] {
        for body in ["", "text"] {
            assert_eq!(request(&proxy, method, body).await, (200, "here".to_owned()));
        }
    }
}

#[tokio::test]
async fn only_requests_that_do_no_harm_are_sent_again() {
    let (seen, mut requests) = mpsc::unbounded_channel();
    let broken = [serve_nothing(seen.clone()).await, serve_nothing(seen).await];
    let proxy = proxy(Settings::default(), &broken);
    for (method, body, times) in
        [("GET", "", 2), ("PUT", "", 2), ("POST", "", 1), ("PATCH", "", 1), ("PUT", "text", 1)]
    {
        let (status, _) = request(&proxy, method, body).await;
        assert_eq!(status, 502, "{method}");
        let mut sent = 0;
        while requests.try_recv().is_ok() {
            sent += 1;
        }
        assert!(sent >= times && (times > 1 || sent == 1), "{method} {body}: {sent} times");
    }
}

#[tokio::test]
async fn an_answer_that_a_server_is_not_available_is_the_last_resort() {
    let unavailable = async |_| {
        let mut response = Response::new(Full::from("pause"));
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        response
    };
    let away = serve(unavailable).await;
    let alone = proxy(Settings::default(), std::slice::from_ref(&away));
    assert_eq!(request(&alone, "GET", "").await, (503, "pause".to_owned()));
    let proxy = proxy(Settings::default(), &[away, serve_text("here").await]);
    for _ in 0..10 {
        assert_eq!(request(&proxy, "GET", "").await, (200, "here".to_owned()));
    }
}

#[tokio::test]
async fn an_answer_has_to_begin_in_time() {
    let settings = Settings { deadline: Duration::from_millis(50), ..Settings::default() };
    let proxy = proxy(settings, &[serve(async |_| std::future::pending().await).await]);
    assert_eq!(request(&proxy, "GET", "").await.0, 504);
}

#[tokio::test]
async fn a_second_server_helps_a_slow_one() {
    // Each server answers at once, but for one request that never gets an answer.
    let hanging: &'static Semaphore = Box::leak(Box::new(Semaphore::new(0)));
    let answer = move |_| async move {
        if let Ok(permit) = hanging.try_acquire() {
            permit.forget();
            std::future::pending::<()>().await;
        }
        Response::new(Full::from("here"))
    };
    let settings = Settings { hedges: true, ..Settings::default() };
    let proxy = proxy(settings, &[serve(answer).await, serve(answer).await]);
    for method in ["GET", "HEAD"] {
        assert_eq!(request(&proxy, "GET", "").await.0, 200);
        hanging.add_permits(1);
        assert_eq!(request(&proxy, method, "").await.0, 200);
    }
}

#[tokio::test]
async fn requests_with_the_same_key_go_to_the_same_server() {
    let servers = [serve_text("a").await, serve_text("b").await, serve_text("c").await];
    let key = KeySource::Header(http::HeaderName::from_static("x-user"));
    let proxy = proxy(Settings { policy: Policy::Key, key, ..Settings::default() }, &servers);
    let mut all = BTreeSet::new();
    for user in 0..20 {
        let sent =
            format!("GET / HTTP/1.1\r\nhost: x\r\nx-user: {user}\r\nconnection: close\r\n\r\n");
        let first = exchange(&proxy, &sent).await;
        let server = first.chars().last().unwrap();
        assert!(exchange(&proxy, &sent).await.ends_with(server));
        all.insert(server);
    }
    assert_eq!(all.len(), 3);
}

#[tokio::test]
async fn a_connection_can_change_to_another_protocol() {
    let answer = async |mut request: Request<Incoming>| {
        let upgrade = hyper::upgrade::on(&mut request);
        tokio::spawn(async move {
            let mut stream = TokioIo::new(upgrade.await.unwrap());
            let mut text = [0; 4];
            stream.read_exact(&mut text).await.unwrap();
            stream.write_all(&text).await.unwrap();
        });
        let mut response = Response::new(Full::default());
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        response.headers_mut().insert("connection", "upgrade".parse().unwrap());
        response.headers_mut().insert("upgrade", "websocket".parse().unwrap());
        response
    };
    let proxy = proxy(Settings::default(), &[serve(answer).await]);
    let mut stream = TcpStream::connect(proxy.address()).await.unwrap();
    let asked = "GET / HTTP/1.1\r\nhost: x\r\nconnection: keep-alive, upgrade\r\nupgrade: websocket\r\n\r\n";
    stream.write_all(asked.as_bytes()).await.unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
    assert!(head.starts_with(b"HTTP/1.1 101"), "{}", String::from_utf8_lossy(&head));
    stream.write_all(b"ping").await.unwrap();
    let mut answer = [0; 4];
    stream.read_exact(&mut answer).await.unwrap();
    assert_eq!(&answer, b"ping");
    assert_eq!(proxy.servers()[0].pending, 1, "the connection is still in use");
}

#[tokio::test]
async fn requests_in_progress_are_answered_before_it_stops() {
    let open: &'static Semaphore = Box::leak(Box::new(Semaphore::new(0)));
    let (begins, mut begun) = mpsc::unbounded_channel();
    let answer = move |_| {
        let _ = begins.send(());
        async move {
            open.acquire().await.unwrap().forget();
            Response::new(Full::from("done"))
        }
    };
    let proxy = proxy(Settings::default(), &[serve(answer).await]);
    let address = proxy.address();
    let asking = tokio::spawn(async move {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
        let mut received = String::new();
        stream.read_to_string(&mut received).await.unwrap();
        received
    });
    begun.recv().await.unwrap();
    let stopping = tokio::spawn(proxy.stop());
    open.add_permits(1);
    assert!(asking.await.unwrap().ends_with("done"));
    stopping.await.unwrap();
    assert!(TcpStream::connect(address).await.is_err());
}

#[tokio::test]
async fn a_get_with_a_body_in_chunks_keeps_it() {
    let proxy = proxy(Settings::default(), &[serve(describe).await]);
    let sent = "GET /search HTTP/1.1\r\nhost: x\r\nconnection: close\r\ntransfer-encoding: chunked\r\n\r\n\
                5\r\nquery\r\n0\r\n\r\n";
    let answer = exchange(&proxy, sent).await;
    assert!(answer.ends_with("\n\nquery"), "{answer}");
}

#[tokio::test]
async fn an_answer_in_chunks_arrives_whole_with_what_follows() {
    let answer = "HTTP/1.1 200 OK\r\ncontent-length: 3\r\ntrailer: x-sum\r\ntransfer-encoding: chunked\r\n\r\n\
                  6\r\nabcdef\r\n0\r\nx-sum: 1\r\n\r\n";
    let (server, _seen) = serve_raw(answer, false).await;
    let proxy = proxy(Settings::default(), &[server]);
    let sent = "GET / HTTP/1.1\r\nhost: x\r\nte: trailers\r\nconnection: close\r\n\r\n";
    let answer = exchange(&proxy, sent).await;
    assert!(answer.ends_with("\r\n\r\n6\r\nabcdef\r\n0\r\nx-sum: 1\r\n\r\n"), "{answer}");
}

#[tokio::test]
async fn a_server_learns_a_host_even_if_the_client_names_none() {
    let (server, mut seen) = serve_raw("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n", false).await;
    let host = format!("host: {}\r\n", server.address);
    let proxy = proxy(Settings::default(), &[server]);
    assert!(exchange(&proxy, "GET / HTTP/1.0\r\n\r\n").await.contains(" 200 OK"));
    assert!(seen.recv().await.unwrap().contains(&host));
    assert!(
        exchange(&proxy, "GET / HTTP/1.1\r\nconnection: close\r\n\r\n")
            .await
            .starts_with("HTTP/1.1 400")
    );
}

#[tokio::test]
async fn a_refusal_arrives_although_the_server_does_not_read_the_rest() {
    let refusal = "HTTP/1.1 413 Too Large\r\ncontent-length: 3\r\nconnection: close\r\n\r\nbig";
    let (server, _seen) = serve_raw(refusal, true).await;
    let proxy = proxy(Settings::default(), &[server]);
    for _ in 0..10 {
        let (mut reading, mut writing) =
            TcpStream::connect(proxy.address()).await.unwrap().into_split();
        let upload = tokio::spawn(async move {
            let head = "POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 50000000\r\n\r\n";
            writing.write_all(head.as_bytes()).await.unwrap();
            // It ends when nobody reads it any more.
            while writing.write_all(&[b'x'; 100_000]).await.is_ok() {}
        });
        let mut answer = [0; 12];
        reading.read_exact(&mut answer).await.unwrap();
        assert_eq!(String::from_utf8_lossy(&answer), "HTTP/1.1 413");
        upload.abort();
    }
    assert_eq!(proxy.servers()[0].failures, 0);
}

#[tokio::test]
async fn the_time_of_an_upload_is_the_clients() {
    let deadline = Duration::from_millis(300);
    let proxy = proxy(Settings { deadline, ..Settings::default() }, &[serve(describe).await]);
    let mut stream = TcpStream::connect(proxy.address()).await.unwrap();
    let head = "POST / HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 5\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    for byte in b"slow!" {
        tokio::time::sleep(deadline / 3).await;
        stream.write_all(&[*byte]).await.unwrap();
    }
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.ends_with("\n\nslow!"), "{answer}");
}

#[tokio::test]
async fn an_upload_that_stands_still_is_given_up() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let never_reads = target(listener.local_addr().unwrap());
    // Longer than a busy machine stalls the client, whom the proxy would then rightly blame.
    let upload_pause_max = Duration::from_secs(3);
    // More than the buffers on the way take.
    let much = vec![b'x'; 32 << 20];
    for (server, body, status, failures) in
        [(serve(describe).await, &b"part"[..], "408", 0), (never_reads, &much, "504", 1)]
    {
        let proxy = proxy(Settings { upload_pause_max, ..Settings::default() }, &[server]);
        let stream = TcpStream::connect(proxy.address()).await.unwrap();
        let (mut reading, mut writing) = stream.into_split();
        let head = "POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 99999999\r\n\r\n";
        let body = [head.as_bytes(), body].concat();
        let uploading = tokio::spawn(async move {
            // The proxy may close the connection before it has read everything.
            let _ = writing.write_all(&body).await;
            writing
        });
        let mut answer = [0; 12];
        reading.read_exact(&mut answer).await.unwrap();
        assert_eq!(String::from_utf8_lossy(&answer), format!("HTTP/1.1 {status}"));
        uploading.abort();
        assert_eq!(proxy.servers()[0].failures, failures);
    }
}

#[tokio::test]
async fn a_broken_upload_is_not_the_servers_fault() {
    let servers = [serve(describe).await];
    let proxy = proxy(Settings::default(), &servers);
    let sent =
        "POST / HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n5\r\nquery\r\nZZZ\r\n\r\n";
    let answer = exchange(&proxy, sent).await;
    assert!(answer.starts_with("HTTP/1.1 400"), "{answer}");
    assert_eq!(proxy.servers()[0].failures, 0);
}

#[tokio::test]
async fn a_server_that_hangs_is_left_out() {
    let hanging = serve(async |_| std::future::pending().await).await;
    let servers = [hanging, serve_text("here").await];
    let deadline = Duration::from_millis(200);
    let settings = Settings { deadline, policy: Policy::RoundRobin, ..Settings::default() };
    let proxy = proxy(settings, &servers);
    let mut late = 0;
    for _ in 0..50 {
        late += u32::from(request(&proxy, "GET", "").await.0 == 504);
    }
    assert!((1..20).contains(&late), "{late}");
    assert!(proxy.servers()[0].is_left_out);
}

#[tokio::test]
async fn a_connection_serves_requests_of_all_kinds_one_after_the_other() {
    let proxy = proxy(Settings::default(), &[serve(describe).await]);
    let (simple, chunks) = (
        "GET /1 HTTP/1.1\r\nhost: x\r\n\r\n",
        "PUT /3 HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n",
    );
    let last = "GET /4 HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";
    // All at once: the answers come in order.
    let sent = [simple, &simple.replace("GET /1", "GET /2"), chunks, last].concat();
    let answer = exchange(&proxy, &sent).await;
    let places = ["GET /1 ", "GET /2 ", "PUT /3 ", "GET /4 "].map(|begin| answer.find(begin));
    assert!(places.is_sorted() && places[0].is_some(), "{answer}");
}
