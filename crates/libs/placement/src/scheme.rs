//! What all schemes have in common.

use crate::NodeId;
use std::fmt;

/// Finds the node of a key.
pub trait Scheme: fmt::Debug + Send + Sync {
    /// The first node for a key that is accepted, in an order that depends on the key. `None` if none is accepted. `key`
    /// is a hash, as of [`crate::hash_key`].
    fn choose(&self, key: u64, accepts: &dyn Fn(NodeId) -> bool) -> Option<NodeId>;

    /// Tells that a key was given to a node. Only schemes that limit the load of nodes need to know.
    fn placed(&mut self, _node: NodeId) {}

    /// The memory of the scheme, in bytes.
    fn memory_bytes(&self) -> usize;

    /// The node for a key.
    fn node_of(&self, key: u64) -> Option<NodeId> {
        self.choose(key, &|_| true)
    }
}

impl Scheme for Box<dyn Scheme> {
    fn choose(&self, key: u64, accepts: &dyn Fn(NodeId) -> bool) -> Option<NodeId> {
        (**self).choose(key, accepts)
    }

    fn placed(&mut self, node: NodeId) {
        (**self).placed(node);
    }

    fn memory_bytes(&self) -> usize {
        (**self).memory_bytes()
    }
}

/// The memory of a vector's elements, in bytes.
pub(crate) fn vec_bytes<T>(vec: &Vec<T>) -> usize {
    vec.capacity() * size_of::<T>()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::Node;
    use std::collections::BTreeMap;
    use synod_random::mix;

    pub(crate) const KEYS: u64 = 100_000;

    pub(crate) fn nodes(capacities: &[u32]) -> Vec<Node> {
        let node = |(id, capacity): (u64, &u32)| Node { capacity: *capacity, ..Node::equal(id) };
        (1..).zip(capacities).map(node).collect()
    }

    /// How many keys each node gets, as a share of what its capacity entitles it to.
    pub(crate) fn shares(scheme: &dyn Scheme, nodes: &[Node]) -> Vec<f64> {
        let mut counts = BTreeMap::new();
        for key in 0..KEYS {
            *counts.entry(scheme.node_of(mix(key)).unwrap()).or_insert(0) += 1;
        }
        let total: u32 = nodes.iter().map(|node| node.capacity).sum();
        let share = |node: &Node| {
            let fair = KEYS as f64 * f64::from(node.capacity) / f64::from(total);
            f64::from(*counts.get(&node.id).unwrap_or(&0)) / fair.max(1.0)
        };
        nodes.iter().map(share).collect()
    }

    /// The share of keys that have another node in `new`, although their old one is still there.
    pub(crate) fn moved(old: &dyn Scheme, new: &dyn Scheme, gone: Option<NodeId>) -> f64 {
        let moves = |key: &u64| {
            let before = old.node_of(mix(*key));
            before != gone && before != new.node_of(mix(*key))
        };
        (0..KEYS).filter(moves).count() as f64 / KEYS as f64
    }

    /// What every scheme does.
    pub(crate) fn check(build: &dyn Fn(&[Node]) -> Box<dyn Scheme>) {
        assert_eq!(build(&[]).node_of(1), None);
        assert_eq!(build(&nodes(&[0, 0])).node_of(1), None);
        let some = nodes(&[1, 0, 3, 2]);
        let scheme = build(&some);
        for key in (0..1000).map(mix) {
            let first = scheme.node_of(key).unwrap();
            assert_ne!(first, NodeId(2), "it has no capacity");
            let second = scheme.choose(key, &|node| node != first).unwrap();
            assert_ne!(second, first);
            let last = scheme.choose(key, &|node| node != first && node != second).unwrap();
            assert_eq!(first.0 + second.0 + last.0, 8, "each of the three once");
            assert_eq!(scheme.choose(key, &|_| false), None);
        }
        assert!(scheme.memory_bytes() > 0);
    }
}
