//! Generates the requests of clients: all kinds of commands, on a few keys so that clients
//! conflict.

mod benchmark;

use crate::history::ClientRequest;
use crate::random::Random;
use benchmark::BenchmarkWorkload;
use bytes::Bytes;
use synod_mvcc::{
    Command, Compare, CompareOperator, CompareTarget, Delete, KeyRange, LeaseId, Put, Range,
    RangeEnd, Revision, RevisionFilter, SortBy, Txn, TxnOperation,
};

/// Number of keys that the clients share.
pub(crate) const KEYS: u64 = 6;
/// Number of leases that the clients share.
const LEASES: u64 = 4;

/// Generator of requests.
#[derive(Debug)]
pub(crate) struct RequestGenerator {
    random: Random,
    /// Source of the time that leases linger, in runs in which they do.
    lingers: Option<Random>,
    /// Number of values drawn, which makes every value unique.
    values: u64,
    /// Generates the requests instead, if a workload was given.
    benchmark: Option<BenchmarkWorkload>,
    /// The newest revision that any client has seen, for reads of old revisions.
    pub seen: Revision,
}

impl RequestGenerator {
    /// Creates a generator that draws from `random`, and the time that leases linger from
    /// `lingers`.
    #[must_use]
    pub(crate) fn new(random: Random, lingers: Option<Random>) -> Self {
        Self { random, lingers, values: 0, benchmark: None, seen: Revision::FIRST }
    }

    /// Generates the requests of a workload instead.
    #[must_use]
    pub(crate) fn with(mut self, workload: Option<&synod_workload::Workload>) -> Self {
        self.benchmark =
            workload.map(|workload| BenchmarkWorkload::new(workload, self.random.next()));
        self
    }

    /// Returns the next request of a client.
    pub(crate) fn draw(&mut self, client: usize) -> ClientRequest {
        if let Some(benchmark) = &mut self.benchmark {
            return benchmark.draw(client, self.seen);
        }
        let command = match self.random.below(100) {
            0..30 => Command::Put(self.put()),
            30..38 => Command::Delete(self.delete()),
            38..55 => Command::Txn(self.txn(0)),
            55..58 => Command::Compact { revision: self.compact_revision() },
            58..63 => Command::LeaseGrant {
                lease: self.lease(),
                ttl_seconds: self.random.between(2, 3) as i64,
                linger_seconds: self.lingers.as_mut().map_or(0, |it| it.below(3) as u32),
            },
            63..65 => Command::LeaseRevoke { lease: self.lease() },
            65..72 => return ClientRequest::Renew(self.lease()),
            _ => return ClientRequest::Read(self.range()),
        };
        ClientRequest::Command { command, origin: None }
    }

    fn key(&mut self) -> Bytes {
        Bytes::from(format!("k{}", self.random.below(KEYS)))
    }

    fn lease(&mut self) -> LeaseId {
        LeaseId(self.random.between(1, LEASES) as i64)
    }

    fn value(&mut self) -> Bytes {
        self.values += 1;
        Bytes::from(format!("v{}", self.values))
    }

    /// Returns a put, with or without a lease.
    pub(crate) fn put(&mut self) -> Put {
        let lease = if self.random.one_in(4) { self.lease() } else { LeaseId::NONE };
        let keep_lease = self.random.one_in(12);
        Put {
            key: self.key(),
            value: self.value(),
            lease: if keep_lease { LeaseId::NONE } else { lease },
            want_previous: self.random.one_in(2),
            keep_value: false,
            keep_lease,
        }
    }

    fn delete(&mut self) -> Delete {
        Delete { range: self.key_range(), want_previous: self.random.one_in(2) }
    }

    fn key_range(&mut self) -> KeyRange {
        let start = self.key();
        let end = match self.random.below(6) {
            0..4 => RangeEnd::Single,
            4 => RangeEnd::Before(self.key()),
            _ => RangeEnd::Unbounded,
        };
        KeyRange { start, end }
    }

    fn compact_revision(&mut self) -> Revision {
        Revision((self.seen.0 - self.random.below(20) as i64).max(1))
    }

    fn range(&mut self) -> Range {
        let old = self.random.one_in(4);
        let back = self.random.below(10) as i64;
        let sort_by = [SortBy::Key, SortBy::Mod, SortBy::Version, SortBy::Value, SortBy::Create];
        let filtered = self.random.one_in(6);
        Range {
            range: self.key_range(),
            revision: old.then(|| Revision((self.seen.0 - back).max(1))),
            limit: if self.random.one_in(4) { self.random.between(1, 3) } else { 0 },
            sort_by: *self.random.pick(&sort_by),
            descending: self.random.one_in(3),
            keys_only: self.random.one_in(6),
            count_only: self.random.one_in(10),
            mod_revision: RevisionFilter {
                min: filtered.then(|| Revision((self.seen.0 - 5).max(1))),
                max: None,
            },
            create_revision: RevisionFilter::default(),
        }
    }

    fn txn(&mut self, depth: u64) -> Txn {
        let compares = (0..self.random.below(3)).map(|_| self.compare()).collect();
        let mut written = Vec::new();
        Txn {
            compares,
            success: self.operations(depth, &mut written),
            failure: self.operations(depth, &mut Vec::new()),
        }
    }

    /// Returns operations that write no key twice: the etcd API refuses others before they get
    /// here.
    fn operations(&mut self, depth: u64, written: &mut Vec<Bytes>) -> Vec<TxnOperation> {
        let mut operations = Vec::new();
        for _ in 0..self.random.below(4) {
            match self.random.below(10) {
                0..5 => {
                    let put = self.put();
                    if !written.contains(&put.key) {
                        written.push(put.key.clone());
                        operations.push(TxnOperation::Put(put));
                    }
                }
                5..9 => {
                    let range = Range { revision: None, ..self.range() };
                    operations.push(TxnOperation::Range(range));
                }
                _ if depth == 0 && written.is_empty() => {
                    operations.push(TxnOperation::Txn(Txn { success: Vec::new(), ..self.txn(1) }));
                    // The keys that it writes are unknown here, so nothing is written after it.
                    break;
                }
                _ => {}
            }
        }
        operations
    }

    fn compare(&mut self) -> Compare {
        let operators = [
            CompareOperator::Equal,
            CompareOperator::Greater,
            CompareOperator::Less,
            CompareOperator::NotEqual,
        ];
        let target = match self.random.below(5) {
            0 => CompareTarget::Version(self.random.below(4) as i64),
            1 => CompareTarget::Create(Revision(self.random.below(20) as i64)),
            2 => CompareTarget::Mod(Revision((self.seen.0 - self.random.below(4) as i64).max(0))),
            3 => CompareTarget::Lease(self.lease()),
            _ => CompareTarget::Value(Bytes::from(format!(
                "v{}",
                self.random.below(self.values + 1)
            ))),
        };
        Compare {
            range: KeyRange::single(self.key()),
            operator: *self.random.pick(&operators),
            target,
        }
    }
}

/// Returns the range that a watcher watches. The first one watches everything.
pub(crate) fn watched_range(random: &mut Random, watcher: usize) -> KeyRange {
    if watcher == 0 {
        return KeyRange::all();
    }
    let start = Bytes::from(format!("k{}", random.below(KEYS)));
    let end = if random.one_in(2) { RangeEnd::Single } else { RangeEnd::Unbounded };
    KeyRange { start, end }
}
