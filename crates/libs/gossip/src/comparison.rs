//! Compares the ways in which a message can reach everybody, in a simulated network.

use crate::{Broadcast, Route};
use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::time::Duration;

/// How long a packet takes.
const LATENCY: Duration = Duration::from_millis(1);
/// When the others learn that a node is dead: as long as gossip takes in a cluster.
const NOTICED_AFTER: Duration = Duration::from_millis(3500);
/// Longer than any route takes.
const END: Duration = Duration::from_secs(60);

/// What a message to everybody costs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Cost {
    /// How long it took until all nodes that live had it, if a packet takes a millisecond; `None` if some never got it.
    pub time: Option<Duration>,
    /// Packets until everything was quiet again, acknowledgements included.
    pub packets: u64,
    /// Their sizes together.
    pub bytes: u64,
    /// The most packets that one node has sent.
    pub packets_of_busiest: u64,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Happening {
    Packet { to: u64, from: u64, packet: Bytes },
    Tick(u64),
    Noticed,
}

/// Sends a message of so many bytes through a network of so many nodes. If one `fails`, it is dead from the beginning, but the others
/// learn that only after some seconds.
#[must_use]
pub fn cost(route: Route, nodes: u64, bytes: usize, fails: bool, seed: u64) -> Cost {
    let dead = fails.then_some(nodes / 2);
    let others = |node: u64, dead: Option<u64>| -> BTreeSet<u64> {
        (0..nodes).filter(|it| *it != node && Some(*it) != dead).collect()
    };
    let mut all: Vec<Broadcast> =
        (0..nodes).map(|node| Broadcast::new(node, 1, seed ^ node)).collect();
    for (node, broadcast) in (0..).zip(&mut all) {
        broadcast.set_peers(Duration::ZERO, others(node, None));
    }
    let mut queue = BinaryHeap::new();
    queue.push(Reverse((NOTICED_AFTER, 0, Happening::Noticed)));
    let (mut cost, mut reached, mut number) = (Cost::default(), BTreeSet::new(), 0);
    let mut sent = vec![0; all.len()];
    let content = Bytes::from(vec![b'x'; bytes]);
    all[0].send(Duration::ZERO, route, content).expect("it fits into a packet");
    let mut next = Some((Duration::ZERO, vec![0]));
    while let Some((now, touched)) = next {
        for node in touched {
            let broadcast = &mut all[node as usize];
            let packets = broadcast.take_packets();
            sent[node as usize] += packets.len() as u64;
            for (to, packet) in packets {
                (cost.packets, cost.bytes) = (cost.packets + 1, cost.bytes + packet.len() as u64);
                number += 1;
                if Some(to) != dead {
                    let happening = Happening::Packet { to, from: node, packet };
                    queue.push(Reverse((now + LATENCY, number, happening)));
                }
            }
            if !broadcast.take_messages().is_empty() {
                reached.insert(node);
                if reached.len() as u64 == nodes - u64::from(fails) {
                    cost.time = Some(now);
                }
            }
            if let Some(due) = broadcast.next_timeout() {
                number += 1;
                queue.push(Reverse((due.max(now + LATENCY), number, Happening::Tick(node))));
            }
        }
        next =
            queue.pop().filter(|Reverse((at, ..))| *at < END).map(|Reverse((at, _, happening))| {
                let touched = match happening {
                    Happening::Packet { to, from, packet } => {
                        all[to as usize]
                            .handle(at, from, packet)
                            .expect("it is one of this protocol");
                        vec![to]
                    }
                    Happening::Tick(node) => {
                        all[node as usize].tick(at);
                        vec![node]
                    }
                    Happening::Noticed => {
                        for (node, broadcast) in (0..).zip(&mut all) {
                            broadcast.set_peers(at, others(node, dead));
                        }
                        (0..nodes).filter(|node| Some(*node) != dead).collect()
                    }
                };
                (at, touched)
            });
    }
    cost.packets_of_busiest = sent.into_iter().max().unwrap_or_default();
    cost
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_reaches_everybody_on_every_route_also_if_a_node_fails() {
        for route in Route::ALL {
            for (nodes, fails) in [(2, false), (3, true), (5, true), (40, false), (40, true)] {
                for seed in 0..20 {
                    let cost = cost(route, nodes, 100, fails, seed);
                    assert!(cost.time.is_some(), "{route}, {nodes}, {fails}, {seed}: {cost:?}");
                }
            }
        }
    }

    #[test]
    fn each_route_is_the_best_at_something() {
        let [gossip, ring, star] = Route::ALL.map(|route| cost(route, 300, 100, false, 1));
        assert!(star.time < gossip.time && gossip.time < ring.time, "{gossip:?} {ring:?}");
        assert!(ring.packets <= star.packets + 2 && star.packets < gossip.packets);
        assert!(ring.packets_of_busiest < star.packets_of_busiest);
    }
}
