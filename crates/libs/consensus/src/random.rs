//! Randomized election timeouts.

use std::time::Duration;
use synod_random::SplitMix64;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Random(SplitMix64);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(SplitMix64::new(seed))
    }

    /// Draws a new value. It is computed on demand, since most election timers are restarted before
    /// anybody needs it.
    pub(crate) fn draw(&mut self) {
        self.0.advance();
    }

    /// A duration of at least `base` and less than twice `base`; the same until the next draw.
    pub(crate) fn between_one_and_two(&self, base: Duration) -> Duration {
        // Called in every iteration of a host's loop: no arithmetic in 128 bits.
        let whole = base.as_secs().checked_mul(1_000_000).expect("a timeout fits in 64 bits");
        let micros = (whole + u64::from(base.subsec_micros())).max(1);
        base + Duration::from_micros(self.0.last() % micros)
    }
}
