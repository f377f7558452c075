//! Finds the files of a log.

use crate::FileError;
use std::fs::{File, read_dir};
use std::io;
use std::path::{Path, PathBuf};

pub(super) struct LogFile {
    pub(super) path: PathBuf,
    pub(super) file: File,
    /// The index of the first entry, unless an entry replaced earlier ones.
    pub(super) first_index: u64,
}

/// The files in `directory` that may have entries after `applied`, in order, and at least one.
pub(super) fn files_from(directory: &Path, applied: u64) -> Result<Vec<LogFile>, FileError> {
    let mut names = names(directory)?;
    names.sort_unstable();
    let start = names.iter().rposition(|(_, first_index, _)| *first_index <= applied);
    let names = names.split_off(start.unwrap_or(0));
    let follows = |pair: &[Name]| pair[0].0.checked_add(1) == Some(pair[1].0);
    if let Some(pair) = names.windows(2).find(|pair| !follows(pair)) {
        return Err(FileError::damaged_log(&pair[1].2, 0, "the file before it is missing"));
    }
    let open =
        |(_, first_index, path): Name| Ok(LogFile { file: File::open(&path)?, path, first_index });
    match names.is_empty() {
        true => Err(FileError::NoLog(directory.to_owned())),
        false => names.into_iter().map(open).collect(),
    }
}

/// Sequence number, index of the first entry, and path.
type Name = (u64, u64, PathBuf);

/// Other files are space for later, or were set aside by etcd.
fn names(directory: &Path) -> Result<Vec<Name>, FileError> {
    let mut names = Vec::new();
    let entries = read_dir(directory).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => FileError::NoLog(directory.to_owned()),
        _ => error.into(),
    })?;
    for entry in entries {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).and_then(parse);
        names.extend(name.map(|(sequence, first_index)| (sequence, first_index, path)));
    }
    Ok(names)
}

fn parse(name: &str) -> Option<(u64, u64)> {
    let (sequence, first_index) = name.strip_suffix(".wal")?.split_once('-')?;
    let number = |digits: &str| u64::from_str_radix(digits, 16).ok();
    Some((number(sequence)?, number(first_index)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_log_files_are_parsed() {
        assert_eq!(parse("000000000000000a-00000000000003e9.wal"), Some((10, 1001)));
        for other in ["0.tmp", "000000000000000a-00000000000003e9.wal.broken", "a.wal", "x-1.wal"] {
            assert_eq!(parse(other), None, "{other}");
        }
    }
}
