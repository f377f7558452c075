//! Splits standard input into messages.

use bytes::{Bytes, BytesMut};
use std::io::{self, Read};
use std::time::Duration;
use synod_cli::problem::Problem;
use tokio::sync::mpsc;

/// The longest message. Brokers accept 1 MiB unless they are configured otherwise.
const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// The capacity of a pipe.
const CHUNK_BYTES: usize = 64 << 10;

/// How many chunks are read ahead, and split together.
const CHUNKS: usize = 16;

/// How long a short read waits for more, so that lines that arrive one by one share a batch.
const LINGER: Duration = Duration::from_millis(5);

pub(super) struct Input {
    chunks: mpsc::Receiver<io::Result<Vec<u8>>>,
    splitter: Splitter,
    has_ended: bool,
}

impl Input {
    /// Starts a thread that reads standard input.
    pub(super) fn start(delimiter: Option<u8>) -> Self {
        let (sender, chunks) = mpsc::channel(CHUNKS);
        std::thread::spawn(move || {
            let mut buffer = vec![0; CHUNK_BYTES];
            loop {
                let chunk = match io::stdin().read(&mut buffer) {
                    Ok(0) => return,
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                    read => read.map(|length| buffer[..length].to_vec()),
                };
                if sender.blocking_send(chunk).is_err() {
                    return;
                }
            }
        });
        Self { chunks, splitter: Splitter { delimiter, open: BytesMut::new() }, has_ended: false }
    }

    /// Returns the messages that have arrived, perhaps none; `None` after the last one.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Bytes>>, Problem> {
        if self.has_ended {
            return Ok(None);
        }
        let Some(first) = self.chunks.recv().await else {
            self.has_ended = true;
            return Ok(self.splitter.finish().map(|last| vec![last]));
        };
        if first.as_ref().is_ok_and(|chunk| chunk.len() < CHUNK_BYTES) && self.chunks.is_empty() {
            tokio::time::sleep(LINGER).await;
        }
        let mut messages = Vec::new();
        let later = std::iter::from_fn(|| self.chunks.try_recv().ok());
        for chunk in std::iter::once(first).chain(later).take(CHUNKS) {
            let chunk =
                chunk.map_err(|error| Problem::Usage(format!("cannot read the input: {error}")))?;
            self.splitter.push(&chunk, &mut messages);
        }
        if self.splitter.open.len() > MAX_MESSAGE_BYTES {
            let limit = MAX_MESSAGE_BYTES >> 20;
            return Err(Problem::Usage(format!(
                "a message has more than {limit} MiB; check --delimiter"
            )));
        }
        Ok(Some(messages))
    }
}

struct Splitter {
    delimiter: Option<u8>,
    /// The beginning of the next message.
    open: BytesMut,
}

impl Splitter {
    fn push(&mut self, chunk: &[u8], messages: &mut Vec<Bytes>) {
        self.open.reserve(chunk.len());
        for (index, piece) in chunk.split(|byte| Some(*byte) == self.delimiter).enumerate() {
            if index > 0 {
                messages.push(self.open.split().freeze());
            }
            self.open.extend_from_slice(piece);
        }
    }

    /// The last message needs no delimiter.
    fn finish(&mut self) -> Option<Bytes> {
        (self.delimiter.is_none() || !self.open.is_empty()).then(|| self.open.split().freeze())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(input: &[u8], delimiter: Option<u8>, chunk_bytes: usize) -> Vec<Bytes> {
        let (mut splitter, mut messages) =
            (Splitter { delimiter, open: BytesMut::new() }, Vec::new());
        input.chunks(chunk_bytes).for_each(|chunk| splitter.push(chunk, &mut messages));
        messages.extend(splitter.finish());
        messages
    }

    #[test]
    fn messages_do_not_depend_on_how_the_input_arrives() {
        for chunk_bytes in 1..9 {
            assert_eq!(split(b"a\n\nbc\r\n", Some(b'\n'), chunk_bytes), ["a", "", "bc\r"]);
            assert_eq!(split(b"a\n\0b", Some(0), chunk_bytes), ["a\n", "b"]);
            assert_eq!(split(b"a\n\0", None, chunk_bytes), ["a\n\0"]);
        }
        assert_eq!((split(b"", Some(0), 1).len(), split(b"", None, 1).len()), (0, 1));
    }
}
