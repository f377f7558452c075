//! Verifies what the tree would believe unchecked when it opens an engine. `docs/format/engine.md` describes these files.
//!
//! The tree writes a checksum of its list of files, but never compares it. It deletes the files that the list does not name, and
//! begins a new engine if there is no list. So this runs first, and changes nothing.

use super::extents::FOLDER as EXTENTS_FOLDER;
use lsm_tree::checksum::ChecksummedWriter;
use lsm_tree::file::{BLOBS_FOLDER, CURRENT_VERSION_FILE, TABLES_FOLDER};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

/// The end of a table or a blob file, which locates its table of contents.
const TRAILER_BYTES: u64 = 38;

/// The trailer's magic, version and kind of checksum. The tree checks them.
const TRAILER_PREFIX_BYTES: usize = 6;

/// A file that is damaged or cannot be read, and why.
pub(super) type BadFile = (PathBuf, io::Error);

/// Verifies the list of files of the engine in `directory`, and the table of contents of each file on it.
pub(super) fn verify_files(directory: &Path) -> Result<(), BadFile> {
    let current_path = directory.join(CURRENT_VERSION_FILE);
    let current = match fs::read(&current_path) {
        Err(error) if error.kind() == ErrorKind::NotFound && !has_data(directory) => return Ok(()),
        read => read.and_then(|bytes| parse_current(&bytes)),
    };
    let (version, checksum) = current.map_err(|error| (current_path, error))?;

    let list_path = directory.join(format!("v{version}"));
    let files = read_list(&list_path, checksum).map_err(|error| (list_path, error))?;
    for file in files {
        let path = directory.join(file);
        verify_contents_table(&path).map_err(|error| (path, error))?;
    }
    Ok(())
}

/// A crash during the creation of an engine leaves these folders empty.
fn has_data(directory: &Path) -> bool {
    let has_files =
        |folder| fs::read_dir(directory.join(folder)).is_ok_and(|mut files| files.next().is_some());
    [TABLES_FOLDER, BLOBS_FOLDER, EXTENTS_FOLDER].into_iter().any(has_files)
}

/// Returns the number of the list that is in force, and its checksum.
fn parse_current(mut bytes: &[u8]) -> io::Result<(u64, u128)> {
    let version = u64::from_le_bytes(take(&mut bytes)?);
    let checksum = u128::from_le_bytes(take(&mut bytes)?);
    Ok((version, checksum))
}

/// Returns the tables and blob files that a list names, relative to the engine's directory.
fn read_list(path: &Path, checksum: u128) -> io::Result<Vec<PathBuf>> {
    compare_checksum(File::open(path)?, checksum)?;
    let archive = sfa::Reader::new(path).map_err(|error| invalid(&error.to_string()))?;
    let section = |name: &[u8]| {
        let section = archive.toc().section(name);
        section.ok_or_else(|| invalid("a section is missing"))?.buf_reader(path)
    };

    let mut files = Vec::new();
    let mut tables = section(b"tables")?;
    let [levels] = take(&mut tables)?;
    for _ in 0..levels {
        let [runs] = take(&mut tables)?;
        for _ in 0..runs {
            // A table's number is followed by its checksum and its sequence number.
            files.extend(read_names::<25>(&mut tables, TABLES_FOLDER)?);
        }
    }
    // A blob file's number is followed by its checksum.
    files.extend(read_names::<17>(&mut section(b"blob_files")?, BLOBS_FOLDER)?);
    Ok(files)
}

fn read_names<const SKIPPED_BYTES: usize>(
    input: &mut impl Read,
    folder: &str,
) -> io::Result<Vec<PathBuf>> {
    let mut names = Vec::new();
    for _ in 0..u32::from_le_bytes(take(input)?) {
        let number = u64::from_le_bytes(take(input)?);
        take::<SKIPPED_BYTES>(input)?;
        names.push(Path::new(folder).join(number.to_string()));
    }
    Ok(names)
}

/// The tree allocates memory by the numbers in a table of contents before it compares the checksum.
fn verify_contents_table(path: &Path) -> io::Result<()> {
    let mut file = File::open(path)?;
    let end = file.metadata()?.len().checked_sub(TRAILER_BYTES);
    let end = end.ok_or_else(|| invalid("it is too short"))?;
    file.seek(SeekFrom::Start(end))?;
    let trailer: [u8; TRAILER_BYTES as usize] = take(&mut file)?;

    let mut fields = &trailer[TRAILER_PREFIX_BYTES..];
    let checksum = u128::from_le_bytes(take(&mut fields)?);
    let start = u64::from_le_bytes(take(&mut fields)?);
    let length = end.checked_sub(start).ok_or_else(|| invalid("its trailer is wrong"))?;
    file.seek(SeekFrom::Start(start))?;
    compare_checksum(file.take(length), checksum)
}

fn compare_checksum(mut input: impl Read, expected: u128) -> io::Result<()> {
    let mut sum = ChecksummedWriter::new(io::sink());
    io::copy(&mut input, &mut sum)?;
    if sum.checksum().into_u128() != expected {
        return Err(invalid("its checksum does not match"));
    }
    Ok(())
}

fn take<const BYTES: usize>(input: &mut impl Read) -> io::Result<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    input.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn invalid(why: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why)
}

#[cfg(test)]
mod tests;
