//! Reads the lines of a split from its file, as a stream.

use bytes::Bytes;
use datafusion::error::Result;
use futures::{StreamExt, TryStreamExt, stream};

use super::inputs::is_compressed;
use super::limits::SPLIT_MARGIN_BYTES;
use super::lines::Text;
use super::magic::{compression_of, is_lz4, is_zip};
use super::split::{LineEnds, Split, SplitScanner};
use crate::error::Error;
use crate::storage::{ByteStream, InputFile, Storage};

/// Returns the lines of a split, each terminated by `\n`.
pub(super) fn split_lines(storage: &Storage, split: &Split) -> Text {
    let (scanner, bytes) = if is_compressed(&split.file) {
        (SplitScanner::new(0, u64::MAX), storage.read_decompressed(&split.file))
    } else {
        let scanner = SplitScanner::new(split.start, split.end());
        let margin = split.end() + SPLIT_MARGIN_BYTES;
        let long_line = storage.read(&split.file, margin..split.file.size);
        let bytes = storage.read(&split.file, scanner.offset()..margin).chain(long_line);
        (scanner, bytes.boxed())
    };
    let reader =
        SplitReader { file: split.file.clone(), bytes, scanner, ends: Some(<_>::default()) };
    stream::try_unfold(reader, SplitReader::step).boxed()
}

struct SplitReader {
    file: InputFile,
    bytes: ByteStream,
    scanner: SplitScanner,
    /// `None` after the last chunk.
    ends: Option<LineEnds>,
}

impl SplitReader {
    async fn step(mut self) -> Result<Option<(Bytes, Self)>> {
        let Some(mut ends) = self.ends.take() else { return Ok(None) };
        let chunk = if self.scanner.is_done() { None } else { self.bytes.try_next().await? };
        let Some(chunk) = chunk else { return Ok(Some((ends.finish(), self))) };
        if self.scanner.offset() == 0 {
            check_is_text(&chunk).map_err(|error| error.about(&self.file.url))?;
        }
        let lines = ends.push(self.scanner.scan(chunk));
        self.ends = Some(ends);
        Ok(Some((lines, self)))
    }
}

fn check_is_text(beginning: &[u8]) -> Result<(), Error> {
    if compression_of(beginning).is_some() {
        return Err(Error::invalid(
            "the input is compressed, but its name does not say so; \
             rename it to end with .gz, .bz2, .zst or .xz",
        ));
    }
    if is_zip(beginning) || is_lz4(beginning) {
        return Err(Error::invalid("zip and LZ4 files cannot be input; unpack the file first"));
    }
    Ok(())
}
