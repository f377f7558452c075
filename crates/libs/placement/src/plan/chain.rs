//! Finds the shortest chain of moves that gives a copy to a node which may not have it directly: others pass theirs on.

use super::draft::{Draft, HOLE};
use std::collections::VecDeque;

/// A move of one copy, from a node or a hole.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub(super) slot: usize,
    pub(super) from: u32,
    pub(super) to: u32,
}

/// A chain that fills a hole in a slot's row.
pub(super) fn from_hole(draft: &Draft, slot: usize) -> Option<Vec<Step>> {
    find(draft, |search| search.reach_from(slot, HOLE))
}

/// A chain that takes a copy from a node.
pub(super) fn from_node(draft: &Draft, node: u32) -> Option<Vec<Step>> {
    find(draft, |search| {
        search.seen[node as usize] = true;
        draft.slots_of[node as usize]
            .iter()
            .find_map(|slot| search.reach_from(*slot as usize, node))
    })
}

/// Looks first for a chain of copies that are on their way already: then none moves that would have stayed.
fn find(draft: &Draft, begin: impl Fn(&mut Search<'_>) -> Option<Vec<Step>>) -> Option<Vec<Step>> {
    [&draft.given_to, &draft.slots_of].into_iter().find_map(|movable| {
        let count = draft.node_count();
        let (seen, steps, waiting) = (vec![false; count], vec![None; count], VecDeque::new());
        let mut search = Search { draft, movable, seen, steps, waiting };
        begin(&mut search).or_else(|| search.run())
    })
}

struct Search<'a> {
    draft: &'a Draft,
    /// The slots that each node may pass on.
    movable: &'a [Vec<u32>],
    /// Whether a node was reached, or is where the chain begins.
    seen: Vec<bool>,
    /// The step that reached each node.
    steps: Vec<Option<Step>>,
    waiting: VecDeque<u32>,
}

impl Search<'_> {
    fn run(&mut self) -> Option<Vec<Step>> {
        while let Some(node) = self.waiting.pop_front() {
            let used: Vec<usize> = self.chain_to(node).iter().map(|step| step.slot).collect();
            for slot in &self.movable[node as usize] {
                let slot = *slot as usize;
                // Two moves in one row could break a rule together.
                if !used.contains(&slot)
                    && let Some(chain) = self.reach_from(slot, node)
                {
                    return Some(chain);
                }
            }
        }
        None
    }

    /// Notes whom the copy of `from` can reach. Returns the chain if one of them lacks copies.
    fn reach_from(&mut self, slot: usize, from: u32) -> Option<Vec<Step>> {
        for to in 0..self.draft.node_count() as u32 {
            if self.seen[to as usize] || !self.draft.may_have(slot, from, to) {
                continue;
            }
            self.seen[to as usize] = true;
            self.steps[to as usize] = Some(Step { slot, from, to });
            if self.draft.lacks(to) {
                return Some(self.chain_to(to));
            }
            self.waiting.push_back(to);
        }
        None
    }

    /// The steps up to a node, the first one first.
    fn chain_to(&self, node: u32) -> Vec<Step> {
        let step = |node: u32| self.steps.get(node as usize).copied().flatten();
        let mut chain: Vec<Step> =
            std::iter::successors(step(node), |last| step(last.from)).collect();
        chain.reverse();
        chain
    }
}
