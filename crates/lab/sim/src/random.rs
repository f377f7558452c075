//! The simulator's only source of randomness: SplitMix64, split into independent streams by name,
//! so that an additional draw in one part does not change the others.

use synod_random::SplitMix64;

/// A seeded random number generator.
#[derive(Clone, Debug)]
pub struct Random {
    numbers: SplitMix64,
}

impl Random {
    /// Creates the generator of a seed.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self { numbers: SplitMix64::new(seed) }
    }

    /// Returns an independent generator that is derived from this one's state and `name`.
    #[must_use]
    pub fn split(&self, name: &str) -> Self {
        let checksum = synod_codec::checksum(name.as_bytes());
        let mut child = Self::new(self.numbers.state() ^ (u64::from(checksum) << 17));
        child.next();
        child
    }

    /// Returns any 64 bits.
    pub fn next(&mut self) -> u64 {
        self.numbers.draw()
    }

    /// Returns a number below `bound`, which must not be zero.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound
    }

    /// Returns a number from `low` to `high`, both included.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high - low + 1)
    }

    /// Returns true with a probability of 1 in `odds`; never for zero.
    pub fn one_in(&mut self, odds: u64) -> bool {
        odds != 0 && self.below(odds) == 0
    }

    /// Returns true with a probability of `chances` in a million.
    pub fn per_million(&mut self, chances: u64) -> bool {
        self.below(1_000_000) < chances
    }

    /// Returns one of the items.
    ///
    /// # Panics
    /// If there are none.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        let at = self.below(items.len() as u64);
        &items[usize::try_from(at).expect("an index into a slice fits")]
    }
}
