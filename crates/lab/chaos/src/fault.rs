//! The kinds of faults, and what they do to the network. Pure.

use crate::{Network, Topology};
use std::fmt::{self, Display, Formatter};
use std::time::Duration;

/// A kind of fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FaultKind {
    /// A minority gets SIGKILL, and starts again.
    Kill,
    /// All nodes do.
    KillAll,
    /// A minority gets SIGSTOP, and then SIGCONT.
    Pause,
    /// A minority and the other nodes cannot reach each other.
    Partition,
    /// A node receives nothing from the others.
    CutIncoming,
    /// The others receive nothing from a node.
    CutOutgoing,
    /// Two nodes cannot reach each other, but all others.
    CutLink,
    /// The links between a minority and the other nodes are slow.
    Delay,
    /// The nodes of a zone get SIGKILL, and start again.
    KillZone,
    /// A zone and the other zones cannot reach each other.
    PartitionZone,
}

impl FaultKind {
    /// All kinds.
    pub const ALL: [Self; 10] = [
        Self::Kill,
        Self::KillAll,
        Self::Pause,
        Self::Partition,
        Self::CutIncoming,
        Self::CutOutgoing,
        Self::CutLink,
        Self::Delay,
        Self::KillZone,
        Self::PartitionZone,
    ];

    /// Returns the name on the command line and in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::KillAll => "kill-all",
            Self::Pause => "pause",
            Self::Partition => "partition",
            Self::CutIncoming => "cut-incoming",
            Self::CutOutgoing => "cut-outgoing",
            Self::CutLink => "cut-link",
            Self::Delay => "delay",
            Self::KillZone => "kill-zone",
            Self::PartitionZone => "partition-zone",
        }
    }

    /// Returns whether it hits a zone.
    #[must_use]
    pub fn needs_zones(self) -> bool {
        matches!(self, Self::KillZone | Self::PartitionZone)
    }

    /// Returns whether it kills its nodes.
    #[must_use]
    pub fn kills(self) -> bool {
        matches!(self, Self::Kill | Self::KillAll | Self::KillZone)
    }

    /// Returns whether a cluster has what the fault hits.
    #[must_use]
    pub fn fits(self, topology: &Topology) -> bool {
        match self.needs_zones() {
            true => topology.zones > 1,
            false => topology.nodes > 1 || self.kills() || self == Self::Pause,
        }
    }
}

/// A fault of certain nodes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fault {
    /// What happens.
    pub kind: FaultKind,
    /// The nodes that it hits, ascending.
    pub nodes: Vec<usize>,
    /// The leader of the default key space just before, if there was one.
    pub leader: Option<usize>,
    /// The zone, if it hits a whole one.
    pub zone: Option<usize>,
    /// The delay that it adds in each direction, if any.
    pub delay: Option<Duration>,
}

impl Fault {
    /// Returns the links during the fault.
    #[must_use]
    pub fn network(&self, topology: &Topology) -> Network {
        let mut network = Network::healthy(topology);
        let all = 0..topology.nodes;
        for (from, to) in all.clone().flat_map(|from| all.clone().map(move |to| (from, to))) {
            let (sender_is_hit, receiver_is_hit) = (self.hits(from), self.hits(to));
            let link = network.link_mut(from, to);
            link.is_cut = match self.kind {
                FaultKind::Partition | FaultKind::PartitionZone => sender_is_hit != receiver_is_hit,
                FaultKind::CutIncoming => !sender_is_hit && receiver_is_hit,
                FaultKind::CutOutgoing => sender_is_hit && !receiver_is_hit,
                FaultKind::CutLink => sender_is_hit && receiver_is_hit && from != to,
                FaultKind::Kill
                | FaultKind::KillAll
                | FaultKind::KillZone
                | FaultKind::Pause
                | FaultKind::Delay => false,
            };
            if sender_is_hit != receiver_is_hit {
                link.delay += self.delay.unwrap_or_default();
            }
        }
        network
    }

    fn hits(&self, node: usize) -> bool {
        self.nodes.contains(&node)
    }
}

/// For example, `kill-zone z1: n1 (leader), n4`.
impl Display for Fault {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let name = |node: &usize| {
            let role = if self.leader == Some(*node) { " (leader)" } else { "" };
            Topology::node_name(*node) + role
        };
        let nodes = self.nodes.iter().map(name).collect::<Vec<_>>().join(", ");
        let zone = self.zone.map(|zone| format!(" {}", Topology::zone_name(zone)));
        let delay = self.delay.map(|delay| format!(" {} ms", delay.as_millis()));
        write!(out, "{}{}: {nodes}", self.kind.name(), zone.or(delay).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOPOLOGY: Topology =
        Topology { nodes: 3, zones: 3, zone_round_trip: Duration::from_millis(30) };

    fn fault(kind: FaultKind, nodes: &[usize]) -> Fault {
        Fault { kind, nodes: nodes.to_vec(), leader: Some(0), zone: None, delay: None }
    }

    fn cut_links(kind: FaultKind, nodes: &[usize]) -> Vec<(usize, usize)> {
        let network = fault(kind, nodes).network(&TOPOLOGY);
        let links = (0..3).flat_map(|from| (0..3).map(move |to| (from, to)));
        links.filter(|(from, to)| network.link(*from, *to).is_cut).collect()
    }

    #[test]
    fn each_kind_cuts_its_links() {
        for kind in [FaultKind::Partition, FaultKind::PartitionZone] {
            assert_eq!(cut_links(kind, &[0]), [(0, 1), (0, 2), (1, 0), (2, 0)]);
        }
        assert_eq!(cut_links(FaultKind::CutIncoming, &[0]), [(1, 0), (2, 0)]);
        assert_eq!(cut_links(FaultKind::CutOutgoing, &[0]), [(0, 1), (0, 2)]);
        assert_eq!(cut_links(FaultKind::CutLink, &[0, 2]), [(0, 2), (2, 0)]);
        assert_eq!(cut_links(FaultKind::Pause, &[0]), []);
    }

    #[test]
    fn a_delay_adds_to_that_between_zones() {
        let delay = Some(Duration::from_millis(100));
        let fault = Fault { delay, ..fault(FaultKind::Delay, &[0]) };
        let network = fault.network(&TOPOLOGY);
        let delays = [(0, 1), (1, 0), (1, 2)].map(|(from, to)| network.link(from, to).delay);
        assert_eq!(delays, [115, 115, 15].map(Duration::from_millis));
        assert_eq!(fault.to_string(), "delay 100 ms: n1 (leader)");
    }
}
