//! Servers and clients for the tests.

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use std::convert::Infallible;
use std::future::Future;
use std::net::{SocketAddr, TcpListener as StdListener};
use std::time::Duration;
use synod_proxy::{Proxy, Settings, Target};
use synod_tls::ServerTls;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

/// Ends a test that hangs.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Starts a server that answers like this.
pub(crate) async fn serve<F, A>(answer: F) -> Target
where
    F: Fn(Request<Incoming>) -> A + Clone + Send + Sync + 'static,
    A: Future<Output = Response<Full<Bytes>>> + Send,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let answer = answer.clone();
            let service = service_fn(move |request| {
                let answering = answer(request);
                async move { Ok::<_, Infallible>(answering.await) }
            });
            let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
            tokio::spawn(connection.with_upgrades());
        }
    });
    target(address)
}

/// A server that answers every request with this text.
pub(crate) async fn serve_text(text: &'static str) -> Target {
    serve(move |_| async move { Response::new(Full::from(text)) }).await
}

/// A server that reads a request and closes the connection. Each request is reported.
pub(crate) async fn serve_nothing(seen: tokio::sync::mpsc::UnboundedSender<()>) -> Target {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let length = stream.read(&mut [0; 4096]).await.unwrap();
            assert!(length > 0);
            let _ = seen.send(());
        }
    });
    target(address)
}

/// The address of a server that has ended.
pub(crate) fn absent() -> Target {
    target(StdListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap())
}

pub(crate) fn target(address: SocketAddr) -> Target {
    Target { address: address.to_string(), weight: 1 }
}

pub(crate) fn proxy(settings: Settings, servers: &[Target]) -> Proxy {
    proxy_with(settings, None, servers)
}

pub(crate) fn proxy_with(settings: Settings, tls: Option<ServerTls>, servers: &[Target]) -> Proxy {
    let listener = StdListener::bind("127.0.0.1:0").unwrap();
    let proxy = Proxy::start(listener, settings, tls, 2, 1).unwrap();
    proxy.set_servers(servers);
    proxy
}

/// Sends this over a new connection, and returns what comes until it is closed.
pub(crate) async fn exchange(proxy: &Proxy, sent: &str) -> String {
    let exchanging = async {
        let mut stream = TcpStream::connect(proxy.address()).await.unwrap();
        stream.write_all(sent.as_bytes()).await.unwrap();
        let mut received = String::new();
        stream.read_to_string(&mut received).await.unwrap();
        received
    };
    timeout(TIMEOUT, exchanging).await.expect("an answer")
}

/// Sends a request, and returns its status and body.
pub(crate) async fn request(proxy: &Proxy, method: &str, body: &str) -> (u16, String) {
    let length =
        if body.is_empty() { String::new() } else { format!("content-length: {}\r\n", body.len()) };
    let sent =
        format!("{method} /a?b HTTP/1.1\r\nhost: x\r\nconnection: close\r\n{length}\r\n{body}");
    let received = exchange(proxy, &sent).await;
    let (head, body) = received.split_once("\r\n\r\n").expect("an answer");
    (head[9..12].parse().unwrap(), body.to_owned())
}

/// A server that sends these bytes for each request, whatever it is. It reports what it reads. It may close the connection afterwards.
pub(crate) async fn serve_raw(
    answer: &'static str,
    closes: bool,
) -> (Target, tokio::sync::mpsc::UnboundedReceiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, seen) = tokio::sync::mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let (mut read, mut buffer) = (String::new(), [0; 65536]);
            // A request ends with an empty line, or with the last chunk.
            while !read.ends_with("\r\n\r\n")
                || read.contains("chunked") && !read.contains("\r\n0\r\n")
            {
                let length = stream.read(&mut buffer).await.unwrap_or(0);
                if length == 0 || closes && read.contains("\r\n\r\n") {
                    break;
                }
                read += &String::from_utf8_lossy(&buffer[..length]);
            }
            let _ = sender.send(read);
            let _ = stream.write_all(answer.as_bytes()).await;
        }
    });
    (target(address), seen)
}

/// A server whose connections the test handles itself.
pub(crate) struct Manual(TcpListener);

impl Manual {
    pub(crate) async fn start() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }

    pub(crate) fn target(&self) -> Target {
        target(self.0.local_addr().unwrap())
    }

    /// The next new connection, and the head of its first request.
    pub(crate) async fn request(&self) -> (TcpStream, String) {
        let (mut stream, _) = within_timeout(self.0.accept()).await.unwrap();
        let head = read_head(&mut stream).await;
        (stream, head)
    }
}

/// A proxy whose clients all share one pool of connections.
pub(crate) fn proxy_on_one_thread(settings: Settings, servers: &[Target]) -> Proxy {
    let listener = StdListener::bind("127.0.0.1:0").unwrap();
    let proxy = Proxy::start(listener, settings, None, 1, 1).unwrap();
    proxy.set_servers(servers);
    proxy
}

/// Sends this over a new connection.
pub(crate) async fn send(proxy: &Proxy, sent: &str) -> TcpStream {
    let mut stream = TcpStream::connect(proxy.address()).await.unwrap();
    stream.write_all(sent.as_bytes()).await.unwrap();
    stream
}

/// Reads up to an empty line, and no further.
pub(crate) async fn read_head(stream: &mut TcpStream) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(within_timeout(stream.read_u8()).await.unwrap());
    }
    String::from_utf8(head).unwrap()
}

/// Reads until the connection is closed.
pub(crate) async fn read_rest(stream: &mut TcpStream) -> std::io::Result<String> {
    let mut rest = String::new();
    within_timeout(stream.read_to_string(&mut rest)).await.map(|_| rest)
}

pub(crate) async fn within_timeout<T>(future: impl Future<Output = T>) -> T {
    timeout(TIMEOUT, future).await.expect("it happens soon or never")
}

pub(crate) async fn until(condition: impl Fn() -> bool) {
    within_timeout(async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    })
    .await;
}
