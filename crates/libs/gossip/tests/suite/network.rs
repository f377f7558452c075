//! A network in simulated time. It loses packets, cuts nodes off, and starves them.

#![allow(dead_code, reason = "the tests and the example use different parts")]

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::num::NonZeroU32;
use std::time::Duration;
use synod_gossip::{Event, Gossip, Peer, Settings};
use synod_random::SplitMix64;

/// The longest time that a packet takes, in microseconds.
const LATENCY_MAX: u64 = 2_000;
/// What a signature and the number of a packet take, in bytes.
pub(crate) const SIGNATURE_BYTES: usize = 24;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Happening {
    Wake(usize),
    Packet { to: usize, from: usize, bytes: Vec<u8> },
}

/// Nodes 0 to N-1.
pub(crate) struct Network {
    nodes: Vec<Option<Gossip>>,
    /// When each node will wake up; later wake-ups are not needed any more.
    wakes: Vec<Duration>,
    queue: BinaryHeap<Reverse<(Duration, u64, Happening)>>,
    pushed: u64,
    random: SplitMix64,
    pub(crate) now: Duration,
    /// Of 1,000 packets.
    pub(crate) lost: u64,
    /// So many nodes, the first ones, and the others do not reach each other.
    pub(crate) cut_off: usize,
    /// Until when each node gets no packets, although its timers fire.
    starved: Vec<Duration>,
    pub(crate) bytes_sent: u64,
    /// Who has declared a living node dead, and which.
    pub(crate) misjudged: Vec<(usize, u64)>,
}

impl Network {
    /// All nodes start within a second, and know the first one.
    pub(crate) fn new(count: usize, settings: Settings, seed: u64) -> Self {
        let mut random = SplitMix64::new(seed);
        let node = |node| Some(Gossip::new(Peer::started(node, 1), settings, random.draw()));
        let nodes: Vec<Option<Gossip>> = (0..count as u64).map(node).collect();
        let mut network = Self {
            wakes: vec![Duration::MAX; count],
            starved: vec![Duration::ZERO; count],
            nodes,
            queue: BinaryHeap::new(),
            pushed: 0,
            random,
            now: Duration::ZERO,
            lost: 0,
            cut_off: 0,
            bytes_sent: 0,
            misjudged: Vec::new(),
        };
        for node in 0..count {
            let at = Duration::from_micros(network.random.below(1_000_000));
            network.push(at, Happening::Wake(node));
            network.wakes[node] = at;
        }
        network
    }

    /// All nodes run and know each other.
    pub(crate) fn whole(count: usize, settings: Settings, seed: u64) -> Self {
        let mut network = Self::new(count, settings, seed);
        for (own, node) in (0..).zip(&mut network.nodes) {
            let others = (0..count as u64).filter(|it| *it != own).map(|it| Peer::started(it, 1));
            let node = node.as_mut().unwrap();
            node.remember(Duration::ZERO, others);
            node.take_events();
        }
        network
    }

    pub(crate) fn settings(count: usize) -> Settings {
        Settings::new(NonZeroU32::new(count as u32).unwrap())
    }

    fn push(&mut self, at: Duration, happening: Happening) {
        self.pushed += 1;
        self.queue.push(Reverse((at, self.pushed, happening)));
    }

    /// Lets the network run for so long.
    pub(crate) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(Reverse((at, ..))) = self.queue.peek()
            && *at <= end
        {
            let Some(Reverse((at, _, happening))) = self.queue.pop() else { break };
            self.now = at;
            self.step(happening);
        }
        self.now = end;
    }

    fn step(&mut self, happening: Happening) {
        let place = match happening {
            Happening::Wake(place) => {
                let is_current = self.wakes[place] == self.now;
                let Some(node) = self.nodes[place].as_mut().filter(|_| is_current) else { return };
                self.wakes[place] = Duration::MAX;
                if place != 0 && node.peers().next().is_none() {
                    node.join(self.now, 0);
                }
                node.tick(self.now);
                place
            }
            Happening::Packet { to, from, bytes } => {
                if self.starved[to] > self.now {
                    let later = self.starved[to];
                    return self.push(later, Happening::Packet { to, from, bytes });
                }
                let Some(node) = &mut self.nodes[to] else { return };
                node.handle(self.now, from as u64, bytes.into()).unwrap();
                to
            }
        };
        self.follow(place);
    }

    /// Delivers what a node sends, and notes what it has learned.
    fn follow(&mut self, place: usize) {
        let Some(node) = &mut self.nodes[place] else { return };
        let (packets, events) = (node.take_packets(), node.take_events());
        // A node that knows nobody tries again to join.
        let retry = node.peers().next().is_none().then(|| self.now + Duration::from_millis(200));
        let wake = node.next_timeout().min(retry.unwrap_or(Duration::MAX)).max(self.now);
        if wake < self.wakes[place] {
            self.wakes[place] = wake;
            self.push(wake, Happening::Wake(place));
        }
        for event in events {
            if let Event::Unanswered(peer) = event {
                let mut peers = self.nodes[place].as_ref().unwrap().peers();
                assert!(peers.any(|it| it == peer), "{peer:?} is dead already");
            }
            if let Event::Down(peer) = event
                && self.nodes[peer.node as usize].is_some()
            {
                self.misjudged.push((place, peer.node));
            }
        }
        for (to, bytes) in packets {
            self.bytes_sent += (bytes.len() + SIGNATURE_BYTES) as u64;
            let to = to as usize;
            let is_cut = (to < self.cut_off) != (place < self.cut_off);
            if is_cut || self.random.below(1000) < self.lost {
                continue;
            }
            let at = self.now + Duration::from_micros(500 + self.random.below(LATENCY_MAX - 500));
            self.push(at, Happening::Packet { to, from: place, bytes: bytes.into() });
        }
    }

    pub(crate) fn kill(&mut self, place: usize) {
        self.nodes[place] = None;
    }

    /// A node gets no packets for so long; then all of them at once.
    pub(crate) fn starve(&mut self, place: usize, time: Duration) {
        self.starved[place] = self.now + time;
    }

    pub(crate) fn node(&mut self, place: usize) -> &mut Gossip {
        self.nodes[place].as_mut().unwrap()
    }

    /// How many nodes know exactly the others that live.
    pub(crate) fn complete(&self) -> usize {
        let alive = self.nodes.iter().flatten().count();
        // Most are not while something changes, and counting is enough to see that.
        let is_complete = |node: &&Gossip| {
            node.peers().count() == alive - 1
                && node.peers().all(|peer| self.nodes[peer.node as usize].is_some())
        };
        self.nodes.iter().flatten().filter(is_complete).count()
    }

    /// How many of the others believe that a node lives.
    pub(crate) fn believers(&self, place: usize) -> usize {
        let believes = |node: &&Gossip| node.peers().any(|peer| peer.node == place as u64);
        self.nodes.iter().flatten().filter(believes).count()
    }

    /// Runs until a condition holds, which is checked ten times a second; `None` if it does not in time.
    pub(crate) fn until(
        &mut self,
        time: Duration,
        holds: impl Fn(&Self) -> bool,
    ) -> Option<Duration> {
        let begin = self.now;
        while !holds(self) {
            if self.now - begin >= time {
                return None;
            }
            self.run(Duration::from_millis(100));
        }
        Some(self.now - begin)
    }
}
