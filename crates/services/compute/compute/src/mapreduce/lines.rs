//! Streams of text, and their division into lines.

use bytes::{Bytes, BytesMut};
use datafusion::error::Result;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use memchr::{memchr, memrchr};

use super::limits::{CHUNK_BYTES, LINE_BYTES_MAX};
use crate::error::Error;

/// Text in chunks, which may end within a line.
pub(super) type Text = BoxStream<'static, Result<Bytes>>;

/// Adds a line end if the last line has none.
pub(super) fn terminated(text: Text) -> Text {
    let step = |state: Option<(Text, bool)>| async move {
        let Some((mut text, is_open)) = state else { return Ok(None) };
        Ok(match text.try_next().await? {
            Some(chunk) => {
                let is_open = chunk.last().map_or(is_open, |last| *last != b'\n');
                Some((chunk, Some((text, is_open))))
            }
            None => is_open.then(|| (Bytes::from_static(b"\n"), None)),
        })
    };
    stream::try_unfold(Some((text, false)), step).boxed()
}

/// Reads a [`terminated`] text in chunks of whole lines.
pub(super) struct WholeLines {
    text: Text,
    unread: Bytes,
    /// The beginning of a line that continues in the next chunk.
    begun: BytesMut,
}

impl WholeLines {
    pub(super) fn new(text: Text) -> Self {
        Self { text, unread: Bytes::new(), begun: BytesMut::new() }
    }

    /// Returns at most [`CHUNK_BYTES`] of lines, or one longer line; `None` after the last.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>> {
        loop {
            if let Some(lines) = self.take_lines()? {
                return Ok(Some(lines));
            }
            if self.unread.is_empty() {
                let Some(chunk) = self.text.try_next().await? else { return Ok(None) };
                self.unread = chunk;
            }
        }
    }

    fn take_lines(&mut self) -> Result<Option<Bytes>, Error> {
        let window = &self.unread[..self.unread.len().min(CHUNK_BYTES)];
        if let Some(end) = memrchr(b'\n', window).filter(|_| self.begun.is_empty()) {
            return Ok(Some(self.unread.split_to(end + 1)));
        }
        let end = memchr(b'\n', window);
        if self.begun.len() + end.unwrap_or(window.len()) > LINE_BYTES_MAX {
            return Err(Error::failed(format!(
                "the map output has a line of more than {LINE_BYTES_MAX} bytes; \
                 no record can be longer, so write shorter lines"
            )));
        }
        let length = end.map_or(window.len(), |end| end + 1);
        self.begun.extend_from_slice(&self.unread.split_to(length));
        Ok(end.map(|_| self.begun.split().freeze()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(text: &[u8], chunk_bytes: usize) -> Result<Vec<Bytes>> {
        let chunks: Vec<_> = text.chunks(chunk_bytes).map(|it| Ok(it.to_vec().into())).collect();
        let mut lines = WholeLines::new(terminated(stream::iter(chunks).boxed()));
        let mut all = Vec::new();
        while let Some(chunk) = lines.next().await? {
            all.push(chunk);
        }
        Ok(all)
    }

    #[tokio::test]
    async fn chunks_end_with_lines_and_lose_nothing() {
        let text = b"a\t1\nno tab\n\n\xff\r\nlast";
        for chunk_bytes in 1..=text.len() {
            let chunks = read(text, chunk_bytes).await.unwrap();
            assert!(chunks.iter().all(|chunk| chunk.ends_with(b"\n")));
            assert_eq!(chunks.concat(), [&text[..], b"\n"].concat());
        }
    }

    #[tokio::test]
    async fn the_length_of_a_line_is_limited() {
        let line = vec![b'x'; LINE_BYTES_MAX + 1];
        assert_eq!(read(&line[1..], usize::MAX).await.unwrap().len(), 1);
        let refusal = Error::from(read(&line, usize::MAX).await.unwrap_err()).to_string();
        assert!(refusal.contains("line of more than"), "{refusal}");
    }
}
