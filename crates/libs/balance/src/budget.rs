//! Limits how often requests are repeated.

use std::time::Duration;

/// How many requests allow one repetition.
const REQUESTS_EACH: f64 = 10.0;
/// How many repetitions are allowed each second, however few requests there are.
const EACH_SECOND: f64 = 1.0;
/// How many can be saved up: as many requests as a server that fails may have had.
const SAVED_MAX: f64 = 100.0;

/// Allows one repetition for ten requests: when servers fail because they have too much to do, repetitions would make it worse.
#[derive(Clone, Debug)]
pub struct Budget {
    saved: f64,
    updated: Duration,
}

impl Default for Budget {
    fn default() -> Self {
        Self { saved: SAVED_MAX / 10.0, updated: Duration::ZERO }
    }
}

impl Budget {
    /// Takes note of a new request.
    pub fn add_request(&mut self) {
        self.saved = SAVED_MAX.min(self.saved + 1.0 / REQUESTS_EACH);
    }

    /// Whether a request may be sent again now, which is then taken note of.
    pub fn may_repeat(&mut self, now: Duration) -> bool {
        let seconds = now.saturating_sub(self.updated).as_secs_f64();
        self.saved = SAVED_MAX.min(self.saved + seconds * EACH_SECOND);
        self.updated = now;
        let may = self.saved >= 1.0;
        self.saved -= if may { 1.0 } else { 0.0 };
        may
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenth_may_be_repeated() {
        let mut budget = Budget::default();
        let mut repeated = 0;
        for _ in 0..10_000 {
            budget.add_request();
            repeated += u32::from(budget.may_repeat(Duration::ZERO));
        }
        assert!((1_000..=1_011).contains(&repeated), "{repeated}");
        assert!(!budget.may_repeat(Duration::ZERO));
        assert!(budget.may_repeat(Duration::from_secs(1)), "few requests need repetitions, too");
    }
}
