//! The values that operations write. They are random and differ, so a server cannot compress them.

use bytes::Bytes;
use std::sync::atomic::{AtomicUsize, Ordering};
use synod_workload::Random;

/// Values repeat after so many bytes: far more than a block that servers compress. It is a prime, so
/// that values of any size begin at ever different positions.
const CYCLE_BYTES: usize = 1_048_573;

/// Consecutive slices of one buffer, which cost no copy.
pub(super) struct Values {
    buffer: Bytes,
    taken_bytes: AtomicUsize,
}

impl Values {
    pub(super) fn new(longest_bytes: usize) -> Self {
        let mut random = Random::new(0);
        Self::of(longest_bytes, || random.draw())
    }

    /// Values that every codec can compress, for a load that asks for compression.
    pub(super) fn of_words(longest_bytes: usize) -> Self {
        let mut random = Random::new(0);
        let vocabulary = [(); 256].map(|()| random.draw());
        Self::of(longest_bytes, || vocabulary[usize::from(random.draw().to_le_bytes()[0])])
    }

    fn of(longest_bytes: usize, mut word: impl FnMut() -> u64) -> Self {
        let words = (CYCLE_BYTES + longest_bytes).div_ceil(8);
        let words: Vec<_> = (0..words).map(|_| word().to_le_bytes()).collect();
        Self { buffer: words.into_flattened().into(), taken_bytes: AtomicUsize::new(0) }
    }

    pub(super) fn next(&self, bytes: usize) -> Bytes {
        let begins = self.taken_bytes.fetch_add(bytes, Ordering::Relaxed) % CYCLE_BYTES;
        self.buffer.slice(begins..begins + bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn values_differ_for_more_than_a_cycle() {
        for bytes in [256, 1 << 20] {
            let values = Values::new(bytes);
            let drawn: BTreeSet<Bytes> = (0..10_000).map(|_| values.next(bytes)).collect();
            assert!(drawn.len() == 10_000 && drawn.iter().all(|value| value.len() == bytes));
        }
    }
}
