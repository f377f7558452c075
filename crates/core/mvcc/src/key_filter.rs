//! Which keys may exist: a Bloom filter in memory. Without it, a put of a new key searches every table
//! of the engine for an older value, which takes as long as the rest of the put.
//!
//! # Invariants
//! While [`KeyFilter::lacks`] may say yes, the filter has every key that exists.

use fastbloom::BloomFilter;
use std::hash::{BuildHasherDefault, DefaultHasher};
use synod_codec::{Reader, Writer};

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
            self.layers.push(new_layer(keys));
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

    /// Whether a filter that is filled anew with so many keys would be little better. Only that forgets deleted keys.
    pub(crate) fn is_worth_saving(&self, keys: u64) -> bool {
        let capacity = |layers: usize| LAYER_KEYS[..layers].iter().sum::<usize>() as u64;
        match self.knows {
            Knows::All => {
                capacity(self.layers.len()) - self.space as u64 <= 2 * keys + LAYER_KEYS[0] as u64
            }
            Knows::Some => false,
            Knows::Nothing => keys > capacity(LAYER_KEYS.len()) / 2,
        }
    }

    /// Writes a filter that is not filling.
    pub(crate) fn write(&self, out: &mut Writer) {
        assert!(!self.is_filling(), "the next start would take it for complete");
        write_layer(out, &sample());
        out.bool(self.knows == Knows::All)
            .varint(self.space as u64)
            .varint(self.layers.len() as u64);
        self.layers.iter().for_each(|layer| write_layer(out, layer));
    }

    /// `None` also if the writer has hashed keys in another way, as another release of Rust may.
    pub(crate) fn read(fields: &mut Reader) -> Option<Self> {
        if !read_layer(fields)?.iter().eq(sample().iter()) {
            return None;
        }
        let knows = if fields.bool().ok()? { Knows::All } else { Knows::Nothing };
        let space = usize::try_from(fields.varint().ok()?).ok()?;
        let count = fields.count_up_to("layers", LAYER_KEYS.len()).ok()?;
        let layers = (0..count).map(|_| read_layer(fields)).collect::<Option<_>>()?;
        Some(Self { layers, space, knows })
    }
}

fn new_layer(keys: usize) -> BloomFilter<Hasher> {
    BloomFilter::with_num_bits(keys * BITS_PER_KEY).hasher(Hasher::default()).expected_items(keys)
}

/// A small layer whose bits show how keys are hashed.
fn sample() -> BloomFilter<Hasher> {
    const KEYS: usize = 64;
    let mut layer = new_layer(KEYS);
    for length in 0..KEYS {
        layer.insert(&[length as u8; KEYS][..length]);
    }
    layer
}

fn write_layer(out: &mut Writer, layer: &BloomFilter<Hasher>) {
    out.u32(layer.num_hashes()).varint(layer.iter().count() as u64);
    for word in layer.iter() {
        out.u64(word);
    }
}

fn read_layer(fields: &mut Reader) -> Option<BloomFilter<Hasher>> {
    let hashes = fields.u32().ok()?;
    let count = fields.count("words").ok().filter(|count| *count > 0)?;
    let words = (0..count).map(|_| fields.u64().ok()).collect::<Option<_>>()?;
    Some(BloomFilter::from_vec(words).hasher(Hasher::default()).hashes(hashes))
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
