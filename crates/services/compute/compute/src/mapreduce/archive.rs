//! Unpacks the archives of a job: zip, and tar with any compression that input can have.
//!
//! Nothing is written outside the target directory: both libraries refuse names with `..`, and paths
//! through links that lead out of it.

use std::fs::{self, File, Permissions};
use std::io::{self, BufReader, Read, Seek};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use datafusion::datasource::file_format::file_compression_type::FileCompressionType;
use zip::ZipArchive;
use zip::read::ExtractOptions;

use super::directory::make_removable;
use super::limits::{UNPACKED_BYTES_MAX, UNPACKED_ENTRIES_MAX};
use super::magic::{MAGIC_BYTES, compression_of, is_zip};
use crate::storage::Compression;

/// Replaces the file `archive` by the new directory `target`, a canonical path. The first bytes of
/// the file tell its format.
pub(super) fn unpack(archive: &Path, target: &Path) -> io::Result<()> {
    let (mut file, mut beginning) = (File::open(archive)?, Vec::new());
    file.by_ref().take(MAGIC_BYTES as u64).read_to_end(&mut beginning)?;
    file.rewind()?;
    fs::remove_file(archive)?;
    fs::create_dir(target)?;
    if is_zip(&beginning) {
        unpack_zip(file, target).and_then(|()| make_removable(target))
    } else {
        unpack_tar(decompressed(file, compression_of(&beginning))?, target)
    }
}

fn decompressed(file: File, compression: Option<Compression>) -> io::Result<impl Read> {
    let decoder = match compression {
        None => FileCompressionType::UNCOMPRESSED,
        Some(Compression::Gzip) => FileCompressionType::GZIP,
        Some(Compression::Bzip2) => FileCompressionType::BZIP2,
        Some(Compression::Zstd) => FileCompressionType::ZSTD,
        Some(Compression::Xz) => FileCompressionType::XZ,
    };
    Ok(BufReader::new(decoder.convert_read(file)?))
}

fn unpack_zip(file: File, target: &Path) -> io::Result<()> {
    let mut archive = ZipArchive::new(BufReader::new(file))?;
    check_size(archive.len(), 0)?;
    let options = ExtractOptions::default().with_size_limit(UNPACKED_BYTES_MAX);
    Ok(archive.extract_with_options(target, options)?)
}

fn unpack_tar(bytes: impl Read, target: &Path) -> io::Result<()> {
    let (mut archive, mut unpacked_bytes) = (tar::Archive::new(bytes), 0u64);
    let unreadable = |_| io::Error::other("it is damaged, or neither a zip nor a tar file");
    for (count, entry) in (1..).zip(archive.entries()?) {
        let mut entry = entry.map_err(unreadable)?;
        unpacked_bytes = unpacked_bytes.saturating_add(entry.size());
        check_size(count, unpacked_bytes)?;
        if !entry.unpack_in(target)? {
            let name = entry.path()?;
            return Err(io::Error::other(format!("its entry {name:?} leads out of its directory")));
        }
        if entry.header().entry_type().is_dir() {
            // It may be read-only, and its files follow it.
            let name = entry.path()?;
            let path = target.join(name.strip_prefix("/").unwrap_or(&name)).canonicalize()?;
            if path.starts_with(target) {
                fs::set_permissions(path, Permissions::from_mode(0o755))?;
            }
        }
    }
    // Reaches the checksum at the end of a compressed file.
    io::copy(&mut archive.into_inner().take(UNPACKED_BYTES_MAX), &mut io::sink()).map(drop)
}

fn check_size(entries: usize, bytes: u64) -> io::Result<()> {
    if entries <= UNPACKED_ENTRIES_MAX && bytes <= UNPACKED_BYTES_MAX {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "it has more than {UNPACKED_ENTRIES_MAX} entries or {UNPACKED_BYTES_MAX} bytes, \
         which are the limits; install its contents on the nodes instead"
    )))
}
