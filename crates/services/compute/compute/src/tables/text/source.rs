//! The text of a file: decompressed, decoded, and handed to parsers in blocks.
//!
//! An offset counts the bytes of that text in UTF-8. Lines are counted only for an error, by reading the file again.

use std::ops::Range;

use bytes::Bytes;
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use futures::{StreamExt, TryStreamExt, stream};

use super::encoding::{self, MAGIC_BYTES};
use crate::error::Error;
use crate::storage::{ByteStream, InputFile, Storage};
use crate::tables::limits::{BLOCK_BYTES, RECORD_BYTES_MAX};
use crate::tables::notices::excerpt;

/// [`Storage::read`], which tests replace.
pub(in crate::tables) trait ReadFile: Clone + Send + Sync + 'static {
    fn read(&self, file: &InputFile, range: Range<u64>) -> ByteStream;
}

impl ReadFile for Storage {
    fn read(&self, file: &InputFile, range: Range<u64>) -> ByteStream {
        Self::read(self, file, range)
    }
}

/// What is wrong at a place in a block of text.
#[derive(Debug)]
pub(super) struct Fault {
    pub(super) at: usize,
    pub(super) column: Option<String>,
    pub(super) cause: String,
    /// The text ends within a record.
    pub(super) is_unfinished: bool,
}

impl Fault {
    pub(super) fn new(at: usize, cause: impl Into<String>) -> Self {
        Self { at, column: None, cause: cause.into(), is_unfinished: false }
    }

    pub(super) fn unfinished(at: usize, cause: impl Into<String>) -> Self {
        Self { is_unfinished: true, ..Self::new(at, cause) }
    }
}

/// How many bytes a parser has consumed, and what it made of them. Without a result it needs more text.
pub(super) type Step<T> = Result<(usize, Option<T>), Fault>;

/// The decompressed bytes of a file, of which the first are at hand.
pub(super) struct Opened {
    pub(super) head: Bytes,
    rest: ByteStream,
    pub(super) is_compressed: bool,
}

impl Opened {
    /// Reads at least `bytes` bytes, if the file has them.
    pub(super) async fn new(
        storage: &impl ReadFile,
        file: &InputFile,
        bytes: usize,
    ) -> Result<Self, Error> {
        let stored = Self::peek(storage.read(file, 0..file.size), MAGIC_BYTES).await?;
        let Some(compression) = encoding::compression(&stored.head) else {
            return Self::peek(stored.into_stream(), bytes).await;
        };
        let plain = compression.decompress(&file.url, stored.into_stream());
        Ok(Self { is_compressed: true, ..Self::peek(plain, bytes).await? })
    }

    async fn peek(bytes: ByteStream, wanted: usize) -> Result<Self, Error> {
        let (mut head, mut rest) = (Vec::new(), bytes.fuse());
        while head.len() < wanted
            && let Some(piece) = rest.try_next().await?
        {
            head.extend_from_slice(&piece);
        }
        Ok(Self { head: head.into(), rest: rest.boxed(), is_compressed: false })
    }

    pub(super) fn into_stream(self) -> ByteStream {
        stream::iter([Ok(self.head)]).chain(self.rest).boxed()
    }
}

pub(super) struct Source<S> {
    storage: S,
    file: InputFile,
    bytes: ByteStream,
    decoder: Decoder,
    text: String,
    /// The bytes of `text` that parsers are done with.
    consumed: usize,
    /// The offset of `text` in the file's text.
    base: u64,
    is_at_end: bool,
    /// The bytes after `text` are not in the encoding.
    is_malformed: bool,
    /// The bytes end before the file does.
    is_cut: bool,
}

impl<S: ReadFile> Source<S> {
    pub(super) fn whole(
        storage: &S,
        file: &InputFile,
        opened: Opened,
        encoding: &'static Encoding,
    ) -> Self {
        Self::new(storage, file, opened.into_stream(), encoding)
    }

    /// For a file in UTF-8 that is not compressed.
    pub(super) fn range(storage: &S, file: &InputFile, range: Range<u64>) -> Self {
        let (base, is_cut) = (range.start, range.end < file.size);
        Self { base, is_cut, ..Self::new(storage, file, storage.read(file, range), UTF_8) }
    }

    fn new(storage: &S, file: &InputFile, bytes: ByteStream, encoding: &'static Encoding) -> Self {
        Self {
            storage: storage.clone(),
            file: file.clone(),
            bytes,
            decoder: encoding.new_decoder_without_bom_handling(),
            text: String::new(),
            consumed: 0,
            base: 0,
            is_at_end: false,
            is_malformed: false,
            is_cut: false,
        }
    }

    /// The offset of the text that the next parser gets.
    pub(super) fn offset(&self) -> u64 {
        self.base + self.consumed as u64
    }

    /// Calls a parser with the remaining text, and whether that is all, until it has a result. Returns `None` at the end.
    pub(super) async fn parse<T>(
        &mut self,
        mut parser: impl FnMut(&str, bool) -> Step<T>,
    ) -> Result<Option<T>, Error> {
        loop {
            let fault = match parser(&self.text[self.consumed..], self.is_at_end) {
                Ok((consumed, result)) => {
                    self.consumed += consumed;
                    if result.is_some() || self.is_at_end {
                        return Ok(result);
                    }
                    self.obstacle()
                }
                Err(fault) => Some(fault),
            };
            match fault {
                Some(fault) => return Err(self.explain(fault).await),
                None => self.fill().await?,
            }
        }
    }

    pub(super) async fn skip_to(&mut self, offset: u64) -> Result<(), Error> {
        let mut left = offset.saturating_sub(self.offset());
        let skip = |text: &str, _| {
            let bytes = text.floor_char_boundary(left.min(text.len() as u64) as usize);
            left -= bytes as u64;
            Ok((bytes, (bytes < text.len() || left == 0).then_some(())))
        };
        self.parse(skip).await.map(drop)
    }

    /// Why a parser cannot get more text.
    fn obstacle(&self) -> Option<Fault> {
        let pending = self.text.len() - self.consumed;
        if self.is_malformed {
            let cause = format!(
                "the text is not {}: name its encoding, as in encoding => 'windows-1252'",
                self.decoder.encoding().name()
            );
            return Some(Fault::new(pending, cause));
        }
        (pending > RECORD_BYTES_MAX).then(|| {
            let limit = RECORD_BYTES_MAX >> 20;
            let advice =
                "look for a quote that is not closed, or write one JSON object for each row";
            Fault::new(0, format!("the record is longer than the limit of {limit} MiB: {advice}"))
        })
    }

    /// At least doubles the remaining text, so that a long record is parsed only a few times.
    async fn fill(&mut self) -> Result<(), Error> {
        self.text.drain(..self.consumed);
        (self.base, self.consumed) = (self.offset(), 0);
        let wanted = (self.text.len() * 2).clamp(BLOCK_BYTES, RECORD_BYTES_MAX + 1);
        while self.text.len() < wanted && !self.is_at_end && !self.is_malformed {
            let piece = self.bytes.try_next().await?;
            let (is_last, piece) = (piece.is_none(), piece.unwrap_or_default());
            let space = self.decoder.max_utf8_buffer_length_without_replacement(piece.len());
            self.text.reserve(space.expect("a piece is far smaller than the address space"));
            let (result, _) =
                self.decoder.decode_to_string_without_replacement(&piece, &mut self.text, is_last);
            self.is_malformed = result != DecoderResult::InputEmpty;
            self.is_at_end = is_last && !self.is_malformed;
        }
        Ok(())
    }

    async fn explain(&mut self, fault: Fault) -> Error {
        let line = match self.line_of(self.offset() + fault.at as u64).await {
            Ok(line) => line,
            Err(error) => return error,
        };
        let column = fault.column.map(|name| format!(", column \"{}\"", excerpt(&name)));
        let cause = if fault.is_unfinished && self.is_cut {
            "this record does not end where the file was split: set parallel => false"
        } else {
            &fault.cause
        };
        Error::invalid(format!(
            "{}, line {line}{}: {cause}",
            self.file.url,
            column.unwrap_or_default()
        ))
    }

    async fn line_of(&mut self, offset: u64) -> Result<u64, Error> {
        let mut bytes = Opened::new(&self.storage, &self.file, 0).await?.into_stream();
        let mut decoder = self.decoder.encoding().new_decoder_without_bom_handling();
        let (mut lines, mut left, mut text) = (Lines::default(), offset, String::new());
        while left > 0
            && let Some(piece) = bytes.try_next().await?
        {
            text.clear();
            text.reserve(decoder.max_utf8_buffer_length(piece.len()).unwrap_or_default());
            let _all_read = decoder.decode_to_string(&piece, &mut text, false);
            let before = &text.as_bytes()[..left.min(text.len() as u64) as usize];
            lines.add(before);
            left -= before.len() as u64;
        }
        Ok(lines.ended + 1)
    }
}

/// Counts lines as editors do: LF, CRLF and CR each end one.
#[derive(Default)]
pub(super) struct Lines {
    pub(super) ended: u64,
    is_after_return: bool,
}

impl Lines {
    pub(super) fn add(&mut self, text: &[u8]) {
        for at in memchr::memchr2_iter(b'\n', b'\r', text) {
            let is_after_return =
                at.checked_sub(1).map_or(self.is_after_return, |it| text[it] == b'\r');
            self.ended += u64::from(text[at] == b'\r' || !is_after_return);
        }
        self.is_after_return = text.last().map_or(self.is_after_return, |&last| last == b'\r');
    }
}

/// Returns the offset after the end of the line at `at`, if the text has that end.
pub(super) fn next_line(text: &[u8], at: usize) -> Option<usize> {
    let end = at + memchr::memchr2(b'\n', b'\r', &text[at..])?;
    Some(end + if text[end..].starts_with(b"\r\n") { 2 } else { 1 })
}
