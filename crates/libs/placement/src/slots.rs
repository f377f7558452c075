//! The table that names the nodes of each slot.

use crate::scheme::vec_bytes;
use crate::{NodeId, Scheme};

/// Stands for a copy that no node has.
const NOWHERE: u32 = u32::MAX;

/// Which nodes have the copies of each slot. Data belongs to a slot as long as it exists; [`crate::plan`] decides where a
/// slot is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotTable {
    slots: usize,
    /// The number of copies of each slot.
    copies: usize,
    /// Sorted. Rows refer to their places here.
    nodes: Vec<NodeId>,
    /// One row after the other.
    rows: Vec<u32>,
}

/// A copy of a slot that another node gets.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Move {
    /// The slot.
    pub slot: usize,
    /// The node that gives it up; `None` if the copy is an additional one.
    pub from: Option<NodeId>,
    /// The node that gets it.
    pub to: NodeId,
}

impl SlotTable {
    /// A table of slots that are nowhere yet.
    #[must_use]
    pub const fn new(slots: usize) -> Self {
        Self { slots, copies: 0, nodes: Vec::new(), rows: Vec::new() }
    }

    /// The table with these rows: the nodes of one slot each. Rows may have fewer copies than others; [`crate::plan`] adds what
    /// they lack.
    #[must_use]
    pub fn from_rows<R: AsRef<[NodeId]>>(rows: &[R]) -> Self {
        let copies = rows.iter().map(|row| row.as_ref().len()).max().unwrap_or(0);
        let mut nodes: Vec<NodeId> = rows.iter().flat_map(|row| row.as_ref()).copied().collect();
        nodes.sort_unstable();
        nodes.dedup();
        let place = |node: &NodeId| nodes.binary_search(node).map_or(NOWHERE, |place| place as u32);
        let places = rows.iter().flat_map(|row| {
            let places = row.as_ref().iter().map(place);
            places.chain(std::iter::repeat(NOWHERE)).take(copies).collect::<Vec<u32>>()
        });
        let places = places.collect();
        Self { slots: rows.len(), copies, nodes, rows: places }
    }

    pub(crate) fn of(slots: usize, copies: usize, nodes: Vec<NodeId>, rows: Vec<u32>) -> Self {
        assert_eq!(rows.len(), slots * copies, "each slot has all its copies");
        Self { slots, copies, nodes, rows }
    }

    /// The number of slots.
    #[must_use]
    pub const fn slots(&self) -> usize {
        self.slots
    }

    /// The number of copies of each slot.
    #[must_use]
    pub const fn copies(&self) -> usize {
        self.copies
    }

    pub(crate) fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    /// The places of a slot's nodes in [`SlotTable::nodes`].
    pub(crate) fn places(&self, slot: usize) -> &[u32] {
        &self.rows[slot * self.copies..][..self.copies]
    }

    /// The nodes of a slot, each once: as many as there are copies, unless the table came from shorter rows.
    ///
    /// # Panics
    /// If there is no such slot.
    pub fn nodes_of(&self, slot: usize) -> impl Iterator<Item = NodeId> + Clone {
        assert!(slot < self.slots, "the table has {} slots", self.slots);
        self.places(slot).iter().filter_map(|place| self.nodes.get(*place as usize).copied())
    }

    /// The slot of a key, whose hash comes from [`crate::hash_key`]; `None` if there are no slots.
    #[must_use]
    pub fn slot_of(&self, key: u64) -> Option<usize> {
        // The upper half of the product is the key's place among equal parts.
        let place = (u128::from(key) * self.slots as u128) >> u64::BITS;
        (self.slots > 0).then_some(place as usize)
    }

    /// What has to move on the way to another table with the same slots.
    ///
    /// # Panics
    /// If the tables have different numbers of slots.
    #[must_use]
    pub fn moves_to(&self, new: &Self) -> Vec<Move> {
        assert_eq!(self.slots, new.slots, "slots are fixed");
        let mut moves = Vec::new();
        for slot in 0..self.slots {
            let (old, new) = (self.nodes_of(slot), new.nodes_of(slot));
            let mut left = old.clone().filter(|node| !new.clone().any(|it| it == *node));
            let gained = new.clone().filter(|node| !old.clone().any(|it| it == *node));
            moves.extend(gained.map(|to| Move { slot, from: left.next(), to }));
        }
        moves
    }
}

/// A key is where the first copy of its slot is.
impl Scheme for SlotTable {
    fn choose(&self, key: u64, accepts: &dyn Fn(NodeId) -> bool) -> Option<NodeId> {
        self.nodes_of(self.slot_of(key)?).find(|node| accepts(*node))
    }

    fn memory_bytes(&self) -> usize {
        vec_bytes(&self.rows) + vec_bytes(&self.nodes)
    }
}
