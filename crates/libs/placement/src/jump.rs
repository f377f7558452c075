//! Jump hashing (Lamping and Veach, 2014): numbers the buckets, and needs no table. Only the last bucket can go without
//! moving keys of others.

use crate::scheme::vec_bytes;
use crate::{Node, NodeId, Scheme};
use synod_random::mix;

/// After so many refused nodes, the others are tried in order.
const ATTEMPTS: u64 = 64;

/// See the module's documentation. A node has one bucket for each unit of capacity, so keep capacities small.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Jump {
    buckets: Vec<NodeId>,
}

impl Jump {
    /// Distributes keys among nodes. Their order matters.
    #[must_use]
    pub fn new(nodes: &[Node]) -> Self {
        let buckets = |node: &Node| std::iter::repeat_n(node.id, node.capacity as usize);
        Self { buckets: nodes.iter().flat_map(buckets).collect() }
    }
}

impl Scheme for Jump {
    fn choose(&self, key: u64, accepts: &dyn Fn(NodeId) -> bool) -> Option<NodeId> {
        let count = i64::try_from(self.buckets.len()).expect("memory is smaller");
        if count == 0 {
            return None;
        }
        let attempt = |number: u64| {
            let key = if number == 0 { key } else { mix(key.wrapping_add(number)) };
            self.buckets[bucket(key, count)]
        };
        let drawn = (0..ATTEMPTS).map(attempt);
        drawn.chain(self.buckets.iter().copied()).find(|node| accepts(*node))
    }

    fn memory_bytes(&self) -> usize {
        vec_bytes(&self.buckets)
    }
}

/// The bucket of a key: the last one to which it would have jumped while the buckets were added one by one.
fn bucket(mut key: u64, count: i64) -> usize {
    let (mut last, mut next) = (0, 0);
    while next < count {
        last = next;
        key = key.wrapping_mul(2_862_933_555_777_941_757).wrapping_add(1);
        next = ((last + 1) as f64 * ((1u64 << 31) as f64 / ((key >> 33) + 1) as f64)) as i64;
    }
    usize::try_from(last).expect("it is a bucket")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scheme::tests::{check, moved, nodes, shares};

    #[test]
    fn it_is_a_scheme() {
        check(&|nodes| Box::new(Jump::new(nodes)));
    }

    #[test]
    fn only_the_last_node_goes_alone() {
        let ten = nodes(&[1, 1, 1, 1, 1, 1, 1, 1, 1, 1]);
        let all = Jump::new(&ten);
        assert!(shares(&all, &ten).iter().all(|share| (0.95..1.05).contains(share)));
        assert_eq!(moved(&all, &Jump::new(&ten[..9]), Some(NodeId(10))), 0.0);
        assert!(moved(&all, &Jump::new(&ten[1..]), Some(NodeId(1))) > 0.5);
    }
}
