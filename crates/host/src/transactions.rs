//! Transactions over several groups, for client protocols. `docs/internals/transactions.md` describes the
//! protocol. `synod-transaction` implements it without IO, and this module carries out its effects.
//!
//! # Invariants
//! - As long as the node runs, a transaction continues until all its intents are resolved, whether
//!   or not a client waits for it.
//! - A node runs one resolver at a time for a transaction's intents in a group, however many
//!   requests have met them.

mod driver;
mod effects;
mod remote;
mod resolutions;

pub use remote::GroupLocator;

use crate::handle::HostHandle;
use crate::limits::{TRANSACTION_LEASE, TRANSACTIONS_IN_FLIGHT_MAX};
use crate::random;
use bytes::Bytes;
use driver::Driver;
use effects::begin_anywhere;
use remote::Remotes;
use resolutions::IntentResolutions;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_backend::{Failure, Refused, Unknown};
use synod_catalog::{GroupRecord, GroupState};
use synod_consensus::GroupId;

use synod_mvcc::{IntentWrite, Timestamp, TimestampQuestion, TransactionId};
use synod_transaction::{
    Answer, Config, Coordinator, Effect, Machine, Outcome, SnapshotOutcome, SnapshotRead, Spec,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// The transactions that a node coordinates or resolves. Clones refer to the same ones.
#[derive(Clone, Debug)]
pub struct Transactions {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    host: HostHandle,
    locator: Box<dyn GroupLocator>,
    /// Permits for transactions in progress, reads of several groups among them.
    permits: Arc<Semaphore>,
    resolutions: IntentResolutions,
    remotes: Remotes,
}

fn config() -> Config {
    Config { lease: TRANSACTION_LEASE, ..Config::default() }
}

impl Transactions {
    pub(crate) fn new(host: HostHandle, locator: Box<dyn GroupLocator>) -> Self {
        let permits = Arc::new(Semaphore::new(TRANSACTIONS_IN_FLIGHT_MAX));
        let (resolutions, remotes) = (IntentResolutions::default(), Remotes::default());
        Self { shared: Arc::new(Shared { host, locator, permits, resolutions, remotes }) }
    }

    fn host(&self) -> &HostHandle {
        &self.shared.host
    }

    /// Draws a timestamp greater than every one that any node returned before this call.
    ///
    /// # Errors
    /// Group 0's leader did not answer in time.
    pub async fn draw_timestamp(&self) -> Result<Timestamp, Failure> {
        let answer = self.host().ask(GroupId::META, TimestampQuestion.encode()).await?;
        // Only a node of an incompatible release gives an answer that cannot be decoded.
        Timestamp::decode(answer).map_err(|_| Failure::Unknown(Unknown::LeaderLost))
    }

    /// Commits a transaction, or aborts it. The future completes with the decision; the transaction
    /// is resolved afterwards, even if the future is dropped.
    ///
    /// # Errors
    /// The transaction certainly did not begin: there is no such group, too many transactions are in progress, the node
    /// is stopping, or the quota is used up.
    pub async fn commit(&self, spec: Spec) -> Result<Outcome, Failure> {
        spec.parts.keys().try_for_each(|group| self.check_exists(*group))?;
        let mut groups = spec.parts.keys();
        if adds_data(&spec) && groups.any(|group| self.host().is_over_quota(*group)) {
            return Err(Failure::Refused(Refused::DiskFull));
        }
        let permit = self.transaction_permit()?;
        let id = TransactionId(random_id());
        let coordinator =
            Coordinator::new(config(), id, random_seed(), spec, self.host().clock().now());
        let (sender, receiver) = oneshot::channel();
        let transactions = self.clone();
        tokio::spawn(async move {
            let _permit = permit;
            coordinate(Driver::new(transactions, coordinator), sender).await;
        });
        // The coordinator ends early only with its node.
        Ok(receiver.await.unwrap_or(Outcome::Unknown))
    }

    /// Reads keys of several groups as of one moment, without writing anything.
    ///
    /// # Errors
    /// The read did not begin: there is no such group, too many transactions are in progress, or the node is stopping.
    pub async fn read_groups(
        &self,
        keys: BTreeMap<GroupId, Vec<Bytes>>,
    ) -> Result<SnapshotOutcome, Failure> {
        keys.keys().try_for_each(|group| self.check_exists(*group))?;
        let _permit = self.transaction_permit()?;
        let read = SnapshotRead::new(config(), random_seed(), keys, self.host().clock().now());
        let mut driver = Driver::new(self.clone(), read);
        driver.run_until(Machine::is_done).await;
        let stopped = Failure::Refused(Refused::Stopped);
        driver.machine().outcome().cloned().ok_or(stopped)
    }

    /// Carries out an effect of a transaction's machine that runs outside of this node.
    pub fn carry_out(&self, effect: Effect) -> impl Future<Output = Answer> + Send + use<> {
        begin_anywhere(self, effect)
    }

    /// Refuses a group that does not run.
    fn check_exists(&self, group: GroupId) -> Result<(), Failure> {
        let record = GroupRecord::read(&self.host().status().meta().reader(), group);
        match record.map_err(|error| Failure::Fatal(error.to_string()))? {
            Some(record) if record.state == GroupState::Running => Ok(()),
            Some(_) => Err(Failure::Refused(Refused::UnknownGroup)),
            None => self.host().hosted(group).map(drop),
        }
    }

    fn transaction_permit(&self) -> Result<OwnedSemaphorePermit, Failure> {
        if self.host().stop_signal().reason().is_some() {
            return Err(Failure::Refused(Refused::Stopped));
        }
        let permits = Arc::clone(&self.shared.permits);
        permits.try_acquire_owned().map_err(|_| Failure::Refused(Refused::TooManyRequests))
    }
}

/// Reports the outcome as soon as it is known, and continues until everything is resolved.
async fn coordinate(mut driver: Driver<Coordinator>, outcome: oneshot::Sender<Outcome>) {
    if driver.run_until(|coordinator| coordinator.outcome().is_some()).await {
        let known = *driver.machine().outcome().expect("that is what it ran for");
        // The client may be gone. The transaction continues all the same.
        let _ = outcome.send(known);
        driver.run_until(Machine::is_done).await;
    }
}

fn adds_data(spec: &Spec) -> bool {
    let mut writes = spec.parts.values().flat_map(|part| &part.writes);
    writes.any(|(_, write)| matches!(write, IntentWrite::Put { .. }))
}

fn random_id() -> [u8; 16] {
    let halves = [random_seed().to_le_bytes(), random_seed().to_le_bytes()];
    halves.concat().try_into().expect("twice eight bytes")
}

fn random_seed() -> u64 {
    random::draw().expect("a system that gave randomness at the node's start goes on giving it")
}
