//! Byte streams with checksums and keepalives, the same at both ends.
//!
//! The service reads and writes on its own thread, so bulk data never passes the transport's. A task there only sends the pings,
//! watches for silence, and closes the connection after the service has dropped it.

mod connection;
#[cfg(test)]
mod tests;

use crate::limits::{STREAM_LINGER_MAX, STREAM_PING_INTERVAL};
use connection::Connection;
use parking_lot::Mutex;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use synod_tls::{Layer, Stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};

/// The first version of the protocol whose byte streams have frames.
const FIRST_VERSION: u32 = 6;

/// Turns a connection in this `version` of the protocol into a byte stream. `runtime` sends its pings.
pub(crate) fn over(socket: Stream, version: u32, runtime: &Handle) -> Stream {
    const { assert!(crate::PROTOCOL_VERSION_MIN < FIRST_VERSION, "every stream has frames") };
    if version < FIRST_VERSION {
        return socket;
    }
    let connection = Arc::new(Mutex::new(Connection::new(socket)));
    let (_in_use, dropped) = oneshot::channel();
    runtime.spawn(keep_alive(Arc::clone(&connection), dropped));
    Stream::layered(Checked { connection, _in_use })
}

async fn keep_alive(connection: Arc<Mutex<Connection>>, mut dropped: oneshot::Receiver<()>) {
    let mut ticks = interval_at(Instant::now() + STREAM_PING_INTERVAL, STREAM_PING_INTERVAL);
    // A pause of this process is no silence of the other end.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = &mut dropped => break,
            _ = ticks.tick() => connection.lock().tick(),
        }
    }
    let closing = poll_fn(|context| connection.lock().poll_close(context));
    // The socket is closed in any case, and no service is left that could use an error.
    let _ = timeout(STREAM_LINGER_MAX, closing).await;
}

/// The service's end of a [`Connection`].
#[derive(Debug)]
struct Checked {
    connection: Arc<Mutex<Connection>>,
    /// Dropping it makes [`keep_alive`] close the connection.
    _in_use: oneshot::Sender<()>,
}

impl Layer for Checked {
    fn below(&self, action: &mut dyn FnMut(&mut Stream)) {
        action(self.connection.lock().socket());
    }
}

impl AsyncRead for Checked {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.connection.lock().poll_read(context, buffer)
    }
}

impl AsyncWrite for Checked {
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
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.connection.lock().poll_write(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.connection.lock().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.connection.lock().poll_shutdown(context)
    }
}
