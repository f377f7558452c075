//! The writing half of a connection to a peer. Its task writes most frames; any other thread may write while that task sleeps.

use crate::limits::WRITE_BYTES_TARGET;
use crate::links::Link;
use crate::stream::{Disconnect, write_with_timeout};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use synod_tls::WriteHalf;
use tokio::io::AsyncWrite;
use tokio::sync::Mutex;

/// Frames are taken from the queue and written under this lock, which keeps their order.
pub(crate) type SharedWriter = Arc<Mutex<FrameWriter>>;

#[derive(Debug)]
pub(crate) struct FrameWriter {
    socket: WriteHalf,
    link: Arc<Link>,
    /// Encoded frames, or the rest of them, that the socket has not taken yet.
    pub(crate) unwritten: Vec<u8>,
}

impl FrameWriter {
    pub(crate) fn shared(socket: WriteHalf, link: Arc<Link>) -> SharedWriter {
        let unwritten = Vec::with_capacity(WRITE_BYTES_TARGET);
        Arc::new(Mutex::new(Self { socket, link, unwritten }))
    }

    /// Writes and flushes everything, also what TLS has kept from [`FrameWriter::try_write`].
    pub(crate) async fn write(&mut self) -> Result<(), Disconnect> {
        write_with_timeout(&mut self.socket, &self.unwritten).await?;
        self.link.sent_bytes.add(self.unwritten.len());
        self.unwritten.clear();
        Ok(())
    }

    /// Writes what the socket takes without waiting. Returns whether that was everything. If not, the connection's task must
    /// call [`FrameWriter::write`], which also meets any error again.
    pub(crate) fn try_write(&mut self) -> bool {
        // The task holds the lock while it waits for the socket, so this replaces no waker that is needed.
        let context = &mut Context::from_waker(Waker::noop());
        let mut socket = Pin::new(&mut self.socket);
        let Poll::Ready(Ok(written)) = socket.as_mut().poll_write(context, &self.unwritten) else {
            return false;
        };
        self.link.sent_bytes.add(written);
        self.unwritten.drain(..written);
        self.unwritten.is_empty() && matches!(socket.poll_flush(context), Poll::Ready(Ok(())))
    }
}
