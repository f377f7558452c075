//! Keeps the [`Schedule`] in step with the replica, and starts the tasks that are due.

use super::task::DueTask;
use crate::Error;
use crate::changes::Changes;
use crate::limits::{BATCH_MAX, SUMMARY_INTERVAL};
use crate::sagas::Shared;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use synod_access::Access;
use synod_mvcc::KeyRange;
use synod_saga_rules::limits::JUMP_MILLISECONDS;
use synod_saga_rules::{Due, Schedule, Summary, Task, Transaction, store};
use tokio::task::{JoinSet, consume_budget, yield_now};
use tokio::time::Instant;
use tracing::warn;

/// Drives the open transactions during one term. The node's health has its summary for as long as it exists.
pub(super) struct Coordinator<'a> {
    shared: &'a Arc<Shared>,
    /// Fenced by the term.
    access: &'a Access,
    schedule: Schedule,
    /// Each ends with its gid, and with what it was.
    tasks: JoinSet<(Box<str>, Task)>,
    /// The gids whose open transactions the schedule may lack.
    unread: Option<KeyRange>,
    /// The cluster time of the last round.
    last_round_ms: u64,
    summarized: Instant,
}

impl Drop for Coordinator<'_> {
    fn drop(&mut self) {
        self.shared.counters.set_summary(None);
    }
}

impl<'a> Coordinator<'a> {
    pub(super) fn new(shared: &'a Arc<Shared>, access: &'a Access) -> Self {
        shared.counters.set_summary(Some(Summary::default()));
        Self {
            shared,
            access,
            schedule: Schedule::default(),
            tasks: JoinSet::new(),
            unread: Some(KeyRange::all()),
            last_round_ms: 0,
            summarized: Instant::now(),
        }
    }

    pub(super) async fn run(mut self) -> Result<Infallible, Error> {
        // Before the first read, so that each transaction is either read or reported as a change.
        let (mut changes, _) = Changes::follow(self.access)?;
        let clock = &self.access.environment().clock;
        loop {
            self.reschedule_if_time_went_back();
            self.schedule_some_unread()?;
            let is_more_due = self.start_due()?;
            let is_busy = is_more_due || self.unread.is_some();
            self.summarize_if_due();
            let pause = self.until_next_timer();
            tokio::select! {
                Some(ended) = self.tasks.join_next() => {
                    let (gid, task) = ended?;
                    self.end_task(&gid, task)?;
                }
                events = changes.next() => {
                    for event in events? {
                        self.update(&store::gid_of(event.key()))?;
                    }
                }
                () = yield_now(), if is_busy => {}
                () = clock.sleep(pause) => {}
            }
            consume_budget().await;
        }
    }

    fn now_ms(&self) -> u64 {
        self.access.environment().clock.now_ms()
    }

    /// Otherwise retries would wait until the time has caught up with their timers.
    fn reschedule_if_time_went_back(&mut self) {
        let now_ms = self.now_ms();
        if self.last_round_ms > now_ms + JUMP_MILLISECONDS {
            self.unread = Some(KeyRange::all());
        }
        self.last_round_ms = now_ms;
    }

    fn schedule_some_unread(&mut self) -> Result<(), Error> {
        let Some(unread) = &self.unread else { return Ok(()) };
        let gids = store::gids(&self.access.reader_now()?, false, unread, BATCH_MAX)?;
        for gid in &gids {
            self.update(gid)?;
        }
        self.unread = gids.last().map(|last| store::after(last));
        Ok(())
    }

    /// Starts the tasks of some transactions whose turn has come. Returns whether more may be due.
    fn start_due(&mut self) -> Result<bool, Error> {
        for _ in 0..BATCH_MAX {
            let Some(gid) = self.schedule.pop(self.now_ms()) else { return Ok(false) };
            self.update(&gid)?;
        }
        Ok(true)
    }

    fn summarize_if_due(&mut self) {
        if self.summarized.elapsed() >= SUMMARY_INTERVAL {
            let summary = self.schedule.summary(self.now_ms());
            self.shared.counters.set_summary(Some(summary));
            self.summarized = Instant::now();
        }
    }

    fn until_next_timer(&self) -> Duration {
        let Some(timer_ms) = self.schedule.next_timer_ms() else { return SUMMARY_INTERVAL };
        let left_ms = timer_ms.saturating_sub(self.now_ms());
        Duration::from_millis(left_ms).min(SUMMARY_INTERVAL)
    }

    fn end_task(&mut self, gid: &str, task: Task) -> Result<(), Error> {
        self.schedule.end(gid, task);
        // The queue of its service goes first.
        self.start_due()?;
        self.update(gid)
    }

    /// Gives the schedule the stored state of a transaction, and starts its tasks that are due.
    fn update(&mut self, gid: &str) -> Result<(), Error> {
        let transaction = self.read(gid)?;
        let is_in_doubt = transaction.as_ref().is_some_and(|open| self.is_timeout_in_doubt(open));
        self.schedule.pause_timeouts(is_in_doubt);
        let now_ms = self.now_ms();
        for due in self.schedule.update(gid, transaction.as_ref(), now_ms) {
            assert!(due.due_ms <= now_ms, "no call or timeout begins before its time");
            let transaction = transaction.as_ref().expect("only a transaction has tasks");
            self.start_task(gid, transaction, &due);
        }
        Ok(())
    }

    /// Whether the time is in doubt, or the transaction might time out only because of a gap that is in its grace period.
    fn is_timeout_in_doubt(&self, transaction: &Transaction) -> bool {
        let Some(time) = self.access.environment().clock.confirmed() else { return true };
        let own_now_ms = time.now_for_ms(transaction.definition.created_ms);
        own_now_ms < time.now_ms()
            && transaction.timeout_ms().is_some_and(|due_ms| own_now_ms < due_ms)
    }

    /// A damaged transaction counts as absent, so that it does not stop the others.
    fn read(&self, gid: &str) -> Result<Option<Transaction>, Error> {
        match store::read(&self.access.reader_now()?, gid) {
            Ok(stored) => Ok(stored.map(|stored| stored.transaction)),
            Err(error) => {
                warn!(gid, %error, "skipping a transaction");
                Ok(None)
            }
        }
    }

    fn start_task(&mut self, gid: &str, transaction: &Transaction, due: &Due<'_>) {
        let work = self
            .shared
            .options
            .allowed
            .with(|allowed| DueTask::new(gid, transaction, due, allowed));
        let shared = Arc::clone(self.shared);
        let access = self.access.clone();
        let gid = Box::<str>::from(gid);
        let task = due.task;
        self.tasks.spawn(async move {
            work.run(&shared, &access, &gid).await;
            (gid, task)
        });
    }
}
