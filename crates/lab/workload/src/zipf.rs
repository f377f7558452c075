//! Zipf distribution: the probability of rank `k` is proportional to `1 / k^exponent`.
//!
//! Uses rejection-inversion (W. Hörmann, G. Derflinger, "Rejection-inversion to generate variates
//! from monotone discrete distributions", 1996), which is exact, needs no table, and makes adding
//! ranks cheap.

use crate::random::Random;

/// Generator of ranks from 1 to a number that may grow.
#[derive(Clone, Debug)]
pub struct Zipf {
    exponent: f64,
    ranks: u64,
    /// Area under the hat function up to the first rank, and up to the last one.
    first_area: f64,
    last_area: f64,
    /// Candidates that are at most this far below their rank are accepted without a further check.
    accept_margin: f64,
}

impl Zipf {
    /// Creates a generator of the ranks `1..=ranks`. The exponent must be positive; 1 is allowed.
    #[must_use]
    pub fn new(ranks: u64, exponent: f64) -> Self {
        let mut zipf =
            Self { exponent, ranks, first_area: 0.0, last_area: 0.0, accept_margin: 0.0 };
        zipf.first_area = zipf.area(1.5) - 1.0;
        zipf.accept_margin = 2.0 - zipf.inverse_area(zipf.area(2.5) - zipf.density(2.0));
        zipf.grow(ranks);
        zipf
    }

    /// Changes the number of ranks.
    pub fn grow(&mut self, ranks: u64) {
        self.ranks = ranks;
        self.last_area = self.area(ranks as f64 + 0.5);
    }

    /// Draws a rank.
    pub fn draw(&mut self, random: &mut Random) -> u64 {
        loop {
            let area = self.last_area + random.unit() * (self.first_area - self.last_area);
            let place = self.inverse_area(area);
            let rank = place.round().clamp(1.0, self.ranks as f64);
            if rank - place <= self.accept_margin
                || area >= self.area(rank + 0.5) - self.density(rank)
            {
                return rank as u64;
            }
        }
    }

    fn density(&self, place: f64) -> f64 {
        (-self.exponent * place.ln()).exp()
    }

    /// Returns the integral of the density from 1 to `place`.
    fn area(&self, place: f64) -> f64 {
        let log = place.ln();
        exp_m1_over_x((1.0 - self.exponent) * log) * log
    }

    /// Returns the place up to which the integral is `area`.
    fn inverse_area(&self, area: f64) -> f64 {
        // Rounding may lead slightly out of the logarithm's domain.
        let scaled = (area * (1.0 - self.exponent)).max(-1.0);
        (ln_1p_over_x(scaled) * area).exp()
    }
}

/// `(e^x - 1) / x`, which is 1 at zero, so that an exponent of 1 is no special case.
fn exp_m1_over_x(x: f64) -> f64 {
    if x.abs() > 1e-8 { x.exp_m1() / x } else { 1.0 + x / 2.0 }
}

/// `ln(1 + x) / x`, which is 1 at zero.
fn ln_1p_over_x(x: f64) -> f64 {
    if x.abs() > 1e-8 { x.ln_1p() / x } else { 1.0 - x / 2.0 }
}
