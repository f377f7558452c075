//! The nodes among which data is distributed.

/// A node's id. It decides which keys the node gets, so it must not change with its address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct NodeId(pub u64);

/// What can fail together: a rack, a room, a data centre. Nodes without a known zone have the same one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct ZoneId(pub u64);

/// A node that can have data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Node {
    /// Its id.
    pub id: NodeId,
    /// Where it is.
    pub zone: ZoneId,
    /// How much it can have, in any unit that all nodes share. A node with 0 gets nothing.
    pub capacity: u32,
}

impl Node {
    /// A node like all others.
    #[must_use]
    pub const fn equal(id: u64) -> Self {
        Self { id: NodeId(id), zone: ZoneId(0), capacity: 1 }
    }
}
