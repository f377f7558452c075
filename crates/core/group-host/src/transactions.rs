//! Transactions over several groups. `docs/internals/transactions.md` describes the protocols. `synod-transaction`
//! implements them without IO, and this module carries out its effects.
//!
//! # Invariants
//! - As long as the node runs, a task continues to its end, whether or not a client waits for it.
//! - A node runs one resolver at a time for a transaction's intents in a group, however many
//!   requests have met them.

mod driver;
mod effects;
mod remote;
mod resolutions;

pub use remote::GroupLocator;

use crate::failure::StopReason;
use crate::handle::HostHandle;
use crate::injected::HostFault;
use crate::limits::TRANSACTIONS_IN_FLIGHT_MAX;
use crate::random;
use driver::Driver;
use effects::begin_anywhere;
use resolutions::IntentResolutions;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use synod_access::{Calls, Failure, Refused, Service, Unknown};
use synod_consensus::{GroupId, Instant};
use synod_metrics::stages::{Stages, charge, measure};
use synod_mvcc::RightsCheck;
use synod_transaction::{
    Answer, CommitId, Config, Effect, IntentResolution, Machine, Outcome, Page, Pause, Reason,
    SWEEP_INTERVAL, Scan, Snapshots, Spec, Sweeper, Task, Wanted,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::sleep;

/// The transactions that a node coordinates or resolves. Clones refer to the same ones.
#[derive(Clone, Debug)]
pub struct Transactions {
    shared: Arc<Shared>,
    /// Whether requests go to the leader of a group that this node hosts, too.
    asks_leaders: bool,
}

#[derive(Debug)]
struct Shared {
    host: HostHandle,
    locator: Box<dyn GroupLocator>,
    /// Permits for the commits and reads of clients that are in progress.
    permits: Arc<Semaphore>,
    resolutions: IntentResolutions,
    remotes: Calls,
}

const STOPPED: Failure = Failure::Refused(Refused::Stopped);

impl Transactions {
    pub(crate) fn new(host: HostHandle, locator: Box<dyn GroupLocator>) -> Self {
        let permits = Arc::new(Semaphore::new(TRANSACTIONS_IN_FLIGHT_MAX));
        let resolutions = IntentResolutions::default();
        let remotes = Calls::new(Service::GROUP);
        Self {
            shared: Arc::new(Shared { host, locator, permits, resolutions, remotes }),
            asks_leaders: false,
        }
    }

    /// For tasks that must not depend on this node's replicas, which may be catching up for minutes.
    fn at_leaders(&self) -> Self {
        Self { asks_leaders: true, ..self.clone() }
    }

    fn host(&self) -> &HostHandle {
        &self.shared.host
    }

    /// Commits a transaction, or aborts it. The future completes with the decision; the participants resolve afterwards.
    ///
    /// # Errors
    /// The transaction certainly did not begin: too many are in progress, or the node is stopping.
    pub async fn commit(&self, spec: Spec) -> Result<Outcome, Failure> {
        let commit = |config, seed, now| synod_transaction::commit(config, seed, now, spec);
        Ok(self.run(Some(self.permit()?), commit).await.unwrap_or(Outcome::Unknown))
    }

    /// Says what became of the commit with an id, and aborts it unless it is decided.
    ///
    /// # Errors
    /// As [`Transactions::commit`].
    pub async fn settle_id(&self, id: CommitId, check: RightsCheck) -> Result<Outcome, Failure> {
        let settle = |config, seed, now| synod_transaction::settle_id(config, seed, now, id, check);
        Ok(self.run(Some(self.permit()?), settle).await.unwrap_or(Outcome::Unknown))
    }

    /// Reads keys of several groups as of one moment.
    ///
    /// # Errors
    /// As [`Transactions::commit`].
    pub async fn read(&self, wanted: BTreeMap<GroupId, Wanted>) -> Result<Snapshots, Failure> {
        let read = |config, seed, now| synod_transaction::read(config, seed, now, wanted);
        self.run(Some(self.permit()?), read).await.ok_or(STOPPED)
    }

    /// Reads the next page of a range, at one revision of its group.
    ///
    /// # Errors
    /// As [`Transactions::commit`].
    pub async fn scan(&self, group: GroupId, scan: Scan) -> Result<Result<Page, Reason>, Failure> {
        let scan = |config, seed, now| synod_transaction::scan(config, seed, now, group, scan);
        self.run(Some(self.permit()?), scan).await.ok_or(STOPPED)
    }

    /// Ends all transactions that a group has prepared by now.
    ///
    /// # Errors
    /// Some may still be open.
    pub async fn drain(&self, group: GroupId) -> Result<(), Failure> {
        let drain = |config, seed, now| synod_transaction::drain(config, seed, now, group);
        resolved(self.at_leaders().run(None, drain).await)
    }

    /// Keeps commits over several groups out of these, and ends their open ones: see [`synod_transaction::pause`].
    ///
    /// # Errors
    /// The node is stopping.
    pub async fn pause(&self, groups: Vec<GroupId>) -> Result<Pause, Failure> {
        let pause = |config, seed, now| synod_transaction::pause(config, seed, now, groups);
        self.at_leaders().run(None, pause).await.ok_or(STOPPED)
    }

    /// Ends a pause, and returns the drained groups in which it has lasted.
    ///
    /// # Errors
    /// The node is stopping.
    pub async fn resume(&self, pause: Pause) -> Result<Vec<GroupId>, Failure> {
        let resume = |config, seed, now| synod_transaction::resume(config, seed, now, pause);
        self.at_leaders().run(None, resume).await.ok_or(STOPPED)
    }

    /// Removes what transactions leave in a group, while this node leads it. Runs as long as the node hosts the group.
    pub async fn sweep(self, group: GroupId) {
        let Some(shared) = self.host().status().group(group) else { return };
        let (clock, mut sweeper) = (self.host().clock(), Sweeper::default());
        let (mut applied, mut leader) = (shared.revision_changed(), shared.leader_changed());
        // `shared` keeps the senders of both. An idle group wakes nobody.
        loop {
            sleep(clock.until_check(SWEEP_INTERVAL)).await;
            if *leader.borrow_and_update() != Some(self.host().config().store)
                || shared.is_quarantined()
            {
                sweeper = Sweeper::default();
                let _ = leader.changed().await;
                continue;
            }
            applied.mark_unchanged();
            match sweeper.look(self.config(), seed, clock.now(), (group, &shared.reader())) {
                Ok(Some(task)) => drop(self.spawn(None, task)),
                Ok(None) => {}
                // Another member takes over the leadership, and with it this work.
                Err(_) if self.host().engines().is_some_and(|it| it.damage_of(group).is_some()) => {
                }
                Err(fatal) => self.host().stop_signal().send(StopReason::State(fatal.to_string())),
            }
            if sweeper.is_idle() {
                let _ = applied.changed().await;
            }
        }
    }

    fn config(&self) -> Config {
        let mut config = Config::default();
        if self.host().injects(&HostFault::KeepIntents) {
            config.lease = std::time::Duration::from_hours(1);
        }
        config
    }

    /// Carries out an effect of a task that runs outside of this node.
    pub fn carry_out(&self, effect: Effect) -> impl Future<Output = Answer> + Send + use<> {
        begin_anywhere(self, effect)
    }

    /// Starts a task, and waits for its outcome; `None` if the node stops first.
    async fn run<T: Clone + Send + Sync + 'static>(
        &self,
        permit: Option<OwnedSemaphorePermit>,
        start: impl FnOnce(Config, u64, Instant) -> Task<T>,
    ) -> Option<T> {
        let task = start(self.config(), seed(), self.host().clock().now());
        let (outcome, stages) = self.spawn(permit, task).await.ok()?;
        charge(stages);
        Some(outcome)
    }

    /// Drives a task to its end, and reports its outcome, and where the time went, as soon as it has one.
    fn spawn<T: Clone + Send + Sync + 'static>(
        &self,
        permit: Option<OwnedSemaphorePermit>,
        task: Task<T>,
    ) -> oneshot::Receiver<(T, Stages)> {
        let (sender, receiver) = oneshot::channel();
        let mut driver = Driver::new(self.clone(), task);
        tokio::spawn(async move {
            let _permit = permit;
            let mut stages = Stages::ZERO;
            measure(&mut stages, pin!(driver.run_until(|task| task.outcome().is_some()))).await;
            if let Some(outcome) = driver.machine().outcome().cloned() {
                // The client may be gone. The task continues all the same.
                let _ = sender.send((outcome, stages));
                driver.run_until(Machine::is_done).await;
            }
        });
        receiver
    }

    fn permit(&self) -> Result<OwnedSemaphorePermit, Failure> {
        if self.host().stop_signal().reason().is_some() {
            return Err(STOPPED);
        }
        let permits = Arc::clone(&self.shared.permits);
        permits.try_acquire_owned().map_err(|_| Failure::Refused(Refused::TooManyRequests))
    }
}

/// `None` is a resolver that ended with its node.
fn resolved(resolution: Option<IntentResolution>) -> Result<(), Failure> {
    match resolution.ok_or(STOPPED)? {
        IntentResolution::Resolved => Ok(()),
        IntentResolution::GaveUp => Err(Failure::Unknown(Unknown::Timeout)),
    }
}

fn seed() -> u64 {
    random::draw().expect("a system that gave randomness at the node's start goes on giving it")
}
