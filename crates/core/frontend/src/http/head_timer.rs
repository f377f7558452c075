//! Tells idle HTTP/1.1 connections from those on which a request arrives too slowly.
//!
//! `hyper` has one limit for both: it sleeps from the end of a request until the head of the next one
//! is complete. It polls the sleep whenever it has read a part of the head.

use super::keepalive::Activity;
use hyper::rt::{Sleep, Timer};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

/// The timer of one connection. Its sleeps end at the deadline for idle connections that `hyper`
/// asks for, or soon after the first bytes have arrived.
pub(super) struct HeadTimer {
    activity: Activity,
    /// How long a head may take to arrive, once it has begun.
    head_timeout: Duration,
}

impl HeadTimer {
    /// Needs the `activity` of the connection, which nothing else may take.
    pub(super) fn new(activity: Activity, head_timeout: Duration) -> Self {
        Self { activity, head_timeout }
    }
}

impl Timer for HeadTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        self.sleep_until(Instant::now() + duration)
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>> {
        // What has arrived until now belongs to the last request.
        self.activity.take();
        Box::pin(UntilHead {
            activity: self.activity.clone(),
            head_timeout: self.head_timeout,
            has_begun: false,
            sleep: Box::pin(tokio::time::sleep_until(deadline.into())),
        })
    }
}

struct UntilHead {
    activity: Activity,
    head_timeout: Duration,
    has_begun: bool,
    sleep: Pin<Box<tokio::time::Sleep>>,
}

impl Sleep for UntilHead {}

impl Future for UntilHead {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if !self.has_begun && self.activity.take() {
            self.has_begun = true;
            let deadline = tokio::time::Instant::now() + self.head_timeout;
            self.sleep.as_mut().reset(deadline);
        }
        self.sleep.as_mut().poll(context)
    }
}

#[cfg(test)]
mod tests {
    use super::super::connection::Connection;
    use super::*;
    use crate::accept::Accepted;
    use http_body_util::Empty;
    use hyper::body::{Bytes, Incoming};
    use hyper::server::conn::http1::Builder;
    use hyper::service::service_fn;
    use hyper::{Request, Response};
    use hyper_util::rt::TokioIo;
    use std::convert::Infallible;
    use synod_tls::Stream;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nHost: a\r\n\r\n";
    const HEAD_TIMEOUT: Duration = Duration::from_millis(100);

    /// A connection to a server that answers every request.
    async fn connect(idle_timeout: Duration) -> TcpStream {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let connection =
            Connection::from(Accepted::from(Stream::from(listener.accept().await.unwrap().0)));
        let answer = service_fn(async |_: Request<Incoming>| {
            Ok::<_, Infallible>(Response::new(Empty::<Bytes>::new()))
        });
        let mut http = Builder::new();
        http.header_read_timeout(idle_timeout);
        http.timer(HeadTimer::new(connection.activity(), HEAD_TIMEOUT));
        tokio::spawn(http.serve_connection(TokioIo::new(connection), answer));
        client
    }

    async fn ask(client: &mut TcpStream) {
        client.write_all(REQUEST).await.unwrap();
        let mut answer = Vec::new();
        while !answer.ends_with(b"\r\n\r\n") {
            assert!(client.read_buf(&mut answer).await.unwrap() > 0, "the connection was closed");
        }
    }

    #[tokio::test]
    #[ignore = "slow set: real sockets wait for real time"]
    async fn an_idle_connection_stays_and_half_a_request_ends_it_soon() {
        let mut client = connect(Duration::from_secs(3600)).await;
        for _ in 0..3 {
            ask(&mut client).await;
            tokio::time::sleep(3 * HEAD_TIMEOUT).await;
        }
        client.write_all(&REQUEST[..9]).await.unwrap();
        assert_eq!(client.read(&mut [0]).await.unwrap(), 0, "the server closes it");
    }

    #[tokio::test]
    #[ignore = "slow set: real sockets wait for real time"]
    async fn an_idle_connection_does_not_stay_for_ever() {
        let mut client = connect(2 * HEAD_TIMEOUT).await;
        ask(&mut client).await;
        assert_eq!(client.read(&mut [0]).await.unwrap(), 0, "the server closes it");
    }
}
