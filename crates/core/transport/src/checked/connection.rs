//! One end of a byte stream: its frames, and whether the other end is alive.
//!
//! # Invariants
//! - The service reads a byte only after its frame has passed the checksum.
//! - After damage or silence, every read and write fails.
//! - A service that does not read stalls the other end's writes, and fails neither end.

use crate::frame::data_header;
use crate::limits::{STREAM_FRAME_BYTES_MAX, STREAM_SILENT_INTERVALS_MAX};
use crate::stream::make_space;
use crate::{Frame, FrameKind, FrameReader};
use bytes::{Buf, Bytes, BytesMut};
use std::fmt;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker, ready};
use synod_tls::Stream;
use tokio::io::{AsyncReadExt, AsyncWrite, ReadBuf};
use tracing::warn;

/// The most slices of one frame, with its header.
const SLICES_MAX: usize = 16;

/// What the other end may still do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Remote {
    Writes,
    /// It writes no more, but still reads and pings.
    OnlyReads,
    Closed,
}

#[derive(Debug)]
pub(super) struct Connection {
    socket: Stream,
    reader: FrameReader,
    /// Checked bytes that the service has not read yet.
    received: Bytes,
    /// The rest of a frame, which the socket has not taken yet.
    unwritten: Bytes,
    remote: Remote,
    is_shut_down: bool,
    /// The number of ticks since the last sign of life.
    silent_ticks: u32,
    failure: Option<(io::ErrorKind, String)>,
    /// The service's tasks. The socket remembers one waker for each direction, which a tick replaces.
    reading: Option<Waker>,
    writing: Option<Waker>,
}

impl Connection {
    pub(super) fn new(socket: Stream) -> Self {
        Self {
            socket,
            reader: FrameReader::new(STREAM_FRAME_BYTES_MAX),
            received: Bytes::new(),
            unwritten: Bytes::new(),
            remote: Remote::Writes,
            is_shut_down: false,
            silent_ticks: 0,
            failure: None,
            reading: None,
            writing: None,
        }
    }

    pub(super) fn socket(&mut self) -> &mut Stream {
        &mut self.socket
    }

    pub(super) fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        remember(&mut self.reading, context);
        while self.received.is_empty() && self.remote == Remote::Writes {
            ready!(self.poll_frame(context))?;
        }
        let length = buffer.remaining().min(self.received.len());
        buffer.put_slice(&self.received[..length]);
        consume(&mut self.received, length);
        Poll::Ready(Ok(()))
    }

    /// Writes the first bytes of `slices` as one frame.
    pub(super) fn poll_write(
        &mut self,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        remember(&mut self.writing, context);
        ready!(self.poll_unwritten(context))?;
        if self.is_shut_down || self.remote == Remote::Closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let mut frame = [IoSlice::new(&[]); SLICES_MAX];
        let (mut count, mut length) = (1, 0);
        for slice in slices.iter().filter(|slice| !slice.is_empty()).take(SLICES_MAX - 1) {
            let part = &slice[..slice.len().min(STREAM_FRAME_BYTES_MAX - length)];
            frame[count] = IoSlice::new(part);
            count += 1;
            length += part.len();
        }
        // An empty frame would end the stream.
        if length > 0 {
            let header = data_header(&frame[1..count]);
            frame[0] = IoSlice::new(&header);
            self.send(context, &mut frame[..count])?;
        }
        Poll::Ready(Ok(length))
    }

    pub(super) fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        remember(&mut self.writing, context);
        ready!(self.poll_unwritten(context))?;
        Pin::new(&mut self.socket).poll_flush(context)
    }

    /// Ends this direction. The socket stays open for the pings.
    pub(super) fn poll_shutdown(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.remote == Remote::Closed {
            return Poll::Ready(Ok(()));
        }
        ready!(self.poll_flush(context))?;
        if !self.is_shut_down {
            self.is_shut_down = true;
            self.unwritten = encoded(&Frame::data(Bytes::new()));
        }
        self.poll_flush(context)
    }

    /// Closes the connection in order. A socket that was simply closed would respond to the next ping with a reset, and drop
    /// what it has not sent yet.
    pub(super) fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_unwritten(context))?;
        ready!(Pin::new(&mut self.socket).poll_shutdown(context))?;
        // If the other end sends data, it needs that reset.
        self.poll_ahead(context)
    }

    /// Sends a ping, and fails the connection if the other end has been silent for too long.
    pub(super) fn tick(&mut self) {
        if self.failure.is_some() {
            return;
        }
        let context = &mut Context::from_waker(Waker::noop());
        self.silent_ticks += 1;
        // An error stays in `failure`.
        let _ = self.poll_ahead(context);
        if self.remote == Remote::Closed {
            // The other end waits for this.
            let _ = Pin::new(&mut self.socket).poll_shutdown(context);
        } else {
            // After a write has failed, the service can still read what has arrived.
            let _ = self.poll_ping(context);
            self.check_silence();
        }
        if !self.reader.has_rest() {
            *self.reader.buffer() = BytesMut::new();
        }
        self.wake_service();
    }

    fn check_silence(&mut self) {
        // Pings may wait behind data that the service has not read, or for a runtime that is busy.
        let unread = self.socket.with_socket(&|socket| rustix::io::ioctl_fionread(socket));
        if !self.received.is_empty() || matches!(unread, Some(Ok(1..))) {
            self.silent_ticks = 0;
        }
        if self.silent_ticks >= STREAM_SILENT_INTERVALS_MAX {
            self.fail(&io::Error::new(io::ErrorKind::TimedOut, "the other node is silent"));
        }
    }

    fn poll_ping(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.unwritten.is_empty() {
            self.unwritten = encoded(&Frame::without_group(FrameKind::Ping, Bytes::new()));
        }
        ready!(self.poll_unwritten(context))?;
        Pin::new(&mut self.socket).poll_flush(context)
    }

    /// Writes a frame as far as the socket takes it, and copies only the rest.
    fn send(&mut self, context: &mut Context<'_>, mut frame: &mut [IoSlice<'_>]) -> io::Result<()> {
        assert!(self.unwritten.is_empty(), "frames do not interleave");
        while !frame.is_empty() {
            match Pin::new(&mut self.socket).poll_write_vectored(context, frame)? {
                Poll::Ready(0) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(written) => IoSlice::advance_slices(&mut frame, written),
                Poll::Pending => break,
            }
        }
        let rest: Vec<&[u8]> = frame.iter().map(|slice| &**slice).collect();
        self.unwritten = rest.concat().into();
        Ok(())
    }

    fn poll_unwritten(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check_failure()?;
        while !self.unwritten.is_empty() {
            match ready!(Pin::new(&mut self.socket).poll_write(context, &self.unwritten))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => consume(&mut self.unwritten, written),
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Reads up to the next data, or to the end of the connection.
    fn poll_ahead(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.received.is_empty() && self.remote != Remote::Closed {
            ready!(self.poll_frame(context))?;
        }
        Poll::Ready(Ok(()))
    }

    /// Handles the next frame, or the end of the connection.
    fn poll_frame(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check_failure()?;
        let next = ready!(self.poll_next(context));
        let handled = next.and_then(|frame| self.handle(frame));
        Poll::Ready(handled.inspect_err(|error| self.fail(error)))
    }

    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Option<Frame>>> {
        loop {
            if let Some(frame) = self.reader.next_frame().map_err(damaged)? {
                return Poll::Ready(Ok(Some(frame)));
            }
            let missing = self.reader.missing_bytes().map_err(damaged)?;
            make_space(self.reader.buffer(), missing);
            let read = ready!(pin!(self.socket.read_buf(self.reader.buffer())).poll(context))?;
            match read {
                0 if self.reader.has_rest() => {
                    return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
                }
                0 => return Poll::Ready(Ok(None)),
                _ => self.silent_ticks = 0,
            }
        }
    }

    fn handle(&mut self, frame: Option<Frame>) -> io::Result<()> {
        assert!(self.received.is_empty(), "no frame replaces bytes that the service has not read");
        let Some(Frame { kind, body, .. }) = frame else {
            self.remote = Remote::Closed;
            return Ok(());
        };
        match (kind, self.remote) {
            (FrameKind::Ping, _) => {}
            (FrameKind::Data, Remote::Writes) if body.is_empty() => self.remote = Remote::OnlyReads,
            (FrameKind::Data, Remote::Writes) => self.received = body,
            _ => return Err(damaged(format_args!("unexpected frame {kind:?}"))),
        }
        Ok(())
    }

    fn check_failure(&self) -> io::Result<()> {
        match &self.failure {
            Some((kind, text)) => Err(io::Error::new(*kind, text.clone())),
            None => Ok(()),
        }
    }

    fn fail(&mut self, error: &io::Error) {
        if self.failure.is_some() {
            return;
        }
        if error.kind() == io::ErrorKind::InvalidData {
            let address = self.socket.with_socket(&|socket| socket.peer_addr().ok()).flatten();
            let address = address.map(tracing::field::display);
            warn!(
                address,
                "closed a byte stream to another node: {error}. Check the network between them"
            );
        }
        self.failure = Some((error.kind(), error.to_string()));
        self.wake_service();
    }

    fn wake_service(&mut self) {
        self.reading.take().into_iter().chain(self.writing.take()).for_each(Waker::wake);
    }
}

fn damaged(why: impl fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("malformed frame: {why}"))
}

fn encoded(frame: &Frame) -> Bytes {
    let mut raw = Vec::with_capacity(frame.wire_bytes());
    frame.encode_into(&mut raw);
    raw.into()
}

/// Drops the first bytes, and the allocation with the last one.
fn consume(bytes: &mut Bytes, length: usize) {
    bytes.advance(length);
    if bytes.is_empty() {
        *bytes = Bytes::new();
    }
}

fn remember(place: &mut Option<Waker>, context: &Context<'_>) {
    if !place.as_ref().is_some_and(|known| known.will_wake(context.waker())) {
        *place = Some(context.waker().clone());
    }
}
