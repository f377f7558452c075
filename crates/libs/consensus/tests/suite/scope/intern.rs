//! 128-bit fingerprints of everything that a search meets, and maps keyed by them.
//!
//! Maps are never iterated, so the order of their keys has no effect.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hash, Hasher};

/// FNV-1a with 128 bits (Fowler, Noll, Vo), as in `Replica::fingerprint`.
struct Fnv(u128);

const OFFSET_BASIS: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
const PRIME: u128 = 0x0000_0000_0100_0000_0000_0000_0000_013b;

impl Hasher for Fnv {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u128::from(*byte)).wrapping_mul(PRIME);
        }
    }

    fn finish(&self) -> u64 {
        (self.0 >> 64) as u64 ^ self.0 as u64
    }
}

/// What stands for a value; different values are taken to have different ones.
pub(crate) fn fingerprint(value: &impl Hash) -> u128 {
    let mut hasher = Fnv(OFFSET_BASIS);
    value.hash(&mut hasher);
    hasher.0
}

/// Mixes whole words: enough for keys that are small numbers or fingerprints.
#[derive(Default)]
pub(crate) struct Mixer(u64);

/// An odd number whose bits look random: the golden ratio's (Knuth, volume 3, section 6.4).
const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;

impl Hasher for Mixer {
    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u64(u64::from(*byte)));
    }

    fn write_u32(&mut self, word: u32) {
        self.write_u64(u64::from(word));
    }

    fn write_u64(&mut self, word: u64) {
        let mixed = (self.0 ^ word).wrapping_mul(GOLDEN);
        self.0 = mixed ^ (mixed >> 29);
    }

    fn write_u128(&mut self, word: u128) {
        self.write_u64(word as u64);
        self.write_u64((word >> 64) as u64);
    }

    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }

    fn finish(&self) -> u64 {
        self.0.wrapping_mul(GOLDEN)
    }
}

/// A map whose order nobody asks for.
pub(crate) type Map<Key, Value> = HashMap<Key, Value, BuildHasherDefault<Mixer>>;

/// Gives each value that differs a small number, and keeps one of each.
pub(crate) struct Interner<Value> {
    known: Map<u128, u32>,
    values: Vec<Value>,
}

impl<Value> Interner<Value> {
    pub(crate) fn new() -> Self {
        Self { known: Map::default(), values: Vec::new() }
    }

    /// The number of the value with this fingerprint; `make` is called if it is new.
    pub(crate) fn intern(&mut self, print: u128, make: impl FnOnce() -> Value) -> u32 {
        let Self { known, values } = self;
        *known.entry(print).or_insert_with(|| {
            values.push(make());
            u32::try_from(values.len() - 1).expect("fewer than four thousand million")
        })
    }

    pub(crate) fn get(&self, number: u32) -> &Value {
        &self.values[number as usize]
    }

    pub(crate) fn len(&self) -> usize {
        self.values.len()
    }
}
