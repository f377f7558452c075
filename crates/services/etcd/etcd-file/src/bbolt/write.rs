//! Writes a file in one pass: buckets in the order of their names, and keys in order.
//!
//! Each level of a tree has one unfinished page. A finished page is written at once, and its first
//! key goes to the level above.

use super::meta::Meta;
use super::page::{self, Element, PAGE_BYTES, PageId, PageKind, Target};
use bytes::Bytes;
use std::io::{self, Seek, SeekFrom, Write};
use synod_codec::Writer;

/// The longest key, in bytes, so that every branch has several children. bbolt itself allows more,
/// but etcd's keys are short: those of clients are in the values.
const KEY_BYTES_MAX: usize = 512;

/// Writes one file.
pub(crate) struct FileWriter<W> {
    output: W,
    page_count: u64,
    buckets: Vec<Element>,
}

impl<W: Write + Seek> FileWriter<W> {
    /// Starts a file in `output`, which should have a buffer.
    pub(crate) fn new(mut output: W) -> io::Result<Self> {
        // The meta pages are written last.
        output.write_all(&[0; 2 * PAGE_BYTES])?;
        Ok(Self { output, page_count: 2, buckets: Vec::new() })
    }

    /// Adds a bucket. Its name must sort after those before it, and its keys must ascend.
    pub(crate) fn add_bucket(
        &mut self,
        name: &'static str,
        entries: impl IntoIterator<Item = io::Result<(Bytes, Bytes)>>,
    ) -> io::Result<()> {
        let mut tree = Tree::new();
        for entry in entries {
            let (key, value) = entry?;
            tree.add(self, Element { key, target: Target::Value(value) })?;
        }
        let mut header = Writer::new();
        header.u64(tree.finish(self)?).u64(0);
        let target = Target::Bucket(header.into_bytes());
        self.buckets.push(Element { key: Bytes::from_static(name.as_bytes()), target });
        Ok(())
    }

    /// Writes what is left, and returns the output and the length of the file, in bytes.
    pub(crate) fn finish(mut self) -> io::Result<(W, u64)> {
        let mut tree = Tree::new();
        for bucket in std::mem::take(&mut self.buckets) {
            tree.add(&mut self, bucket)?;
        }
        let root = tree.finish(&mut self)?;
        let free_list = self.append(PageKind::FreeList, &[])?;
        let page_count = self.page_count;
        self.output.seek(SeekFrom::Start(0))?;
        for transaction in [0, 1] {
            let page_bytes = PAGE_BYTES as u32;
            let meta = Meta { page_bytes, root, free_list, page_count, transaction };
            self.output.write_all(&meta.encode())?;
        }
        Ok((self.output, page_count * PAGE_BYTES as u64))
    }

    fn append(&mut self, kind: PageKind, elements: &[Element]) -> io::Result<PageId> {
        let id = self.page_count;
        let page = page::encode(id, kind, elements);
        self.output.write_all(&page)?;
        self.page_count += (page.len() / PAGE_BYTES) as u64;
        Ok(id)
    }
}

/// The unfinished pages of a tree, one for each level, leaves first.
struct Tree {
    levels: Vec<Level>,
}

#[derive(Default)]
struct Level {
    elements: Vec<Element>,
    bytes: usize,
}

impl Level {
    fn has_space_for(&self, element: &Element) -> bool {
        let used = page::HEADER_BYTES + self.bytes + element.encoded_bytes();
        self.elements.is_empty() || used <= PAGE_BYTES
    }

    fn push(&mut self, element: Element) {
        self.bytes += element.encoded_bytes();
        self.elements.push(element);
    }

    /// Takes the elements of the next page, and leaves the last `kept` ones.
    fn take(&mut self, kept: usize) -> Vec<Element> {
        let rest = self.elements.split_off(self.elements.len() - kept);
        self.bytes = rest.iter().map(Element::encoded_bytes).sum();
        std::mem::replace(&mut self.elements, rest)
    }
}

impl Tree {
    fn new() -> Self {
        Self { levels: vec![Level::default()] }
    }

    fn add<W: Write + Seek>(
        &mut self,
        file: &mut FileWriter<W>,
        element: Element,
    ) -> io::Result<()> {
        assert!(element.key.len() <= KEY_BYTES_MAX, "keys of etcd's storage are short");
        let last = self.levels[0].elements.last();
        assert!(last.is_none_or(|last| last.key < element.key), "keys ascend");
        self.add_at(0, file, element)
    }

    fn add_at<W: Write + Seek>(
        &mut self,
        level: usize,
        file: &mut FileWriter<W>,
        element: Element,
    ) -> io::Result<()> {
        if level == self.levels.len() {
            self.levels.push(Level::default());
        }
        if !self.levels[level].has_space_for(&element) {
            // bbolt fails on a branch with a single child, unless it is the root. So each page leaves
            // an element for the next one.
            self.finish_page(level, usize::from(level > 0), file)?;
        }
        self.levels[level].push(element);
        Ok(())
    }

    /// Writes a level's page, and adds it to the level above.
    fn finish_page<W: Write + Seek>(
        &mut self,
        level: usize,
        kept: usize,
        file: &mut FileWriter<W>,
    ) -> io::Result<()> {
        let elements = self.levels[level].take(kept);
        let child = file.append(kind(level), &elements)?;
        let key = elements[0].key.clone();
        self.add_at(level + 1, file, Element { key, target: Target::Child(child) })
    }

    /// Writes all unfinished pages, and returns the root.
    fn finish<W: Write + Seek>(mut self, file: &mut FileWriter<W>) -> io::Result<PageId> {
        let mut level = 0;
        while level + 1 < self.levels.len() {
            self.finish_page(level, 0, file)?;
            level += 1;
        }
        file.append(kind(level), &self.levels[level].elements)
    }
}

fn kind(level: usize) -> PageKind {
    if level == 0 { PageKind::Leaf } else { PageKind::Branch }
}
