//! Storage classes. They are only labels: every object has the same number of copies.
//!
//! A class other than the default is one of an object's stored headers, so downloads return it like those.

use crate::error::{Error, Result, quoted};
use crate::head::Head;
use bytes::Bytes;
use synod_files_server::Headers;

pub(crate) const HEADER: &str = "x-amz-storage-class";
const STANDARD: &str = "STANDARD";
const REDUCED_REDUNDANCY: &str = "REDUCED_REDUNDANCY";

/// The header to store for the class that a request chooses; `None` for the default.
pub(crate) fn chosen(head: &Head) -> Result<Option<(String, Bytes)>> {
    let text = head.header(HEADER)?.unwrap_or_default();
    match text.to_ascii_uppercase().as_str() {
        "" | STANDARD => Ok(None),
        REDUCED_REDUNDANCY => Ok(Some((HEADER.into(), REDUCED_REDUNDANCY.into()))),
        _ => Err(Error::unsupported(format_args!(
            "{HEADER}: {}. Use {STANDARD} or {REDUCED_REDUNDANCY}",
            quoted(text)
        ))),
    }
}

/// The class of an object or upload with these headers.
pub(crate) fn of(headers: &Headers) -> &'static str {
    let is_reduced = headers.iter().any(|(name, _)| name == HEADER);
    if is_reduced { REDUCED_REDUNDANCY } else { STANDARD }
}

/// The headers that a copy takes from its source. As in AWS, its class is that of the request.
pub(crate) fn headers_of_copy(head: &Head, source: &Headers) -> Result<Headers> {
    let others = source.iter().filter(|(name, _)| name != HEADER).cloned();
    Ok(others.chain(chosen(head)?).collect())
}
