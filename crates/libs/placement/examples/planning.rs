//! Prints how long it takes to plan a table of slots, and a change of one node.
//!
//! `cargo run --release -p synod-placement --example planning [NODES] [SLOTS] [ZONES]`, by default 1,000 nodes, 65,536 slots
//! and 3 zones.
#![allow(
    clippy::disallowed_macros,
    clippy::disallowed_methods,
    reason = "an example measures and prints"
)]
#![allow(clippy::disallowed_types, reason = "an example measures")]

use std::time::Instant;
use synod_placement::{Node, NodeId, SlotTable, ZoneId, plan};

const COPIES: usize = 3;

fn main() {
    let mut arguments = std::env::args().skip(1).map(|it| it.parse().expect("a number"));
    let mut next = |default: u64| arguments.next().unwrap_or(default);
    let (count, slots, zones) = (next(1_000), next(65_536), next(3));
    let node = |id| Node { id: NodeId(id), zone: ZoneId(id % zones.max(1)), capacity: 1 };
    let nodes: Vec<Node> = (0..=count).map(node).collect();
    let (more, same) = (&nodes[..], &nodes[1..]);
    let table = show("first table", &SlotTable::new(slots as usize), same);
    show("one node more", &table, more);
    show("one node less", &table, &same[1..]);
}

fn show(what: &str, old: &SlotTable, nodes: &[Node]) -> SlotTable {
    let begun = Instant::now();
    let new = plan(old, nodes, COPIES);
    let took = begun.elapsed();
    println!("{what}: {} copies move, planned in {took:.1?}", old.moves_to(&new).len());
    new
}
