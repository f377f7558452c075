//! SplitMix64 (Steele, Lea, Flood: "Fast splittable pseudorandom number generators", 2014).
//!
//! Simulations, workloads, recordings and the salts of log segments depend on these numbers, so they
//! come from our own code: no new version of a library can change them. They are not for secrets.

/// The increment of the state: 2^64 divided by the golden ratio.
pub const GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;

/// A seeded generator.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct SplitMix64 {
    state: u64,
}

impl SplitMix64 {
    /// Creates the generator of a seed.
    #[must_use]
    pub const fn new(seed: u64) -> Self {
        Self { state: seed }
    }

    /// The state: the seed, plus [`GAMMA`] for each number drawn.
    #[must_use]
    pub const fn state(&self) -> u64 {
        self.state
    }

    /// Moves on to the next number without computing it.
    pub const fn advance(&mut self) {
        self.state = self.state.wrapping_add(GAMMA);
    }

    /// The number that was drawn last.
    #[must_use]
    pub const fn last(&self) -> u64 {
        mix(self.state)
    }

    /// Draws a number.
    pub const fn draw(&mut self) -> u64 {
        self.advance();
        self.last()
    }

    /// Draws a number below `bound`, which must not be zero.
    pub const fn below(&mut self, bound: u64) -> u64 {
        self.draw() % bound
    }

    /// Draws true with a probability of 1 in `odds`; never for zero.
    pub const fn one_in(&mut self, odds: u64) -> bool {
        odds != 0 && self.below(odds) == 0
    }
}

/// Mixes all bits of a number: the finalizer of the generator.
#[must_use]
pub const fn mix(mut number: u64) -> u64 {
    number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// The first numbers of seed 1234567, as other implementations give them.
    #[test]
    fn the_numbers_are_those_of_splitmix64() {
        let mut random = SplitMix64::new(1_234_567);
        let drawn = [(); 5].map(|()| random.draw());
        let expected = [
            6_457_827_717_110_365_317,
            3_203_168_211_198_807_973,
            9_817_491_932_198_370_423,
            4_593_380_528_125_082_431,
            16_408_922_859_458_223_821,
        ];
        assert_eq!(drawn, expected);
    }

    #[test]
    fn every_number_below_the_bound_is_drawn_and_no_other() {
        let mut random = SplitMix64::new(1);
        let drawn: BTreeSet<u64> = (0..100).map(|_| random.below(3)).collect();
        assert_eq!(drawn, BTreeSet::from([0, 1, 2]));
    }

    #[test]
    fn odds_of_zero_never_draw_true() {
        assert!(!SplitMix64::new(1).one_in(0));
    }
}
