//! Reads the master secret that a restore of access keys needs.

use std::path::Path;
use synod_auth::MasterSecret;
use synod_cli::problem::Problem;
use synod_cli::text;

/// Reads a file of `synod user key export-secret`.
pub(super) fn read_master_secret(file: &Path) -> Result<MasterSecret, Problem> {
    let unusable = |why: String| {
        Problem::Usage(format!("cannot read the master secret from {}: {why}", file.display()))
    };
    let digits = synod_text::read_secret(file).map_err(|error| unusable(error.to_string()))?;
    // The error of the conversion would show the file's content.
    let secret = text::bytes(digits.trim(), true).ok().and_then(|bytes| bytes.try_into().ok());
    let malformed =
        || unusable("`synod user key export-secret` writes 64 hexadecimal digits".into());
    secret.map(MasterSecret).ok_or_else(malformed)
}
