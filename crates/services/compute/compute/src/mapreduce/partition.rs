//! Assigns keys to reducers as Hadoop does, so that equal jobs have equal parts. Pure.

use std::sync::Arc;

use super::keys::{Fields, KeyRange};

/// Chooses the part of a line.
#[derive(Clone, Debug)]
pub(super) enum Partitioner {
    /// As Hadoop's `HashPartitioner`.
    Hash { parts: u32 },
    /// As Hadoop's `KeyFieldBasedPartitioner`.
    Fields { parts: u32, ranges: Vec<KeyRange> },
    /// Part `n` begins at the sort key `cuts[n - 1]`. Parts behind the last cut are empty.
    Ranges { parts: u32, cuts: Arc<[Vec<u8>]> },
}

impl Partitioner {
    /// Puts all lines into one part.
    pub(super) const SINGLE: Self = Self::Hash { parts: 1 };

    pub(super) fn parts(&self) -> u32 {
        let (Self::Hash { parts } | Self::Fields { parts, .. } | Self::Ranges { parts, .. }) = self;
        *parts
    }

    pub(super) fn part(&self, fields: &Fields, key: &[u8], sort_key: &[u8]) -> u32 {
        match self {
            Self::Hash { parts: 1 } => 0,
            Self::Hash { parts } => part_of_key(key, *parts),
            Self::Fields { parts, ranges } => {
                let selected = ranges.iter().map(|range| fields.select(range, key));
                part_of_hash(selected.fold(0, java_hash), *parts)
            }
            Self::Ranges { cuts, .. } => cuts.partition_point(|cut| **cut <= *sort_key) as u32,
        }
    }
}

/// Returns the part of a key, as Hadoop's `HashPartitioner` chooses it for `Text`: Java's hash of
/// the bytes without its sign, modulo the number of parts.
pub(super) fn part_of_key(key: &[u8], reduces: u32) -> u32 {
    part_of_hash(java_hash(1, key), reduces)
}

fn java_hash(start: i32, bytes: &[u8]) -> i32 {
    let add = |hash: i32, byte: &u8| hash.wrapping_mul(31).wrapping_add(byte.cast_signed().into());
    bytes.iter().fold(start, add)
}

fn part_of_hash(hash: i32, parts: u32) -> u32 {
    (hash & i32::MAX).cast_unsigned() % parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_go_where_hadoop_sends_them() {
        // Worked by hand: 31 + 'a' = 128; (31 * 31 + 'a') * 31 + 'b' and so on.
        assert_eq!(part_of_key(b"", 7), 1);
        assert_eq!(part_of_key(b"a", 1000), 128);
        assert_eq!(part_of_key(b"ab", 100_000), 128 * 31 + 98);
        // A byte above 127 counts as negative.
        assert_eq!(part_of_key(&[0xff], 1000), 30);
    }
}
