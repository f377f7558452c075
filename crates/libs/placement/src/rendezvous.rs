//! Rendezvous hashing: every node draws a number for a key, and the highest wins (Thaler and Ravishankar, 1996). With
//! capacities as weights, exactly the share of a node moves when it comes or goes.

use crate::hash::hash_pair;
use crate::scheme::vec_bytes;
use crate::{Node, NodeId, Scheme};

/// See the module's documentation. The time of a lookup grows with the number of nodes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rendezvous {
    nodes: Vec<Node>,
}

impl Rendezvous {
    /// Distributes keys among nodes.
    #[must_use]
    pub fn new(nodes: &[Node]) -> Self {
        Self { nodes: nodes.iter().filter(|node| node.capacity > 0).copied().collect() }
    }
}

impl Scheme for Rendezvous {
    fn choose(&self, key: u64, accepts: &dyn Fn(NodeId) -> bool) -> Option<NodeId> {
        let accepted = self.nodes.iter().filter(|node| accepts(node.id));
        let waits = accepted.map(|node| (wait(key, node), node.id));
        waits
            .min_by(|one, other| one.0.total_cmp(&other.0).then(one.1.cmp(&other.1)))
            .map(|it| it.1)
    }

    fn memory_bytes(&self) -> usize {
        vec_bytes(&self.nodes)
    }
}

/// When the node would come, if nodes came at random and as often as their capacities say. The first one gets the key.
fn wait(key: u64, node: &Node) -> f64 {
    // The upper 53 bits make a number in (0, 1].
    let drawn = ((hash_pair(node.id.0, key) >> 11) + 1) as f64 / (1u64 << 53) as f64;
    -logarithm(drawn) / f64::from(node.capacity)
}

/// The natural logarithm of a normal positive number. That of the standard library may differ from machine to machine, and
/// nodes would disagree about who has a key.
fn logarithm(number: f64) -> f64 {
    const EXPONENT_BITS: u32 = 52;
    const BIAS: i64 = 1023;
    let bits = number.to_bits();
    let mut exponent = (bits >> EXPONENT_BITS) as i64 - BIAS;
    let fraction = bits & ((1 << EXPONENT_BITS) - 1);
    let mut mantissa = f64::from_bits(fraction | (BIAS as u64) << EXPONENT_BITS);
    if mantissa > std::f64::consts::SQRT_2 {
        mantissa /= 2.0;
        exponent += 1;
    }
    // ln m = 2 artanh((m - 1) / (m + 1)), whose series converges fast this close to 1.
    let (ratio, mut sum) = ((mantissa - 1.0) / (mantissa + 1.0), 0.0);
    let square = ratio * ratio;
    for odd in [17.0, 15.0, 13.0, 11.0, 9.0, 7.0, 5.0, 3.0, 1.0] {
        sum = sum * square + 1.0 / odd;
    }
    2.0 * ratio * sum + exponent as f64 * std::f64::consts::LN_2
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scheme::tests::{check, moved, nodes, shares};

    #[test]
    fn it_is_a_scheme() {
        check(&|nodes| Box::new(Rendezvous::new(nodes)));
    }

    #[test]
    fn the_logarithm_is_the_logarithm() {
        for number in [1.0, 0.999_999, 0.75, std::f64::consts::FRAC_1_SQRT_2, 0.5, 0.1, 1e-9, 1e-16]
        {
            let (found, expected) = (logarithm(number), f64::ln(number));
            assert!(
                (found - expected).abs() <= 1e-13 * expected.abs().max(1.0),
                "{number}: {found}"
            );
        }
    }

    #[test]
    fn shares_follow_capacities_and_nothing_else_moves() {
        let eight = nodes(&[1, 2, 3, 4, 5, 6, 7, 8]);
        let all = Rendezvous::new(&eight);
        assert!(shares(&all, &eight).iter().all(|share| (0.94..1.06).contains(share)));
        let without = Rendezvous::new(&eight[1..]);
        assert_eq!(moved(&all, &without, Some(NodeId(1))), 0.0);
        // One that grows takes keys, and gives none away.
        let mut grown = eight;
        grown[7].capacity = 12;
        let more = moved(&all, &Rendezvous::new(&grown), None);
        assert!((more - (12.0 / 40.0 - 8.0 / 36.0)).abs() < 0.01, "{more}");
    }
}
