//! One version of one file.

use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::limits::INPUT_FILES_MAX;

/// A file as it was when its name was resolved.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct InputFile {
    /// `s3://BUCKET/KEY` with the key as it is, or an absolute path.
    pub url: String,
    /// In bytes.
    pub size: u64,
    /// Letters and digits. Files with the same URL and version have the same bytes.
    pub version: String,
    /// When it was written, in milliseconds since 1970.
    pub modified_ms: u64,
}

/// Adds a file to those of one name.
pub(super) fn push(files: &mut Vec<InputFile>, file: InputFile) -> Result<(), Error> {
    if files.len() >= INPUT_FILES_MAX {
        return Err(Error::invalid(format!(
            "more than {INPUT_FILES_MAX} files have this name, which is the limit: use a narrower prefix or pattern"
        )));
    }
    files.push(file);
    Ok(())
}

pub(super) fn changed() -> Error {
    Error::failed("the file was replaced or deleted while the job read it: run the job again")
}
