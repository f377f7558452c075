//! The data that clients write. It names its value, and shows any damage.

use bytes::Bytes;
use synod_random::SplitMix64;

/// A number that only one write of a run has.
pub(crate) type Value = u64;

/// The value in decimal, a space, and filler that follows from the value and the length.
pub(crate) fn payload(value: Value, filler_bytes: usize) -> Bytes {
    let mut bytes = format!("{value} ").into_bytes();
    let length = bytes.len() + filler_bytes;
    let mut filler = SplitMix64::new(value ^ (filler_bytes as u64) << 32);
    while bytes.len() < length {
        bytes.extend_from_slice(&filler.draw().to_le_bytes());
    }
    bytes.truncate(length);
    bytes.into()
}

/// Requires that `bytes` are a whole payload.
pub(crate) fn value_of(bytes: &[u8]) -> Value {
    let digits = bytes.split(|byte| *byte == b' ').next().unwrap_or_default();
    let value = String::from_utf8_lossy(digits).parse().unwrap_or(0);
    let filler_bytes = bytes.len().saturating_sub(digits.len() + 1);
    let length = bytes.len();
    require!(
        History,
        bytes == payload(value, filler_bytes),
        "{length} bytes of {value} are damaged"
    );
    value
}
