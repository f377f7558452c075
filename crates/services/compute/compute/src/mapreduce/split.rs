//! Splits: the lines of a file that one map task processes.
//!
//! A split is a range of bytes of a file. **A line belongs to the split that contains its
//! first byte**, so every line belongs to exactly one split, wherever the boundaries are. A
//! line ends with `\n` or `\r\n`, or with the file; any other `\r` is part of its line.
//!
//! [`SplitScanner`] and [`LineEnds`] do no IO. They take bytes as they are read, in chunks of any
//! size.

use bytes::{BufMut, Bytes, BytesMut};
use memchr::{memchr, memmem};
use serde::{Deserialize, Serialize};

use crate::storage::InputFile;

/// A range of bytes of one file; all of them if the file is compressed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Split {
    /// The number of the split in its job, from 0.
    pub(super) index: u32,
    pub(super) file: InputFile,
    /// The offset of the first byte.
    pub(super) start: u64,
    /// The number of bytes; 0 only if the job has no input bytes at all.
    pub(super) length: u64,
}

impl Split {
    /// Returns the offset after the last byte.
    pub(super) fn end(&self) -> u64 {
        self.start + self.length
    }
}

/// Divides a file of `file_bytes` bytes into ranges of `split_bytes`, of which the last may be
/// shorter. Returns the start and the length of each; there are none for an empty file.
///
/// # Panics
///
/// If `split_bytes` is 0.
pub(super) fn spans(file_bytes: u64, split_bytes: u64) -> impl Iterator<Item = (u64, u64)> {
    assert!(split_bytes > 0, "a split of no bytes never reaches the end");
    (0..file_bytes.div_ceil(split_bytes)).map(move |number| {
        let start = number * split_bytes;
        (start, split_bytes.min(file_bytes - start))
    })
}

/// Extracts the lines of a split from the bytes of its file.
#[derive(Debug)]
pub(super) struct SplitScanner {
    /// The offset of the next byte to process.
    at: u64,
    end: u64,
    state: ScanState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ScanState {
    /// Inside a line that belongs to the previous split.
    Skipping,
    Taking,
    Done,
}

impl SplitScanner {
    /// Creates a scanner for the range from `start` to `end`. Its input begins at
    /// [`SplitScanner::offset`].
    pub(super) fn new(start: u64, end: u64) -> Self {
        // Begins one byte earlier: if that byte ends a line, the next line starts exactly at
        // `start`.
        let (at, state) = match start {
            0 => (0, ScanState::Taking),
            _ => (start - 1, ScanState::Skipping),
        };
        Self { at, end, state: if start < end { state } else { ScanState::Done } }
    }

    /// Returns the offset in the file of the next byte to process.
    pub(super) fn offset(&self) -> u64 {
        self.at
    }

    /// Returns whether the last line of the split is complete.
    pub(super) fn is_done(&self) -> bool {
        self.state == ScanState::Done
    }

    /// Returns the part of `chunk`, the next bytes of the file, that belongs to the lines of the
    /// split. It may be empty.
    pub(super) fn scan(&mut self, mut chunk: Bytes) -> Bytes {
        if self.state == ScanState::Skipping {
            let Some(newline) = memchr(b'\n', &chunk) else {
                return self.skip(chunk);
            };
            let skipped = newline + 1;
            self.at += skipped as u64;
            let _of_the_split_before = chunk.split_to(skipped);
            self.state = if self.at < self.end { ScanState::Taking } else { ScanState::Done };
        }
        match self.state {
            ScanState::Taking => self.take(chunk),
            ScanState::Skipping | ScanState::Done => Bytes::new(),
        }
    }

    fn skip(&mut self, chunk: Bytes) -> Bytes {
        self.at += chunk.len() as u64;
        Bytes::new()
    }

    /// Takes everything up to the first line end after which the next line would start behind the
    /// split.
    fn take(&mut self, mut chunk: Bytes) -> Bytes {
        let last_byte = self.end - 1;
        let before = last_byte.saturating_sub(self.at);
        let from = usize::try_from(before).unwrap_or(usize::MAX).min(chunk.len());
        if let Some(newline) = memchr(b'\n', &chunk[from..]) {
            chunk.truncate(from + newline + 1);
            self.state = ScanState::Done;
        }
        self.at += chunk.len() as u64;
        chunk
    }
}

/// Converts all line ends to `\n`, and terminates the last line.
#[derive(Debug, Default)]
pub(super) struct LineEnds {
    /// Whether a `\r` is held back until the byte after it is known.
    held: bool,
    /// Whether the last returned byte was not a line end.
    open: bool,
}

impl LineEnds {
    /// Returns the next bytes, with `\n` for every `\r\n`.
    pub(super) fn push(&mut self, chunk: Bytes) -> Bytes {
        if chunk.is_empty() {
            return chunk;
        }
        let converted =
            if self.held || memchr(b'\r', &chunk).is_some() { self.convert(&chunk) } else { chunk };
        if let Some(last) = converted.last() {
            self.open = *last != b'\n';
        }
        converted
    }

    fn convert(&mut self, chunk: &[u8]) -> Bytes {
        let mut converted = BytesMut::with_capacity(chunk.len() + 1);
        if self.held && chunk[0] != b'\n' {
            converted.put_u8(b'\r');
        }
        self.held = chunk.last() == Some(&b'\r');
        let whole = &chunk[..chunk.len() - usize::from(self.held)];
        let mut from = 0;
        for at in memmem::find_iter(whole, b"\r\n") {
            converted.put_slice(&whole[from..at]);
            from = at + 1;
        }
        converted.put_slice(&whole[from..]);
        converted.freeze()
    }

    /// Returns what is missing at the end: the end of the last line, or nothing.
    pub(super) fn finish(self) -> Bytes {
        match (self.held, self.open) {
            (true, _) => Bytes::from_static(b"\r\n"),
            (false, true) => Bytes::from_static(b"\n"),
            (false, false) => Bytes::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// The lines that one split hands to its mapper, read in chunks of the given size.
    fn read_split(file: &[u8], start: u64, length: u64, chunk_bytes: usize) -> Vec<u8> {
        read_by(SplitScanner::new(start, start + length), file, chunk_bytes)
    }

    fn read_by(mut scanner: SplitScanner, file: &[u8], chunk_bytes: usize) -> Vec<u8> {
        let mut ends = LineEnds::default();
        let mut out = Vec::new();
        let from = usize::try_from(scanner.offset()).unwrap();
        for chunk in file[from..].chunks(chunk_bytes) {
            if scanner.is_done() {
                break;
            }
            let piece = scanner.scan(Bytes::copy_from_slice(chunk));
            out.extend_from_slice(&ends.push(piece));
        }
        out.extend_from_slice(&ends.finish());
        out
    }

    fn lines(bytes: &[u8]) -> Vec<Vec<u8>> {
        let mut lines: Vec<Vec<u8>> = bytes.split(|b| *b == b'\n').map(<[u8]>::to_vec).collect();
        assert_eq!(lines.pop(), Some(Vec::new()), "the last line has no end");
        lines
    }

    /// The reference model: the lines of a whole file, with the offsets of their first bytes.
    fn reference(file: &[u8]) -> Vec<(u64, Vec<u8>)> {
        let mut lines = Vec::new();
        let mut at = 0;
        while at < file.len() {
            let rest = &file[at..];
            let (line, taken) = match rest.iter().position(|b| *b == b'\n') {
                Some(end) => (rest[..end].strip_suffix(b"\r").unwrap_or(&rest[..end]), end + 1),
                None => (rest, rest.len()),
            };
            lines.push((at as u64, line.to_vec()));
            at += taken;
        }
        lines
    }

    fn text() -> impl Strategy<Value = Vec<u8>> {
        let byte =
            prop_oneof![3 => Just(b'a'), 1 => Just(b'\n'), 1 => Just(b'\r'), 1 => any::<u8>()];
        proptest::collection::vec(byte, 0..200)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]

        #[test]
        fn a_line_belongs_to_the_split_in_which_it_starts(
            file in text(), split_bytes in 1u64..60, chunk_bytes in 1usize..50
        ) {
            for (start, length) in spans(file.len() as u64, split_bytes) {
                let expected: Vec<Vec<u8>> = reference(&file)
                    .into_iter()
                    .filter(|(at, _)| (start..start + length).contains(at))
                    .map(|(_, line)| line)
                    .collect();
                let out = read_split(&file, start, length, chunk_bytes);
                let found = if out.is_empty() { Vec::new() } else { lines(&out) };
                prop_assert_eq!(found, expected);
            }
        }

        #[test]
        fn every_line_is_read_once_whatever_the_split_size(
            file in text(), split_bytes in 1u64..60, chunk_bytes in 1usize..50
        ) {
            let read: Vec<u8> = spans(file.len() as u64, split_bytes)
                .flat_map(|(start, length)| read_split(&file, start, length, chunk_bytes))
                .collect();
            let whole: Vec<Vec<u8>> = reference(&file).into_iter().map(|(_, line)| line).collect();
            let read = if read.is_empty() { Vec::new() } else { lines(&read) };
            prop_assert_eq!(read, whole);
        }

        #[test]
        fn spans_cover_a_file_without_gaps(file_bytes in 0u64..10_000, split_bytes in 1u64..300) {
            let mut at = 0;
            for (start, length) in spans(file_bytes, split_bytes) {
                prop_assert_eq!(start, at);
                prop_assert!(length > 0 && length <= split_bytes);
                at += length;
            }
            prop_assert_eq!(at, file_bytes);
        }
    }

    #[test]
    fn a_line_that_spans_several_splits_belongs_to_the_first() {
        let file = b"aaaaaaaaaaaaaaaaaaaa\nb\n";
        assert_eq!(read_split(file, 0, 5, 3), b"aaaaaaaaaaaaaaaaaaaa\n");
        assert_eq!(read_split(file, 5, 5, 3), b"");
        assert_eq!(read_split(file, 15, 5, 3), b"");
        assert_eq!(read_split(file, 20, 3, 3), b"b\n");
    }

    /// Typical mistakes, injected: the comparison with the reference model must detect them.
    #[test]
    fn a_scanner_that_is_off_by_one_loses_or_repeats_a_line() {
        let file = b"a\nb\nc\n";
        let read = |change: fn(&mut SplitScanner)| -> Vec<u8> {
            let part = |(start, length)| {
                let mut scanner = SplitScanner::new(start, start + length);
                change(&mut scanner);
                read_by(scanner, file, 10)
            };
            spans(6, 2).flat_map(part).collect()
        };
        assert_eq!(read(|_| {}), file, "no mistake");
        // Begins at the cut instead of a byte before, so that a line that starts there is skipped.
        assert_eq!(read(|scanner| scanner.at += u64::from(scanner.at > 0)), b"a\n");
        // Ends at the first line that starts behind the cut, not at it.
        assert_eq!(read(|scanner| scanner.end += 1), b"a\nb\nb\nc\nc\n");
    }
}
