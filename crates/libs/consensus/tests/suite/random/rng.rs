//! The random choices of a run.

use synod_random::SplitMix64;

/// See the module documentation.
pub(crate) struct Rng(SplitMix64);

impl Rng {
    /// The generator of one run.
    pub(crate) fn new(seed: u64) -> Self {
        Self(SplitMix64::new(seed.wrapping_mul(0x2545_f491_4f6c_dd1d) ^ 0x5151))
    }

    /// A number from 0 on, below `limit`.
    pub(crate) fn below(&mut self, limit: u64) -> u64 {
        self.0.below(limit)
    }

    /// True once in so many times; never for zero.
    pub(crate) fn one_in(&mut self, times: u64) -> bool {
        self.0.one_in(times)
    }

    /// One of these.
    pub(crate) fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.below(of.len() as u64) as usize]
    }
}
