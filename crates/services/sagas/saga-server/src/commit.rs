//! Changes one transaction by compare-and-swap, until the change has one outcome.

use crate::Error;
use crate::limits::{LEADER_TIMEOUT, RETRY_DELAY};
use crate::metrics::Counters;
use std::sync::atomic::{AtomicBool, Ordering};
use synod_access::{Access, Decision, Failure, FirstState, read_decide_commit};
use synod_auth::Need;
use synod_saga_rules::{Status, Transaction, store};
use tokio::time::{sleep, timeout};

/// Repeats an attempt while the cluster elects a leader.
pub(crate) async fn until_available<T, F>(attempt: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let attempts = async {
        loop {
            match attempt().await {
                Err(Error::Unavailable) => sleep(RETRY_DELAY).await,
                result => return result,
            }
        }
    };
    timeout(LEADER_TIMEOUT, attempts).await.unwrap_or(Err(Error::Unavailable))
}

/// A change by a caller who has these `needs`. `access` is to the group of sagas.
pub(crate) struct Change<'a> {
    pub(crate) access: &'a Access,
    pub(crate) needs: &'a [Need],
    pub(crate) gid: &'a str,
    pub(crate) counters: &'a Counters,
}

impl Change<'_> {
    /// Returns the transaction afterwards. `decide` gets the time, and may run again on a state that has its own result.
    pub(crate) async fn commit(
        &self,
        decide: impl Fn(Option<&Transaction>, u64) -> Result<Transaction, Error>,
    ) -> Result<Transaction, Error> {
        let (is_first, is_in_doubt) = (AtomicBool::new(true), AtomicBool::new(false));
        let decide = || async {
            let before = store::read(&self.access.as_node().reader_now()?, self.gid)?;
            self.access.require_all(self.needs).await?;
            let now_ms = self.access.environment().clock.stamp_ms().await;
            let after = decide(before.as_ref().map(|it| &it.transaction), now_ms);
            let write = |it: &Transaction| {
                Some((store::write(self.gid, before.as_ref(), it)?, it.progress.status))
            };
            Ok(match after.as_ref().ok().and_then(write) {
                Some(change) => Decision::Propose(change, after),
                None => Decision::Done(after),
            })
        };
        let attempt = || {
            let is_first = is_first.swap(false, Ordering::Relaxed);
            let first = if is_first { FirstState::Local } else { FirstState::Confirmed };
            let confirm = async { Ok(self.access.linearize().await?) };
            read_decide_commit(first, confirm, decide, |change| self.propose(change, &is_in_doubt))
        };
        match until_available(attempt).await {
            Err(_) if is_in_doubt.into_inner() => Err(Error::Unknown),
            decided => decided?,
        }
    }

    /// Returns whether the command took effect. `is_in_doubt` stays set if that is not known, also after a timeout.
    async fn propose(
        &self,
        (command, status): (synod_mvcc::Command, Status),
        is_in_doubt: &AtomicBool,
    ) -> Result<bool, Error> {
        let was_in_doubt = is_in_doubt.swap(true, Ordering::Relaxed);
        let applied = self.access.propose_needing(self.needs, &command).await;
        if matches!(applied, Ok(_) | Err(Failure::Refused(_))) {
            is_in_doubt.store(was_in_doubt, Ordering::Relaxed);
        }
        let took_effect = store::took_effect(&applied?);
        if took_effect {
            self.counters.count_change(status);
        }
        Ok(took_effect)
    }
}
