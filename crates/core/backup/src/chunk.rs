//! The names of chunks, and the chunk files of formats 1 to 9.

use crate::Record;
use bytes::Bytes;
use ring::digest::{SHA256, digest};
use std::fmt;
use synod_codec::{DecodeError, Reader};

/// The directory of the chunks of a backup's first part.
pub(crate) const FIRST_PART_DIRECTORY: &str = "chunks";

/// The directory of the other parts' chunks. Releases that know one part only remove what they do not know from the first.
pub(crate) const OTHER_PARTS_DIRECTORY: &str = "part-chunks";

pub(crate) const CHUNK_DIRECTORIES: [&str; 2] = [FIRST_PART_DIRECTORY, OTHER_PARTS_DIRECTORY];

/// The directory of the chunks with the records of buckets and objects.
pub(crate) const FILE_INDEX_DIRECTORY: &str = "file-index";

/// The directory of the chunks with the bytes of objects, which only those records name.
pub(crate) const FILE_DATA_DIRECTORY: &str = "file-data";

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
        format!("{}/{}-{}", self.directory, hex::encode(self.sha256), self.bytes)
    }

    /// The line of a manifest, as `sha256sum` prints it for the file.
    pub(crate) fn line(&self) -> String {
        format!("{}  {}\n", hex::encode(self.sha256), self.path())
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

pub(crate) fn bytes_of(hexadecimal: &str) -> Option<[u8; 32]> {
    let mut bytes = [0; 32];
    hex::decode_to_slice(hexadecimal.get(..64)?, &mut bytes).ok()?;
    Some(bytes)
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
