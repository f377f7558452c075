//! The connection of an HTTP client, encrypted or not.

use super::keepalive::Activity;
use crate::accept::Accepted;
use crate::limits::WRITE_BUFFER_BYTES_MAX;
use crate::peer::Peer;
use bytes::{Buf, BytesMut};
use futures::future::BoxFuture;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use synod_memory::Pool;
use synod_tls::Stream;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

/// How often a connection yields before it sends, if other tasks added nothing the last time: once
/// in this many flushes.
const YIELD_EVERY: u32 = 16;

/// The first bytes of every HTTP/2 connection (RFC 9113, section 3.4).
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The connection of one client, with a write buffer.
///
/// Before it sends, it lets other tasks run that are ready, for as long as they add something. One
/// batch of log entries completes many requests, each in its own task. Without this, their answers
/// would be sent one by one.
pub(super) struct Connection {
    stream: Stream,
    peer: Peer,
    /// Bytes that were read to detect the protocol, and not yet returned.
    read_ahead: BytesMut,
    activity: Activity,
    /// Like `activity`, and also noted when the client makes room for a write that has waited.
    liveness: Activity,
    /// Whether the last write had to wait for the client.
    is_blocked: bool,
    /// The memory that the responses to this client take.
    responses: Option<Pool>,
    /// Ends the connection while a write waits: see [`Pool::stalled`].
    stall: Option<BoxFuture<'static, ()>>,
    /// The write buffer.
    write_buffer: BytesMut,
    /// The size of the write buffer when the other tasks last ran, in bytes.
    buffered_bytes_before: usize,
    /// Whether they added anything then.
    others_added: bool,
    /// The number of flushes that had something to send.
    sent: u32,
}

impl From<Accepted> for Connection {
    fn from(accepted: Accepted) -> Self {
        Self {
            peer: accepted.peer(),
            stream: accepted.stream,
            read_ahead: BytesMut::new(),
            activity: Activity::default(),
            liveness: Activity::default(),
            is_blocked: false,
            responses: None,
            stall: None,
            write_buffer: BytesMut::new(),
            buffered_bytes_before: 0,
            others_added: false,
            sent: 0,
        }
    }
}

impl Connection {
    /// The same, but it fails if its client stops reading while others lack memory of this pool.
    pub(super) fn sending_from(self, responses: Pool) -> Self {
        Self { responses: Some(responses), ..self }
    }

    /// Who is at the other end.
    pub(super) fn peer(&self) -> Peer {
        self.peer.clone()
    }

    /// The activity of the connection.
    pub(super) fn activity(&self) -> Activity {
        self.activity.clone()
    }

    /// Whether the client sends or reads anything.
    pub(super) fn liveness(&self) -> Activity {
        self.liveness.clone()
    }

    /// Reads until the protocol is known.
    pub(super) async fn detect_http2(&mut self) -> io::Result<bool> {
        while self.read_ahead.len() < HTTP2_PREFACE.len()
            && HTTP2_PREFACE.starts_with(&self.read_ahead)
        {
            if self.stream.read_buf(&mut self.read_ahead).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(self.read_ahead.starts_with(HTTP2_PREFACE))
    }

    /// Yields to the tasks that are ready, if there is more to send than the last time.
    ///
    /// Resuming may wake another thread, which is wasted on a client that sends one request at a
    /// time. So if no task added anything, this yields only now and then.
    fn yield_to_others(&mut self, context: &Context<'_>) -> Poll<()> {
        let bytes = self.write_buffer.len();
        let waits = match std::mem::replace(&mut self.buffered_bytes_before, bytes) {
            0 => std::mem::take(&mut self.others_added) || self.sent.is_multiple_of(YIELD_EVERY),
            before => {
                self.others_added |= bytes > before;
                bytes > before
            }
        };
        if !waits || bytes == 0 {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    }

    fn send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.sent = self.sent.wrapping_add(u32::from(!self.write_buffer.is_empty()));
        while !self.write_buffer.is_empty() {
            let written = Pin::new(&mut self.stream).poll_write(context, &self.write_buffer);
            if std::mem::replace(&mut self.is_blocked, written.is_pending()) && written.is_ready() {
                self.liveness.note();
            }
            if let Some(pool) = self.responses.as_ref().filter(|_| written.is_pending()) {
                let pool = pool.clone();
                let stall =
                    self.stall.get_or_insert_with(|| Box::pin(async move { pool.stalled().await }));
                ready!(stall.as_mut().poll(context));
                self.stall = None;
                return Poll::Ready(Err(io::Error::other(
                    "the client does not read, and others lack memory",
                )));
            }
            self.stall = None;
            match ready!(written)? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => self.write_buffer.advance(sent),
            }
        }
        self.buffered_bytes_before = 0;
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.read_ahead.is_empty() {
            let taken = self.read_ahead.len().min(buffer.remaining());
            buffer.put_slice(&self.read_ahead.split_to(taken));
            self.activity.note();
            return Poll::Ready(Ok(()));
        }
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        if buffer.filled().len() > before {
            self.activity.note();
            self.liveness.note();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.write_buffer.len() >= WRITE_BUFFER_BYTES_MAX {
            ready!(self.send(context))?;
        }
        let taken = bytes.len().min(WRITE_BUFFER_BYTES_MAX - self.write_buffer.len());
        self.write_buffer.extend_from_slice(&bytes[..taken]);
        Poll::Ready(Ok(taken))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.yield_to_others(context));
        ready!(self.send(context))?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.send(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::rc::Rc;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};
    use tokio::task::{LocalSet, spawn_local};

    /// What the second task has to say is there when the first one's bytes leave.
    #[tokio::test]
    async fn a_flush_waits_for_whatever_is_ready_to_run_and_for_nothing_else() {
        let (mut connection, client) = pair().await;
        let ran = Rc::new(Cell::new(false));
        let other = ran.clone();
        let local = LocalSet::new();
        local
            .run_until(async move {
                spawn_local(async move { other.set(true) });
                connection.write_all(b"answer").await.expect("buffered");
                assert!(!ran.get(), "nothing was sent, so nobody was waited for");
                connection.flush().await.expect("sent");
                assert!(ran.get(), "the other task had its turn");
                connection.write_all(b"alone").await.expect("buffered");
                connection.flush().await.expect("nobody else is ready");
            })
            .await;
        assert_eq!(read_all(client).await, b"answeralone");
    }

    /// Whatever its size, and whether it is flushed or the connection is closed in order.
    #[tokio::test]
    async fn everything_arrives_in_order() {
        let (mut connection, client) = pair().await;
        let sent: Vec<u8> = (0..5 * WRITE_BUFFER_BYTES_MAX).map(|at| (at % 251) as u8).collect();
        let received = tokio::spawn(read_all(client));
        for piece in sent.chunks(WRITE_BUFFER_BYTES_MAX / 3 + 1) {
            connection.write_all(piece).await.expect("taken");
        }
        connection.shutdown().await.expect("sent");
        drop(connection);
        assert!(received.await.expect("read") == sent);
    }

    #[tokio::test]
    async fn a_client_that_only_reads_is_alive() {
        let (mut connection, client) = pair().await;
        let liveness = connection.liveness();
        connection.write_all(b"fits").await.expect("taken");
        connection.flush().await.expect("sent");
        assert!(!liveness.take(), "the kernel accepts this for a client that is gone, too");
        while !connection.is_blocked {
            let _ = futures::poll!(std::pin::pin!(connection.write(&[0; 4096])));
        }
        tokio::spawn(read_all(client));
        connection.flush().await.expect("sent");
        assert!(liveness.take());
    }

    async fn pair() -> (Connection, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let client = TcpStream::connect(listener.local_addr().expect("bound")).await;
        let (socket, _) = listener.accept().await.expect("a client");
        (Connection::from(Accepted::from(Stream::from(socket))), client.expect("connected"))
    }

    async fn read_all(mut client: TcpStream) -> Vec<u8> {
        let mut received = Vec::new();
        client.read_to_end(&mut received).await.expect("closed");
        received
    }
}
