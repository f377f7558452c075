//! A table while it is being planned.

use super::chain;
use super::targets::{Claim, divide};
use crate::{Node, NodeId, SlotTable, ZoneId};
use std::collections::BTreeMap;
use synod_random::SplitMix64;

/// A copy that no node has yet.
pub(super) const HOLE: u32 = u32::MAX;

/// See the module's documentation. Nodes and zones are known by their places.
pub(super) struct Draft {
    ids: Vec<NodeId>,
    zones: Vec<usize>,
    /// How many copies of a slot may be in one zone: as few as possible.
    per_zone: usize,
    pub(super) copies: usize,
    slots: usize,
    /// The nodes of each slot, one row after the other.
    rows: Vec<u32>,
    /// The slots of each node, in no order.
    pub(super) slots_of: Vec<Vec<u32>>,
    /// Those that it got by this plan. They can go elsewhere without another move.
    pub(super) given_to: Vec<Vec<u32>>,
    /// How many copies each node should have.
    targets: Vec<usize>,
    /// For each zone, its nodes that have too few copies, once for each copy that they lack.
    lacking: Vec<Vec<u32>>,
}

impl Draft {
    pub(super) fn new(old: &SlotTable, nodes: &[Node], copies: usize) -> Self {
        let mut used: Vec<Node> = nodes.iter().filter(|node| node.capacity > 0).copied().collect();
        used.sort_unstable_by_key(|node| node.id);
        assert!(used.windows(2).all(|pair| pair[0].id != pair[1].id), "ids are unique");
        let places: BTreeMap<ZoneId, usize> = used.iter().map(|node| (node.zone, 0)).collect();
        let places: BTreeMap<ZoneId, usize> = places.into_keys().zip(0..).collect();
        let zones: Vec<usize> = used.iter().map(|node| places[&node.zone]).collect();
        let mut sizes = vec![0; places.len()];
        zones.iter().for_each(|zone| sizes[*zone] += 1);
        let copies = copies.min(used.len());
        let fits = |most: &usize| sizes.iter().map(|size| size.min(most)).sum::<usize>() >= copies;
        let per_zone = (0..=copies).find(fits).expect("there are as many nodes as copies");
        let slots = old.slots();
        let mut draft = Self {
            ids: used.iter().map(|node| node.id).collect(),
            zones,
            per_zone,
            copies,
            slots,
            rows: vec![HOLE; slots * copies],
            slots_of: vec![Vec::new(); used.len()],
            given_to: vec![Vec::new(); used.len()],
            targets: Vec::new(),
            lacking: vec![Vec::new(); sizes.len()],
        };
        draft.keep(old);
        draft.set_targets(&used, &sizes);
        draft
    }

    /// Keeps the copies that are still allowed where they are.
    fn keep(&mut self, old: &SlotTable) {
        let place = |id: &NodeId| self.ids.binary_search(id).map_or(HOLE, |place| place as u32);
        let places: Vec<u32> = old.nodes().iter().map(place).collect();
        for slot in 0..self.slots {
            let mut free = 0;
            let known = |place: &u32| places.get(*place as usize).copied().unwrap_or(HOLE);
            for node in old.places(slot).iter().map(known) {
                if free < self.copies && node != HOLE && self.may_have(slot, HOLE, node) {
                    self.set(slot, free, node);
                    free += 1;
                }
            }
        }
    }

    fn set_targets(&mut self, nodes: &[Node], sizes: &[usize]) {
        let held: Vec<usize> = self.slots_of.iter().map(Vec::len).collect();
        let most = |size: &usize| self.slots * self.per_zone.min(*size);
        let claim = |size| Claim { capacity: 0, most: most(size), held: 0 };
        let mut zones: Vec<Claim> = sizes.iter().map(claim).collect();
        for (place, node) in nodes.iter().enumerate() {
            zones[self.zones[place]].capacity += u64::from(node.capacity);
            zones[self.zones[place]].held += held[place];
        }
        let totals = divide(self.slots * self.copies, &zones);
        self.targets = vec![0; nodes.len()];
        for (zone, total) in totals.into_iter().enumerate() {
            let members: Vec<usize> =
                (0..nodes.len()).filter(|it| self.zones[*it] == zone).collect();
            let claim = |place: &usize| {
                let capacity = u64::from(nodes[*place].capacity);
                Claim { capacity, most: self.slots, held: held[*place] }
            };
            let claims: Vec<Claim> = members.iter().map(claim).collect();
            for (place, target) in members.into_iter().zip(divide(total, &claims)) {
                self.targets[place] = target;
                let lacks = target.saturating_sub(held[place]);
                self.lacking[zone].extend(std::iter::repeat_n(place as u32, lacks));
            }
        }
    }

    pub(super) fn row(&self, slot: usize) -> &[u32] {
        &self.rows[slot * self.copies..][..self.copies]
    }

    pub(super) fn node_count(&self) -> usize {
        self.ids.len()
    }

    /// Whether a node lacks copies.
    pub(super) fn lacks(&self, node: u32) -> bool {
        self.slots_of[node as usize].len() < self.targets[node as usize]
    }

    /// Whether `node` may have a copy of a slot once `without` has none. If `without` is `HOLE`, all others keep theirs.
    pub(super) fn may_have(&self, slot: usize, without: u32, node: u32) -> bool {
        let zone = self.zones[node as usize];
        let mut in_zone = 0;
        for other in self.row(slot) {
            if *other == node {
                return false;
            }
            let counts = *other != HOLE && *other != without;
            in_zone += usize::from(counts && self.zones[*other as usize] == zone);
        }
        in_zone < self.per_zone
    }

    fn set(&mut self, slot: usize, column: usize, node: u32) {
        self.rows[slot * self.copies + column] = node;
        self.slots_of[node as usize].push(slot as u32);
    }

    /// Moves the copy of a slot from one node to another. If `from` is `HOLE`, the copy is an additional one.
    pub(super) fn replace(&mut self, slot: usize, from: u32, to: u32) {
        let column = self.row(slot).iter().position(|node| *node == from).expect("it has a copy");
        if from != HOLE {
            take(&mut self.slots_of[from as usize], slot);
            take(&mut self.given_to[from as usize], slot);
        }
        self.set(slot, column, to);
        self.given_to[to as usize].push(slot as u32);
    }

    /// Finds a node that lacks copies and may have the one of `from`.
    fn find(&self, slot: usize, from: u32) -> Option<(usize, usize)> {
        // The zone that lacks most goes first: otherwise it could end up with more than there are slots without it.
        let open = (0..self.lacking.len()).filter(|zone| !self.lacking[*zone].is_empty());
        let mut open: Vec<usize> = open.collect();
        open.sort_unstable_by_key(|zone| std::cmp::Reverse(self.lacking[*zone].len()));
        open.into_iter().find_map(|zone| {
            let lacking = &self.lacking[zone];
            let fits = |node: &u32| self.may_have(slot, from, *node);
            // Nodes of a zone are in the way of each other only if it has several copies of a slot.
            Some((zone, lacking.iter().rposition(fits)?))
        })
    }

    /// Gives `from`'s copy of a slot to a node that lacks some. Returns whether there was one.
    fn give(&mut self, slot: usize, from: u32) -> bool {
        let Some((zone, place)) = self.find(slot, from) else { return false };
        let to = self.lacking[zone].swap_remove(place);
        self.replace(slot, from, to);
        true
    }

    /// Carries out a chain of moves, whose last node lacks a copy.
    fn carry_out(&mut self, chain: &[chain::Step]) {
        for step in chain {
            self.replace(step.slot, step.from, step.to);
        }
        let last = chain.last().expect("a chain has a step").to;
        let lacking = &mut self.lacking[self.zones[last as usize]];
        let place = lacking.iter().position(|node| *node == last).expect("it lacked one");
        lacking.swap_remove(place);
    }

    /// Assigns each missing copy to a node.
    pub(super) fn fill_holes(&mut self, random: &mut SplitMix64) {
        self.lacking.iter_mut().for_each(|lacking| shuffle(lacking, random));
        for slot in 0..self.slots {
            while self.row(slot).contains(&HOLE) {
                if self.give(slot, HOLE) {
                    continue;
                }
                match chain::from_hole(self, slot) {
                    Some(chain) => self.carry_out(&chain),
                    None => self.fill_anyway(slot),
                }
            }
        }
    }

    /// Gives a copy to the node that exceeds its target least. Few zones of very different sizes can make this necessary.
    fn fill_anyway(&mut self, slot: usize) {
        let excess = |node: &u32| {
            let (held, target) =
                (self.slots_of[*node as usize].len(), self.targets[*node as usize]);
            held as i64 - target as i64
        };
        let may = (0..self.node_count() as u32).filter(|node| self.may_have(slot, HOLE, *node));
        let to = may.min_by_key(excess).expect("zones have room for all copies of a slot");
        self.replace(slot, HOLE, to);
    }

    /// Takes copies from nodes that have too many.
    pub(super) fn relieve_nodes(&mut self, random: &mut SplitMix64) {
        for node in 0..self.node_count() as u32 {
            let excess = |draft: &Self| {
                draft.slots_of[node as usize].len().saturating_sub(draft.targets[node as usize])
            };
            if excess(self) == 0 {
                continue;
            }
            let mut slots = self.slots_of[node as usize].clone();
            shuffle(&mut slots, random);
            for slot in slots {
                if excess(self) == 0 {
                    break;
                }
                self.give(slot as usize, node);
            }
            while excess(self) > 0 {
                let Some(chain) = chain::from_node(self, node) else { break };
                self.carry_out(&chain);
            }
        }
    }

    pub(super) fn finish(self) -> SlotTable {
        SlotTable::of(self.slots, self.copies, self.ids, self.rows)
    }
}

/// Takes a slot out of a list, if it is there.
fn take(slots: &mut Vec<u32>, slot: usize) {
    if let Some(place) = slots.iter().rposition(|it| *it == slot as u32) {
        slots.swap_remove(place);
    }
}

fn shuffle(numbers: &mut [u32], random: &mut SplitMix64) {
    for last in (1..numbers.len()).rev() {
        numbers.swap(last, random.below(last as u64 + 1) as usize);
    }
}
