//! How long to wait for an answer before a second server is asked.

use std::time::Duration;

/// Which part of the answers comes sooner.
const SOONER: f64 = 0.95;
/// How fast the estimate follows.
const STEP: f64 = 0.05;

/// Estimates the time within which 95% of the answers come: asking a second server after that costs little, and helps the slowest.
#[derive(Clone, Debug, Default)]
pub struct Patience {
    /// In seconds; zero before the first answer.
    estimate: f64,
}

impl Patience {
    /// Takes note of how long an answer took.
    pub fn answered(&mut self, took: Duration) {
        let took = took.as_secs_f64();
        if self.estimate == 0.0 {
            self.estimate = took;
        }
        // It stands still if one in twenty answers takes longer.
        let change = if took > self.estimate { SOONER } else { SOONER - 1.0 };
        self.estimate *= 1.0 + STEP * change;
    }

    /// The time to wait; `None` before the first answer.
    #[must_use]
    pub fn time(&self) -> Option<Duration> {
        (self.estimate > 0.0).then(|| Duration::from_secs_f64(self.estimate))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_random::SplitMix64;

    #[test]
    fn one_in_twenty_answers_takes_longer() {
        let (mut patience, mut random) = (Patience::default(), SplitMix64::new(1));
        assert_eq!(patience.time(), None);
        for scale in [1, 100, 1] {
            let mut longer = 0;
            for count in 0..20_000 {
                let took = Duration::from_micros(scale * (100 + random.below(900)));
                longer += u32::from(count >= 10_000 && patience.time().is_some_and(|it| took > it));
                patience.answered(took);
            }
            assert!((400..=600).contains(&longer), "{longer} of 10,000");
        }
    }
}
