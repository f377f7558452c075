//! The content and the names of chunk files.

use crate::Record;
use bytes::Bytes;
use ring::digest::{SHA256, digest};
use std::fmt;
use synod_codec::{DecodeError, Reader, Writer};

/// The directory of the chunks of a backup's first part.
pub(crate) const FIRST_PART_DIRECTORY: &str = "chunks";

/// The directory of the other parts' chunks. Releases that know one part only remove what they do not know from the first.
pub(crate) const OTHER_PARTS_DIRECTORY: &str = "part-chunks";

pub(crate) const CHUNK_DIRECTORIES: [&str; 2] = [FIRST_PART_DIRECTORY, OTHER_PARTS_DIRECTORY];

/// The directory of the chunks with the records of buckets and objects.
pub(crate) const FILE_INDEX_DIRECTORY: &str = "file-index";

/// The directory of the chunks with the bytes of objects, which only those records name.
pub(crate) const FILE_DATA_DIRECTORY: &str = "file-data";

/// They exist once a backup has files.
pub(crate) const FILE_DIRECTORIES: [&str; 2] = [FILE_INDEX_DIRECTORY, FILE_DATA_DIRECTORY];

/// The first byte of a chunk with records.
const FORM: u8 = 1;

/// The name of a chunk, which its content determines.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ChunkName {
    directory: &'static str,
    sha256: [u8; 32],
    bytes: u64,
}

impl ChunkName {
    pub(crate) fn of(directory: &'static str, content: &[u8]) -> Self {
        Self { directory, sha256: sha256(content), bytes: content.len() as u64 }
    }

    pub(crate) fn new(directory: &'static str, sha256: [u8; 32], bytes: u64) -> Self {
        Self { directory, sha256, bytes }
    }

    pub(crate) fn sha256(&self) -> &[u8; 32] {
        &self.sha256
    }

    pub(crate) fn is_of(&self, content: &[u8]) -> bool {
        *self == Self::of(self.directory, content)
    }

    /// The length of the chunk, in bytes.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.bytes
    }

    /// The path in the backup directory, such as `chunks/1f0c...-524288`.
    #[must_use]
    pub fn path(&self) -> String {
        format!("{}/{}-{}", self.directory, hexadecimal(&self.sha256), self.bytes)
    }

    /// The line of a manifest, as `sha256sum` prints it for the file.
    pub(crate) fn line(&self) -> String {
        format!("{}  {}\n", hexadecimal(&self.sha256), self.path())
    }

    pub(crate) fn of_line(line: &str) -> Option<Self> {
        let (_, bytes) = line.rsplit_once('-')?;
        let (directory, _) = line.get(66..)?.split_once('/')?;
        let mut known = CHUNK_DIRECTORIES.into_iter().chain([FILE_INDEX_DIRECTORY]);
        let directory = known.find(|known| *known == directory)?;
        let name =
            Self { directory, sha256: bytes_of(line.get(..64)?)?, bytes: bytes.parse().ok()? };
        // There is one way to write a name.
        (name.line().trim_end() == line).then_some(name)
    }
}

impl fmt::Debug for ChunkName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.path())
    }
}

pub(crate) fn sha256(content: &[u8]) -> [u8; 32] {
    digest(&SHA256, content).as_ref().try_into().expect("SHA-256 has 32 bytes")
}

pub(crate) fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(crate) fn bytes_of(hexadecimal: &str) -> Option<[u8; 32]> {
    let mut bytes = [0; 32];
    for (at, byte) in bytes.iter_mut().enumerate() {
        *byte = u8::from_str_radix(hexadecimal.get(2 * at..2 * at + 2)?, 16).ok()?;
    }
    Some(bytes)
}

/// Collects the records of one chunk.
#[derive(Debug)]
pub(crate) struct ChunkContent(Writer);

impl ChunkContent {
    pub(crate) fn new() -> Self {
        let mut content = Writer::new();
        content.u8(FORM);
        Self(content)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.len() == 1
    }

    pub(crate) fn length(&self) -> u64 {
        self.0.len() as u64
    }

    pub(crate) fn add(&mut self, key: &[u8], value: &[u8]) {
        self.0.bytes(key).bytes(value);
    }

    /// Returns the content, and begins the next chunk.
    pub(crate) fn take(&mut self) -> Bytes {
        std::mem::replace(self, Self::new()).0.into_bytes()
    }
}

/// Reads the records of a chunk.
pub(crate) fn decode(content: Bytes) -> Result<Vec<Record>, DecodeError> {
    let mut reader = Reader::new(content);
    match reader.u8()? {
        FORM => {}
        other => return Err(DecodeError::UnknownTag("chunk of a backup", other.into())),
    }
    let mut records = Vec::new();
    while reader.remaining() > 0 {
        records.push((reader.bytes()?, reader.bytes()?));
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn records_survive_a_round_trip(records: Vec<(Vec<u8>, Vec<u8>)>) {
            let mut content = ChunkContent::new();
            records.iter().for_each(|(key, value)| content.add(key, value));
            let records = records.into_iter().map(|(key, value)| (key.into(), value.into()));
            prop_assert_eq!(decode(content.take()), Ok(records.collect()));
            prop_assert!(content.is_empty());
        }

        #[test]
        fn arbitrary_content_never_panics(content: Vec<u8>, line: String) {
            let _ = decode(content.into());
            let _ = ChunkName::of_line(&line);
        }
    }

    #[test]
    fn a_name_survives_a_round_trip() {
        let name = ChunkName::of(OTHER_PARTS_DIRECTORY, b"content");
        assert_eq!(ChunkName::of_line(name.line().trim_end()), Some(name));
        let upper_case = name.line().trim_end().to_uppercase();
        assert_eq!(ChunkName::of_line(&upper_case), None);
    }
}
