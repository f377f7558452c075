//! Sends the data of an HTTP/2 stream as fast as its client reads it.

use bytes::Bytes;
use h2::{Reason, SendStream};
use std::future::poll_fn;
use std::task::{Context, Poll, ready};
use synod_memory::Pool;

/// A stream asks for at most this much of its connection's window at a time, so that it leaves some to the others.
const PIECE_BYTES_MAX: usize = 256 << 10;

/// Hands over only what the client's window takes, and resets the stream if the client stalls while others lack memory.
pub(crate) async fn send_within_window(
    stream: &mut SendStream<Bytes>,
    mut data: Bytes,
    responses: &Pool,
) -> Result<(), h2::Error> {
    while !data.is_empty() {
        let wanted = data.len().min(PIECE_BYTES_MAX);
        let granted = tokio::select! {
            biased;
            granted = poll_fn(|context| wait_for_capacity(stream, wanted, context)) => granted?,
            () = responses.stalled() => {
                // etcd's clients resume their watches after this reason.
                stream.send_reset(Reason::INTERNAL_ERROR);
                return Err(Reason::INTERNAL_ERROR.into());
            }
        };
        stream.send_data(data.split_to(granted.min(wanted)), false)?;
    }
    Ok(())
}

/// Asks for `wanted` bytes of the client's window, and waits for at least one.
pub(super) fn wait_for_capacity(
    stream: &mut SendStream<Bytes>,
    wanted: usize,
    context: &mut Context<'_>,
) -> Poll<Result<usize, h2::Error>> {
    stream.reserve_capacity(wanted);
    while stream.capacity() == 0 {
        match ready!(stream.poll_capacity(context)) {
            Some(granted) => granted.map(drop)?,
            None => return Poll::Ready(Err(Reason::CANCEL.into())),
        }
    }
    Poll::Ready(Ok(stream.capacity()))
}
