//! Sorts the output of a mapper in memory, by part and then by [`Order`]. Pure.
//!
//! Lines stay where they are. The sort moves entries that hold a [`Prefix`] of the sort key, and
//! loads the next prefix only for entries that are still equal, so it rarely touches the text.

use std::ops::Range;

use memchr::memchr_iter;

use super::keys::{Order, Prefix};
use super::limits::BLOCK_BYTES;
use super::partition::Partitioner;

/// Up to this many equal entries are compared directly, which is faster than another pass.
const COMPARED_ENTRIES_MAX: usize = 8;

#[derive(Clone, Copy, Debug)]
struct Span {
    start: u32,
    length: u32,
}

impl Span {
    fn new(range: Range<usize>) -> Self {
        let narrow = |number| u32::try_from(number).expect("SORT_BYTES_MAX is far below 4 GiB");
        Self { start: narrow(range.start), length: narrow(range.len()) }
    }

    fn of(self, bytes: &[u8]) -> &[u8] {
        &bytes[self.start as usize..][..self.length as usize]
    }
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    prefix: Prefix,
    /// Without its line end.
    line: Span,
    key: Span,
}

/// Lines that wait to be sorted.
pub(super) struct Sorter {
    order: Order,
    partitioner: Partitioner,
    text: Vec<u8>,
    /// The sort keys, if the order builds them.
    built: Vec<u8>,
    parts: Vec<Vec<Entry>>,
    records: usize,
}

impl Sorter {
    /// `expected_bytes` only saves copies.
    pub(super) fn new(order: Order, partitioner: Partitioner, expected_bytes: usize) -> Self {
        let parts = vec![Vec::new(); partitioner.parts() as usize];
        let text = Vec::with_capacity(expected_bytes);
        Self { order, partitioner, text, built: Vec::new(), parts, records: 0 }
    }

    /// Adds whole lines, each with its line end.
    pub(super) fn push(&mut self, lines: &[u8]) {
        let (base, mut start) = (self.text.len(), 0);
        self.text.extend_from_slice(lines);
        for end in memchr_iter(b'\n', lines) {
            self.add_entry(base + start, &lines[start..end]);
            start = end + 1;
        }
        assert_eq!(start, lines.len(), "the last line has its end");
    }

    fn add_entry(&mut self, offset: usize, line: &[u8]) {
        let key = self.order.fields.key(line);
        let (sort_key, start) = if self.order.builds_keys() {
            let start = self.built.len();
            self.order.build_key(line, &mut self.built);
            (&self.built[start..], start)
        } else {
            (key, offset)
        };
        let part = self.partitioner.part(&self.order.fields, key, sort_key);
        self.parts[part as usize].push(Entry {
            prefix: Prefix::of(sort_key),
            line: Span::new(offset..offset + line.len()),
            key: Span::new(start..start + sort_key.len()),
        });
        self.records += 1;
    }

    /// Returns the memory that its lines occupy, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.text.len() + self.built.len() + self.records * size_of::<Entry>()
    }

    pub(super) fn sort(self) -> Sorted {
        let Self { order, text, built, mut parts, records, .. } = self;
        let built = order.builds_keys().then_some(built);
        for entries in &mut parts {
            Strings { text: &text, built: built.as_deref() }.sort(entries);
        }
        Sorted { text, built, parts, records }
    }
}

/// How many bytes of which string the entries of a group have in common.
#[derive(Clone, Copy)]
enum Depth {
    Key(usize),
    Line(usize),
}

/// What entries refer to.
#[derive(Clone, Copy)]
struct Strings<'a> {
    text: &'a [u8],
    built: Option<&'a [u8]>,
}

impl<'a> Strings<'a> {
    fn key(self, entry: &Entry) -> &'a [u8] {
        entry.key.of(self.built.unwrap_or(self.text))
    }

    fn rest(self, entry: &Entry, depth: Depth) -> &'a [u8] {
        match depth {
            Depth::Key(offset) => &self.key(entry)[offset..],
            Depth::Line(offset) => &entry.line.of(self.text)[offset..],
        }
    }

    /// Returns where entries that are equal to `entry` in their prefix at `depth` can differ.
    fn deeper(self, entry: &Entry, depth: Depth) -> Option<Depth> {
        match (depth, entry.prefix.has_rest()) {
            (Depth::Key(offset), true) => Some(Depth::Key(offset + Prefix::BYTES)),
            (Depth::Key(_), false) if self.built.is_some() => Some(Depth::Line(0)),
            (Depth::Key(_), false) => Some(Depth::Line(entry.key.length as usize)),
            (Depth::Line(offset), true) => Some(Depth::Line(offset + Prefix::BYTES)),
            (Depth::Line(_), false) => None,
        }
    }

    /// Uses a stack and no recursion, because the depth grows with the length of lines.
    fn sort(self, entries: &mut [Entry]) {
        let mut unsorted = vec![(entries, Depth::Key(0))];
        while let Some((entries, depth)) = unsorted.pop() {
            entries.sort_unstable_by_key(|entry| entry.prefix);
            for equal in entries.chunk_by_mut(|a, b| a.prefix == b.prefix) {
                let Some(depth) = self.deeper(&equal[0], depth) else { continue };
                if equal.len() <= COMPARED_ENTRIES_MAX {
                    equal.sort_unstable_by_key(|it| (self.rest(it, depth), it.line.of(self.text)));
                } else {
                    equal.iter_mut().for_each(|it| it.prefix = Prefix::of(self.rest(it, depth)));
                    unsorted.push((equal, depth));
                }
            }
        }
    }
}

/// Sorted lines.
pub(super) struct Sorted {
    text: Vec<u8>,
    built: Option<Vec<u8>>,
    parts: Vec<Vec<Entry>>,
    records: usize,
}

impl Sorted {
    pub(super) fn records(&self) -> usize {
        self.records
    }

    /// Returns the sort keys, in the order of the lines.
    pub(super) fn sort_keys(&self) -> impl Iterator<Item = &[u8]> {
        let strings = Strings { text: &self.text, built: self.built.as_deref() };
        self.parts.iter().flatten().map(move |entry| strings.key(entry))
    }

    /// Returns the lines in blocks of about [`BLOCK_BYTES`], each with the number of its part.
    pub(super) fn into_blocks(self) -> impl Iterator<Item = (u32, Vec<u8>)> {
        let Self { text, parts, .. } = self;
        let (mut parts, mut done) = ((0..).zip(parts).peekable(), 0);
        std::iter::from_fn(move || {
            while parts.next_if(|(_, entries)| done == entries.len()).is_some() {
                done = 0;
            }
            let (part, entries) = parts.peek()?;
            let (count, block) = next_block(&text, &entries[done..]);
            done += count;
            Some((*part, block))
        })
    }
}

/// Returns how many lines fill a block, and the block. It has no spare capacity, which the engine
/// would count as memory in use.
fn next_block(text: &[u8], entries: &[Entry]) -> (usize, Vec<u8>) {
    let (mut count, mut bytes) = (0, 0);
    while count < entries.len() && bytes < BLOCK_BYTES {
        bytes += entries[count].line.length as usize + 1;
        count += 1;
    }
    let mut block = Vec::with_capacity(bytes);
    for Entry { line, .. } in &entries[..count] {
        block.extend_from_slice(Span { length: line.length + 1, ..*line }.of(text));
    }
    (count, block)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::mapreduce::keys::tests::order;
    use crate::mapreduce::partition::part_of_key;
    use proptest::prelude::*;

    /// Many are equal, or equal for longer than a prefix.
    pub(in crate::mapreduce) fn lines() -> impl Strategy<Value = Vec<String>> {
        proptest::collection::vec("(aaaaaaa){0,2}[\0a]?(,(1111111)?[12]{0,2}){0,2}", 0..400)
    }

    pub(in crate::mapreduce) fn orders() -> impl Strategy<Value = Order> {
        let all = [order(",", 1, &[]), order(",", 2, &[]), order(",", 1, &["2,2nr", "1.2,1"])];
        proptest::sample::select(all.to_vec())
    }

    pub(in crate::mapreduce) fn text(lines: &[String]) -> Vec<u8> {
        lines.iter().flat_map(|line| line.bytes().chain([b'\n'])).collect()
    }

    proptest! {
        #[test]
        fn each_part_is_what_a_comparison_sort_gives(mut lines in lines(), order in orders()) {
            let mut sorter = Sorter::new(order.clone(), Partitioner::Hash { parts: 3 }, 0);
            lines.chunks(50).for_each(|chunk| sorter.push(&text(chunk)));
            let mut found = vec![Vec::new(); 3];
            for (part, block) in sorter.sort().into_blocks() {
                found[part as usize].extend(block);
            }
            lines.sort_by(|a, b| order.compare(a.as_bytes(), b.as_bytes()));
            for (part, found) in (0..).zip(found) {
                let mut lines = lines.clone();
                lines.retain(|line| part_of_key(order.fields.key(line.as_bytes()), 3) == part);
                prop_assert_eq!(found, text(&lines));
            }
        }
    }
}
