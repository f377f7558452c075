//! Finds the input files of a request, and divides them into splits.

use super::limits::SPLITS_MAX;
use super::split::{Split, spans};
use crate::error::Error;
use crate::storage::{Compression, InputFile, Storage};

/// Returns the files of all inputs, in the order of the request.
pub(super) async fn resolve(storage: &Storage, inputs: &[String]) -> Result<Vec<InputFile>, Error> {
    let mut files = Vec::new();
    for input in inputs {
        files.extend(storage.resolve(input).await?);
        check_count(files.len())?;
    }
    Ok(files)
}

/// Returns at least one split for at least one file; it is empty if all files are.
pub(super) fn splits(files: &[InputFile], split_bytes: u64) -> Result<Vec<Split>, Error> {
    let mut splits = Vec::new();
    for file in files {
        let split_bytes = if is_compressed(file) { u64::MAX } else { split_bytes };
        for (start, length) in spans(file.size, split_bytes) {
            splits.push(Split { index: splits.len() as u32, file: file.clone(), start, length });
            check_count(splits.len())?;
        }
    }
    if let (true, Some(file)) = (splits.is_empty(), files.first()) {
        splits.push(Split { index: 0, file: file.clone(), start: 0, length: 0 });
    }
    Ok(splits)
}

/// Returns whether a file can only be read as a whole.
pub(super) fn is_compressed(file: &InputFile) -> bool {
    Compression::of(&file.url).is_some()
}

fn check_count(count: usize) -> Result<(), Error> {
    if count <= SPLITS_MAX {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "the input has more than {SPLITS_MAX} splits; raise --split-size, or use fewer files"
    )))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::mapreduce) fn file(url: &str, size: u64) -> InputFile {
        InputFile { url: url.into(), size, version: String::new(), modified_ms: 0 }
    }

    fn ranges(files: &[InputFile]) -> Vec<(u32, u64, u64)> {
        splits(files, 4).unwrap().iter().map(|it| (it.index, it.start, it.length)).collect()
    }

    #[test]
    fn only_plain_files_are_divided() {
        let files = [file("a", 5), file("empty", 0), file("b.gz", 9)];
        assert_eq!(ranges(&files), [(0, 0, 4), (1, 4, 1), (2, 0, 9)]);
        assert_eq!(ranges(&files[1..2]), [(0, 0, 0)]);
        assert!(splits(&[file("a", u64::MAX)], 4).is_err());
    }
}
