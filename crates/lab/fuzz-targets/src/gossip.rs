//! The packets of gossip and of broadcasts. Each part of an input is a packet from node 2 to node 1.

use crate::Target;
use crate::input::{joined, parts};
use bytes::Bytes;
use std::num::NonZeroU32;
use std::time::Duration;
use synod_gossip::{Broadcast, Gossip, Peer, Route, Settings};

/// The time between two packets: timers that an earlier one has set fire.
const STEP: Duration = Duration::from_millis(700);

pub(crate) const GOSSIP: Target = Target {
    name: "gossip",
    run: |input| {
        let mut node = gossip(1);
        deliver(input, |now, packet| {
            let handled = node.handle(now, 2, packet);
            node.tick(now + STEP);
            handled.is_ok()
        })
    },
    seeds: || {
        let (mut nodes, mut heard) = ([gossip(1), gossip(2)], Vec::new());
        nodes[1].set_facts("facts".into()).unwrap();
        nodes[1].join(Duration::ZERO, 1);
        for now in (0..8).map(|step| STEP * step) {
            for (_, packet) in nodes[1].take_packets() {
                nodes[0].handle(now, 2, packet.clone()).unwrap();
                heard.push(packet);
            }
            for (_, packet) in nodes[0].take_packets() {
                nodes[1].handle(now, 1, packet).unwrap();
            }
            nodes.iter_mut().for_each(|node| node.tick(now));
        }
        vec![joined(&heard)]
    },
    is_slow: false,
};

pub(crate) const BROADCAST: Target = Target {
    name: "broadcast",
    run: |input| {
        let mut node = broadcast(1);
        deliver(input, |now, packet| {
            let handled = node.handle(now, 2, packet);
            node.tick(now + STEP);
            handled.is_ok()
        })
    },
    seeds: || {
        let conversation = |route| {
            let ([mut receiver, mut sender], now) = ([1, 2].map(broadcast), Duration::ZERO);
            receiver.send(now, route, "question".into()).unwrap();
            for (_, packet) in receiver.take_packets() {
                sender.handle(now, 1, packet).unwrap();
            }
            sender.send(now, route, "answer".into()).unwrap();
            (1..4).for_each(|step| sender.tick(STEP * step));
            joined(&sender.take_packets().into_iter().map(|(_, packet)| packet).collect::<Vec<_>>())
        };
        Route::ALL.map(conversation).into()
    },
    is_slow: false,
};

/// Returns whether `handle` has accepted every packet.
fn deliver(input: &[u8], mut handle: impl FnMut(Duration, Bytes) -> bool) -> bool {
    let handled = (0..).zip(parts(input)).map(|(step, packet)| handle(STEP * step, packet));
    handled.filter(|is_accepted| !is_accepted).count() == 0
}

fn gossip(node: u64) -> Gossip {
    Gossip::new(Peer::started(node, 1), Settings::new(NonZeroU32::new(3).unwrap()), node)
}

fn broadcast(node: u64) -> Broadcast {
    let mut broadcast = Broadcast::new(node, 1, node);
    broadcast.set_peers(Duration::ZERO, (1..=3).filter(|other| *other != node).collect());
    broadcast
}
