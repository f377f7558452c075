//! An ordered log, as all clients see it: the revisions of some keys, or the offsets of a topic.

use crate::failure::{Attempt, Failure};
use crate::payload::Value;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::ops::RangeInclusive;

/// What is known of the values at the positions `P`.
#[derive(Default)]
pub(crate) struct Changes<P> {
    values: RefCell<BTreeMap<P, Value>>,
    positions: RefCell<BTreeMap<Value, P>>,
    refused: RefCell<BTreeSet<Value>>,
    /// The positions that streams have delivered, each stream by itself.
    streams: RefCell<Vec<Vec<P>>>,
}

impl<P: Copy + Ord + Debug> Changes<P> {
    /// All clients agree on what is where, and no value is there twice.
    pub(crate) fn note(&self, position: P, value: Value) {
        let known = *self.values.borrow_mut().entry(position).or_insert(value);
        require!(History, known == value, "{position:?} has had both {known} and {value}");
        let known = *self.positions.borrow_mut().entry(value).or_insert(position);
        require!(History, known == position, "{value} has been at both {known:?} and {position:?}");
        require!(
            History,
            !self.refused.borrow().contains(&value),
            "{value} shows, and was refused"
        );
    }

    /// Notes the outcome of the write of a value.
    pub(crate) fn written(&self, value: Value, outcome: Attempt<P>) -> Attempt<P> {
        match &outcome {
            Ok(position) => self.note(*position, value),
            Err(Failure::NotDone(text)) => {
                let has_shown = self.positions.borrow().contains_key(&value);
                require!(History, !has_shown, "{value} has shown, and is refused: {text}");
                self.refused.borrow_mut().insert(value);
            }
            Err(Failure::Unknown(_)) => {}
        }
        outcome
    }

    /// Returns the number of a new stream.
    pub(crate) fn begin_stream(&self) -> usize {
        self.streams.borrow_mut().push(Vec::new());
        self.streams.borrow().len() - 1
    }

    pub(crate) fn delivered(&self, stream: usize, position: P, value: Value) {
        self.note(position, value);
        let stream = &mut self.streams.borrow_mut()[stream];
        let last = stream.last().copied();
        require!(History, last < Some(position), "{position:?} is delivered after {last:?}");
        stream.push(position);
    }

    /// Requires that `found` has every known position within a range.
    pub(crate) fn check_complete(&self, found: &[P], range: RangeInclusive<P>) {
        let found = BTreeSet::from_iter(found);
        for (position, value) in self.values.borrow().range(range) {
            require!(
                History,
                found.contains(position),
                "{value} at {position:?} is lost or skipped"
            );
        }
    }

    /// Requires that no stream has a gap.
    pub(crate) fn check_streams(&self) {
        for stream in self.streams.borrow().iter() {
            if let (Some(first), Some(last)) = (stream.first(), stream.last()) {
                self.check_complete(stream, *first..=*last);
            }
        }
    }

    /// The highest position that is known.
    pub(crate) fn last(&self) -> Option<P> {
        self.values.borrow().keys().next_back().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_stream(delivered: &[(i64, Value)]) -> Changes<i64> {
        let changes = Changes::default();
        changes.written(20, Ok(2)).unwrap();
        changes.written(90, Err(Failure::NotDone(String::new()))).unwrap_err();
        let stream = changes.begin_stream();
        delivered.iter().for_each(|(position, value)| changes.delivered(stream, *position, *value));
        changes
    }

    #[test]
    fn a_stream_has_each_change_once_in_order_and_none_that_was_refused() {
        with_stream(&[(1, 10), (2, 20), (5, 30)]).check_streams();
        let wrong: [&[_]; 5] =
            [&[(1, 10), (3, 30)], &[(2, 20), (1, 10)], &[(2, 21)], &[(3, 20)], &[(3, 90)]];
        for delivered in wrong {
            std::panic::catch_unwind(|| with_stream(delivered).check_streams()).unwrap_err();
        }
    }
}
