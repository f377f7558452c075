//! A cache of bounded size.
//!
//! It has two generations. What is set goes to the young one. When that is full it becomes the old
//! one, and what is left of the previous old one is dropped. Each generation is a table of small
//! sets. A full set drops entries, too, so keys that are chosen to collide cost cache hits, never
//! time.

use crate::KeyValue;
use bytes::Bytes;
use std::hash::{DefaultHasher, Hasher};

/// The memory of an entry besides its key and what its value refers to, in bytes: its structure, and
/// its place in a table that is at most half full.
const ENTRY_OVERHEAD_BYTES: usize = 192;

/// The number of keys in a set: enough for nearly all keys of a table that is half full.
const SET_KEYS: usize = 8;

/// The number of sets in a new table.
const SETS_MIN: usize = 8;

/// A value that can be cached.
pub(crate) trait Cached {
    /// The memory that it refers to, in bytes.
    fn referred_bytes(&self) -> usize;
}

impl<V: Cached> Cached for Option<V> {
    fn referred_bytes(&self) -> usize {
        self.as_ref().map_or(0, V::referred_bytes)
    }
}

impl Cached for KeyValue {
    fn referred_bytes(&self) -> usize {
        self.value.len()
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Cache<V> {
    young: Table<V>,
    old: Table<V>,
    /// The limit of one generation.
    bytes_max: usize,
}

impl<V: Cached> Cache<V> {
    /// An empty cache of at most `bytes_max`, about.
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { young: Table::default(), old: Table::default(), bytes_max: bytes_max / 2 }
    }

    /// The value of `key`, if it is cached.
    pub(crate) fn get(&self, key: &[u8]) -> Option<&V> {
        let hash = hash(key);
        let known = self.young.get(hash, key).or_else(|| self.old.get(hash, key))?;
        Some(&known.value)
    }

    /// Replaces the value of `key`.
    pub(crate) fn set(&mut self, key: Bytes, value: V) {
        let hash = hash(&key);
        let known = self.young.take(hash, &key).or_else(|| self.old.take(hash, &key));
        let new = Known { key, value };
        let weight_bytes = new.weight_bytes();
        if weight_bytes > self.bytes_max {
            return;
        }
        if self.young.weight_bytes + weight_bytes > self.bytes_max {
            self.old = std::mem::take(&mut self.young);
        }
        let known = match known {
            // Reuses the allocation.
            Some(mut known) => {
                *known = new;
                known
            }
            None => Box::new(new),
        };
        self.young.put((hash, known));
    }
}

#[derive(Debug)]
struct Known<V> {
    key: Bytes,
    value: V,
}

impl<V: Cached> Known<V> {
    fn weight_bytes(&self) -> usize {
        ENTRY_OVERHEAD_BYTES + self.key.len() + self.value.referred_bytes()
    }
}

/// An entry and the hash of its key, which saves a search from loading the entries of other keys.
type Hashed<V> = (u64, Box<Known<V>>);

/// Empty places come last.
type Set<V> = [Option<Hashed<V>>; SET_KEYS];

/// One generation of the cache.
#[derive(Debug)]
struct Table<V> {
    /// Empty, or a power of two long.
    sets: Vec<Set<V>>,
    len: usize,
    weight_bytes: usize,
}

impl<V> Default for Table<V> {
    fn default() -> Self {
        Self { sets: Vec::new(), len: 0, weight_bytes: 0 }
    }
}

impl<V: Cached> Table<V> {
    fn set_of(&self, hash: u64) -> usize {
        hash as usize & (self.sets.len() - 1)
    }

    fn get(&self, hash: u64, key: &[u8]) -> Option<&Known<V>> {
        if self.sets.is_empty() {
            return None;
        }
        let mut set = self.sets[self.set_of(hash)].iter().map_while(Option::as_ref);
        set.find(|(other, known)| *other == hash && known.key == key).map(|(_, known)| &**known)
    }

    fn take(&mut self, hash: u64, key: &[u8]) -> Option<Box<Known<V>>> {
        if self.sets.is_empty() {
            return None;
        }
        let at = self.set_of(hash);
        let set = &mut self.sets[at];
        let is_it = |(other, known): &Hashed<V>| *other == hash && known.key == key;
        let place = set.iter().position(|known| known.as_ref().is_some_and(is_it))?;
        set[place..].rotate_left(1);
        let (_, known) = set[SET_KEYS - 1].take()?;
        self.len -= 1;
        self.weight_bytes -= known.weight_bytes();
        Some(known)
    }

    /// Adds a key that is not in the table at the front of its set. A full set drops its last key.
    fn put(&mut self, (hash, known): Hashed<V>) {
        if self.len >= self.sets.len() * SET_KEYS / 2 {
            self.grow();
        }
        self.len += 1;
        self.weight_bytes += known.weight_bytes();
        let at = self.set_of(hash);
        let set = &mut self.sets[at];
        set.rotate_right(1);
        if let Some((_, forgotten)) = set[0].replace((hash, known)) {
            self.len -= 1;
            self.weight_bytes -= forgotten.weight_bytes();
        }
    }

    fn grow(&mut self) {
        let count = (self.sets.len() * 2).max(SETS_MIN);
        let sets = (0..count).map(|_| std::array::from_fn(|_| None)).collect();
        let before = std::mem::replace(self, Self { sets, len: 0, weight_bytes: 0 });
        // In reverse, so that the order within a set is kept.
        let known = before.sets.into_iter().flat_map(|set| set.into_iter().rev().flatten());
        known.for_each(|known| self.put(known));
    }
}

fn hash(key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(key);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cache_of(bytes_max: usize) -> Cache<Option<KeyValue>> {
        Cache::new(bytes_max)
    }

    fn key(number: u32) -> Bytes {
        Bytes::from(number.to_string())
    }

    #[test]
    fn it_never_keeps_more_than_it_may_and_forgets_the_oldest() {
        let mut cache = cache_of(20 * ENTRY_OVERHEAD_BYTES);
        for number in 0..1000 {
            cache.set(key(number), None);
            assert!(cache.young.len + cache.old.len <= 20);
        }
        assert_eq!(cache.get(&key(999)), Some(&None));
        assert_eq!(cache.get(&key(0)), None);
    }

    #[test]
    fn a_new_value_replaces_the_one_in_either_generation() {
        let mut cache = cache_of(4 * ENTRY_OVERHEAD_BYTES);
        let value = |version| Some(KeyValue { version, ..KeyValue::default() });
        cache.set(key(1), value(1));
        cache.set(key(2), None);
        cache.set(key(1), value(2));
        assert_eq!(cache.get(&key(1)), Some(&value(2)));
    }

    #[test]
    fn a_value_too_large_to_keep_leaves_no_older_one_behind() {
        let mut cache = cache_of(4 * ENTRY_OVERHEAD_BYTES);
        for rotations in 0..3 {
            cache.set(key(1), None);
            (0..rotations).for_each(|number| cache.set(key(10 + number), None));
            let value = Bytes::from(vec![0; 4 * ENTRY_OVERHEAD_BYTES]);
            cache.set(key(1), Some(KeyValue { value, ..KeyValue::default() }));
            assert_eq!(cache.get(&key(1)), None);
        }
    }

    /// Compares the cache with a map that forgets nothing.
    #[test]
    fn what_is_kept_is_what_was_set_last() {
        let mut cache = cache_of(400 * ENTRY_OVERHEAD_BYTES);
        let (mut all, mut kept) = (std::collections::BTreeMap::new(), 0);
        for step in 0..20_000_u32 {
            let number = step.wrapping_mul(2_654_435_761) >> 22;
            let value =
                (step % 5 > 0).then(|| KeyValue { version: step.into(), ..KeyValue::default() });
            cache.set(key(number), value.clone());
            all.insert(number, value);
            let asked = step.wrapping_mul(40_503) % 1_024;
            if let Some(known) = cache.get(&key(asked)) {
                assert_eq!(Some(known), all.get(&asked));
                kept += 1;
            }
        }
        assert!(kept > 2_000, "{kept} of 20,000 were known, of a fifth to two fifths of the keys");
        for table in [&cache.young, &cache.old] {
            let known = || table.sets.iter().flatten().flatten();
            assert_eq!(table.len, known().count());
            assert_eq!(
                table.weight_bytes,
                known().map(|(_, known)| known.weight_bytes()).sum::<usize>()
            );
        }
    }

    #[test]
    fn nearly_all_that_there_is_space_for_is_kept() {
        for keys in [100, 3_000, 10_000] {
            let mut cache = cache_of(2 * 10_000 * (ENTRY_OVERHEAD_BYTES + 5));
            (0..keys).for_each(|number| cache.set(key(number), None));
            let kept = (0..keys).filter(|number| cache.get(&key(*number)).is_some()).count();
            assert!(kept as u32 >= keys - keys / 50, "{kept} of {keys}");
        }
    }

    #[test]
    fn no_space_means_nothing_is_kept() {
        let mut cache = cache_of(0);
        cache.set(key(1), None);
        assert_eq!(cache.get(&key(1)), None);
    }
}
