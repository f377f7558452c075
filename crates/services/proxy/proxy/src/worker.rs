//! A thread that serves clients.

use crate::client_stream::ClientStream;
use crate::header_timer::HeaderTimer;
use crate::http1::{Http, Tunnel};
use crate::limits::{
    HEADER_BYTES_MAX, HEADERS_MAX, IDLE_TIMEOUT, KEEP_ALIVE_AFTER, PING_TIMEOUT, STREAM_BYTES_MAX,
    STREAMS_BYTES_MAX, STREAMS_MAX,
};
use crate::pool::Pool;
use crate::service::Service;
use crate::{Mode, tcp};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use std::error::Error;
use std::net::{IpAddr, TcpStream as StdStream};
use std::sync::Arc;
use synod_tls::limits::HANDSHAKE_TIMEOUT;
use synod_tls::{HandshakeError, ServerTls, Stream};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::{Notify, OwnedSemaphorePermit, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{interval, timeout};
use tracing::debug;

/// The first request of most clients fits.
const READ_BYTES: usize = 16 << 10;
/// What a client gets that does not encrypt.
const NOT_ENCRYPTED: &[u8] = b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\
    content-type: text/plain; charset=utf-8\r\n\r\nthis port needs https://\n";

/// A client's connection, its address, and its place among those that are allowed.
pub(crate) type Accepted = (StdStream, IpAddr, OwnedSemaphorePermit);

/// Serves clients until `stop` says so; then, until those that are left are done.
pub(crate) async fn serve(
    service: Arc<Service>,
    mut accepted: mpsc::UnboundedReceiver<Accepted>,
    stop: watch::Receiver<bool>,
) {
    let pool = Pool::default();
    let mut clients = JoinSet::new();
    let mut looks = interval(IDLE_TIMEOUT);
    loop {
        tokio::select! {
            next = accepted.recv() => {
                let Some((stream, address, permit)) = next else { break };
                let client = serve_client(service.clone(), pool.clone(), stream, address, stop.clone());
                clients.spawn(async move {
                    client.await;
                    drop(permit);
                });
            }
            Some(_) = clients.join_next() => {}
            _ = looks.tick() => pool.expire(),
        }
    }
    while clients.join_next().await.is_some() {}
}

/// Waits until the proxy stops.
async fn stopping(stop: &mut watch::Receiver<bool>) {
    // Without a sender, the proxy is gone.
    let _ = stop.wait_for(|stops| *stops).await;
}

async fn serve_client(
    service: Arc<Service>,
    pool: Pool,
    stream: StdStream,
    client: IpAddr,
    stop: watch::Receiver<bool>,
) {
    let stream = match TcpStream::from_std(stream) {
        Ok(stream) => stream,
        Err(error) => return debug!(%client, "lost a connection: {error}"),
    };
    if service.settings.mode == Mode::Tcp {
        return tcp::pass(service, client, stream).await;
    }
    let stream = match &service.tls {
        Some(tls) => handshake(tls, stream, client).await,
        None => Some(stream.into()),
    };
    let Some(stream) = stream.map(ClientStream::new) else { return };
    let (tunnel, is_encrypted) = (Tunnel::default(), service.tls.is_some());
    let http = Http { service, pool, client, stream: stream.clone(), tunnel: tunnel.clone() };
    let served = match is_encrypted {
        true => serve_any_version(http, stop).await,
        false => serve_http1(http, stop).await.map_err(Into::into),
    };
    match served {
        Ok(()) => tunnel.ended().await,
        Err(error) => debug!(%client, "a connection ended: {error}"),
    }
    stream.linger().await;
}

async fn handshake(tls: &ServerTls, stream: TcpStream, client: IpAddr) -> Option<Stream> {
    match timeout(HANDSHAKE_TIMEOUT, tls.accept(stream)).await {
        Ok(Ok(stream)) => return Some(stream),
        Ok(Err(HandshakeError::NotTls(Some(mut stream)))) => {
            // What is not read would make the system drop the answer. The client is gone if that fails.
            let _ = stream.try_read(&mut [0; READ_BYTES]);
            let _ = stream.write_all(NOT_ENCRYPTED).await;
        }
        Ok(Err(error)) => debug!(%client, "no handshake: {error}"),
        Err(_) => debug!(%client, "no handshake in time"),
    }
    None
}

/// Sets the options of HTTP/1 on either of `hyper`'s builders, which share no trait.
macro_rules! set_up_http1 {
    ($builder:expr, $stream:expr, $header_timeout:expr) => {
        $builder
            .timer(HeaderTimer($stream.clone()))
            .header_read_timeout($header_timeout)
            .max_headers(HEADERS_MAX)
            .preserve_header_case(true)
            .half_close(true)
    };
}

async fn serve_http1(http: Http, mut stop: watch::Receiver<bool>) -> hyper::Result<()> {
    let (stream, header_timeout) = (http.stream.clone(), http.service.settings.header_timeout);
    let answer = service_fn(move |request| http.clone().answer(request));
    let mut connection = std::pin::pin!(
        set_up_http1!(http1::Builder::new(), stream, header_timeout)
            .serve_connection(TokioIo::new(stream), answer)
            .with_upgrades()
    );
    tokio::select! {
        served = &mut connection => return served,
        () = stopping(&mut stop) => {}
    }
    connection.as_mut().graceful_shutdown();
    connection.await
}

async fn serve_any_version(
    http: Http,
    mut stop: watch::Receiver<bool>,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let (stream, header_timeout) = (http.stream.clone(), http.service.settings.header_timeout);
    let requests = Arc::new(Notify::new());
    let begun = Arc::clone(&requests);
    let answer = service_fn(move |request| {
        begun.notify_one();
        http.clone().answer(request)
    });
    let mut builder = auto::Builder::new(TokioExecutor::new());
    set_up_http1!(builder.http1(), stream, header_timeout);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(HEADER_BYTES_MAX)
        .initial_stream_window_size(STREAM_BYTES_MAX)
        .initial_connection_window_size(STREAMS_BYTES_MAX)
        .keep_alive_interval(KEEP_ALIVE_AFTER)
        .keep_alive_timeout(PING_TIMEOUT);
    let connection = builder.serve_connection_with_upgrades(TokioIo::new(stream), answer);
    let mut connection = std::pin::pin!(connection);
    let unused = async { while timeout(header_timeout, requests.notified()).await.is_ok() {} };
    tokio::select! {
        served = &mut connection => return served,
        () = stopping(&mut stop) => {}
        () = unused => {}
    }
    // Requests in progress are still answered.
    connection.as_mut().graceful_shutdown();
    connection.await
}
