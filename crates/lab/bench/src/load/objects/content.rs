//! The bytes of objects, which a reader can verify without knowing who wrote them.
//!
//! An object begins with the number of its write. The rest comes from a cycle of random bytes, from a position that depends on
//! that number, the key and the size. So a write copies nothing, a read only compares, and a server can neither compress an
//! object nor find it equal to another.

use crate::wire::{Failure, Payload};
use bytes::Bytes;
use std::collections::VecDeque;
use std::sync::LazyLock;
use synod_workload::Random;

/// The length of the cycle: more than servers compress at a time, and prime, so that a block at a wrong position differs.
const CYCLE_BYTES: usize = (8 << 20) - 15;

/// The length of a write's number.
const NUMBER_BYTES: usize = size_of::<u64>();

static CYCLE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut random = Random::new(0);
    let words: Vec<_> = (0..CYCLE_BYTES.div_ceil(8)).map(|_| random.draw().to_le_bytes()).collect();
    words.as_flattened()[..CYCLE_BYTES].to_vec()
});

/// Generates the cycle, so that no measurement includes this.
pub(super) fn prepare() {
    LazyLock::force(&CYCLE);
}

/// An object has no number if too few bytes would follow to verify it.
fn number_bytes(size: usize) -> usize {
    if size < 2 * NUMBER_BYTES { 0 } else { NUMBER_BYTES }
}

/// A position in the cycle.
struct Position(usize);

impl Position {
    fn of(key: u64, size: usize, number: &[u8]) -> Self {
        let number = number.try_into().map_or(0, u64::from_le_bytes);
        let mix = |mixed: u64, part: u64| Random::new(mixed ^ part).draw();
        let mixed = [key, size as u64, number].into_iter().fold(0, mix);
        Self((mixed % CYCLE_BYTES as u64) as usize)
    }

    /// Returns the next bytes: `wanted` many, or those up to the end of the cycle.
    fn take(&mut self, wanted: usize) -> &'static [u8] {
        let bytes = &CYCLE[self.0..][..wanted.min(CYCLE_BYTES - self.0)];
        self.0 = (self.0 + bytes.len()) % CYCLE_BYTES;
        bytes
    }
}

/// Returns the bytes of a write.
pub(super) fn generate(key: u64, size: usize, write: u64) -> Payload {
    let number = &write.to_le_bytes()[..number_bytes(size)];
    let (mut position, mut left) = (Position::of(key, size, number), size - number.len());
    let mut pieces = VecDeque::new();
    pieces.extend((!number.is_empty()).then(|| Bytes::copy_from_slice(number)));
    while left > 0 {
        let bytes = position.take(left);
        left -= bytes.len();
        pieces.push_back(Bytes::from_static(bytes));
    }
    Payload(pieces)
}

/// Verifies the bytes of an object as they arrive.
pub(super) struct Verifier {
    key: u64,
    size: usize,
    number: Vec<u8>,
    /// Known once the number is complete.
    position: Option<Position>,
}

impl Verifier {
    pub(super) fn new(key: u64, size: usize) -> Self {
        Self { key, size, number: Vec::new(), position: None }
    }

    pub(super) fn verify(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        let missing = number_bytes(self.size) - self.number.len();
        let (number, mut rest) = bytes.split_at(missing.min(bytes.len()));
        self.number.extend(number);
        while !rest.is_empty() {
            let first = || Position::of(self.key, self.size, &self.number);
            let expected = self.position.get_or_insert_with(first).take(rest.len());
            rest = rest.strip_prefix(expected).ok_or_else(wrong_bytes)?;
        }
        Ok(())
    }
}

pub(super) fn wrong_bytes() -> Failure {
    Failure::InvalidResponse("WRONG BYTES: an object differs from what was written".into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn object(key: u64, size: usize, write: u64) -> Vec<u8> {
        Vec::from(generate(key, size, write).0).concat()
    }

    fn is_accepted(key: u64, bytes: &[u8], step: usize) -> bool {
        let mut verifier = Verifier::new(key, bytes.len());
        bytes.chunks(step).all(|bytes| verifier.verify(bytes).is_ok())
    }

    proptest! {
        #[test]
        fn any_changed_byte_is_found_however_the_bytes_arrive(
            size in 1..100usize, step in 1..20usize, at: usize, key in 0..9u64, write in 0..9u64,
        ) {
            let mut bytes = object(key, size, write);
            prop_assert!(bytes.len() == size && is_accepted(key, &bytes, step));
            bytes[at % size] ^= 1;
            prop_assert!(!is_accepted(key, &bytes, step));
        }
    }

    #[test]
    fn another_object_a_shortened_one_and_swapped_blocks_are_found() {
        let mut bytes = object(1, 2 * CYCLE_BYTES + 100, 7);
        assert!(is_accepted(1, &bytes, 100_000));
        assert!(!is_accepted(2, &bytes, 100_000));
        assert!(!is_accepted(1, &bytes[..CYCLE_BYTES], 100_000));
        bytes[1 << 20..3 << 20].rotate_left(1 << 20);
        assert!(!is_accepted(1, &bytes, 100_000));
    }

    #[test]
    fn two_writes_of_a_key_differ_behind_their_numbers() {
        assert_ne!(object(1, 64, 7)[NUMBER_BYTES..], object(1, 64, 8)[NUMBER_BYTES..]);
    }
}
