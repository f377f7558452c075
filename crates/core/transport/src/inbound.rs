//! A byte stream that a peer opened.
//!
//! # Invariants
//! The stream counts towards the limits of the peer port until it is dropped.

use crate::peer_certificate::Proof;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use synod_tls::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::OwnedSemaphorePermit;

/// A byte stream from a peer. Reads and writes as its connection does.
#[derive(Debug)]
pub struct InboundStream {
    stream: Stream,
    proof: Proof,
    /// One permit for the connection and one for the stream.
    _permits: Vec<OwnedSemaphorePermit>,
}

impl InboundStream {
    pub(crate) fn new(stream: Stream, proof: Proof, permits: [OwnedSemaphorePermit; 2]) -> Self {
        Self { stream, proof, _permits: permits.into() }
    }

    /// Creates a stream that does not count towards the limits, because it did not come over the
    /// peer port: a node's own end of a stream to itself.
    #[must_use]
    pub fn uncounted(stream: Stream) -> Self {
        Self { stream, proof: Proof::AnyHost, _permits: Vec::new() }
    }

    /// Returns whether the peer's certificate lets it be the node at the peer URL `url`. Always so
    /// where certificates are not checked.
    #[must_use]
    pub fn is_certified_for(&self, url: &str) -> bool {
        self.proof.covers(url)
    }

    /// Returns the inner stream, which no longer counts towards the limits. The caller must bound
    /// the number of its streams.
    #[must_use]
    pub fn into_stream(self) -> Stream {
        self.stream
    }
}

impl AsyncRead for InboundStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for InboundStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
