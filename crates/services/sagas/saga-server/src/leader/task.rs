//! One call or timeout of a transaction, up to the commit of its result.

use crate::calls::Prepared;
use crate::commit::Change;
use crate::limits::FAILURE_DELAY;
use crate::sagas::Shared;
use crate::{AllowList, Error};
use synod_access::Access;
use synod_saga_rules::{Call, Due, Outcome, Refusal, Transaction};
use tokio::time::sleep;
use tracing::debug;

/// A task that is due, with all that it needs of its transaction.
pub(super) struct DueTask {
    /// `None` for a timeout.
    call: Option<(Call, Prepared)>,
}

impl DueTask {
    pub(super) fn new(
        gid: &str,
        transaction: &Transaction,
        due: &Due<'_>,
        allowed: &AllowList,
    ) -> Self {
        let with_request = |call| {
            let request = Prepared::new(gid, &transaction.definition, &call, allowed);
            (call, request)
        };
        Self { call: transaction.call(due).map(with_request) }
    }

    /// Carries it out, and commits the result through `access`. If that fails, the task stays due.
    pub(super) async fn run(self, shared: &Shared, access: &Access, gid: &str) {
        let result = self.call_service(shared).await;
        let decide = |current: Option<&Transaction>, now_ms| -> Result<Transaction, Error> {
            let mut transaction = current.ok_or(Refusal::NotFound)?.clone();
            match &result {
                Some((call, outcome)) => transaction.record(call, outcome, now_ms),
                None => transaction.time_out(now_ms),
            }
            Ok(transaction)
        };
        let change = Change { access, needs: &[], gid, counters: &shared.counters };
        if let Err(error) = change.commit(decide).await {
            debug!(gid, %error, "a result was not committed");
            sleep(FAILURE_DELAY).await;
        }
    }

    /// `None` for a timeout.
    async fn call_service(self, shared: &Shared) -> Option<(Call, Outcome)> {
        let (call, request) = self.call?;
        if call.url.is_empty() {
            // The message of a sender without a URL counts as committed, as in dtm.
            return Some((call, Outcome::Done));
        }
        let outcome = request.send(&shared.transport).await;
        shared.counters.count_call(&outcome);
        Some((call, outcome))
    }
}
