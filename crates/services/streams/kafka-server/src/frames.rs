//! Reads the frames of a connection, within the memory that the node has for them.

use crate::limits::{
    BUFFER_BYTES, CONNECTION_BYTES_MAX, FRAME_TIMEOUT, ORDINARY_FRAME_BYTES_MAX,
    SMALL_FRAME_BYTES_MAX,
};
use bytes::{BufMut, Bytes};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use synod_memory::Memory;
use synod_tls::Stream;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader, ReadHalf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// The memory of one frame, which is free again when this is dropped.
pub(crate) struct Reservation {
    _of_connection: Option<OwnedSemaphorePermit>,
    _of_node: synod_memory::Reservation,
}

pub(crate) struct Frames {
    input: BufReader<ReadHalf<Stream>>,
    of_connection: Arc<Semaphore>,
    of_node: Memory,
}

impl Frames {
    pub(crate) fn new(input: ReadHalf<Stream>, of_node: Memory) -> Self {
        let of_connection = Arc::new(Semaphore::new(CONNECTION_BYTES_MAX));
        Self { input: BufReader::with_capacity(BUFFER_BYTES, input), of_connection, of_node }
    }

    /// Waits for the first byte of the next frame, or for the end. It can be cancelled without losing anything.
    pub(crate) async fn until_readable(&mut self) -> io::Result<()> {
        self.input.fill_buf().await.map(drop)
    }

    /// The next frame without its length; `None` at the end.
    ///
    /// # Errors
    /// [`ErrorKind::InvalidData`] if the client is at fault.
    pub(crate) async fn next(
        &mut self,
        bytes_max: usize,
    ) -> io::Result<Option<(Bytes, Reservation)>> {
        if self.input.fill_buf().await?.is_empty() {
            return Ok(None);
        }
        let announced = self.input.read_u32().await?;
        let length = announced as usize;
        if length > bytes_max {
            return Err(invalid(too_large(announced, bytes_max)));
        }
        let of_node = if length > ORDINARY_FRAME_BYTES_MAX {
            &self.of_node.kafka_large_requests
        } else {
            &self.of_node.kafka_requests
        };
        if !of_node.fits(length) {
            return Err(invalid(format!(
                "a frame of {length} bytes does not fit this node's memory: lower the client's max.request.size, or raise --memory-bytes"
            )));
        }
        let has_logged_in = bytes_max > SMALL_FRAME_BYTES_MAX;
        let reservation = Reservation {
            _of_connection: reserve(&self.of_connection, length.min(CONNECTION_BYTES_MAX)).await,
            _of_node: of_node.reserve(if has_logged_in { length } else { 0 }).await,
        };
        let frame = timeout(FRAME_TIMEOUT, self.read(length)).await;
        let frame = frame.map_err(|_| {
            invalid(format!("a frame of {length} bytes did not arrive in {FRAME_TIMEOUT:?}"))
        })?;
        Ok(Some((frame?, reservation)))
    }

    /// Reads and drops whatever the client still sends.
    pub(crate) async fn discard(&mut self) -> io::Result<u64> {
        tokio::io::copy_buf(&mut self.input, &mut tokio::io::sink()).await
    }

    async fn read(&mut self, length: usize) -> io::Result<Bytes> {
        let mut frame = Vec::with_capacity(length).limit(length);
        while frame.has_remaining_mut() {
            if self.input.read_buf(&mut frame).await? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(frame.into_inner().into())
    }
}

async fn reserve(memory: &Arc<Semaphore>, bytes: usize) -> Option<OwnedSemaphorePermit> {
    Arc::clone(memory).acquire_many_owned(bytes.try_into().ok()?).await.ok()
}

fn too_large(announced: u32, bytes_max: usize) -> String {
    match announced.to_be_bytes() {
        [0x16, 0x03, ..] => "it speaks TLS, and this port has none".to_owned(),
        _ => format!("it announced a frame of {announced} bytes, and the limit is {bytes_max}"),
    }
}

/// The error for something that a client must not send.
pub(crate) fn invalid(text: String) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, text)
}
