//! Percent-encoding of bytes as printable ASCII (RFC 3986, section 2.1). The percent sign, the
//! space and every byte outside of printable ASCII become `%` and two uppercase hexadecimal digits.
//!
//! # Invariants
//! Every byte string has exactly one encoding, so that texts can be compared. Any other text is
//! refused.

use std::fmt::Write;

/// Encodes bytes.
pub(crate) fn encode(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for byte in bytes {
        match byte {
            b'!'..=b'~' if *byte != b'%' => text.push(char::from(*byte)),
            _ => write!(text, "%{byte:02X}").expect("writing to a string cannot fail"),
        }
    }
    text
}

/// Decodes a text; `None` unless [`encode`] writes it exactly so.
pub(crate) fn decode(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((first, behind)) = rest.split_first() {
        if *first == b'%' {
            let digits = std::str::from_utf8(behind.get(..2)?).ok()?;
            bytes.push(u8::from_str_radix(digits, 16).ok()?);
            rest = &behind[2..];
        } else {
            bytes.push(*first);
            rest = behind;
        }
    }
    (encode(&bytes) == text).then_some(bytes)
}
