//! One term of the group's leader: calls services, times transactions out, and deletes old ones. It begins with nothing but the keys.

use crate::Error;
use crate::calls::Prepared;
use crate::changes::Changes;
use crate::commit::Change;
use crate::limits::{BATCH_MAX, EXPIRY_INTERVAL_MAX, FAILURE_DELAY, SUMMARY_INTERVAL};
use crate::sagas::Shared;
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{Access, Failure};
use synod_catalog::Inherited;
use synod_consensus::GroupId;
use synod_mvcc::KeyRange;
use synod_saga_rules::limits::JUMP_MILLISECONDS;
use synod_saga_rules::store::{self, Expiry};
use synod_saga_rules::{Call, Refusal, Schedule, Summary, Task, Transaction};
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

pub(crate) async fn lead(shared: &Arc<Shared>, node: &Access) -> Result<Infallible, Error> {
    let term = Term { shared, node, schedule: Schedule::default(), tasks: JoinSet::new() };
    term.publish(Summary::default());
    // An older state would only repeat calls.
    node.linearize().await?;
    let coordinate = async {
        if !shared.is_enabled() {
            return pending().await;
        }
        await_confirmation(&node.in_group(GroupId::META)).await?;
        term.run().await
    };
    tokio::select! {
        failed = coordinate => failed,
        never = expire(node, shared.options.keep_finished) => never,
    }
}

/// Waits while this is a restored cluster whose original may still run, and may have ended the same transactions.
async fn await_confirmation(meta: &Access) -> Result<(), Error> {
    let mut changed = meta.revision_changed()?;
    // A member that has just joined may lack the record.
    meta.linearize().await?;
    while Inherited::OutsideAddresses
        .waits(&meta.reader_now()?)
        .map_err(|error| Failure::Fatal(error.to_string()))?
    {
        changed.changed().await.map_err(|_| Failure::Refused(synod_access::Refused::Stopped))?;
    }
    Ok(())
}

struct Term<'a> {
    shared: &'a Arc<Shared>,
    node: &'a Access,
    schedule: Schedule,
    tasks: JoinSet<(Box<str>, Task)>,
}

impl Drop for Term<'_> {
    fn drop(&mut self) {
        self.shared.counters.set_summary(None);
    }
}

impl Term<'_> {
    fn publish(&self, summary: Summary) {
        self.shared.counters.set_summary(Some(summary));
    }

    fn now_ms(&self) -> u64 {
        self.node.environment().clock.now_ms()
    }

    async fn run(mut self) -> Result<Infallible, Error> {
        let (mut changes, _) = Changes::follow(self.node)?;
        let (mut unread, mut counted) = (Some(KeyRange::all()), Instant::now());
        let mut last_ms = self.now_ms();
        loop {
            if std::mem::replace(&mut last_ms, self.now_ms()) > last_ms + JUMP_MILLISECONDS {
                unread = Some(KeyRange::all());
            }
            unread = unread.map(|gids| self.read_open(gids)).transpose()?.flatten();
            let is_busy = self.start_due()? || unread.is_some();
            if counted.elapsed() >= SUMMARY_INTERVAL {
                self.publish(self.schedule.summary(self.now_ms()));
                counted = Instant::now();
            }
            let timer = self
                .schedule
                .next_timer_ms()
                .map(|it| Duration::from_millis(it.saturating_sub(self.now_ms())));
            let pause = timer.unwrap_or(SUMMARY_INTERVAL).min(SUMMARY_INTERVAL);
            tokio::select! {
                Some(ended) = self.tasks.join_next() => {
                    let (gid, task) = ended?;
                    self.schedule.end(&gid, task);
                    // The queue of its service goes first.
                    self.start_due()?;
                    self.update(&gid)?;
                }
                events = changes.next() => {
                    events?.iter().try_for_each(|event| self.update(&store::gid_of(event.key())))?;
                }
                () = yield_now(), if is_busy => {}
                () = self.node.environment().clock.sleep(pause) => {}
            }
            tokio::task::consume_budget().await;
        }
    }

    /// Schedules some of the transactions that were open before this term. Returns the gids that remain.
    fn read_open(&mut self, gids: KeyRange) -> Result<Option<KeyRange>, Error> {
        let found = store::gids(&self.node.reader_now()?, false, &gids, BATCH_MAX)?;
        found.iter().try_for_each(|gid| self.update(gid))?;
        Ok(found.last().map(|last| store::after(last)))
    }

    /// Returns whether more may be due.
    fn start_due(&mut self) -> Result<bool, Error> {
        for _ in 0..BATCH_MAX {
            let Some(gid) = self.schedule.pop(self.now_ms()) else { return Ok(false) };
            self.update(&gid)?;
        }
        Ok(true)
    }

    fn update(&mut self, gid: &str) -> Result<(), Error> {
        let stored = store::read(&self.node.reader_now()?, gid);
        let stored = stored
            .inspect_err(|error| warn!(gid, %error, "skipping a transaction"))
            .unwrap_or_default();
        let transaction = stored.as_ref().map(|it| &it.transaction);
        self.schedule.pause_timeouts(self.node.environment().clock.confirmed_ms().is_none());
        for (due, transaction) in self
            .schedule
            .update(gid, transaction, self.now_ms())
            .iter()
            .zip(transaction.iter().cycle())
        {
            let allowed = &self.shared.options.allowed;
            let call = transaction
                .call(due)
                .map(|it| (Prepared::new(gid, &transaction.definition, &it, allowed), it));
            self.tasks.spawn(run_task(
                Arc::clone(self.shared),
                self.node.clone(),
                gid.into(),
                due.task,
                call,
            ));
        }
        Ok(())
    }
}

/// Makes a call, or none for a timeout, and commits the result.
async fn run_task(
    shared: Arc<Shared>,
    node: Access,
    gid: Box<str>,
    task: Task,
    call: Option<(Prepared, Call)>,
) -> (Box<str>, Task) {
    let result = match call {
        // The message of a sender without a URL counts as committed, as in dtm.
        Some((_, call)) if call.url.is_empty() => Some((call, synod_saga_rules::Outcome::Done)),
        Some((request, call)) => {
            let outcome = shared.caller.call(request).await;
            shared.counters.count_call(&outcome);
            Some((call, outcome))
        }
        None => None,
    };
    let decide = |current: Option<&Transaction>, now_ms| {
        let mut transaction = current.ok_or(Refusal::NotFound)?.clone();
        match &result {
            Some((call, outcome)) => transaction.record(call, outcome, now_ms),
            None => transaction.time_out(now_ms),
        }
        Ok(transaction)
    };
    let change = Change { access: &node, needs: &[], gid: &gid, counters: &shared.counters };
    if let Err(error) = change.commit(decide).await {
        debug!(gid = &*gid, %error, "a result was not committed");
        sleep(FAILURE_DELAY).await;
    }
    (gid, task)
}

async fn expire(node: &Access, keep: Duration) -> Result<Infallible, Error> {
    let keep_ms = u64::try_from(keep.as_millis()).unwrap_or(u64::MAX);
    let clock = &node.environment().clock;
    loop {
        clock.confirmation().await;
        let mut expiry = Expiry::before(clock.confirmed_ms().unwrap_or(0).saturating_sub(keep_ms));
        while let Some(command) = expiry.next(&node.reader_now()?, BATCH_MAX)? {
            // The next run tries again.
            if node.propose(&command).await.is_err() {
                break;
            }
        }
        clock.sleep(keep.clamp(SUMMARY_INTERVAL, EXPIRY_INTERVAL_MAX)).await;
    }
}
