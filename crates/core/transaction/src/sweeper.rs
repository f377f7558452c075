//! Removes what transactions leave in a group: intents that no request meets, pauses, decisions and votes.
//!
//! # Invariants
//! A decision or vote is removed only after every participant was seen without the transaction, at a time when it could no
//! longer prepare it, or was deleted.

use crate::resolver::end;
use crate::task::{Io, all, in_each};
use crate::{
    Config, DECISION_RETENTION, FORGET_BATCH_MAX, Found, Lost, PAUSE_LEASE, Query, Rejection,
    SWEEP_INTERVAL, SWEEP_RETRY_DELAY, Task, TransactionFault,
};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;
use synod_consensus::{GroupId, Instant};
use synod_mvcc::{Attempt, CommitProtocol, Fatal, Reader, TransactionCommand, TransactionId};

/// Remembers since when the leader of a group has seen each record. A new leader begins with a new one.
#[derive(Clone, Debug, Default)]
pub struct Sweeper {
    prepared: Due,
    pauses: Due,
    decisions: Due,
}

/// When each record of one kind is to be dealt with.
#[derive(Clone, Debug, Default)]
struct Due(BTreeMap<TransactionId, Instant>);

impl Due {
    /// Takes all records that exist, and returns those that are due. A new one is due after `delay`.
    fn among<T>(
        &mut self,
        now: Instant,
        delay: Duration,
        mut records: Vec<T>,
        id: impl Fn(&T) -> TransactionId,
    ) -> Vec<T> {
        let known = std::mem::take(&mut self.0);
        records.retain(|record| {
            let due = known.get(&id(record)).copied().unwrap_or(now.after(delay));
            self.0.insert(id(record), if due <= now { now.after(SWEEP_RETRY_DELAY) } else { due });
            due <= now
        });
        records
    }
}

impl Sweeper {
    /// Whether the last look has found no record. The next one can then wait until the group's state changes.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        [&self.prepared, &self.pauses, &self.decisions].iter().all(|due| due.0.is_empty())
    }

    /// Looks at the local state of a group, and returns the work that is due. Call it every [`SWEEP_INTERVAL`], without
    /// waiting for earlier tasks. `seed` is asked for a random number if there is work.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn look(
        &mut self,
        config: Config,
        seed: impl FnOnce() -> u64,
        now: Instant,
        (group, reader): (GroupId, &Reader),
    ) -> Result<Option<Task<()>>, Fatal> {
        let prepared = reader.all_prepared()?.iter().map(|it| it.attempt.transaction).collect();
        let prepared = self.prepared.among(now, SWEEP_INTERVAL / 2, prepared, |id| *id);
        let pauses = self.pauses.among(now, PAUSE_LEASE, reader.ledger()?.pauses, |id| *id);
        let decided = reader.all_decisions()?.into_iter().map(|it| it.attempt).collect();
        let decided = self.decisions.among(now, DECISION_RETENTION, decided, |it| it.transaction);
        if prepared.is_empty() && pauses.is_empty() && decided.is_empty() {
            return Ok(None);
        }
        Ok(Some(Task::start(config, seed(), now, move |io, _| async move {
            let io = &io;
            let mut work: Vec<Pin<Box<dyn Future<Output = ()> + Send>>> = Vec::new();
            for id in prepared {
                work.push(Box::pin(async move {
                    end(io, group, id).await;
                }));
            }
            for resume in pauses.into_iter().map(TransactionCommand::Resume) {
                work.push(Box::pin(async move {
                    let _ = io.step(group, resume).await;
                }));
            }
            work.push(Box::pin(forget(io, group, decided)));
            all(work).await;
        })))
    }
}

/// Removes the records of those attempts that no participant needs.
async fn forget(io: &Io, group: GroupId, mut attempts: Vec<Attempt>) {
    // For each participant: the floor that keeps out the late prepares of three-phase attempts. A two-phase attempt has a
    // record only if all its prepares were applied.
    let mut floors: BTreeMap<GroupId, u64> = BTreeMap::new();
    for attempt in &attempts {
        for participant in &attempt.participants {
            let floor = floors.entry(*participant).or_default();
            if attempt.protocol == CommitProtocol::ThreePhase {
                *floor = attempt.start.saturating_add(1).max(*floor);
            }
        }
    }
    if !io.has(TransactionFault::ForgetByAge) {
        let participants: Vec<GroupId> = floors.keys().copied().collect();
        for (participant, open) in in_each(&participants, |it| open_in(io, it, floors[&it])).await {
            let is_over = |id| open.as_ref().is_some_and(|open| open.binary_search(&id).is_err());
            attempts
                .retain(|it| !it.participants.contains(&participant) || is_over(it.transaction));
        }
    }
    for batch in attempts.chunks(FORGET_BATCH_MAX) {
        let ids = batch.iter().map(|attempt| attempt.transaction).collect();
        // What is left is due again later.
        let _ = io.step(group, TransactionCommand::Forget(ids)).await;
    }
}

/// The transactions that a group has prepared, once it has this floor; `None` if it does not answer.
async fn open_in(io: &Io, group: GroupId, floor: u64) -> Option<Vec<TransactionId>> {
    let found = async {
        if floor > 0 {
            io.step(group, TransactionCommand::RaiseFloor(floor)).await?;
        }
        io.query(group, Query::AllPrepared).await
    };
    match found.await {
        Ok(Found::AllPrepared(open)) => Some(open),
        Err(Lost::Rejected(Rejection::NoSuchGroup)) => Some(Vec::new()),
        Ok(_) | Err(_) => None,
    }
}
