//! Percent-encoding of bytes as printable ASCII (RFC 3986, section 2.1). The percent sign, the
//! space and every byte outside of printable ASCII become `%` and two uppercase hexadecimal digits.
//!
//! # Invariants
//! Every byte string has exactly one encoding, so that texts can be compared. Any other text is
//! refused.

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, percent_encode};

const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'%');

/// Encodes bytes.
pub(crate) fn encode(bytes: &[u8]) -> String {
    percent_encode(bytes, ESCAPED).to_string()
}

/// Decodes a text; `None` unless [`encode`] writes it exactly so.
pub(crate) fn decode(text: &str) -> Option<Vec<u8>> {
    let bytes = Vec::from_iter(percent_decode_str(text));
    (encode(&bytes) == text).then_some(bytes)
}
