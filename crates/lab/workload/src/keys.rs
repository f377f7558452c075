//! Names of keys, and the distributions by which keys are chosen.

use crate::random::Random;
use crate::zipf::Zipf;
use serde::Deserialize;

/// Prefix of every key. Benchmarks write and delete only keys with this prefix.
pub const KEY_PREFIX: &str = "synod-bench/";

/// Number of digits in the name of a key: enough for any number of inserts.
const KEY_DIGITS: usize = 12;

/// Minimum length of a key, in bytes.
pub(crate) const KEY_BYTES_MIN: usize = KEY_PREFIX.len() + KEY_DIGITS;

/// A prime larger than any number of keys. Multiplying ranks by it scatters them over all keys, and
/// never maps two to the same key.
const SCATTER_PRIME: u64 = 2_147_483_647;

/// Maximum number of keys that a workload may load. [`SCATTER_PRIME`] times it must fit into
/// 64 bits.
pub const KEYS_MAX: u64 = 1_000_000_000;

/// Returns the name of a key, `key_bytes` long. Names sort like their numbers.
#[must_use]
pub fn key_name(number: u64, key_bytes: usize) -> String {
    let digits = key_bytes.saturating_sub(KEY_PREFIX.len());
    format!("{KEY_PREFIX}{number:0digits$}")
}

/// Which keys are accessed more often.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Distribution {
    /// All equally often.
    Uniform,
    /// A few keys much more often than others, scattered over all keys.
    Zipfian,
    /// The keys that were inserted last.
    Latest,
    /// One after the other, repeatedly.
    Sequential,
}

/// Generator of key numbers.
#[derive(Clone, Debug)]
pub(crate) struct Keys {
    distribution: Distribution,
    loaded: u64,
    /// Number of loaded and inserted keys.
    count: u64,
    next: u64,
    zipf: Zipf,
}

impl Keys {
    pub(crate) fn new(distribution: Distribution, loaded: u64, exponent: f64) -> Self {
        let zipf = Zipf::new(loaded, exponent);
        Self { distribution, loaded, count: loaded, next: 0, zipf }
    }

    /// Returns an existing key. Only [`Distribution::Latest`] returns inserted ones.
    pub(crate) fn draw(&mut self, random: &mut Random) -> u64 {
        match self.distribution {
            Distribution::Uniform => random.below(self.loaded),
            Distribution::Zipfian => (self.zipf.draw(random) - 1) * SCATTER_PRIME % self.loaded,
            Distribution::Latest => self.count - self.zipf.draw(random),
            Distribution::Sequential => {
                self.next += 1;
                (self.next - 1) % self.loaded
            }
        }
    }

    /// Returns a key that does not exist yet.
    pub(crate) fn insert(&mut self) -> u64 {
        self.count += 1;
        if self.distribution == Distribution::Latest {
            self.zipf.grow(self.count);
        }
        self.count - 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_as_long_as_asked_for_and_sort_as_numbers() {
        assert_eq!(key_name(7, KEY_BYTES_MIN), "synod-bench/000000000007");
        assert_eq!(key_name(7, 40).len(), 40);
        assert!(key_name(9, 30) < key_name(10, 30));
    }

    #[test]
    fn ranks_are_scattered_over_all_keys_and_never_meet() {
        for loaded in [1, 2, 10, 1_000, 9_999] {
            let mut places: Vec<u64> =
                (0..loaded).map(|rank| rank * SCATTER_PRIME % loaded).collect();
            places.sort_unstable();
            assert!(places.into_iter().eq(0..loaded), "{loaded}");
        }
        assert!(SCATTER_PRIME.checked_mul(KEYS_MAX).is_some());
    }
}
