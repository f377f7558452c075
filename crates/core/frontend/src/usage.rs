//! What clients do that slows a cluster: large reads, writes that lose against each other, and streams that they do not read.
//!
//! Protocols report to a [`Usage`]. It keeps reads and writes only during a [`Recording`], and looks at a [`Backlog`] only when asked.
//!
//! # Invariants
//! - Without a recording, a request costs one atomic load, and nothing is kept.
//! - A recording has a bounded size, however many clients and keys there are.
//! - Keys and clients never reach `/metrics`.

mod tally;

pub use tally::{Counts, Subject};

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tally::Tally;

/// A range read is large from this many keys on. Paginating clients, such as Kubernetes, ask for 500.
const LARGE_READ_KEYS: u64 = 1000;

/// Or from this many bytes on: more than one value, and than a page of usual ones.
const LARGE_READ_BYTES: u64 = 4 << 20;

/// How much of a key or a prefix is kept: enough to recognize it.
pub const KEY_BYTES_MAX: usize = 256;

/// Where the protocols of one key space report. Clones share everything.
#[derive(Clone, Debug, Default)]
pub struct Usage {
    /// Empty for the default one.
    key_space: Arc<str>,
    node: Arc<NodeUsage>,
}

#[derive(Debug, Default)]
struct NodeUsage {
    is_recorded: AtomicBool,
    recordings: Mutex<Numbered<Recorded>>,
    backlogs: Mutex<Numbered<BacklogOfKeySpace>>,
}

type BacklogOfKeySpace = (Arc<str>, Arc<dyn Backlog>);

#[derive(Debug)]
struct Numbered<T> {
    last: u64,
    entries: BTreeMap<u64, T>,
}

#[derive(Debug, Default)]
struct Recorded {
    large_reads: Tally,
    conflicts: Tally,
}

/// Keeps the reads and writes of all key spaces of a node until it is dropped.
#[derive(Debug)]
pub struct Recording {
    node: Arc<NodeUsage>,
    number: u64,
}

/// What a node has yet to send to one client.
pub trait Backlog: fmt::Debug + Send + Sync + 'static {
    /// `None` if the client was sent everything.
    fn lag(&self) -> Option<Lag>;
}

/// How far a client is behind.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lag {
    /// See [`client_name`].
    pub client: String,
    /// What it watches; empty if that is not known.
    pub prefix: Vec<u8>,
    /// That of the two positions.
    pub unit: Unit,
    /// The position up to which it was sent everything. It never decreases.
    pub sent: u64,
    /// The position that it would have without a lag.
    pub newest: u64,
}

/// What the positions of a [`Lag`] count.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unit {
    /// Revisions of the key space.
    Revisions,
    /// Bytes of responses and events.
    Bytes,
}

/// A backlog that is part of [`Usage::lags`] until this is dropped.
#[derive(Debug)]
pub struct Followed<B> {
    /// The backlog.
    pub backlog: Arc<B>,
    node: Arc<NodeUsage>,
    number: u64,
}

/// A client as an operator can find it.
#[must_use]
pub fn client_name(address: Option<IpAddr>, user: Option<&str>) -> String {
    let address = address.map_or_else(|| "unknown address".to_owned(), |it| it.to_string());
    user.map_or_else(|| address.clone(), |user| format!("{address}, user {user}"))
}

impl Usage {
    /// The same for another key space of the node; the name of the default one is empty.
    #[must_use]
    pub fn in_key_space(&self, name: &str) -> Self {
        Self { key_space: name.into(), node: Arc::clone(&self.node) }
    }

    /// Whether reads and writes are to be reported.
    #[inline]
    #[must_use]
    pub fn is_recorded(&self) -> bool {
        self.node.is_recorded.load(Ordering::Relaxed)
    }

    /// Reports a read that has visited `keys` and returned `bytes`.
    pub fn range_read(&self, client: &str, prefix: &[u8], keys: u64, bytes: u64) {
        if keys < LARGE_READ_KEYS && bytes < LARGE_READ_BYTES {
            return;
        }
        // A key costs about as much as a kilobyte.
        let (subject, weight) = ((&*self.key_space, client, prefix), keys + (bytes >> 10));
        for recorded in self.node.recordings.lock().entries.values_mut() {
            let counts = recorded.large_reads.add(subject, weight);
            counts.requests += 1;
            counts.keys += keys;
            counts.bytes += bytes;
        }
    }

    /// Reports a write with a condition on `key`. Those that succeed count from the key's first failure on.
    pub fn conditional_write(&self, key: &[u8], has_succeeded: bool) {
        let subject = (&*self.key_space, "", key);
        for Recorded { conflicts, .. } in self.node.recordings.lock().entries.values_mut() {
            let counts = if has_succeeded {
                conflicts.find(subject)
            } else {
                Some(conflicts.add(subject, 1))
            };
            if let Some(counts) = counts {
                counts.requests += 1;
                counts.failures += u64::from(!has_succeeded);
            }
        }
    }

    /// Begins a recording. The caller limits their number.
    #[must_use]
    pub fn record(&self) -> Recording {
        let mut recordings = self.node.recordings.lock();
        self.node.is_recorded.store(true, Ordering::Relaxed);
        Recording { node: Arc::clone(&self.node), number: recordings.add(Recorded::default()) }
    }

    /// Adds the backlog of a stream or a connection.
    #[must_use]
    pub fn follow<B: Backlog>(&self, backlog: Arc<B>) -> Followed<B> {
        let entry = (Arc::clone(&self.key_space), Arc::clone(&backlog) as Arc<dyn Backlog>);
        let number = self.node.backlogs.lock().add(entry);
        Followed { backlog, node: Arc::clone(&self.node), number }
    }

    /// The node's clients that are behind, each with its key space, by a number that a backlog keeps.
    #[must_use]
    pub fn lags(&self) -> BTreeMap<u64, (Arc<str>, Lag)> {
        let backlogs = self.node.backlogs.lock().entries.clone();
        let lag = |(number, (key_space, backlog)): (_, (_, Arc<dyn Backlog>))| {
            let mut lag = backlog.lag()?;
            lag.prefix.truncate(KEY_BYTES_MAX);
            Some((number, (key_space, lag)))
        };
        backlogs.into_iter().filter_map(lag).collect()
    }
}

impl Recording {
    /// The clients and prefixes with the most large reads so far.
    #[must_use]
    pub fn large_reads(&self) -> Vec<(Subject, Counts)> {
        self.node.recordings.lock().entries[&self.number].large_reads.entries()
    }

    /// The keys with the most failed conditions so far.
    #[must_use]
    pub fn conflicts(&self) -> Vec<(Subject, Counts)> {
        self.node.recordings.lock().entries[&self.number].conflicts.entries()
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        let mut recordings = self.node.recordings.lock();
        recordings.entries.remove(&self.number);
        self.node.is_recorded.store(!recordings.entries.is_empty(), Ordering::Relaxed);
    }
}

impl<B> Drop for Followed<B> {
    fn drop(&mut self) {
        self.node.backlogs.lock().entries.remove(&self.number);
    }
}

impl<T> Default for Numbered<T> {
    fn default() -> Self {
        Self { last: 0, entries: BTreeMap::new() }
    }
}

impl<T> Numbered<T> {
    fn add(&mut self, entry: T) -> u64 {
        self.last += 1;
        self.entries.insert(self.last, entry);
        self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_recording_has_only_its_own_time_and_the_last_one_ends_the_reports() {
        let node = Usage::default();
        let team = node.in_key_space("orders");
        let first = node.record();
        team.range_read("c", b"a/", LARGE_READ_KEYS, 7);
        team.range_read("c", b"small/", LARGE_READ_KEYS - 1, LARGE_READ_BYTES - 1);
        let second = node.record();
        team.range_read("c", b"a/", 2, LARGE_READ_BYTES);
        let subject = Subject { key_space: "orders".into(), client: "c".into(), key: b"a/".into() };
        let both = Counts { requests: 2, failures: 0, keys: 1002, bytes: LARGE_READ_BYTES + 7 };
        assert_eq!(first.large_reads(), [(subject, both)]);
        drop(first);
        assert_eq!(second.large_reads()[0].1.requests, 1);
        assert!(team.is_recorded());
        drop(second);
        assert!(!team.is_recorded());
    }

    #[test]
    fn only_keys_with_a_failure_are_kept() {
        let usage = Usage::default();
        let recording = usage.record();
        for (key, has_succeeded) in [(b"a", true), (b"b", false), (b"b", true), (b"b", false)] {
            usage.conditional_write(key, has_succeeded);
        }
        let [(subject, counts)] = &recording.conflicts()[..] else { panic!() };
        assert_eq!((&subject.key[..], counts.requests, counts.failures), (&b"b"[..], 3, 2));
    }

    #[derive(Debug)]
    struct Behind;

    impl Backlog for Behind {
        fn lag(&self) -> Option<Lag> {
            let (client, prefix) = (String::new(), vec![0; 1000]);
            Some(Lag { client, prefix, unit: Unit::Bytes, sent: 1, newest: 2 })
        }
    }

    #[test]
    fn a_backlog_is_forgotten_with_its_stream() {
        let usage = Usage::default();
        let followed = usage.in_key_space("orders").follow(Arc::new(Behind));
        let (key_space, lag) = usage.lags().pop_first().unwrap().1;
        assert_eq!((&*key_space, lag.prefix.len()), ("orders", KEY_BYTES_MAX));
        drop(followed);
        assert!(usage.lags().is_empty());
    }
}
