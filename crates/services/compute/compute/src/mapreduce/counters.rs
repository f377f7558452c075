//! Counters: those that programs report, and Hadoop's counters of records.
//!
//! An attempt stores its counters with its lines. A job uses the lines of exactly one successful attempt
//! of each task, so it counts each task once.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt};
use memchr::memchr_iter;
use parking_lot::{Mutex, MutexGuard};

use super::limits::{COUNTER_OVERHEAD_BYTES, COUNTERS_BYTES_MAX};
use super::lines::Text;
use crate::error::Error;
use crate::wire::Counter;

/// The group of the built-in counters. All names are Hadoop's.
const FRAMEWORK: &str = "Map-Reduce Framework";
pub(super) const MAP_INPUT: &str = "Map input records";
pub(super) const MAP_OUTPUT: &str = "Map output records";
pub(super) const COMBINE_INPUT: &str = "Combine input records";
pub(super) const COMBINE_OUTPUT: &str = "Combine output records";
pub(super) const REDUCE_GROUPS: &str = "Reduce input groups";
pub(super) const REDUCE_INPUT: &str = "Reduce input records";
pub(super) const REDUCE_OUTPUT: &str = "Reduce output records";

/// Parses `GROUP,NAME,AMOUNT`.
pub(super) fn parse_counter(text: &str) -> Option<Counter> {
    let [group, name, value] = text.split(',').collect::<Vec<_>>()[..] else { return None };
    Some(Counter { group: group.to_owned(), name: name.to_owned(), value: value.parse().ok()? })
}

/// Sums by group and name.
#[derive(Debug, Default)]
pub(super) struct Counters {
    sums: BTreeMap<(String, String), i64>,
    bytes: usize,
}

impl Counters {
    /// Keeps the first counter beyond the limit, for [`Counters::check`], and drops further ones.
    pub(super) fn add(&mut self, Counter { group, name, value }: Counter) {
        let key = (group, name);
        if let Some(sum) = self.sums.get_mut(&key) {
            *sum = sum.saturating_add(value);
        } else if self.bytes <= COUNTERS_BYTES_MAX {
            self.bytes += key.0.len() + key.1.len() + COUNTER_OVERHEAD_BYTES;
            self.sums.insert(key, value);
        }
    }

    fn check(&self) -> Result<(), Error> {
        if self.bytes <= COUNTERS_BYTES_MAX {
            return Ok(());
        }
        Err(Error::failed(format!(
            "the job's counters have more than {COUNTERS_BYTES_MAX} bytes, which is the limit; \
             write so many counts to the output instead"
        )))
    }

    /// Returns them sorted by group and name.
    pub(super) fn list(&self) -> Vec<Counter> {
        let counter = |((group, name), value): (&(String, String), &i64)| Counter {
            group: group.clone(),
            name: name.clone(),
            value: *value,
        };
        self.sums.iter().map(counter).collect()
    }
}

/// The counters of one attempt, which its programs and streams share.
#[derive(Clone, Debug, Default)]
pub(super) struct Tally(Arc<Mutex<Counters>>);

impl Tally {
    /// Adds to a built-in counter.
    pub(super) fn count(&self, name: &str, amount: u64) {
        let value = amount.cast_signed();
        self.lock().add(Counter { group: FRAMEWORK.to_owned(), name: name.to_owned(), value });
    }

    /// Counts the lines of a text while they pass.
    pub(super) fn count_lines(&self, name: &'static str, text: Text) -> Text {
        let tally = self.clone();
        tally.count(name, 0);
        let count = move |chunk: &bytes::Bytes| {
            tally.count(name, memchr_iter(b'\n', chunk).count() as u64);
        };
        text.inspect_ok(count).boxed()
    }

    pub(super) fn merge(&self, others: Vec<Counter>) -> Result<(), Error> {
        let mut counters = self.lock();
        others.into_iter().for_each(|counter| counters.add(counter));
        counters.check()
    }

    pub(super) fn list(&self) -> Vec<Counter> {
        self.lock().list()
    }

    fn lock(&self) -> MutexGuard<'_, Counters> {
        self.0.lock()
    }
}
