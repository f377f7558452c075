//! Withdraws claims that were not granted.

use crate::limits::{WITHDRAW_RETRY_DELAY, WITHDRAW_TIMEOUT};
use bytes::Bytes;
use synod_mvcc::{
    Command, Compare, CompareOperator, CompareTarget, Delete, KeyRange, Refusal, Revision, Txn,
    TxnOperation,
};
use synod_service::Call;
use tokio::time::{sleep, timeout};

/// Deletes a claim when it is dropped, if it is armed, because a client may cancel its call at any
/// time.
pub(crate) struct WithdrawGuard {
    base: Call,
    key: Bytes,
    generation: Revision,
    armed: bool,
}

impl WithdrawGuard {
    pub(crate) fn new(base: Call, key: Bytes, generation: Revision, armed: bool) -> Self {
        Self { base, key, generation, armed }
    }

    /// Arms it: the claim will be withdrawn.
    pub(crate) fn arm(&mut self) {
        self.armed = true;
    }

    /// Leaves the claim in place.
    pub(crate) fn disarm(mut self) {
        self.armed = false;
    }

    /// Withdraws the claim now. Returns whether it is certainly gone.
    pub(crate) async fn withdraw(mut self) -> bool {
        self.armed = false;
        self.delete().await
    }

    fn delete(&self) -> impl Future<Output = bool> + Send + use<> {
        delete(self.base.clone(), deletion(self.key.clone(), self.generation))
    }
}

impl Drop for WithdrawGuard {
    fn drop(&mut self) {
        // Without a runtime, the process is ending. The session's lease then ends the claim.
        if let Ok(runtime) = tokio::runtime::Handle::try_current()
            && self.armed
        {
            runtime.spawn(self.delete());
        }
    }
}

/// The command that deletes a claim, if the key still has this generation.
pub fn deletion(key: Bytes, generation: Revision) -> Command {
    let range = KeyRange::single(key);
    Command::Txn(Txn {
        compares: vec![compare_generation(range.clone(), generation)],
        success: vec![TxnOperation::Delete(Delete { range, want_previous: false })],
        failure: Vec::new(),
    })
}

/// Compares the revision that created a key. Revision 0 matches a missing key.
pub(crate) fn compare_generation(range: KeyRange, generation: Revision) -> Compare {
    let target = CompareTarget::Create(generation);
    Compare { range, operator: CompareOperator::Equal, target }
}

/// Deletes a claim; retries for [`WITHDRAW_TIMEOUT`], or longer if elections take long. After that,
/// the end of the session deletes it.
async fn delete(base: Call, command: Command) -> bool {
    let attempts = async {
        loop {
            match base.access.propose(&command).await.map(|applied| applied.result) {
                Ok(Err(Refusal::BlockedByIntent(owner))) => {
                    if base.access.resolve_intent(owner).await.is_err() {
                        sleep(WITHDRAW_RETRY_DELAY).await;
                    }
                }
                Ok(_) => return true,
                // Repeating the deletion does no harm: no later claim has this generation.
                Err(_) => sleep(WITHDRAW_RETRY_DELAY).await,
            }
        }
    };
    let limit = WITHDRAW_TIMEOUT.max(base.limits().leaderless_grace);
    timeout(limit, attempts).await.unwrap_or(false)
}
