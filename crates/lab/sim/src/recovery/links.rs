//! Links between stores: each delivers messages in order and with limited bandwidth, or none at
//! all.
//!
//! # Invariants
//! - Messages that had not left a store when it crashed never arrive.

use super::environment::Environment;
use crate::network::StoreIndex;
use crate::random::Random;

#[derive(Clone, Copy, Default, Debug)]
struct Link {
    cut: bool,
    /// When its last message will have left the sender, in microseconds.
    free_at: u64,
    /// When that message arrives. The next one must not overtake it.
    arrived_at: u64,
}

/// When a message leaves its sender, and when it arrives, in microseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Transmission {
    pub(super) left_at: u64,
    pub(super) arrives_at: u64,
}

/// All directed links.
#[derive(Debug)]
pub(super) struct Links {
    stores: usize,
    links: Vec<Link>,
}

impl Links {
    pub(super) fn new(stores: usize) -> Self {
        Self { stores, links: vec![Link::default(); stores * stores] }
    }

    fn link(&mut self, from: StoreIndex, to: StoreIndex) -> &mut Link {
        &mut self.links[from * self.stores + to]
    }

    /// Cuts one direction.
    pub(super) fn cut(&mut self, from: StoreIndex, to: StoreIndex) {
        self.link(from, to).cut = true;
    }

    /// Restores all links.
    pub(super) fn mend(&mut self) {
        self.links.iter_mut().for_each(|link| link.cut = false);
    }

    pub(super) fn carries(&self, from: StoreIndex, to: StoreIndex) -> bool {
        !self.links[from * self.stores + to].cut
    }

    /// Sends a message of `bytes` bytes.
    pub(super) fn send(
        &mut self,
        now: u64,
        (from, to): (StoreIndex, StoreIndex),
        bytes: u64,
        (environment, random): (&Environment, &mut Random),
    ) -> Transmission {
        let delay = environment.message_delay(random);
        let link = self.link(from, to);
        let left_at = link.free_at.max(now) + bytes / environment.link_rate;
        let arrives_at = (left_at + delay).max(link.arrived_at);
        (link.free_at, link.arrived_at) = (left_at, arrives_at);
        Transmission { left_at, arrives_at }
    }
}
