//! `synod placement compare`: what schemes of consistent hashing cost, beside the table that Synod plans.

use clap::{Args, Subcommand, ValueEnum};
use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Instant;
use synod_placement::{
    BoundedLoad, Jump, Maglev, Node, NodeId, POINTS_DEFAULT, Rendezvous, Ring, Scheme, SlotTable,
    hash_key, plan,
};

pub(crate) const HELP: &str = "\
All nodes are equal. HIGHEST and LOWEST are the keys of the nodes with the most and the fewest, as a
share of the average. ADDED and REMOVED are the keys that move when a node comes, or one goes, as a
multiple of the fewest that could. LOOKUP is the time to find the node of a key.

  ring        128 points for each node
  bounded     the same, but no node gets more than 1.25 times the average
  rendezvous  each node draws a number for a key, and the highest wins
  jump        no table; cheap only if the last node goes
  maglev      a table of 65,537 entries
  slots       a planned table of 4,096 slots, as Synod uses it";

/// The bounded ring's limit: a quarter above the average.
const EXCESS_PERCENT: u64 = 25;

/// Slots of the planned table.
const SLOTS: usize = 4096;

/// Subcommands of `synod placement`.
#[derive(Subcommand, Clone, Debug)]
pub enum PlacementCommand {
    /// Compare schemes of consistent hashing
    #[command(after_long_help = HELP)]
    Compare(CompareFlags),
}

/// Flags of `synod placement compare`.
#[derive(Args, Clone, Debug)]
pub struct CompareFlags {
    /// Number of nodes
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(2..=10_000))]
    nodes: u32,

    /// Number of keys
    #[arg(long, value_name = "N", default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1_000..=100_000_000))]
    keys: u32,

    /// Schemes to compare, separated by commas; default: all
    #[arg(long, value_name = "SCHEMES", value_delimiter = ',', hide_possible_values = true)]
    scheme: Vec<Kind>,
}

#[derive(ValueEnum, Clone, Copy, Debug)]
enum Kind {
    Ring,
    Bounded,
    Rendezvous,
    Jump,
    Maglev,
    Slots,
}

/// Runs `synod placement`, and returns its exit code.
pub fn run(command: &PlacementCommand) -> ExitCode {
    let PlacementCommand::Compare(flags) = command;
    let kinds = if flags.scheme.is_empty() { Kind::value_variants() } else { &flags.scheme };
    println!("SCHEME      HIGHEST  LOWEST  ADDED  REMOVED  LOOKUP, ns  MEMORY, KiB");
    for kind in kinds {
        println!("{}", compare(*kind, flags.nodes, flags.keys));
    }
    ExitCode::SUCCESS
}

/// The nodes of all keys under one scheme, and how long it took to find them, in seconds.
struct Placed {
    nodes: Vec<NodeId>,
    seconds: f64,
}

impl Placed {
    fn of(scheme: &mut dyn Scheme, keys: &[u64]) -> Self {
        let begun = Instant::now();
        let find = |key: &u64| {
            let node = scheme.node_of(*key).expect("there are nodes with a capacity");
            scheme.placed(node);
            node
        };
        let nodes = keys.iter().map(find).collect();
        Self { nodes, seconds: begun.elapsed().as_secs_f64() }
    }

    fn loads(&self) -> BTreeMap<NodeId, u32> {
        let mut loads = BTreeMap::new();
        self.nodes.iter().for_each(|node| *loads.entry(*node).or_default() += 1);
        loads
    }

    fn differs_from(&self, other: &Self) -> f64 {
        let pairs = self.nodes.iter().zip(&other.nodes);
        pairs.filter(|(one, other)| one != other).count() as f64
    }
}

fn compare(kind: Kind, count: u32, keys: u32) -> String {
    let keys: Vec<u64> = (0..keys).map(|key| hash_key(&key.to_le_bytes())).collect();
    let nodes: Vec<Node> = (0..u64::from(count)).map(Node::equal).collect();
    let more: Vec<Node> = (0..=u64::from(count)).map(Node::equal).collect();
    // Neither the first nor the last one, which some schemes treat specially.
    let gone = NodeId(u64::from(count) / 2);
    let fewer: Vec<Node> = nodes.iter().filter(|node| node.id != gone).copied().collect();

    let table = plan(&SlotTable::new(SLOTS), &nodes, 1);
    let mut scheme = build(kind, &nodes, &table);
    let placed = Placed::of(&mut *scheme, &keys);
    let with_more = Placed::of(&mut *build(kind, &more, &table), &keys);
    let with_fewer = Placed::of(&mut *build(kind, &fewer, &table), &keys);

    let (loads, average) = (placed.loads(), keys.len() as f64 / f64::from(count));
    let highest = f64::from(loads.values().copied().max().unwrap_or_default()) / average;
    let lowest = if loads.len() < nodes.len() {
        0
    } else {
        loads.values().copied().min().unwrap_or_default()
    };
    let least_added = keys.len() as f64 / f64::from(count + 1);
    let least_removed = f64::from(loads.get(&gone).copied().unwrap_or_default()).max(1.0);
    format!(
        "{:<10}  {highest:>7.3}  {:>6.3}  {:>5.2}  {:>7.2}  {:>10.0}  {:>11}",
        format!("{kind:?}").to_lowercase(),
        f64::from(lowest) / average,
        placed.differs_from(&with_more) / least_added,
        placed.differs_from(&with_fewer) / least_removed,
        placed.seconds * 1e9 / keys.len() as f64,
        scheme.memory_bytes().div_ceil(1024),
    )
}

/// `table` is the one before the change of nodes, from which the next one is planned.
fn build(kind: Kind, nodes: &[Node], table: &SlotTable) -> Box<dyn Scheme> {
    let ring = || Ring::new(nodes, POINTS_DEFAULT);
    match kind {
        Kind::Ring => Box::new(ring()),
        Kind::Bounded => Box::new(BoundedLoad::new(ring(), nodes, EXCESS_PERCENT)),
        Kind::Rendezvous => Box::new(Rendezvous::new(nodes)),
        Kind::Jump => Box::new(Jump::new(nodes)),
        Kind::Maglev => Box::new(Maglev::new(nodes)),
        Kind::Slots => Box::new(plan(table, nodes, 1)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_scheme_has_a_line() {
        let line = |kind: &Kind| compare(*kind, 10, 10_000);
        let lines: Vec<String> = Kind::value_variants().iter().map(line).collect();
        let field = |line: &String, place: usize| -> f64 {
            line.split_whitespace().nth(place).expect("all fields").parse().expect("a number")
        };
        assert!(
            lines.iter().all(|line| field(line, 1) >= 1.0 && field(line, 2) <= 1.0),
            "{lines:?}"
        );
        assert!(
            field(&lines[3], 4) > 3.0,
            "jump hashing moves much when a node in the middle goes"
        );
        assert!(field(&lines[1], 1) <= 1.251, "the limit of the bounded ring");
    }
}
