//! Consistent hashing: every node has many points on a ring, and a key belongs to the next point (Karger et al., 1997).

use crate::hash::hash_pair;
use crate::scheme::vec_bytes;
use crate::{Node, NodeId, Scheme};

/// The points of an average node. More balance better, and take more memory.
pub const POINTS_DEFAULT: u32 = 128;

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ring {
    /// Sorted.
    points: Vec<(u64, NodeId)>,
    nodes: usize,
}

impl Ring {
    /// A ring where a node of average capacity has `points_each` points; each node with a capacity has at least one.
    #[must_use]
    pub fn new(nodes: &[Node], points_each: u32) -> Self {
        let used: Vec<&Node> = nodes.iter().filter(|node| node.capacity > 0).collect();
        let total: u64 = used.iter().map(|node| u64::from(node.capacity)).sum();
        let mut points = Vec::new();
        for node in &used {
            let share = u64::from(points_each) * used.len() as u64 * u64::from(node.capacity);
            let count = (share / total).max(1);
            points.extend((0..count).map(|number| (hash_pair(node.id.0, number), node.id)));
        }
        points.sort_unstable();
        points.shrink_to_fit();
        Self { points, nodes: used.len() }
    }
}

impl Scheme for Ring {
    fn choose(&self, key: u64, accepts: &dyn Fn(NodeId) -> bool) -> Option<NodeId> {
        let next = self.points.partition_point(|(point, _)| *point < key);
        let (before, after) = self.points.split_at(next);
        let mut refused = Vec::new();
        for (_, node) in after.iter().chain(before) {
            if refused.contains(node) {
                continue;
            }
            if accepts(*node) {
                return Some(*node);
            }
            refused.push(*node);
            if refused.len() == self.nodes {
                break;
            }
        }
        None
    }

    fn memory_bytes(&self) -> usize {
        vec_bytes(&self.points)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scheme::tests::{check, moved, nodes, shares};

    fn ring(nodes: &[Node]) -> Ring {
        Ring::new(nodes, POINTS_DEFAULT)
    }

    #[test]
    fn it_is_a_scheme() {
        check(&|nodes| Box::new(ring(nodes)));
    }

    #[test]
    fn nodes_get_about_their_share_and_only_keys_of_a_lost_node_move() {
        let ten = nodes(&[1, 1, 1, 1, 1, 1, 1, 1, 1, 4]);
        let all = ring(&ten);
        assert!(shares(&all, &ten).iter().all(|share| (0.7..1.3).contains(share)));
        let equal = nodes(&[1; 10]);
        let (all, without) = (ring(&equal), ring(&[&equal[..3], &equal[4..]].concat()));
        assert_eq!(moved(&all, &without, Some(NodeId(4))), 0.0);
    }
}
