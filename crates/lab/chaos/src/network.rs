//! The zones of a cluster, and the state of the links between its nodes. Pure.
//!
//! Nodes and zones are counted from 0 in code, and from 1 in their names.

use std::time::Duration;

/// Nodes, which are assigned to zones in turn.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Topology {
    /// The number of nodes.
    pub nodes: usize,
    /// The number of zones, from 1 to `nodes`.
    pub zones: usize,
    /// The round-trip time between nodes of different zones.
    pub zone_round_trip: Duration,
}

impl Topology {
    /// Returns the zone of a node.
    #[must_use]
    pub fn zone_of(&self, node: usize) -> usize {
        node % self.zones
    }

    /// Returns the name of a node.
    #[must_use]
    pub fn node_name(node: usize) -> String {
        format!("n{}", node + 1)
    }

    /// Returns the name of a zone.
    #[must_use]
    pub fn zone_name(zone: usize) -> String {
        format!("z{}", zone + 1)
    }
}

/// One direction between two nodes.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Link {
    /// The time that bytes take.
    pub delay: Duration,
    /// Whether nothing arrives.
    pub is_cut: bool,
}

/// The links between all nodes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Network {
    links: Vec<Vec<Link>>,
}

impl Network {
    /// Returns the network without faults: half of the round trip in each direction between zones.
    #[must_use]
    pub fn healthy(topology: &Topology) -> Self {
        let link = |from, to| match topology.zone_of(from) == topology.zone_of(to) {
            true => Link::default(),
            false => Link { delay: topology.zone_round_trip / 2, is_cut: false },
        };
        let links_from = |from| (0..topology.nodes).map(|to| link(from, to)).collect();
        Self { links: (0..topology.nodes).map(links_from).collect() }
    }

    /// Returns the link that carries bytes from one node to another.
    #[must_use]
    pub fn link(&self, from: usize, to: usize) -> Link {
        self.links[from][to]
    }

    /// Like [`Self::link`], to change it.
    pub fn link_mut(&mut self, from: usize, to: usize) -> &mut Link {
        &mut self.links[from][to]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_links_between_zones_have_a_delay_and_it_is_half_of_the_round_trip() {
        let topology = Topology { nodes: 5, zones: 3, zone_round_trip: Duration::from_millis(30) };
        let network = Network::healthy(&topology);
        let delays_ms: Vec<_> = (0..5).map(|to| network.link(0, to).delay.as_millis()).collect();
        assert_eq!(delays_ms, [0, 15, 15, 0, 15]);
        assert_eq!(network.link(1, 0), network.link(0, 1));
    }
}
