//! Maglev hashing (Eisenbud et al., 2016): nodes take turns to fill a table, each in an order of its own. A lookup is one
//! read.

use crate::hash::hash_pair;
use crate::scheme::vec_bytes;
use crate::{Node, NodeId, Scheme};

/// The number of entries: a prime, and a hundred times as many as the nodes of a large cluster.
pub const TABLE_SIZE: usize = 65_537;

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Maglev {
    /// Empty, or [`TABLE_SIZE`] long.
    entries: Vec<NodeId>,
}

/// A node's way through the table: it visits each entry once.
struct Walk {
    node: NodeId,
    capacity: u64,
    next: u64,
    step: u64,
    /// How many entries it has, over its capacity: who has the least comes next.
    taken: u64,
}

impl Maglev {
    /// Distributes keys among nodes.
    #[must_use]
    pub fn new(nodes: &[Node]) -> Self {
        const SIZE: u64 = TABLE_SIZE as u64;
        let walk = |node: &Node| Walk {
            node: node.id,
            capacity: u64::from(node.capacity),
            next: hash_pair(node.id.0, 0) % SIZE,
            step: hash_pair(node.id.0, 1) % (SIZE - 1) + 1,
            taken: 0,
        };
        let mut walks: Vec<Walk> =
            nodes.iter().filter(|node| node.capacity > 0).map(walk).collect();
        let Some(largest) = walks.iter().map(|walk| walk.capacity).max() else {
            return Self { entries: Vec::new() };
        };
        let mut entries: Vec<Option<NodeId>> = vec![None; TABLE_SIZE];
        let (mut left, mut round) = (TABLE_SIZE, 0);
        'filling: loop {
            round += 1;
            for walk in &mut walks {
                // In each round, the largest node takes one entry, and the others their share of one.
                while walk.taken * largest < round * walk.capacity {
                    while entries[walk.next as usize].is_some() {
                        walk.next = (walk.next + walk.step) % SIZE;
                    }
                    entries[walk.next as usize] = Some(walk.node);
                    walk.taken += 1;
                    left -= 1;
                    if left == 0 {
                        break 'filling;
                    }
                }
            }
        }
        Self { entries: entries.into_iter().flatten().collect() }
    }
}

impl Scheme for Maglev {
    fn choose(&self, key: u64, accepts: &dyn Fn(NodeId) -> bool) -> Option<NodeId> {
        let start = (key % TABLE_SIZE as u64) as usize;
        let (before, after) = self.entries.split_at(start.min(self.entries.len()));
        after.iter().chain(before).copied().find(|node| accepts(*node))
    }

    fn memory_bytes(&self) -> usize {
        vec_bytes(&self.entries)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scheme::tests::{check, moved, nodes, shares};

    #[test]
    fn it_is_a_scheme() {
        check(&|nodes| Box::new(Maglev::new(nodes)));
    }

    #[test]
    fn entries_follow_capacities_and_few_others_move() {
        let ten = nodes(&[1, 1, 1, 1, 1, 1, 1, 1, 1, 8]);
        let all = Maglev::new(&ten);
        assert!(shares(&all, &ten).iter().all(|share| (0.94..1.06).contains(share)));
        let equal = nodes(&[1; 10]);
        let (all, without) = (Maglev::new(&equal), Maglev::new(&equal[1..]));
        let others = moved(&all, &without, Some(NodeId(1)));
        assert!(others > 0.0 && others < 0.05, "{others}");
    }
}
