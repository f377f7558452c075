//! Runs a workload file with simulated clients, as `synod bench` does over sockets.
//!
//! An operation that takes several requests is carried out by one client, one request after the
//! other. No keys are loaded beforehand. The checks need unique values, so a value is longer than
//! the workload says if its number does not fit.

use crate::history::ClientRequest;
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use synod_mvcc::{
    Command, Compare, CompareOperator, CompareTarget, Delete, KeyRange, LeaseId, Put, Range,
    RangeEnd, Revision, Txn, TxnOperation,
};
use synod_workload::{Kind, Operation, Operations, Workload, key_name};

/// Time to live of leases. Clients revoke their leases, unless faults prevent it.
const LEASE_SECONDS: i64 = 2;

/// Generator of a workload's requests.
#[derive(Debug)]
pub(super) struct BenchmarkWorkload {
    operations: Operations,
    key_bytes: usize,
    /// The remaining requests of each client's current operation.
    begun: BTreeMap<usize, VecDeque<ClientRequest>>,
    values: u64,
    leases: i64,
}

impl BenchmarkWorkload {
    pub(super) fn new(workload: &Workload, seed: u64) -> Self {
        Self {
            operations: Operations::new(workload, seed),
            key_bytes: workload.key_bytes,
            begun: BTreeMap::new(),
            values: 0,
            leases: 0,
        }
    }

    /// Returns the next request of a client. `seen` is the newest revision that any client has
    /// seen.
    pub(super) fn draw(&mut self, client: usize, seen: Revision) -> ClientRequest {
        if let Some(next) = self.begun.get_mut(&client).and_then(VecDeque::pop_front) {
            return next;
        }
        let operation = self.operations.draw();
        let mut requests = VecDeque::from(self.requests(operation, seen));
        let first = requests.pop_front().expect("every operation asks for something");
        self.begun.insert(client, requests);
        first
    }

    fn requests(&mut self, operation: Operation, seen: Revision) -> Vec<ClientRequest> {
        match operation.kind {
            // A stale read guarantees less than the checks require.
            Kind::Read | Kind::StaleRead => vec![self.read(operation.key)],
            // Every run has watchers, and checks them separately.
            Kind::Update | Kind::Insert | Kind::Watch => {
                vec![command(Command::Put(self.put(operation, operation.key)))]
            }
            Kind::InsertDelete => {
                let put = self.put(operation, operation.key);
                let delete =
                    Delete { range: KeyRange::single(put.key.clone()), want_previous: false };
                vec![command(Command::Put(put)), command(Command::Delete(delete))]
            }
            Kind::Scan => vec![ClientRequest::Read(self.scan(operation))],
            Kind::ReadModifyWrite => {
                let untouched = CompareTarget::Mod(seen.next());
                let compare = self.compare(operation.key, CompareOperator::Less, untouched);
                let put = TxnOperation::Put(self.put(operation, operation.key));
                vec![self.read(operation.key), txn(vec![compare], vec![put])]
            }
            Kind::Transaction => vec![txn(Vec::new(), self.read_and_write(operation))],
            Kind::Lease => self.with_lease(|_, lease| ClientRequest::Renew(lease)),
            Kind::Lock => self.with_lease(|benchmark, lease| benchmark.claim(operation, lease)),
        }
    }

    fn key(&self, number: u64) -> Bytes {
        key_name(number, self.key_bytes).into()
    }

    fn range(&self, number: u64) -> Range {
        Range::of(KeyRange::single(self.key(number)))
    }

    fn read(&self, number: u64) -> ClientRequest {
        ClientRequest::Read(self.range(number))
    }

    fn scan(&self, operation: Operation) -> Range {
        let range = KeyRange { start: self.key(operation.key), end: RangeEnd::Unbounded };
        Range { limit: operation.keys, ..Range::of(range) }
    }

    fn put(&mut self, operation: Operation, number: u64) -> Put {
        self.values += 1;
        let value = format!("{:0width$}", self.values, width = operation.value_bytes);
        Put { key: self.key(number), value: value.into(), ..Put::default() }
    }

    fn read_and_write(&mut self, operation: Operation) -> Vec<TxnOperation> {
        let keys = operation.key..operation.key + operation.keys;
        let both = |number| {
            [
                TxnOperation::Range(self.range(number)),
                TxnOperation::Put(self.put(operation, number)),
            ]
        };
        keys.flat_map(both).collect()
    }

    fn compare(&self, number: u64, operator: CompareOperator, target: CompareTarget) -> Compare {
        Compare { range: KeyRange::single(self.key(number)), operator, target }
    }

    /// Returns a request that writes the key with the lease if it does not exist: a lock without a
    /// queue.
    fn claim(&mut self, operation: Operation, lease: LeaseId) -> ClientRequest {
        let free = CompareTarget::Create(Revision(0));
        let compare = self.compare(operation.key, CompareOperator::Equal, free);
        let put = Put { lease, ..self.put(operation, operation.key) };
        txn(vec![compare], vec![TxnOperation::Put(put)])
    }

    /// Returns the requests that grant a lease, use it, and revoke it.
    fn with_lease(
        &mut self,
        ask: impl FnOnce(&mut Self, LeaseId) -> ClientRequest,
    ) -> Vec<ClientRequest> {
        self.leases += 1;
        let lease = LeaseId(self.leases);
        let grant = Command::LeaseGrant { lease, ttl_seconds: LEASE_SECONDS, linger_seconds: 0 };
        vec![command(grant), ask(self, lease), command(Command::LeaseRevoke { lease })]
    }
}

fn command(command: Command) -> ClientRequest {
    ClientRequest::Command { command, origin: None }
}

fn txn(compares: Vec<Compare>, success: Vec<TxnOperation>) -> ClientRequest {
    command(Command::Txn(Txn { compares, success, failure: Vec::new() }))
}
