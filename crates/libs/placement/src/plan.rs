//! Plans which nodes have the copies of each slot.
//!
//! First, every node gets a number of copies that follows from its capacity ([`targets`]). Then copies move from the nodes
//! that have too many to those that have too few. Almost always one move does for each; where the zones are in the way, the
//! shortest chain of moves is found.
//!
//! Rows and nodes are drawn at random, from a fixed seed, so that the copies of a node's slots are on many others: if it is
//! lost, all of them can help to replace it.

mod chain;
mod draft;
mod targets;

use crate::{Node, SlotTable};
use draft::Draft;
use synod_random::SplitMix64;

/// The maximum number of slots: for thousands of nodes, and planned in a fraction of a second.
pub const SLOTS_MAX: usize = 1 << 20;

/// Returns a table for these nodes, with `copies` of each slot, or as many as there are nodes. It differs from `old` in as
/// few places as possible.
///
/// # Panics
/// If there are more than [`SLOTS_MAX`] slots, or two nodes with one id.
#[must_use]
pub fn plan(old: &SlotTable, nodes: &[Node], copies: usize) -> SlotTable {
    assert!(old.slots() <= SLOTS_MAX, "a table has at most {SLOTS_MAX} slots");
    let mut draft = Draft::new(old, nodes, copies);
    let mut random = SplitMix64::new(old.slots() as u64);
    draft.fill_holes(&mut random);
    draft.relieve_nodes(&mut random);
    draft.finish()
}
