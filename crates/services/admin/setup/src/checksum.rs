//! A checksum for a file that begins with a JSON object. It is that object's first field, which other readers ignore.

use crate::sha256;

const FIELD: &str = "{\"sha256\":\"";

/// What the checksum says about a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Checksum {
    Matches,
    Differs,
    /// Release 0.4 writes none.
    Absent,
}

/// Puts the digest of all that follows the opening brace in front of it.
pub(crate) fn with_checksum(text: &str) -> String {
    let rest = text.strip_prefix('{').expect("the text begins with a JSON object");
    format!("{FIELD}{}\",{rest}", sha256(rest.as_bytes()))
}

pub(crate) fn verify(text: &str) -> Checksum {
    let Some(field_and_rest) = text.strip_prefix(FIELD) else { return Checksum::Absent };
    match field_and_rest.split_once("\",") {
        Some((digest, rest)) if digest == sha256(rest.as_bytes()) => Checksum::Matches,
        _ => Checksum::Differs,
    }
}
