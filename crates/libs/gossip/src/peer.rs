//! Who takes part.

use foca::Identity;

/// How many lives a process may have before those of its next start begin.
const LIVES_OF_A_START: u64 = 1 << 16;

/// A node in one of its lives: a node that was declared dead by mistake goes on in a new one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Peer {
    /// The same in all lives, and of no other node.
    pub node: u64,
    /// A later life has a higher number.
    pub life: u64,
}

impl Peer {
    /// The first life of a process. `start` must be higher than at the last start.
    #[must_use]
    pub const fn started(node: u64, start: u32) -> Self {
        Self { node, life: start as u64 * LIVES_OF_A_START }
    }
}

impl Identity for Peer {
    type Addr = u64;

    fn renew(&self) -> Option<Self> {
        Some(Self { life: self.life + 1, ..*self })
    }

    fn addr(&self) -> u64 {
        self.node
    }

    fn win_addr_conflict(&self, other: &Self) -> bool {
        self.life > other.life
    }
}
