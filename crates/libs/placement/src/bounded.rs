//! Consistent hashing with bounded loads (Mirrokni, Thorup and Zadimoghaddam, 2018): what a node cannot take goes to the
//! next one.

use crate::{Node, NodeId, Scheme};
use std::collections::BTreeMap;

/// Any scheme, whose nodes take at most a stated factor of their fair share. Keys that were placed stay, and count until
/// [`BoundedLoad::removed`].
#[derive(Clone, Debug)]
pub struct BoundedLoad<S> {
    scheme: S,
    /// By how much the load of a node may exceed its share, in percent.
    excess_percent: u64,
    loads: BTreeMap<NodeId, Load>,
    total: u64,
    capacity: u64,
}

#[derive(Clone, Copy, Debug)]
struct Load {
    keys: u64,
    capacity: u64,
}

impl<S: Scheme> BoundedLoad<S> {
    /// Limits the loads of the nodes that `scheme` was made of.
    #[must_use]
    pub fn new(scheme: S, nodes: &[Node], excess_percent: u64) -> Self {
        let load = |node: &Node| (node.id, Load { keys: 0, capacity: u64::from(node.capacity) });
        let loads: BTreeMap<NodeId, Load> = nodes.iter().map(load).collect();
        let capacity = loads.values().map(|load| load.capacity).sum();
        Self { scheme, excess_percent, loads, total: 0, capacity }
    }

    /// Tells that a node has one key less.
    pub fn removed(&mut self, node: NodeId) {
        if let Some(load) = self.loads.get_mut(&node).filter(|load| load.keys > 0) {
            load.keys -= 1;
            self.total -= 1;
        }
    }

    /// Whether a node may take the next key: its load stays below its share of all keys, times the factor, rounded up.
    fn has_space(&self, node: NodeId) -> bool {
        let Some(load) = self.loads.get(&node) else { return false };
        let allowed = u128::from(self.total + 1) * u128::from(load.capacity);
        let allowed = allowed * u128::from(100 + self.excess_percent);
        u128::from(load.keys) * u128::from(self.capacity) * 100 < allowed
    }
}

impl<S: Scheme> Scheme for BoundedLoad<S> {
    fn choose(&self, key: u64, accepts: &dyn Fn(NodeId) -> bool) -> Option<NodeId> {
        self.scheme.choose(key, &|node| self.has_space(node) && accepts(node))
    }

    fn placed(&mut self, node: NodeId) {
        if let Some(load) = self.loads.get_mut(&node) {
            load.keys += 1;
            self.total += 1;
        }
    }

    fn memory_bytes(&self) -> usize {
        self.scheme.memory_bytes() + self.loads.len() * size_of::<(NodeId, Load)>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scheme::tests::{check, nodes};
    use crate::{POINTS_DEFAULT, Rendezvous, Ring};
    use synod_random::mix;

    #[test]
    fn it_is_a_scheme() {
        let bounded = |nodes: &[Node]| BoundedLoad::new(Rendezvous::new(nodes), nodes, 25);
        check(&|nodes| Box::new(bounded(nodes)));
    }

    #[test]
    fn no_node_exceeds_its_share_by_more_than_the_factor() {
        let ten = nodes(&[1, 1, 1, 1, 1, 1, 1, 1, 1, 3]);
        let mut bounded = BoundedLoad::new(Ring::new(&ten, POINTS_DEFAULT), &ten, 10);
        for key in 0..12_000 {
            let node = bounded.node_of(mix(key)).unwrap();
            bounded.placed(node);
        }
        let loads =
            |bounded: &BoundedLoad<Ring>| bounded.loads.values().map(|it| it.keys).collect();
        let before: Vec<u64> = loads(&bounded);
        assert!(before[..9].iter().all(|keys| *keys <= 1_101) && before[9] <= 3_301, "{before:?}");
        bounded.removed(NodeId(1));
        bounded.removed(NodeId(99));
        let after: Vec<u64> = loads(&bounded);
        assert_eq!((after[0], bounded.total), (before[0] - 1, 11_999));
    }
}
