//! Resolves the intents that requests have met: with one resolver at a time for a transaction and a
//! group, however many requests wait for it.
//!
//! # Invariants
//! - Each entry of the table has a task that will remove it.
//! - The table is bounded: it has no more entries than there are transactions in progress in the
//!   cluster, or abandoned within the last lease.

use super::{Transactions, resolved};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use synod_access::Failure;
use synod_consensus::GroupId;
use synod_mvcc::TransactionId;
use synod_transaction::{IntentResolution, resolve};
use tokio::sync::watch;

type Waiting = watch::Receiver<Option<IntentResolution>>;

/// The resolvers in progress. See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct IntentResolutions {
    running: Mutex<BTreeMap<(GroupId, TransactionId), Waiting>>,
}

impl IntentResolutions {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<(GroupId, TransactionId), Waiting>> {
        self.running.lock()
    }
}

impl Transactions {
    /// Resolves the intent that a request met in `group`: applies the decision, or aborts the
    /// transaction if it has none after the lease.
    /// Then the request can be repeated. The work continues if the future is dropped.
    ///
    /// # Errors
    /// The transaction's fate is not known, or its intent could not be removed. Another try may
    /// succeed.
    pub fn resolve_intent(
        &self,
        group: GroupId,
        owner: TransactionId,
    ) -> impl Future<Output = Result<(), Failure>> + Send + 'static + use<> {
        let waiting = self.host().hosted(group).map(|_| self.join_resolution(group, owner));
        async move {
            let mut waiting = waiting?;
            let resolution = waiting.wait_for(Option::is_some).await.map(|resolution| *resolution);
            resolved(resolution.ok().flatten())
        }
    }

    /// Joins the resolver in progress for this transaction and group, or starts one.
    fn join_resolution(&self, group: GroupId, owner: TransactionId) -> Waiting {
        let key = (group, owner);
        let mut running = self.shared.resolutions.lock();
        if let Some(waiting) = running.get(&key) {
            return waiting.clone();
        }
        let (sender, receiver) = watch::channel(None);
        running.insert(key, receiver.clone());
        drop(running);
        let transactions = self.clone();
        tokio::spawn(async move {
            let resolver = |config, seed, now| resolve(config, seed, now, group, owner);
            let resolution = transactions.run(None, resolver).await;
            // Removed before the result is published: later requests need a new resolver.
            let entry = transactions.shared.resolutions.lock().remove(&key);
            assert!(entry.is_some(), "only its own task removes a resolver");
            if let Some(resolution) = resolution {
                sender.send_replace(Some(resolution));
            }
        });
        receiver
    }
}
