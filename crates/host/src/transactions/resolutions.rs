//! Resolves the intents that requests have met: with one resolver at a time for a transaction and a
//! group, however many requests wait for it.
//!
//! # Invariants
//! - Each entry of the table has a task that will remove it.
//! - The table is bounded: it has no more entries than there are transactions in progress in the
//!   cluster, or abandoned within the last lease.

use super::Transactions;
use super::driver::Driver;
use super::{config, random_seed};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use synod_backend::{Failure, Refused, Unknown};
use synod_consensus::GroupId;
use synod_mvcc::{IntentOwner, TransactionId};
use synod_transaction::{IntentResolution, IntentResolver, Machine};
use tokio::sync::{mpsc, watch};

type Waiting = watch::Receiver<Option<IntentResolution>>;

/// The resolvers in progress. See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct IntentResolutions {
    running: Mutex<BTreeMap<(GroupId, TransactionId), Waiting>>,
}

impl IntentResolutions {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<(GroupId, TransactionId), Waiting>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Transactions {
    /// Resolves the intent that a request met in `group`: applies the decision, waits for a
    /// coordinator whose lease is valid, and aborts the transaction of one whose lease has ended.
    /// Then the request can be repeated. The work continues if the future is dropped.
    ///
    /// # Errors
    /// The transaction's fate is not known, or its intent could not be removed. Another try may
    /// succeed.
    pub fn resolve_intent(
        &self,
        group: GroupId,
        owner: IntentOwner,
    ) -> impl Future<Output = Result<(), Failure>> + Send + 'static + use<> {
        let waiting = self.host().hosted(group).map(|_| self.join_resolution(group, owner));
        async move {
            let mut waiting = waiting?;
            let resolution = waiting.wait_for(Option::is_some).await.map(|resolution| *resolution);
            match resolution {
                Ok(Some(IntentResolution::Resolved)) => Ok(()),
                Ok(_) => Err(Failure::Unknown(Unknown::Timeout)),
                // The task ended without a result: the node is stopping.
                Err(_) => Err(Failure::Refused(Refused::Stopped)),
            }
        }
    }

    /// Resolves the intents that kept leases from ending, since no request may ever meet them. Ends
    /// with the apply thread, which holds the sender.
    pub(crate) async fn resolve_met_intents(
        self,
        mut intents: mpsc::Receiver<(GroupId, IntentOwner)>,
    ) {
        while let Some((group, owner)) = intents.recv().await {
            // The result is not needed: the lease's next expiry meets an intent that is left.
            drop(self.join_resolution(group, owner));
        }
    }

    /// Joins the resolver in progress for this transaction and group, or starts one.
    fn join_resolution(&self, group: GroupId, owner: IntentOwner) -> Waiting {
        let key = (group, owner.transaction);
        let mut running = self.shared.resolutions.lock();
        if let Some(waiting) = running.get(&key) {
            return waiting.clone();
        }
        let (sender, receiver) = watch::channel(None);
        running.insert(key, receiver.clone());
        drop(running);
        let transactions = self.clone();
        tokio::spawn(async move {
            let resolution = transactions.run_resolver(group, owner).await;
            // Removed before the result is published: later requests need a new resolver.
            transactions.shared.resolutions.lock().remove(&key);
            if let Some(resolution) = resolution {
                sender.send_replace(Some(resolution));
            }
        });
        receiver
    }

    /// `None` if the node stops.
    async fn run_resolver(&self, group: GroupId, owner: IntentOwner) -> Option<IntentResolution> {
        let now = self.host().clock().now();
        let resolver = IntentResolver::new(config(), random_seed(), group, owner, now);
        let mut driver = Driver::new(self.clone(), resolver);
        driver.run_until(Machine::is_done).await;
        driver.machine().outcome()
    }
}
