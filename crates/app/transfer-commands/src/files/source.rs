//! The local bytes of an upload, in parts that can be read again for a retry.

use super::limits::MESSAGE_BYTES_MAX;
use super::{blocking, local};
use bytes::Bytes;
use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use synod_cli::problem::Problem;
use synod_contract::files::PARTS_MAX;

/// A file or a pipe.
pub(super) struct Source {
    file: Arc<File>,
    /// What messages call it.
    label: String,
    /// Set for a file that is read in place, as it was when it was opened.
    metadata: Option<Metadata>,
    part_bytes: u64,
    offset: u64,
    is_at_end: bool,
}

/// A range of a source.
pub(super) enum Part {
    Memory(Bytes),
    File { file: Arc<File>, label: String, metadata: Box<Metadata>, range: Range<u64> },
}

impl Source {
    /// Reads from the current position, and keeps each part in memory.
    pub(super) fn sequential(file: File, label: String, part_bytes: u64) -> Self {
        Self {
            file: Arc::new(file),
            label,
            metadata: None,
            part_bytes,
            offset: 0,
            is_at_end: false,
        }
    }

    /// Reads a regular file in place, with parts that are large enough for its size.
    pub(super) fn of(file: File, label: String, part_bytes: u64) -> Result<Self, Problem> {
        let metadata = file.metadata().map_err(local(&label))?;
        if metadata.is_dir() {
            return Err(Problem::Usage("this is a directory: add --recursive".into()).about(label));
        }
        let part_bytes = part_bytes.max(metadata.len().div_ceil(PARTS_MAX.into()));
        // Small files are read to their end: those of the kernel do not report their size.
        let metadata = Some(metadata).filter(|it| it.is_file() && it.len() > MESSAGE_BYTES_MAX);
        Ok(Self { metadata, ..Self::sequential(file, label, part_bytes) })
    }

    /// Its size, if that is known before it is read.
    pub(super) fn size(&self) -> Option<u64> {
        self.metadata.as_ref().map(Metadata::len)
    }

    /// The number of bytes in the parts so far.
    pub(super) fn offset(&self) -> u64 {
        self.offset
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.is_at_end
    }

    /// The next part. The last one may be empty.
    pub(super) async fn next_part(&mut self) -> Result<Part, Problem> {
        let (file, part_bytes) = (Arc::clone(&self.file), self.part_bytes);
        let part = match self.metadata.clone().map(Box::new) {
            Some(metadata) => {
                let range = self.offset..metadata.len().min(self.offset + part_bytes);
                Part::File { file, label: self.label.clone(), metadata, range }
            }
            None => {
                let read = blocking(move || {
                    let mut bytes = Vec::new();
                    (&*file).take(part_bytes).read_to_end(&mut bytes).map(|_| bytes)
                });
                Part::Memory(read.await.map_err(local(&self.label))?.into())
            }
        };
        self.offset += part.size();
        self.is_at_end = part.size() < part_bytes || self.size() == Some(self.offset);
        Ok(part)
    }
}

impl Part {
    pub(super) fn size(&self) -> u64 {
        match self {
            Self::Memory(bytes) => bytes.len() as u64,
            Self::File { range, .. } => range.end - range.start,
        }
    }

    /// The bytes of one message, from an offset within the part.
    pub(super) async fn read(&self, offset: u64) -> Result<Bytes, Problem> {
        let length = (self.size() - offset).min(MESSAGE_BYTES_MAX) as usize;
        match self {
            Self::Memory(bytes) => Ok(bytes.slice(offset as usize..).slice(..length)),
            Self::File { file, label, metadata, range } => {
                let (file, metadata) = (Arc::clone(file), metadata.clone());
                let position = range.start + offset;
                let read = blocking(move || read_unchanged(&file, &metadata, position, length));
                read.await.map_err(local(label))
            }
        }
    }
}

/// An object must not mix two versions of a file.
fn read_unchanged(file: &File, old: &Metadata, position: u64, length: usize) -> io::Result<Bytes> {
    let mut bytes = vec![0; length];
    let (read, new) = (file.read_exact_at(&mut bytes, position), file.metadata()?);
    if (new.len(), new.modified()?) != (old.len(), old.modified()?) {
        return Err(io::Error::other("the file changed during its upload: upload it again"));
    }
    read.map(|()| bytes.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sparse(size: u64) -> (File, Source) {
        let file = tempfile::tempfile().unwrap();
        file.set_len(size).unwrap();
        (file.try_clone().unwrap(), Source::of(file, "f".into(), 5 << 20).unwrap())
    }

    #[tokio::test]
    async fn a_large_file_fits_into_the_parts_of_an_upload() {
        let ((_, mut source), mut parts) = (sparse((100 << 30) + 1), 0);
        while !source.is_at_end() {
            source.next_part().await.unwrap();
            parts += 1;
        }
        assert_eq!((parts, source.offset()), (PARTS_MAX, (100 << 30) + 1));
    }

    #[tokio::test]
    async fn a_file_that_changes_is_not_read_further() {
        let (file, mut source) = sparse(1 << 20);
        let part = source.next_part().await.unwrap();
        part.read(0).await.unwrap();
        file.set_len(2 << 20).unwrap();
        assert!(part.read(0).await.unwrap_err().reason().contains("changed"));
    }
}
