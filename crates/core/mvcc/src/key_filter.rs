//! Which keys may exist: a Bloom filter in memory. Without it, a put of a new key searches every table
//! of the engine for an older value, which takes as long as the rest of the put.
//!
//! # Invariants
//! While [`KeyFilter::lacks`] may say yes, the filter has every key that exists.

use fastbloom::BloomFilter;
use std::hash::{BuildHasherDefault, DefaultHasher};

/// The number of keys in each layer of the filter. It grows with the key space, and has at most 47 MB.
const LAYER_KEYS: [usize; 4] = [1 << 16, 1 << 19, 1 << 22, 1 << 25];

/// With these, one new key of a hundred is searched for nevertheless.
const BITS_PER_KEY: usize = 10;

/// Equal on every node and in every run, so that tests can count lookups.
type Hasher = BuildHasherDefault<DefaultHasher>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Knows {
    /// Every key that exists.
    All,
    /// The keys that were created or found since the start.
    Some,
    /// Nothing until the next start: more keys were created than the last layer holds. Deleted keys
    /// stay in the filter.
    Nothing,
}

/// See the module's documentation.
pub(crate) struct KeyFilter {
    layers: Vec<BloomFilter<Hasher>>,
    /// The number of keys that the last layer can still take.
    space: usize,
    knows: Knows,
}

impl KeyFilter {
    /// The filter of a key space without keys.
    pub(crate) fn of_nothing() -> Self {
        Self { knows: Knows::All, ..Self::to_fill() }
    }

    /// The filter of a key space whose keys are unknown.
    pub(crate) fn to_fill() -> Self {
        Self { layers: Vec::new(), space: 0, knows: Knows::Some }
    }

    /// Whether the key certainly does not exist.
    pub(crate) fn lacks(&self, key: &[u8]) -> bool {
        self.knows == Knows::All && !self.has(key)
    }

    fn has(&self, key: &[u8]) -> bool {
        self.layers.iter().any(|layer| layer.contains(key))
    }

    /// Adds a key that exists.
    pub(crate) fn insert(&mut self, key: &[u8]) {
        if self.knows == Knows::Nothing || self.has(key) {
            return;
        }
        if self.space == 0 {
            let Some(&keys) = LAYER_KEYS.get(self.layers.len()) else {
                *self = Self { knows: Knows::Nothing, ..Self::to_fill() };
                return;
            };
            let layer = BloomFilter::with_num_bits(keys * BITS_PER_KEY).hasher(Hasher::default());
            self.layers.push(layer.expected_items(keys));
            self.space = keys;
        }
        if let Some(last) = self.layers.last_mut() {
            last.insert(key);
            self.space -= 1;
        }
    }

    /// Learns that every key which exists was added.
    pub(crate) fn complete(&mut self) {
        if self.knows == Knows::Some {
            self.knows = Knows::All;
        }
    }

    /// Whether keys that exist are still to be added.
    pub(crate) fn is_filling(&self) -> bool {
        self.knows == Knows::Some
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: usize) -> [u8; 8] {
        number.to_be_bytes()
    }

    #[test]
    fn it_has_every_key_and_few_others() {
        const KEYS: usize = 1 << 18;
        let mut filter = KeyFilter::of_nothing();
        assert!(filter.lacks(b"a"));
        for _ in 0..2 {
            (0..KEYS).for_each(|number| filter.insert(&key(number)));
        }
        assert_eq!(filter.layers.len(), 2, "known keys take no room");
        assert!((0..KEYS).all(|number| !filter.lacks(&key(number))));
        let wrong = (KEYS..2 * KEYS).filter(|number| !filter.lacks(&key(*number))).count();
        assert!(wrong < KEYS / 50, "{wrong} of {KEYS}");
    }

    #[test]
    fn it_lacks_nothing_before_it_is_complete() {
        let mut filter = KeyFilter::to_fill();
        filter.insert(b"a");
        assert!(!filter.lacks(b"b"));
        filter.complete();
        assert!(filter.lacks(b"b") && !filter.lacks(b"a"));
    }

    #[test]
    fn it_gives_up_when_it_is_full() {
        let mut filter = KeyFilter::of_nothing();
        filter.layers = vec![BloomFilter::with_num_bits(64).hasher(Hasher::default()).hashes(1); 4];
        filter.insert(b"a");
        assert!(filter.layers.is_empty());
        filter.complete();
        assert!(!filter.lacks(b"b"));
    }
}
