//! What holds in every network.

use crate::network::Network;
use std::time::Duration;

const NODES: usize = 60;

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn network(seed: u64) -> Network {
    let mut network = Network::new(NODES, Network::settings(NODES), seed);
    let took = network.until(seconds(10), |network| network.complete() == NODES);
    assert!(took.is_some(), "seed {seed}: {} nodes know everybody", network.complete());
    network
}

#[test]
fn everybody_learns_of_a_crash_and_nobody_else_is_accused() {
    for seed in 0..5 {
        let mut network = network(seed);
        network.lost = 50;
        network.kill(7);
        let took = network.until(seconds(15), |network| network.believers(7) == 0);
        assert!(took.is_some(), "seed {seed}: {} believe that it lives", network.believers(7));
        network.run(seconds(120));
        assert_eq!((network.complete(), network.misjudged.len()), (NODES - 1, 0), "seed {seed}");
    }
}

#[test]
fn nodes_that_remember_each_other_need_not_meet() {
    let mut network = Network::whole(NODES, Network::settings(NODES), 1);
    assert_eq!(network.complete(), NODES);
    network.kill(7);
    let took = network.until(seconds(15), |network| network.complete() == NODES - 1);
    assert!(took.is_some(), "{} know who is left", network.complete());
}

#[test]
fn a_network_that_was_split_becomes_whole_again() {
    for seed in 0..3 {
        let mut network = network(seed);
        network.cut_off = NODES / 2;
        let half = |network: &Network| network.believers(0) < NODES / 2;
        assert!(network.until(seconds(30), half).is_some(), "seed {seed}");
        network.cut_off = 0;
        let whole = network.until(seconds(60), |network| network.complete() == NODES);
        assert!(whole.is_some(), "seed {seed}: {} nodes know everybody", network.complete());
    }
}

#[test]
fn a_starved_node_is_careful_first() {
    let accused = |is_careful| {
        let settings = synod_gossip::Settings { is_careful, ..Network::settings(NODES) };
        let mut network = Network::new(NODES, settings, 3);
        network.until(seconds(20), |network| network.complete() == NODES).unwrap();
        for _ in 0..4 {
            (0..6).for_each(|place| network.starve(place, seconds(16)));
            network.run(seconds(17));
        }
        // That the starved ones count as dead is right: they answer nobody.
        network.misjudged.iter().filter(|(_, node)| *node >= 6).count()
    };
    let (with, without) = (accused(true), accused(false));
    assert!(without >= 20 && with * 10 <= without, "{with} instead of {without}");
}

#[test]
fn facts_reach_everybody_and_the_newest_ones_stay() {
    let mut network = network(1);
    for version in 0..3u8 {
        for place in 0..NODES {
            network.node(place).set_facts(vec![version; 1 + place].into()).unwrap();
        }
        network.run(Duration::from_millis(300));
    }
    network.run(seconds(20));
    for place in 0..NODES {
        let known = |node: u64| network.node(place).facts(node);
        let all: Vec<_> = (0..NODES as u64).map(known).collect();
        let newest = (0..NODES).map(|node| Some(vec![2; 1 + node].into()));
        assert!(all.into_iter().eq(newest), "node {place}");
    }
}

#[test]
fn a_packet_in_the_name_of_another_node_has_no_effect() {
    let mut network = network(1);
    let now = network.now;
    network.node(3).join(now, 5);
    let (to, packet) = network.node(3).take_packets().pop().unwrap();
    assert_eq!(to, 5);
    assert!(network.node(5).handle(now, 4, packet.clone()).is_err());
    assert!(network.node(5).handle(now, 3, packet).is_ok());
}
