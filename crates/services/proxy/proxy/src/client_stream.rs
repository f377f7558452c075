//! A client's connection, which `hyper` reads and writes while the proxy watches for its end.
//!
//! A client that has sent FIN may be gone, or may still wait for its response (RFC 9112, section 9.6). `hyper` can only treat all such
//! clients alike, so the proxy makes it keep them, and decides itself.

use crate::limits::{LINGER_MAX, LINGER_PAUSE_MAX, PROBE_INTERVAL, READ_AHEAD_BYTES_MAX};
use parking_lot::{Mutex, MutexGuard};
use rustix::net::sockopt::set_socket_linger;
use std::future::{pending, poll_fn};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use synod_tls::Stream;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::time::{sleep, timeout};

/// How every response of HTTP/1 begins.
const RESPONSE_START: &[u8] = b"HTTP/1.";
/// The size of the buffer for what is read only to be discarded.
const DISCARD_BYTES: usize = 4 << 10;

/// Clones share the connection. Only one task may use them at a time, because a socket wakes one task.
#[derive(Clone)]
pub(crate) struct ClientStream(Arc<Mutex<State>>);

struct State {
    stream: Stream,
    /// Read while watching for the end, and not yet given to `hyper`.
    read_ahead: Vec<u8>,
    has_ended: bool,
    /// How many bytes of the next response were sent as probes.
    written_ahead: usize,
    /// Whether `hyper` has written all that it had.
    is_flushed: bool,
    is_shut_down: bool,
}

impl ClientStream {
    pub(crate) fn new(stream: Stream) -> Self {
        Self(Arc::new(Mutex::new(State {
            stream,
            read_ahead: Vec::new(),
            has_ended: false,
            written_ahead: 0,
            is_flushed: true,
            is_shut_down: false,
        })))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Whether `hyper` has written all that it had.
    pub(crate) fn is_flushed(&self) -> bool {
        self.lock().is_flushed
    }

    /// Ready once the client has closed its side.
    pub(crate) fn poll_end(&self, context: &mut Context<'_>) -> Poll<()> {
        let state = &mut *self.lock();
        while !state.has_ended {
            let mut bytes = [0; READ_AHEAD_BYTES_MAX];
            let mut buffer = ReadBuf::new(&mut bytes[state.read_ahead.len()..]);
            if buffer.remaining() == 0 {
                return Poll::Pending;
            }
            let read = ready!(Pin::new(&mut state.stream).poll_read(context, &mut buffer));
            state.has_ended = read.is_err() || buffer.filled().is_empty();
            state.read_ahead.extend_from_slice(buffer.filled());
            // `hyper` may be waiting for what was read here.
            context.waker().wake_by_ref();
        }
        Poll::Ready(())
    }

    /// Completes if the client is gone before its response has begun.
    ///
    /// Only a write tells: a closed socket answers it with RST, which fails the next one. So a client that has sent FIN gets the first
    /// bytes of its response early.
    pub(crate) async fn gone(&self) {
        poll_fn(|context| self.poll_end(context)).await;
        for _ in RESPONSE_START {
            sleep(PROBE_INTERVAL).await;
            if poll_fn(|context| Poll::Ready(self.lock().probe(context))).await.is_err() {
                return;
            }
        }
        pending().await
    }

    /// Makes the connection end with RST, which tells a client of HTTP/1.0 that its response is incomplete.
    pub(crate) fn reset_on_close(&self) {
        // It fails only if the client is gone.
        let _ = set_socket_linger(self.lock().stream.socket(), Some(Duration::ZERO));
    }

    /// After the last response, discards what the client still sends. Closing with unread bytes sends RST, and the client may lose
    /// that response (RFC 9112, section 9.6).
    pub(crate) async fn linger(mut self) {
        if !self.lock().is_shut_down {
            return;
        }
        let mut buffer = vec![0; DISCARD_BYTES];
        let discard = async {
            while let Ok(Ok(1..)) = timeout(LINGER_PAUSE_MAX, self.read(&mut buffer)).await {}
        };
        let _ = timeout(LINGER_MAX, discard).await;
    }
}

impl State {
    fn probe(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        let next = RESPONSE_START.get(self.written_ahead..=self.written_ahead);
        // The response to an earlier, pipelined request may still be on its way.
        let Some(next) = next.filter(|_| self.is_flushed) else { return Ok(()) };
        if let Poll::Ready(written) = Pin::new(&mut self.stream).poll_write(context, next)? {
            self.written_ahead += written;
        }
        let _ = Pin::new(&mut self.stream).poll_flush(context)?;
        Ok(())
    }
}

impl AsyncRead for ClientStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut state = self.lock();
        if state.read_ahead.is_empty() && !state.has_ended {
            return Pin::new(&mut state.stream).poll_read(context, buffer);
        }
        let length = buffer.remaining().min(state.read_ahead.len());
        buffer.put_slice(state.read_ahead.drain(..length).as_slice());
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut state = self.lock();
        state.is_flushed = false;
        if state.written_ahead == 0 {
            return Pin::new(&mut state.stream).poll_write_vectored(context, parts);
        }
        let skipped = state.written_ahead.min(parts.iter().map(|part| part.len()).sum());
        state.written_ahead -= skipped;
        Poll::Ready(Ok(skipped))
    }

    fn is_write_vectored(&self) -> bool {
        self.lock().stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.lock();
        ready!(Pin::new(&mut state.stream).poll_flush(context))?;
        state.is_flushed = true;
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.lock();
        state.is_shut_down = true;
        Pin::new(&mut state.stream).poll_shutdown(context)
    }
}
