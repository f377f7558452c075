//! The only source of randomness: SplitMix64, so that draws never change with the version of a
//! library.

use synod_random::SplitMix64;

/// A seeded random number generator.
#[derive(Clone, Debug)]
pub struct Random {
    numbers: SplitMix64,
}

/// `2^-53`: an `f64` has 53 bits of precision, so every draw is below one.
const UNIT: f64 = 1.0 / (1u64 << 53) as f64;

impl Random {
    /// Creates the generator of a seed.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self { numbers: SplitMix64::new(seed) }
    }

    /// Returns any 64 bits.
    pub fn draw(&mut self) -> u64 {
        self.numbers.draw()
    }

    /// Returns a number below `bound`, which must not be zero.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.draw() % bound
    }

    /// Returns a number from zero, included, to one, excluded.
    pub fn unit(&mut self) -> f64 {
        (self.draw() >> 11) as f64 * UNIT
    }
}
