//! The planner under random changes of nodes, zones and capacities.

use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use synod_placement::{Node, NodeId, SlotTable, ZoneId, plan};
use synod_random::SplitMix64;

const SLOTS: usize = 4096;
const COPIES: usize = 3;

/// What each node may have: a share by capacity that respects the zones, not rounded.
fn fair(nodes: &[Node], slots: usize, copies: usize) -> BTreeMap<NodeId, f64> {
    let used: Vec<&Node> = nodes.iter().filter(|node| node.capacity > 0).collect();
    let mut zones: BTreeMap<ZoneId, Vec<&Node>> = BTreeMap::new();
    used.iter().for_each(|node| zones.entry(node.zone).or_default().push(node));
    let copies = copies.min(used.len());
    let per_zone = per_zone(&zones, copies);
    let capacity = |nodes: &Vec<&Node>| nodes.iter().map(|node| f64::from(node.capacity)).sum();
    let claims = zones.values().map(|it| (capacity(it), (slots * per_zone.min(it.len())) as f64));
    let totals = divide((slots * copies) as f64, &claims.collect::<Vec<_>>());
    let mut fair = BTreeMap::new();
    for (nodes, total) in zones.values().zip(totals) {
        let claims = nodes.iter().map(|node| (f64::from(node.capacity), slots as f64));
        let shares = divide(total, &claims.collect::<Vec<_>>());
        fair.extend(nodes.iter().map(|node| node.id).zip(shares));
    }
    fair
}

fn per_zone(zones: &BTreeMap<ZoneId, Vec<&Node>>, copies: usize) -> usize {
    let space = |most: usize| zones.values().map(|nodes| nodes.len().min(most)).sum::<usize>();
    (0..).find(|most| space(*most) >= copies).unwrap_or(copies)
}

/// Divides `total` by capacity among claims with a maximum: pours until it is used up.
fn divide(total: f64, claims: &[(f64, f64)]) -> Vec<f64> {
    let poured = |level: f64| claims.iter().map(|(it, most)| (it * level).min(*most)).sum::<f64>();
    let (mut low, mut high) = (0.0, total + 1.0);
    for _ in 0..100 {
        let middle = (low + high) / 2.0;
        if poured(middle) < total { low = middle } else { high = middle }
    }
    claims.iter().map(|(capacity, most)| (capacity * high).min(*most)).collect()
}

fn held(table: &SlotTable) -> BTreeMap<NodeId, usize> {
    let mut held = BTreeMap::new();
    for node in (0..table.slots()).flat_map(|slot| table.nodes_of(slot)) {
        *held.entry(node).or_insert(0) += 1;
    }
    held
}

/// Checks the rules for every slot, and the balance to one copy a node, or one for its zone.
fn check(table: &SlotTable, nodes: &[Node], copies: usize) -> Result<(), TestCaseError> {
    let used: Vec<&Node> = nodes.iter().filter(|node| node.capacity > 0).collect();
    let mut zones: BTreeMap<ZoneId, Vec<&Node>> = BTreeMap::new();
    used.iter().for_each(|node| zones.entry(node.zone).or_default().push(node));
    let zone_of: BTreeMap<NodeId, ZoneId> = used.iter().map(|node| (node.id, node.zone)).collect();
    let copies = copies.min(used.len());
    let per_zone = per_zone(&zones, copies);
    for slot in 0..table.slots() {
        let nodes: BTreeSet<NodeId> = table.nodes_of(slot).collect();
        prop_assert_eq!(nodes.len(), copies, "slot {}", slot);
        let mut in_zones: BTreeMap<ZoneId, usize> = BTreeMap::new();
        nodes.iter().for_each(|node| *in_zones.entry(zone_of[node]).or_default() += 1);
        prop_assert!(in_zones.values().all(|count| *count <= per_zone), "slot {}", slot);
    }
    let held = held(table);
    for (node, fair) in fair(nodes, table.slots(), copies) {
        let has = *held.get(&node).unwrap_or(&0) as f64;
        prop_assert!((has - fair).abs() < 2.0, "{node:?} has {has} instead of {fair}");
    }
    Ok(())
}

/// The least number of copies that any plan moves: those of lost nodes, and those above or below what a node may have.
fn least(old: &SlotTable, nodes: &[Node], copies: usize) -> usize {
    let (held, fair) = (held(old), fair(nodes, old.slots(), copies));
    let has = |node: &NodeId| *held.get(node).unwrap_or(&0) as f64;
    let lost: usize = held.iter().filter(|(node, _)| !fair.contains_key(node)).map(|it| it.1).sum();
    let above: f64 = fair.iter().map(|(node, fair)| (has(node) - fair.ceil()).max(0.0)).sum();
    let below: f64 = fair.iter().map(|(node, fair)| (fair.floor() - has(node)).max(0.0)).sum();
    (lost + above as usize).max(below as usize)
}

fn node(id: u64, zone: u64, capacity: u32) -> Node {
    Node { id: NodeId(id), zone: ZoneId(zone), capacity }
}

/// Zones that are equally large, as operators build them.
fn equal(count: u64, zones: u64) -> Vec<Node> {
    (0..count).map(|id| node(id, id % zones, 1)).collect()
}

#[test]
fn a_hundred_equal_nodes_are_balanced_within_a_percent() {
    // Three zones cannot be equally large, and each has a copy of every slot.
    for zones in [1, 2, 4, 10] {
        let table = plan(&SlotTable::new(SLOTS), &equal(100, zones), COPIES);
        let held = held(&table);
        let average = (SLOTS * COPIES) as f64 / 100.0;
        let most = *held.values().max().unwrap_or(&0) as f64;
        assert!(most / average < 1.01, "{zones} zones: {most} instead of {average}");
    }
}

#[test]
fn unequal_nodes_get_their_shares() {
    let nodes: Vec<Node> = (0..24).map(|id| node(id, id % 3, 1 + (id / 3) as u32)).collect();
    let table = plan(&SlotTable::new(SLOTS), &nodes, COPIES);
    let (held, total) = (held(&table), nodes.iter().map(|it| it.capacity).sum::<u32>());
    for node in &nodes {
        let share = (SLOTS * COPIES) as f64 * f64::from(node.capacity) / f64::from(total);
        let has = held[&node.id] as f64;
        assert!((has - share).abs() <= f64::max(1.0, share * 0.02), "{node:?}: {has}, not {share}");
    }
}

#[test]
fn one_node_comes_or_goes_for_the_least_that_can_move() {
    for (count, zones) in
        [(3, 1), (4, 1), (9, 3), (30, 3), (100, 1), (100, 4), (300, 3), (1000, 10)]
    {
        let nodes = equal(count, zones);
        let first = plan(&SlotTable::new(SLOTS), &nodes, COPIES);
        for changed in [equal(count + 1, zones), nodes[1..].to_vec()] {
            let next = plan(&first, &changed, COPIES);
            check(&next, &changed, COPIES).unwrap();
            let (moves, least) = (first.moves_to(&next).len(), least(&first, &changed, COPIES));
            let allowed = (least as f64 * 1.02).floor() as usize;
            assert!(moves <= allowed, "{count} nodes in {zones} zones: {moves} instead of {least}");
        }
    }
}

/// All others help to replace a lost node, instead of a few.
#[test]
fn the_copies_of_a_nodes_slots_are_on_most_others() {
    let table = plan(&SlotTable::new(SLOTS), &equal(60, 3), COPIES);
    let slots = (0..SLOTS).filter(|slot| table.nodes_of(*slot).any(|node| node == NodeId(0)));
    let others: BTreeSet<NodeId> = slots.flat_map(|slot| table.nodes_of(slot)).collect();
    assert_eq!(others.len(), 41, "itself, and all nodes of the two other zones");
}

/// Few runs, unless `PROPTEST_CASES` asks for more.
fn config() -> ProptestConfig {
    let more = ProptestConfig::default();
    let cases = if std::env::var_os("PROPTEST_CASES").is_some() { more.cases } else { 64 };
    ProptestConfig { cases, failure_persistence: None, ..more }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn every_change_keeps_the_rules_and_moves_little(
        seed in any::<u64>(), copies in 1usize..5, zones in 1u64..7, slots in 1usize..600,
    ) {
        let mut random = SplitMix64::new(seed);
        let mut nodes: Vec<Node> = Vec::new();
        let mut table = SlotTable::new(slots);
        for step in 0..12 {
            match random.below(5) {
                0 if nodes.len() > 1 => {
                    nodes.swap_remove(random.below(nodes.len() as u64) as usize);
                }
                1 if !nodes.is_empty() => {
                    let changed = random.below(nodes.len() as u64) as usize;
                    nodes[changed].capacity = random.below(9) as u32;
                }
                _ => nodes.push(node(step, random.below(zones), 1 + random.below(8) as u32)),
            }
            let next = plan(&table, &nodes, copies);
            check(&next, &nodes, copies)?;
            prop_assert_eq!(&plan(&next, &nodes, copies), &next, "nothing is left to do");
            table = next;
        }
    }
}
