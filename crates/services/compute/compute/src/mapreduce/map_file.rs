//! The file with the output of one map task. `docs/format/jobs.md` has its layout.
//!
//! It has a *section* with the counters, and one with the blocks of each part. A table at its start leads to the list of each
//! section's blocks. So a reducer reads only its own share, however many parts there are.
//!
//! # Invariants
//!
//! Every read verifies a checksum that depends on the section. So a truncated, zeroed or changed file is an error, and never
//! yields fewer lines. All functions block.

use std::fs::File;
use std::io::{self, BufWriter, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;

use prost::Message;
use synod_codec::extend_checksum;

use super::fingerprint::Fingerprint;
use super::limits::CHUNK_BYTES;
use crate::wire::{Counter, MapReduceDone};

const COUNTERS_SECTION: u32 = 0;

const fn section_of(part: u32) -> u32 {
    part + 1
}

/// Begins with a value other than 0, or zeros would pass for an empty extent.
fn checksum(section: u32, bytes: &[u8]) -> u32 {
    extend_checksum(!section, bytes)
}

/// Some bytes of the file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Extent {
    offset: u64,
    length: u32,
    checksum: u32,
}

impl Extent {
    const BYTES: usize = 16;

    fn encode(self) -> [u8; Self::BYTES] {
        let (length, checksum) = (u128::from(self.length), u128::from(self.checksum));
        (u128::from(self.offset) | length << 64 | checksum << 96).to_le_bytes()
    }

    fn decode(bytes: &[u8; Self::BYTES]) -> Self {
        let bits = u128::from_le_bytes(*bytes);
        Self { offset: bits as u64, length: (bits >> 64) as u32, checksum: (bits >> 96) as u32 }
    }
}

/// Writes a new file.
pub(super) struct MapFileWriter {
    file: BufWriter<File>,
    length: u64,
    /// For each section, the encoded extents of its blocks.
    lists: Vec<Vec<u8>>,
}

impl MapFileWriter {
    pub(super) fn new(mut file: File, parts: u32) -> io::Result<Self> {
        let lists = vec![Vec::new(); section_of(parts) as usize];
        let length = file.seek(SeekFrom::Start((lists.len() * Extent::BYTES) as u64))?;
        Ok(Self { file: BufWriter::with_capacity(CHUNK_BYTES, file), length, lists })
    }

    /// Adds whole, sorted lines to a part.
    pub(super) fn add_block(&mut self, part: u32, lines: &[u8]) -> io::Result<()> {
        self.add_to_section(section_of(part), lines)
    }

    /// Completes the file, and returns the digest of its lines. It needs no fsync: a node that starts deletes it.
    pub(super) fn finish(mut self, counters: Vec<Counter>) -> io::Result<u64> {
        let digest = self.lists.iter().fold(Fingerprint::new(), |hash, list| hash.bytes(list));
        let counters = MapReduceDone { counters, ..MapReduceDone::default() };
        self.add_to_section(COUNTERS_SECTION, &counters.encode_to_vec())?;
        let mut table = Vec::new();
        for (section, list) in (0..).zip(std::mem::take(&mut self.lists)) {
            table.extend(self.append(section, &list)?.encode());
        }
        self.file.into_inner()?.write_all_at(&table, 0)?;
        Ok(digest.finish())
    }

    fn add_to_section(&mut self, section: u32, block: &[u8]) -> io::Result<()> {
        let extent = self.append(section, block)?;
        self.lists[section as usize].extend(extent.encode());
        Ok(())
    }

    fn append(&mut self, section: u32, bytes: &[u8]) -> io::Result<Extent> {
        self.file.write_all(bytes)?;
        let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
        let extent = Extent { offset: self.length, length, checksum: checksum(section, bytes) };
        self.length += u64::from(length);
        Ok(extent)
    }
}

/// Reads a complete file.
pub(super) struct MapFile {
    file: File,
    length: u64,
}

impl MapFile {
    pub(super) fn new(file: File) -> io::Result<Self> {
        Ok(Self { length: file.metadata()?.len(), file })
    }

    /// Returns where the blocks of a part are, in the order in which they were added.
    pub(super) fn blocks(&self, part: u32) -> io::Result<Vec<Extent>> {
        self.list(section_of(part))
    }

    /// Reads one of the [blocks](Self::blocks) of a part.
    pub(super) fn read_block(&self, part: u32, block: Extent) -> io::Result<Vec<u8>> {
        self.read(section_of(part), block)
    }

    pub(super) fn counters(&self) -> io::Result<Vec<Counter>> {
        let [block] = self.list(COUNTERS_SECTION)?[..] else { return Err(damaged()) };
        let bytes = self.read(COUNTERS_SECTION, block)?;
        Ok(MapReduceDone::decode(&bytes[..]).map_err(|_| damaged())?.counters)
    }

    fn list(&self, section: u32) -> io::Result<Vec<Extent>> {
        let mut entry = [0; Extent::BYTES];
        self.file.read_exact_at(&mut entry, u64::from(section) * Extent::BYTES as u64)?;
        let list = self.read(section, Extent::decode(&entry))?;
        Ok(list.as_chunks().0.iter().map(Extent::decode).collect())
    }

    fn read(&self, section: u32, extent: Extent) -> io::Result<Vec<u8>> {
        if extent.offset.saturating_add(extent.length.into()) > self.length {
            return Err(damaged());
        }
        let mut bytes = vec![0; extent.length as usize];
        self.file.read_exact_at(&mut bytes, extent.offset)?;
        if checksum(section, &bytes) != extent.checksum {
            return Err(damaged());
        }
        Ok(bytes)
    }
}

fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the file is truncated or damaged")
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTS: u32 = 3;

    type Content = (Vec<Vec<u8>>, Vec<Counter>);

    fn counters(value: i64) -> Vec<Counter> {
        vec![Counter { group: "a".into(), name: "b".into(), value }]
    }

    /// Returns the bytes of a file, and its digest.
    fn write(blocks: &[(u32, &str)], counters: Vec<Counter>) -> (Vec<u8>, u64) {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut writer = MapFileWriter::new(file.reopen().unwrap(), PARTS).unwrap();
        for (part, lines) in blocks {
            writer.add_block(*part, lines.as_bytes()).unwrap();
        }
        let digest = writer.finish(counters).unwrap();
        (std::fs::read(file.path()).unwrap(), digest)
    }

    fn read(bytes: &[u8]) -> io::Result<Content> {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(bytes).unwrap();
        let (file, mut parts) = (MapFile::new(file)?, vec![Vec::new(); PARTS as usize]);
        for (part, lines) in (0..).zip(&mut parts) {
            for block in file.blocks(part)? {
                lines.extend(file.read_block(part, block)?);
            }
        }
        Ok((parts, file.counters()?))
    }

    #[test]
    fn damage_is_an_error_and_never_other_lines() {
        let (bytes, _) = write(&[(2, "c\n"), (0, "a\n"), (2, "b\n")], counters(7));
        let content = (vec![b"a\n".to_vec(), vec![], b"c\nb\n".to_vec()], counters(7));
        assert_eq!(read(&bytes).unwrap(), content);
        for offset in 0..bytes.len() {
            assert!(read(&bytes[..offset]).is_err(), "truncated to {offset} bytes");
            let (mut flipped, mut zeroed) = (bytes.clone(), bytes.clone());
            flipped[offset] ^= 1;
            zeroed[offset..bytes.len().min(offset + Extent::BYTES)].fill(0);
            for found in [read(&flipped), read(&zeroed)].into_iter().flatten() {
                assert_eq!(found, content, "changed at byte {offset}");
            }
        }
    }

    #[test]
    fn the_digest_depends_on_the_lines_and_their_parts_but_not_on_the_counters() {
        let digest = write(&[(0, "a\n")], counters(1)).1;
        assert_eq!(write(&[(0, "a\n")], counters(1000)).1, digest);
        assert_ne!(write(&[(0, "b\n")], counters(1)).1, digest);
        assert_ne!(write(&[(1, "a\n")], counters(1)).1, digest);
    }
}
