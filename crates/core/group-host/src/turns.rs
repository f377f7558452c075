//! Whose tasks come next: groups take turns, so that one with much to do does not delay the others.

use std::collections::{BTreeMap, VecDeque};
use synod_consensus::GroupId;

/// The tasks that wait, by group.
#[derive(Debug)]
pub(crate) struct Turns<T> {
    waiting: BTreeMap<GroupId, VecDeque<(T, usize)>>,
}

impl<T> Default for Turns<T> {
    fn default() -> Self {
        Self { waiting: BTreeMap::new() }
    }
}

impl<T> Turns<T> {
    /// Adds a task of this size, after the others of its group.
    pub(crate) fn add(&mut self, group: GroupId, task: T, bytes: usize) {
        self.waiting.entry(group).or_default().push_back((task, bytes));
    }

    /// The groups that have tasks.
    pub(crate) fn groups(&self) -> Vec<GroupId> {
        self.waiting.keys().copied().collect()
    }

    /// Whether any task of a group is such.
    pub(crate) fn any(&self, group: GroupId, is_such: impl Fn(&T) -> bool) -> bool {
        self.waiting.get(&group).is_some_and(|tasks| tasks.iter().any(|(task, _)| is_such(task)))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Takes the tasks of a group's next turn: those that begin within `bytes_max`.
    pub(crate) fn take(&mut self, group: GroupId, bytes_max: usize) -> Vec<T> {
        let Some(waiting) = self.waiting.get_mut(&group) else { return Vec::new() };
        let mut taken = Vec::new();
        let mut total = 0;
        while total < bytes_max
            && let Some((task, bytes)) = waiting.pop_front()
        {
            total += bytes;
            taken.push(task);
        }
        if waiting.is_empty() {
            self.waiting.remove(&group);
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_turn_is_limited_and_keeps_the_order() {
        let mut turns = Turns::default();
        let (heavy, light) = (GroupId(1), GroupId(2));
        (0..4).for_each(|number| turns.add(heavy, number, 100));
        turns.add(light, 9, 1);
        assert_eq!(turns.groups(), [heavy, light]);
        assert_eq!(turns.take(heavy, 150), [0, 1]);
        assert_eq!(turns.take(light, 150), [9]);
        assert!(turns.take(light, 150).is_empty());
        assert_eq!(turns.take(heavy, 1000), [2, 3]);
        assert!(turns.is_empty());
    }
}
