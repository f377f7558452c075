//! Pages of trees, and their elements.

use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};

/// The number of a page. Its place in the file is this times the page size.
pub(crate) type PageId = u64;

/// The size of the pages that are written: that of Linux on most machines, which etcd uses, too.
pub(crate) const PAGE_BYTES: usize = 4096;

pub(crate) const HEADER_BYTES: usize = 16;
const ELEMENT_BYTES: usize = 16;

/// The flag of a leaf's element that is a bucket.
const BUCKET: u32 = 1;

/// What a page has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u16)]
pub(crate) enum PageKind {
    Branch = 0x01,
    Leaf = 0x02,
    Meta = 0x04,
    FreeList = 0x10,
}

/// An element of a branch or a leaf.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Element {
    pub(crate) key: Bytes,
    pub(crate) target: Target,
}

/// What an element's key leads to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Target {
    /// In a branch: the child whose first key this is.
    Child(PageId),
    /// In a leaf: a value.
    Value(Bytes),
    /// In a leaf: a bucket's header, and its page if it is inline.
    Bucket(Bytes),
}

impl Element {
    /// What the element adds to a page, in bytes.
    pub(crate) fn encoded_bytes(&self) -> usize {
        ELEMENT_BYTES + self.key.len() + self.value().len()
    }

    fn value(&self) -> &[u8] {
        match &self.target {
            Target::Child(_) => &[],
            Target::Value(value) | Target::Bucket(value) => value,
        }
    }
}

pub(crate) fn encode_header(
    writer: &mut Writer,
    id: PageId,
    kind: PageKind,
    count: u16,
    overflow: u32,
) {
    writer.u64(id).u16(kind as u16).u16(count).u32(overflow);
}

/// Encodes a page, with zeros up to the next multiple of the page size.
pub(crate) fn encode(id: PageId, kind: PageKind, elements: &[Element]) -> Vec<u8> {
    let mut data_at = HEADER_BYTES + elements.len() * ELEMENT_BYTES;
    let used = HEADER_BYTES + elements.iter().map(Element::encoded_bytes).sum::<usize>();
    let pages = used.div_ceil(PAGE_BYTES);
    let mut writer = Writer::with_capacity(pages * PAGE_BYTES);
    let count = elements.len().try_into().expect("a page has at most 256 elements");
    encode_header(&mut writer, id, kind, count, length(pages - 1));
    for (index, element) in elements.iter().enumerate() {
        let position = length(data_at - (HEADER_BYTES + index * ELEMENT_BYTES));
        let (key, value) = (length(element.key.len()), length(element.value().len()));
        match element.target {
            Target::Child(child) => writer.u32(position).u32(key).u64(child),
            Target::Value(_) => writer.u32(0).u32(position).u32(key).u32(value),
            Target::Bucket(_) => writer.u32(BUCKET).u32(position).u32(key).u32(value),
        };
        data_at += element.key.len() + element.value().len();
    }
    for element in elements {
        writer.raw(&element.key).raw(element.value());
    }
    let mut page = writer.into_vec();
    page.resize(pages * PAGE_BYTES, 0);
    page
}

fn length(bytes: usize) -> u32 {
    bytes.try_into().expect("keys and values are not larger than a request")
}

/// The header of a page.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Header {
    pub(crate) id: PageId,
    kind: PageKind,
    count: u16,
    /// The number of pages that continue this one.
    pub(crate) overflow: u32,
}

impl Header {
    /// Decodes the header of a tree's page.
    pub(crate) fn decode(page: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(page);
        let id = reader.u64()?;
        let kind = match reader.u16()? {
            0x01 => PageKind::Branch,
            0x02 => PageKind::Leaf,
            other => return Err(DecodeError::UnknownTag("page kind", other.into())),
        };
        Ok(Self { id, kind, count: reader.u16()?, overflow: reader.u32()? })
    }
}

/// A page of a tree that was read.
#[derive(Clone, Debug)]
pub(crate) struct Page {
    header: Header,
    bytes: Bytes,
}

impl Page {
    /// Takes a page with everything that continues it.
    pub(crate) fn new(bytes: Bytes) -> Result<Self, DecodeError> {
        Ok(Self { header: Header::decode(bytes.clone())?, bytes })
    }

    /// The length with everything that continues the page, in bytes.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// The element at `index`, if the page has so many.
    pub(crate) fn element(&self, index: usize) -> Option<Result<Element, DecodeError>> {
        (index < usize::from(self.header.count)).then(|| self.decode(index))
    }

    fn decode(&self, index: usize) -> Result<Element, DecodeError> {
        let start = HEADER_BYTES + index * ELEMENT_BYTES;
        let mut fields = Reader::new(self.part(start, ELEMENT_BYTES)?);
        if self.header.kind == PageKind::Branch {
            let (position, key, child) = (fields.u32()?, fields.u32()?, fields.u64()?);
            let key = self.part(start + position as usize, key as usize)?;
            return Ok(Element { key, target: Target::Child(child) });
        }
        let (flags, position) = (fields.u32()?, fields.u32()?);
        let (key, value) = (fields.u32()? as usize, fields.u32()? as usize);
        let key_at = start + position as usize;
        let (key, value) = (self.part(key_at, key)?, self.part(key_at + key, value)?);
        let target = if flags & BUCKET == 0 { Target::Value(value) } else { Target::Bucket(value) };
        Ok(Element { key, target })
    }

    /// A part of the page. The sums of its arguments fit, since each is below 2^34.
    fn part(&self, start: usize, length: usize) -> Result<Bytes, DecodeError> {
        let mut reader = Reader::new(self.bytes.clone());
        reader.take(start)?;
        reader.take(length)
    }
}
