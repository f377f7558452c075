//! The structure of inputs, and seeds for formats that begin with tags.

use bytes::Bytes;
use std::fmt::Debug;

/// Separates the parts of an input, such as the frames of a connection. Unlike a length, it stays
/// valid when a mutation inserts or removes bytes.
const SEPARATOR: &[u8] = b"\n~~\n";

/// Splits an input into its parts; at least one.
pub(crate) fn parts(mut input: &[u8]) -> Vec<Bytes> {
    let mut parts = Vec::new();
    while let Some(at) = input.windows(SEPARATOR.len()).position(|window| window == SEPARATOR) {
        parts.push(Bytes::copy_from_slice(&input[..at]));
        input = &input[at + SEPARATOR.len()..];
    }
    parts.push(Bytes::copy_from_slice(input));
    parts
}

/// Splits an input into `N` parts. Missing ones are empty, further ones are dropped.
pub(crate) fn exact_parts<const N: usize>(input: &[u8]) -> [Bytes; N] {
    let mut parts = parts(input).into_iter();
    std::array::from_fn(|_| parts.next().unwrap_or_default())
}

/// The inverse of [`parts`].
pub(crate) fn joined(parts: &[impl AsRef<[u8]>]) -> Vec<u8> {
    parts.iter().map(AsRef::as_ref).collect::<Vec<_>>().join(SEPARATOR)
}

/// Returns whether `input` decodes, and asserts that the result survives a round trip.
pub(crate) fn round_trip<T: PartialEq + Debug, E>(
    input: &[u8],
    decode: impl Fn(Bytes) -> Result<T, E>,
    encode: impl Fn(&T) -> Bytes,
) -> bool {
    let Ok(value) = decode(Bytes::copy_from_slice(input)) else { return false };
    assert_eq!(decode(encode(&value)).ok().as_ref(), Some(&value));
    true
}

/// Searches for accepted inputs: two small tags, followed by zeros or ones. So a new kind of message
/// gets a seed without a change here.
pub(crate) fn tagged_seeds(accepts: impl Fn(&[u8]) -> bool) -> Vec<Vec<u8>> {
    const TAGS: u8 = 32;
    const FIELD_BYTES_MAX: usize = 72;

    let mut seeds = Vec::new();
    for (first, fill) in (0..TAGS).flat_map(|tag| [(tag, 0), (tag, 1)]) {
        for second in 0..TAGS {
            let longest = [&[first, second][..], &[fill; FIELD_BYTES_MAX]].concat();
            let mut inputs = (1..=longest.len()).map(|length| &longest[..length]);
            seeds.extend(inputs.find(|input| accepts(input)).map(<[u8]>::to_vec));
        }
    }
    seeds.dedup();
    seeds
}
