//! Decides where a chunk ends. Only the last record decides, so chunks before and after a changed
//! record stay as they are.

use synod_codec::checksum;

/// The average size of a chunk, in bytes. A changed record costs about one chunk of new storage, and
/// each chunk costs a file.
pub(crate) const CHUNK_BYTES_AVERAGE: u64 = 512 << 10;

/// The size from which a chunk ends in any case, in bytes. It limits the memory that a chunk takes, and
/// is so large that only one chunk in thousands reaches it.
pub(crate) const CHUNK_BYTES_MAX: u64 = 8 * CHUNK_BYTES_AVERAGE;

/// Whether a chunk of `chunk_bytes` ends after its last record, which has this key and takes
/// `record_bytes`.
pub(crate) fn ends_chunk(key: &[u8], record_bytes: u64, chunk_bytes: u64) -> bool {
    // The larger a record, the likelier it ends a chunk: once in `CHUNK_BYTES_AVERAGE` bytes.
    let limit =
        (u64::from(u32::MAX) + 1) * record_bytes.min(CHUNK_BYTES_AVERAGE) / CHUNK_BYTES_AVERAGE;
    chunk_bytes >= CHUNK_BYTES_MAX || u64::from(checksum(key)) < limit
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Cuts records with these keys, each of 1,000 bytes, and returns the last keys of the chunks.
    fn ends(keys: impl Iterator<Item = u64>) -> Vec<u64> {
        let mut chunk_bytes = 0;
        let ends = |key: &u64| {
            chunk_bytes += 1_000;
            let ends = ends_chunk(&key.to_be_bytes(), 1_000, chunk_bytes);
            if ends {
                chunk_bytes = 0;
            }
            ends
        };
        keys.filter(ends).collect()
    }

    #[test]
    fn chunks_have_the_average_size() {
        let count = ends(0..1_000_000).len() as u64;
        let average = 1_000_000_000 / count;
        assert!((400_000..650_000).contains(&average), "{average}");
    }

    #[test]
    fn a_new_record_changes_few_boundaries() {
        let without = ends((0..100_000).filter(|key| *key != 50_000));
        let with = ends(0..100_000);
        let changed = with.iter().filter(|end| !without.contains(end)).count();
        assert!(changed <= 2, "{changed} of {}", with.len());
    }
}
