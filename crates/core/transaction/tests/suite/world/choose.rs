//! Sources of choices: a random generator, a given sequence, or every possibility in turn.

use std::collections::BTreeSet;
use synod_random::SplitMix64;

pub(crate) trait Choose {
    /// A number below `count`.
    fn choose(&mut self, count: usize) -> usize;
}

/// Random choices.
pub(crate) struct Dice(SplitMix64);

impl Dice {
    pub(crate) fn new(seed: u64) -> Self {
        Self(SplitMix64::new(seed))
    }
}

impl Choose for Dice {
    fn choose(&mut self, count: usize) -> usize {
        self.0.below(count as u64) as usize
    }
}

/// Given numbers, and 0 when they are used up.
pub(crate) struct Tape<'a>(pub(crate) std::slice::Iter<'a, u8>);

impl Choose for Tape<'_> {
    fn choose(&mut self, count: usize) -> usize {
        self.0.next().map_or(0, |number| usize::from(*number) % count)
    }
}

/// Walks through every sequence of choices, depth first: each run follows the path so far and then
/// takes the first possibility everywhere.
#[derive(Default)]
pub(crate) struct Path {
    /// What was chosen, out of how many.
    taken: Vec<(usize, usize)>,
    depth: usize,
    /// The fingerprints of all states so far.
    visited: BTreeSet<u64>,
}

impl Path {
    /// Whether another path has reached this state, so that this one can end.
    pub(crate) fn is_visited(&mut self, fingerprint: impl FnOnce() -> u64) -> bool {
        self.depth == self.taken.len() && !self.visited.insert(fingerprint())
    }

    /// Goes to the next path; whether there is one.
    fn next(&mut self) -> bool {
        self.depth = 0;
        while let Some((choice, count)) = self.taken.pop() {
            if choice + 1 < count {
                self.taken.push((choice + 1, count));
                return true;
            }
        }
        false
    }
}

impl Choose for Path {
    fn choose(&mut self, count: usize) -> usize {
        if self.depth == self.taken.len() {
            self.taken.push((0, count));
        }
        let (choice, known) = self.taken[self.depth];
        assert_eq!(known, count, "equal choices lead to equal states");
        self.depth += 1;
        choice
    }
}

/// Runs `run` over every path, and says how many states there were, or the first path that failed.
pub(crate) fn every_path(
    mut run: impl FnMut(&mut Path) -> Result<(), String>,
) -> Result<usize, String> {
    let mut path = Path::default();
    loop {
        run(&mut path).map_err(|why| format!("{why}; choices {:?}", path.taken))?;
        if !path.next() {
            return Ok(path.visited.len());
        }
    }
}
