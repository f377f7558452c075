//! Random choices.

use std::cell::RefCell;
use std::time::Duration;
use synod_random::{SplitMix64, mix};

/// A generator that the tasks of one thread can share.
#[derive(Debug)]
pub(crate) struct Chance(RefCell<SplitMix64>);

impl Chance {
    pub(crate) fn new(seed: u64) -> Self {
        Self(RefCell::new(SplitMix64::new(mix(seed))))
    }

    pub(crate) fn draw(&self) -> u64 {
        self.0.borrow_mut().draw()
    }

    pub(crate) fn below(&self, bound: usize) -> usize {
        self.0.borrow_mut().below(bound as u64) as usize
    }

    pub(crate) fn one_in(&self, odds: usize) -> bool {
        self.below(odds) == 0
    }

    pub(crate) fn choose<T: Clone>(&self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    /// Up to `count` different choices, in any order.
    pub(crate) fn sample<T: Clone>(&self, choices: &[T], count: usize) -> Vec<T> {
        let mut left = choices.to_vec();
        (0..count.min(choices.len())).map(|_| left.swap_remove(self.below(left.len()))).collect()
    }

    pub(crate) fn up_to(&self, longest: Duration) -> Duration {
        Duration::from_micros(self.below(longest.as_micros() as usize + 1) as u64)
    }
}
