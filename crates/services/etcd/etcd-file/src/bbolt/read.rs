//! Reads a file, one page at a time.

use super::meta::{META_BYTES, Meta};
use super::page::{Element, Header, Page, PageId, Target};
use crate::FileError;
use bytes::Bytes;
use std::io::{Read, Seek, SeekFrom};
use synod_codec::Reader;

/// The page sizes of Linux and of bbolt's tests, in bytes. The size is that of the machine that
/// created the file.
const PAGE_SIZES: [u64; 7] = [1 << 10, 1 << 11, 1 << 12, 1 << 13, 1 << 14, 1 << 15, 1 << 16];

/// The largest page with everything that continues it, in bytes. bbolt puts up to four large values
/// on one page, and etcd advises against requests over 10 MB.
const PAGE_BYTES_MAX: u64 = 256 << 20;

/// The most levels of a tree. Ten are enough for every file, since a page has dozens of children.
const DEPTH_MAX: usize = 32;

/// Reads one file.
pub(crate) struct FileReader<R> {
    input: R,
    meta: Meta,
}

impl<R: Read + Seek> FileReader<R> {
    pub(crate) fn open(mut input: R) -> Result<Self, FileError> {
        let meta = newest_meta(&mut input)?;
        let length = input.seek(SeekFrom::End(0))?;
        if meta.page_count.checked_mul(meta.page_bytes.into()).is_none_or(|end| end > length) {
            return Err(FileError::damaged("its end is missing"));
        }
        Ok(Self { input, meta })
    }

    /// The entries of a bucket, in the order of their keys. An unknown bucket is an error.
    pub(crate) fn bucket(&mut self, name: &str) -> Result<Entries<'_, R>, FileError> {
        let header = self.find(name)?;
        let mut reader = Reader::new(header);
        let (root, _sequence) = (reader.u64()?, reader.u64()?);
        if root == 0 {
            return Ok(Entries::new(self, Page::new(reader.rest())?));
        }
        let page = self.page(root)?;
        Ok(Entries::new(self, page))
    }

    fn find(&mut self, name: &str) -> Result<Bytes, FileError> {
        let root = self.page(self.meta.root)?;
        for element in Entries::new(self, root) {
            if let Element { key, target: Target::Bucket(header) } = element?
                && key == name.as_bytes()
            {
                return Ok(header);
            }
        }
        Err(FileError::damaged(format!("it has no bucket {name}")))
    }

    /// Reads a page with everything that continues it.
    fn page(&mut self, id: PageId) -> Result<Page, FileError> {
        let page_bytes = u64::from(self.meta.page_bytes);
        let outside = || FileError::damaged(format!("page {id} is outside of the file"));
        if id >= self.meta.page_count {
            return Err(outside());
        }
        let first = read_at(&mut self.input, id * page_bytes, page_bytes)?;
        let header = Header::decode(first.clone())?;
        if header.id != id {
            return Err(FileError::damaged(format!("page {id} says that it is {}", header.id)));
        }
        let pages = u64::from(header.overflow) + 1;
        if pages > self.meta.page_count - id || pages * page_bytes > PAGE_BYTES_MAX {
            return Err(outside());
        }
        if pages == 1 {
            return Ok(Page::new(first)?);
        }
        Ok(Page::new(read_at(&mut self.input, id * page_bytes, pages * page_bytes)?)?)
    }
}

/// The valid meta page with the highest transaction. The second page begins after the first one,
/// whose size only a valid meta page tells.
fn newest_meta(input: &mut (impl Read + Seek)) -> Result<Meta, FileError> {
    let mut newest: Option<Meta> = None;
    for at in [0].into_iter().chain(PAGE_SIZES) {
        let Ok(meta) = Meta::decode(read_up_to(input, at, META_BYTES as u64)?) else { continue };
        let page_bytes = u64::from(meta.page_bytes);
        let in_place = PAGE_SIZES.contains(&page_bytes) && (at == 0 || at == page_bytes);
        if in_place && newest.is_none_or(|newest| newest.transaction < meta.transaction) {
            newest = Some(meta);
        }
    }
    newest.ok_or_else(|| FileError::damaged("it has no valid meta page"))
}

fn read_at(input: &mut (impl Read + Seek), at: u64, length: u64) -> Result<Bytes, FileError> {
    let bytes = read_up_to(input, at, length)?;
    if (bytes.len() as u64) < length {
        return Err(FileError::damaged("it ends within a page"));
    }
    Ok(bytes)
}

fn read_up_to(input: &mut (impl Read + Seek), at: u64, length: u64) -> Result<Bytes, FileError> {
    let mut bytes = Vec::with_capacity(length as usize);
    input.seek(SeekFrom::Start(at))?;
    input.take(length).read_to_end(&mut bytes)?;
    Ok(bytes.into())
}

/// The entries of a bucket, in the order of their keys. Nothing follows an error.
pub(crate) struct Entries<'a, R> {
    file: &'a mut FileReader<R>,
    /// The pages from the root to the current one, each with the index of its next element.
    path: Vec<(Page, usize)>,
    /// How many pages may still be read. A tree has each page once, so only damage exceeds it.
    pages_left: u64,
    previous: Vec<u8>,
}

impl<'a, R: Read + Seek> Entries<'a, R> {
    fn new(file: &'a mut FileReader<R>, root: Page) -> Self {
        let pages_left = file.meta.page_count;
        Self { file, path: vec![(root, 0)], pages_left, previous: Vec::new() }
    }

    fn advance(&mut self) -> Result<Option<Element>, FileError> {
        while let Some((page, next)) = self.path.last_mut() {
            let Some(element) = page.element(*next) else {
                self.path.pop();
                continue;
            };
            *next += 1;
            let element = element?;
            let Target::Child(child) = element.target else {
                self.check_order(&element.key)?;
                return Ok(Some(element));
            };
            self.descend(child)?;
        }
        Ok(None)
    }

    fn descend(&mut self, child: PageId) -> Result<(), FileError> {
        let page = self.file.page(child)?;
        let pages = page.len() as u64 / u64::from(self.file.meta.page_bytes);
        match self.pages_left.checked_sub(pages) {
            Some(left) if self.path.len() < DEPTH_MAX => self.pages_left = left,
            _ => return Err(FileError::damaged("a tree has a cycle")),
        }
        self.path.push((page, 0));
        Ok(())
    }

    fn check_order(&mut self, key: &[u8]) -> Result<(), FileError> {
        if !self.previous.is_empty() && *self.previous >= *key {
            return Err(FileError::damaged("its keys are not in order"));
        }
        self.previous.clear();
        self.previous.extend_from_slice(key);
        Ok(())
    }
}

impl<R: Read + Seek> Iterator for Entries<'_, R> {
    type Item = Result<Element, FileError>;

    fn next(&mut self) -> Option<Self::Item> {
        let advanced = self.advance();
        if advanced.is_err() {
            self.path.clear();
        }
        advanced.transpose()
    }
}
