//! Merges sorted runs of lines into one. Pure, apart from what the runs do.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::ops::Range;

use bytes::Bytes;
use datafusion::error::Result;
use memchr::memchr;

use super::keys::{Order, Prefix};
use super::limits::CHUNK_BYTES;

/// Sorted lines, in blocks of whole lines.
pub(super) type Run = Box<dyn Iterator<Item = Result<Bytes>> + Send>;

/// The lines of several runs, in order.
pub(super) struct Merge {
    order: Order,
    cursors: BinaryHeap<Box<Cursor>>,
    last_key: Option<Vec<u8>>,
}

/// The next lines of a [`Merge`].
#[derive(Debug, Default)]
pub(super) struct Merged {
    pub(super) lines: Vec<u8>,
    pub(super) records: u64,
    /// The number of lines whose key is not that of the line before.
    pub(super) groups: u64,
}

impl Merge {
    pub(super) fn new(order: Order, runs: Vec<Run>) -> Result<Self> {
        let mut cursors = BinaryHeap::with_capacity(runs.len());
        for run in runs {
            let mut cursor = Box::new(Cursor::new(run, &order));
            if cursor.advance(&order)? {
                cursors.push(cursor);
            }
        }
        Ok(Self { order, cursors, last_key: None })
    }

    /// Returns about [`CHUNK_BYTES`] of lines, or `None` after the last.
    pub(super) fn next_chunk(&mut self) -> Result<Option<Merged>> {
        let mut merged = Merged { lines: Vec::with_capacity(CHUNK_BYTES), ..Merged::default() };
        while let Some(mut first) = self.cursors.peek_mut() {
            if merged.lines.len() + first.line.len() > CHUNK_BYTES && merged.records > 0 {
                break;
            }
            merged.lines.extend_from_slice(&first.block[first.line.clone()]);
            merged.records += 1;
            if self.last_key.as_deref() != Some(first.key()) {
                first.key().clone_into(self.last_key.get_or_insert_default());
                merged.groups += 1;
            }
            if !first.advance(&self.order)? {
                PeekMut::pop(first);
            }
        }
        Ok((merged.records > 0).then_some(merged))
    }
}

/// The first line of a run that is not merged yet.
struct Cursor {
    run: Run,
    block: Bytes,
    /// With its line end.
    line: Range<usize>,
    key_bytes: usize,
    /// The sort key, if the order builds it.
    built: Option<Vec<u8>>,
    prefix: Prefix,
}

impl Cursor {
    fn new(run: Run, order: &Order) -> Self {
        let built = order.builds_keys().then(Vec::new);
        Self {
            run,
            block: Bytes::new(),
            line: 0..0,
            key_bytes: 0,
            built,
            prefix: Prefix::default(),
        }
    }

    /// Moves to the next line. Returns `false` if there is none.
    fn advance(&mut self, order: &Order) -> Result<bool> {
        while self.line.end == self.block.len() {
            let Some(block) = self.run.next() else { return Ok(false) };
            (self.block, self.line) = (block?, 0..0);
        }
        let rest = &self.block[self.line.end..];
        let line = &rest[..memchr(b'\n', rest).expect("blocks have whole lines")];
        self.line = self.line.end..self.line.end + line.len() + 1;
        self.key_bytes = order.fields.key(line).len();
        if let Some(built) = &mut self.built {
            built.clear();
            order.build_key(line, built);
        }
        self.prefix = Prefix::of(self.sort_key());
        Ok(true)
    }

    fn key(&self) -> &[u8] {
        &self.block[self.line.start..][..self.key_bytes]
    }

    fn sort_key(&self) -> &[u8] {
        self.built.as_deref().unwrap_or_else(|| self.key())
    }

    fn rank(&self) -> (&[u8], &[u8]) {
        (self.sort_key(), &self.block[self.line.start..self.line.end - 1])
    }
}

/// Reversed, because the heap returns its greatest element.
impl Ord for Cursor {
    fn cmp(&self, other: &Self) -> Ordering {
        other.prefix.cmp(&self.prefix).then_with(|| other.rank().cmp(&self.rank()))
    }
}

impl PartialOrd for Cursor {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Cursor {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Cursor {}
