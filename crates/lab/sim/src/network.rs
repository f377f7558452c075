//! Links between stores, which lose, delay and duplicate messages and can be cut.

use crate::random::Random;
use crate::time::Micros;
use std::collections::BTreeSet;

/// Index of a store in the cluster.
pub type StoreIndex = usize;

/// How links behave, drawn once per run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkFaults {
    /// Probability that a message is lost, in millionths.
    pub loss_per_million: u64,
    /// Probability that a message arrives twice, in millionths.
    pub double_per_million: u64,
    /// Shortest delay, in microseconds.
    pub delay_min: u64,
    /// Longest regular delay, in microseconds.
    pub delay_max: u64,
    /// Probability of an additional delay of up to `spike_max`, in millionths.
    pub spike_per_million: u64,
    /// Longest additional delay, in microseconds.
    pub spike_max: u64,
}

impl LinkFaults {
    /// A local network without faults.
    pub const QUIET: Self = Self {
        loss_per_million: 0,
        double_per_million: 0,
        delay_min: 50,
        delay_max: 300,
        spike_per_million: 0,
        spike_max: 0,
    };
}

/// The state of all links.
#[derive(Debug)]
pub struct Network {
    random: Random,
    /// How links behave now.
    pub faults: LinkFaults,
    /// Directed links that are cut.
    cut: BTreeSet<(StoreIndex, StoreIndex)>,
}

impl Network {
    /// Creates a network without cut links.
    #[must_use]
    pub fn new(random: Random, faults: LinkFaults) -> Self {
        Self { random, faults, cut: BTreeSet::new() }
    }

    /// Cuts one direction between two stores.
    pub fn cut(&mut self, from: StoreIndex, to: StoreIndex) {
        self.cut.insert((from, to));
    }

    /// Cuts both directions.
    pub fn cut_both(&mut self, a: StoreIndex, b: StoreIndex) {
        self.cut(a, b);
        self.cut(b, a);
    }

    /// Restores all links.
    pub fn heal(&mut self) {
        self.cut.clear();
    }

    /// Returns the arrival times of a message that is sent now: none, one or two.
    pub fn arrivals(&mut self, now: Micros, from: StoreIndex, to: StoreIndex) -> Vec<Micros> {
        if self.cut.contains(&(from, to)) || self.random.per_million(self.faults.loss_per_million) {
            return Vec::new();
        }
        let copies = if self.random.per_million(self.faults.double_per_million) { 2 } else { 1 };
        (0..copies).map(|_| now.plus(self.delay())).collect()
    }

    fn delay(&mut self) -> u64 {
        let faults = self.faults;
        let base = self.random.between(faults.delay_min, faults.delay_max);
        if self.random.per_million(faults.spike_per_million) {
            return base + self.random.below(faults.spike_max.max(1));
        }
        base
    }
}
