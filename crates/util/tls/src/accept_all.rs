//! Performs the TLS handshakes of a listening port concurrently.
//!
//! # Invariants
//! - A slow handshake does not delay others.
//! - Handshakes are bounded in number and time; when there are too many, the oldest is aborted.

use crate::handshake::HandshakeError;
use crate::limits::{ACCEPT_RETRY_DELAY, ACCEPTED_WAITING_MAX, HANDSHAKE_TIMEOUT, HANDSHAKES_MAX};
use crate::server::ServerTls;
use crate::stream::Stream;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};
use tokio_stream::StreamExt;
use tracing::{debug, warn};

/// The response to plain HTTP requests, readable in a terminal or browser.
const PLAIN_HTTP_RESPONSE: &[u8] = b"HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\n\
    connection: close\r\n\r\nThis port speaks TLS: use https://\n";

/// Accepts TLS connections from `sockets` and returns those whose handshake succeeded, each with
/// the `Context` that came with its socket.
///
/// Accepting stops when the receiver is dropped; then `sockets` is dropped as well. `port` names
/// the port in log messages.
///
/// `refused` gets each handshake that one side has rejected.
///
/// # Panics
/// Panics if called outside a tokio runtime.
#[must_use]
pub fn accept_all<Context: Send + 'static>(
    sockets: impl tokio_stream::Stream<Item = io::Result<(TcpStream, Context)>> + Send + Unpin + 'static,
    tls: ServerTls,
    port: &'static str,
    refused: impl Fn(&Context, &HandshakeError) + Send + Sync + 'static,
) -> mpsc::Receiver<(Stream, Context)> {
    let (sender, receiver) = mpsc::channel(ACCEPTED_WAITING_MAX);
    let refused = Box::new(refused);
    let shared = Arc::new(Shared { tls, port, refused, sender, last_warning: Mutex::default() });
    tokio::spawn(run(sockets, shared));
    receiver
}

type Refused<Context> = dyn Fn(&Context, &HandshakeError) + Send + Sync;

struct Shared<Context> {
    refused: Box<Refused<Context>>,
    tls: ServerTls,
    port: &'static str,
    sender: mpsc::Sender<(Stream, Context)>,
    /// The last logged message and its host: repetitions are not logged again.
    last_warning: Mutex<Option<(IpAddr, String)>>,
}

async fn run<Context: Send + 'static>(
    mut sockets: impl tokio_stream::Stream<Item = io::Result<(TcpStream, Context)>> + Unpin,
    shared: Arc<Shared<Context>>,
) {
    let mut handshakes = RunningHandshakes::default();
    loop {
        let accepted = tokio::select! {
            accepted = sockets.next() => accepted,
            () = shared.sender.closed() => return,
        };
        match accepted {
            Some(Ok((socket, context))) => {
                let shaking = tokio::spawn(handshake(Arc::clone(&shared), socket, context));
                handshakes.add(shaking.abort_handle());
            }
            None => return,
            Some(Err(error)) => {
                warn!(port = shared.port, "cannot accept connections: {error}");
                sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// The running handshakes, oldest first. Dropping this aborts them.
#[derive(Default)]
struct RunningHandshakes(VecDeque<AbortHandle>);

impl RunningHandshakes {
    fn add(&mut self, one: AbortHandle) {
        // A handle keeps the memory of its task.
        self.0.retain(|shaking| !shaking.is_finished());
        if self.0.len() >= HANDSHAKES_MAX {
            self.0.pop_front().expect("the length is at least HANDSHAKES_MAX").abort();
        }
        self.0.push_back(one);
    }
}

impl Drop for RunningHandshakes {
    fn drop(&mut self) {
        self.0.iter().for_each(AbortHandle::abort);
    }
}

async fn handshake<Context>(shared: Arc<Shared<Context>>, socket: TcpStream, context: Context) {
    // The client is already gone.
    let Ok(address) = socket.peer_addr() else { return };
    let shaken = timeout(HANDSHAKE_TIMEOUT, accept_tls(&shared.tls, socket)).await;
    match shaken {
        Ok(Ok(stream)) => {
            // The send fails only if the receiver is dropped, that is, the server has stopped.
            let _ = shared.sender.send((stream, context)).await;
        }
        Ok(Err(HandshakeError::Io(error))) => debug!(%address, "no TLS handshake: {error}"),
        Ok(Err(error)) => {
            (shared.refused)(&context, &error);
            shared.warn_once(address, error.to_string());
        }
        Err(_) => shared.warn_once(address, "no TLS handshake in time".to_owned()),
    }
}

async fn accept_tls(tls: &ServerTls, socket: TcpStream) -> Result<Stream, HandshakeError> {
    socket.set_nodelay(true)?;
    match tls.accept(socket).await {
        Err(HandshakeError::NotTls(Some(mut socket))) => {
            respond_to_plain_http(&mut socket).await?;
            Err(HandshakeError::NotTls(None))
        }
        other => other,
    }
}

/// Responds to a plain HTTP request. Reads the request first: closing a socket with unread data
/// resets the connection, and the client could lose the response.
async fn respond_to_plain_http(socket: &mut TcpStream) -> io::Result<()> {
    let mut request = [0; 4096];
    let _ = socket.try_read(&mut request);
    socket.write_all(PLAIN_HTTP_RESPONSE).await?;
    socket.shutdown().await
}

impl<Context> Shared<Context> {
    fn warn_once(&self, address: SocketAddr, text: String) {
        let news = Some((address.ip(), text));
        let mut last = self.last_warning.lock();
        if *last != news {
            let text = news.as_ref().map_or("", |(_, text)| text);
            warn!(port = self.port, %address, "closed a connection: {text}");
            *last = news;
        }
    }
}
