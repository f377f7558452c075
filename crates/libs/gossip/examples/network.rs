//! Measures simulated networks: `cargo run --release -p synod-gossip --example network [NODES [HOURS]]`. With hours, it counts how
//! often a living node is taken for dead. With more than 5,000 nodes, it shows one crash and one partition, with the memory and the time
//! that the simulation takes.

#![allow(clippy::unwrap_used, reason = "a failure ends the program")]
#![allow(clippy::disallowed_macros, reason = "it prints its figures")]
#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "it measures itself")]

#[path = "../tests/suite/network.rs"]
mod network;

use network::Network;
use std::time::{Duration, Instant};
use synod_gossip::Settings;

const SEEDS: u64 = 5;
/// Larger networks take minutes.
const LARGE: usize = 5000;
/// For measurements of false accusations.
const SMALL: usize = 128;
const STARVED: usize = 16;
/// So many nodes of a large network are cut off at once.
const RACK: usize = 100;
const CUT_OFF_FOR: Duration = Duration::from_secs(30);

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// The lowest and the highest value, in seconds.
fn range(times: &[Duration]) -> String {
    let seconds = |time: Option<&Duration>| time.unwrap().as_secs_f64();
    format!("{:.1} to {:.1} s", seconds(times.iter().min()), seconds(times.iter().max()))
}

/// A network of which every node knows all, and how long that took after the first one started.
fn whole(nodes: usize, seed: u64) -> (Network, Duration) {
    let mut network = Network::new(nodes, Network::settings(nodes), seed);
    let took = network.until(seconds(60), |network| network.complete() == nodes);
    (network, took.expect("everybody finds everybody"))
}

fn start_and_crash(nodes: usize) {
    let (mut starts, mut crashes) = (Vec::new(), Vec::new());
    for seed in 0..SEEDS {
        let (mut network, took) = whole(nodes, seed);
        starts.push(took);
        network.run(seconds(10));
        network.lost = 50;
        network.kill(nodes / 2);
        let knows = |network: &Network| network.believers(nodes / 2) * 100 <= nodes;
        crashes.push(network.until(seconds(60), knows).expect("a crash is noticed"));
    }
    println!(
        "{nodes} nodes start within a second; everybody knows everybody after {}",
        range(&starts)
    );
    println!("99% know of a crash, with 5% of the packets lost, after {}", range(&crashes));
}

fn idle(nodes: usize) {
    let (mut network, _) = whole(nodes, 0);
    network.run(seconds(120));
    let before = network.bytes_sent;
    network.run(seconds(300));
    let rate = (network.bytes_sent - before) / (300 * nodes as u64);
    println!(
        "an idle node sends {rate} bytes per second, with {} for each signature",
        network::SIGNATURE_BYTES
    );
}

fn false_accusations(nodes: usize, hours: u64) {
    let (mut network, _) = whole(nodes, 0);
    network.misjudged.clear();
    network.lost = 50;
    network.run(seconds(hours * 3600));
    println!(
        "in {} node-hours with 5% of the packets lost, {} times a node took a living one for dead",
        nodes as u64 * hours,
        network.misjudged.len(),
    );
}

/// Cuts the first nodes off from the others for a while.
fn split(network: &mut Network, cut_off: usize) {
    let (nodes, begun) = (network.complete(), network.now);
    network.misjudged.clear();
    network.cut_off = cut_off;
    let knows = |network: &Network| {
        let lost = |(place, node): &&(usize, u64)| *place >= cut_off && *node < cut_off as u64;
        network.misjudged.iter().filter(lost).count() * 100 >= cut_off * (nodes - cut_off) * 99
    };
    let took = network.until(seconds(60), knows).expect("it is noticed");
    println!(
        "{cut_off} of {nodes} nodes are cut off; 99% of the others know after {:.1} s",
        took.as_secs_f64()
    );
    network.run((begun + CUT_OFF_FOR).saturating_sub(network.now));
    network.cut_off = 0;
    let healed = network.until(seconds(300), |network| network.complete() == nodes);
    let healed = healed.expect("the network becomes whole").as_secs_f64();
    println!("After 30 s they are back; everybody knows everybody after {healed:.1} s");
}

/// One crash, and a partition that heals.
fn large(nodes: usize) {
    let begun = Instant::now();
    let state = |network: &Network| {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let memory = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or("");
        let (real, simulated) = (begun.elapsed().as_secs(), network.now.as_secs());
        println!("  {real} s for {simulated} simulated ones; memory: {}", memory.trim());
    };
    let mut network = Network::whole(nodes, Network::settings(nodes), 0);
    println!("{nodes} nodes know each other");
    state(&network);
    network.run(seconds(5));
    network.kill(nodes - 1);
    let knows = |network: &Network| network.believers(nodes - 1) * 100 <= nodes;
    let took = network.until(seconds(60), knows).expect("a crash is noticed");
    println!("99% know of a crash after {:.1} s", took.as_secs_f64());
    state(&network);
    network.run(seconds(5));
    split(&mut network, RACK);
    state(&network);
}

/// How often healthy nodes are taken for dead while some are starved again and again.
fn starved(is_careful: bool) -> usize {
    let accused = |seed| {
        let settings = Settings { is_careful, ..Network::settings(SMALL) };
        let mut network = Network::new(SMALL, settings, seed);
        network.until(seconds(60), |network| network.complete() == SMALL).unwrap();
        network.misjudged.clear();
        for _ in 0..4 {
            (0..STARVED).for_each(|place| network.starve(place, seconds(16)));
            network.run(seconds(17));
        }
        network.misjudged.iter().filter(|(_, node)| *node >= STARVED as u64).count()
    };
    (0..SEEDS).map(accused).sum()
}

fn main() {
    let mut arguments = std::env::args().skip(1).map(|it| it.parse().expect("a number"));
    let nodes = arguments.next().unwrap_or(1000);
    if let Some(hours) = arguments.next() {
        return false_accusations(nodes, hours as u64);
    }
    if nodes > LARGE {
        return large(nodes);
    }
    start_and_crash(nodes);
    split(&mut whole(nodes, 0).0, nodes / 2);
    idle(nodes);
    let (with, without) = (starved(true), starved(false));
    println!(
        "{STARVED} of {SMALL} nodes starved: healthy ones taken for dead {with} times, by plain SWIM {without} times"
    );
}
