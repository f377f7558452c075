//! Clients that encrypt.

use crate::servers::{exchange, proxy_with, serve, serve_text, target};
use bytes::Bytes;
use http::header::HOST;
use http::{Request, Response};
use http_body::{Body, Frame};
use http_body_util::{BodyExt, Empty, Full};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;
use synod_balance::Policy;
use synod_proxy::{KeySource, Proxy, Settings, Target};
use synod_tls::{ClientFiles, ClientTls, SelfSigned, ServerFiles, ServerTls, Stream, Trust};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Sleep, sleep, timeout};

/// Answers with what the server got.
async fn describe(request: Request<Incoming>) -> Response<Full<Bytes>> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    let header = |name| head.headers.get(name).map_or("", |value| value.to_str().unwrap());
    let text = format!(
        "{:?} {} {} {} {} ",
        head.version,
        head.uri,
        header("host"),
        header("x-forwarded-proto"),
        header("cookie")
    );
    Response::new(Full::from([text.as_bytes(), &body].concat()))
}

/// A proxy that encrypts, and what its clients need. The directory has its certificate.
async fn encrypted(settings: Settings, servers: &[Target]) -> (TempDir, Proxy, ClientTls) {
    let directory = tempfile::tempdir().unwrap();
    let hosts = vec!["127.0.0.1".to_owned()];
    let self_signed = SelfSigned { directory: directory.path().to_owned(), hosts };
    let identity = self_signed.identity();
    let files = ServerFiles { identity, self_signed: Some(self_signed), client_authorities: None };
    let tls = ServerTls::for_clients(files).unwrap();
    let files = ClientFiles { trust: Trust::AnyCertificate, identity: None, self_signed: None };
    let client = ClientTls::for_clients(files).unwrap();
    (directory, proxy_with(settings, Some(tls), servers), client)
}

async fn connect(proxy: &Proxy, client: &ClientTls) -> TokioIo<Stream> {
    let socket = TcpStream::connect(proxy.address()).await.unwrap();
    TokioIo::new(client.connect("127.0.0.1:1", socket).await.unwrap())
}

/// Sends a request over a new connection of HTTP/2 or HTTP/1.1, and returns its status and body.
async fn ask<B>(
    proxy: &Proxy,
    client: &ClientTls,
    is_new: bool,
    request: Request<B>,
) -> (u16, Bytes)
where
    B: Body<Data = Bytes, Error = Infallible> + Send + Unpin + 'static,
{
    let stream = connect(proxy, client).await;
    let response = if is_new {
        let (mut sender, connection) =
            http2::handshake(TokioExecutor::new(), stream).await.unwrap();
        tokio::spawn(connection);
        sender.send_request(request).await.unwrap()
    } else {
        let (mut sender, connection) = http1::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        sender.send_request(request).await.unwrap()
    };
    (response.status().as_u16(), response.into_body().collect().await.unwrap().to_bytes())
}

#[tokio::test]
async fn clients_may_use_both_versions_of_http() {
    let servers = [serve(describe).await];
    let (_directory, proxy, client) = encrypted(Settings::default(), &servers).await;
    for (is_new, uri) in [(true, "https://x.y/a?b"), (false, "/a?b")] {
        let request = Request::post(uri).header("cookie", "a=1").header("cookie", "b=2");
        let request = request.header("x-forwarded-proto", "http").header("host", "x.y");
        let request = request.body(Full::new(Bytes::from_static(b"text"))).unwrap();
        let answer = ask(&proxy, &client, is_new, request).await;
        assert_eq!(answer, (200, "HTTP/1.1 /a?b x.y https a=1; b=2 text".into()));
    }
    let refused = exchange(&proxy, "GET / HTTP/1.1\r\nhost: x\r\n\r\n").await;
    assert!(refused.starts_with("HTTP/1.1 400") && refused.contains("https://"), "{refused}");
}

#[tokio::test]
async fn a_client_without_requests_is_closed() {
    let settings = Settings { header_timeout: Duration::from_millis(300), ..Settings::default() };
    let (_directory, proxy, client) = encrypted(settings, &[serve(describe).await]).await;
    // With HTTP/1.1, it has sent nothing, or one request.
    for asks in [false, true] {
        let mut stream = connect(&proxy, &client).await.into_inner();
        if asks {
            stream.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
        }
        let mut received = Vec::new();
        let ended = timeout(Duration::from_secs(60), stream.read_to_end(&mut received)).await;
        assert!(ended.is_ok(), "asks: {asks}");
        assert_eq!(received.starts_with(b"HTTP/1.1 200"), asks);
    }
    let stream = connect(&proxy, &client).await;
    let (mut sender, connection) = http2::handshake(TokioExecutor::new(), stream).await.unwrap();
    let connection = tokio::spawn(connection);
    let request = Request::get("https://x/").body(Empty::<Bytes>::new()).unwrap();
    assert_eq!(sender.send_request(request).await.unwrap().status(), 200);
    assert!(timeout(Duration::from_secs(60), connection).await.is_ok());
}

#[tokio::test]
async fn a_key_does_not_depend_on_the_version() {
    let mut servers = Vec::new();
    for text in ["0", "1", "2", "3", "4", "5", "6", "7"] {
        servers.push(serve_text(text).await);
    }
    for key in [KeySource::Path, KeySource::Header(HOST)] {
        let settings = Settings { policy: Policy::Key, key, ..Settings::default() };
        let (_directory, proxy, client) = encrypted(settings, &servers).await;
        for name in ["a", "b", "c"] {
            let request = |uri: String| {
                let request = Request::get(uri).header("host", format!("{name}.x"));
                request.body(Full::default()).unwrap()
            };
            let uri = format!("https://{name}.x/{name}");
            let new = ask(&proxy, &client, true, request(uri)).await;
            let old = ask(&proxy, &client, false, request(format!("/{name}"))).await;
            assert_eq!(new, old);
        }
    }
}

#[tokio::test]
async fn refusals_of_a_head_have_no_body() {
    let (_directory, proxy, client) = encrypted(Settings::default(), &[]).await;
    let request = Request::head("https://x.y/").body(Full::default()).unwrap();
    assert_eq!(ask(&proxy, &client, true, request).await, (502, Bytes::new()));
}

/// A body of four bytes, whose end comes a little later, as with some clients.
struct EndsLater(Option<Bytes>, Pin<Box<Sleep>>);

impl Body for EndsLater {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        match self.0.take() {
            Some(data) => Poll::Ready(Some(Ok(Frame::data(data)))),
            None => self.1.as_mut().poll(context).map(|()| None),
        }
    }
}

#[tokio::test]
async fn the_deadline_holds_for_every_upload() {
    let settings = Settings { deadline: Duration::from_millis(200), ..Settings::default() };
    let hangs = async |request: Request<Incoming>| {
        request.into_body().collect().await.unwrap();
        std::future::pending().await
    };
    let (_directory, proxy, client) = encrypted(settings, &[serve(hangs).await]).await;
    let later = Box::pin(sleep(Duration::from_millis(20)));
    let body = EndsLater(Some(Bytes::from_static(b"text")), later);
    let request = Request::post("https://x.y/").header("content-length", "4").body(body).unwrap();
    // Much later, it would be given up for another reason.
    let answer = timeout(Duration::from_secs(30), ask(&proxy, &client, true, request)).await;
    assert_eq!(answer.expect("an answer in time").0, 504);
}

/// An endless body that counts its parts.
struct Endless(Arc<AtomicUsize>);

impl Body for Endless {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self.0.fetch_add(1, Relaxed);
        Poll::Ready(Some(Ok(Frame::data(Bytes::from_static(&[b'x'; 1 << 14])))))
    }
}

#[tokio::test]
async fn an_upload_that_stands_still_leaves_the_others_alone() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let never_reads = target(listener.local_addr().unwrap());
    let settings = Settings { policy: Policy::RoundRobin, ..Settings::default() };
    let (_directory, proxy, client) =
        encrypted(settings, &[never_reads, serve(describe).await]).await;
    let stream = connect(&proxy, &client).await;
    let (mut sender, connection) = http2::handshake(TokioExecutor::new(), stream).await.unwrap();
    tokio::spawn(connection);
    let parts = Arc::new(AtomicUsize::new(0));
    let upload = |body| Request::post("https://x.y/").body(body).unwrap();
    let _waits = sender.send_request(upload(Endless(Arc::clone(&parts)).boxed()));
    let mut before = 0;
    while before == 0 || before < parts.load(Relaxed) {
        before = parts.load(Relaxed);
        sleep(Duration::from_millis(300)).await;
    }
    let body = Full::new(Bytes::from(vec![b'x'; 3 << 20])).boxed();
    let response = timeout(Duration::from_secs(30), sender.send_request(upload(body))).await;
    assert_eq!(response.expect("it need not wait").unwrap().status(), 200);
}
