//! Which of the open transactions the leader works on now.
//!
//! It keeps a timer and a place in a queue for each, but no payloads. Each service has a queue of its own, so one that hangs
//! delays only the transactions that call it.

use crate::limits::{
    JUMP_MILLISECONDS, PAUSED_TIMEOUT_MILLISECONDS, SERVICE_CALLS_MAX, STUCK_MILLISECONDS,
};
use crate::results::backoff_seconds;
use crate::{Due, Task, Transaction};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// The scheme, host and port of a URL, as they are written.
#[must_use]
pub fn service_of(url: &str) -> &str {
    let host = url.find("://").map_or(0, |at| at + 3);
    &url[..url[host..].find(['/', '?']).map_or(url.len(), |at| host + at)]
}

/// The open transactions, in numbers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Summary {
    /// All of them.
    pub open: u64,
    /// Those with a call that has had no result for [`STUCK_MILLISECONDS`]. A response of "not yet" does not count.
    pub stuck: u64,
    /// Since when the first of those waits, and for which service.
    pub longest: Option<(u64, String)>,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct Schedule {
    entries: BTreeMap<Arc<str>, Entry>,
    timers: BTreeSet<(u64, Arc<str>)>,
    /// Those with a running call or a queue.
    services: BTreeMap<Arc<str>, Service>,
    running: BTreeMap<(Arc<str>, Task), Arc<str>>,
    are_timeouts_paused: bool,
}

#[derive(Debug, Default)]
struct Entry {
    timer_ms: Option<u64>,
    /// The services in whose queues it is.
    queued: Vec<Arc<str>>,
    /// Since when its oldest call is due, and the service.
    waiting: Option<(u64, Box<str>)>,
}

#[derive(Debug, Default)]
struct Service {
    calls: usize,
    queue: VecDeque<Arc<str>>,
}

impl Schedule {
    /// While the time is in doubt, no transaction times out. Calls and their retries go on.
    pub fn pause_timeouts(&mut self, are_paused: bool) {
        self.are_timeouts_paused = are_paused;
    }

    /// Takes the current state of a transaction, `None` if there is none, and returns the tasks to start now. Each of them must
    /// [`end`](Self::end) once its result is committed or lost.
    pub fn update<'a>(
        &mut self,
        gid: &str,
        transaction: Option<&'a Transaction>,
        now_ms: u64,
    ) -> Vec<Due<'a>> {
        let (gid, mut entry) =
            self.entries.remove_entry(gid).unwrap_or_else(|| (gid.into(), Entry::default()));
        if let Some(timer_ms) = entry.timer_ms.take() {
            self.timers.remove(&(timer_ms, Arc::clone(&gid)));
        }
        let mut agenda = transaction.map(Transaction::agenda).unwrap_or_default();
        if agenda.is_empty() {
            return agenda;
        }
        let calls = agenda
            .iter()
            .filter(|it| !it.url.is_empty() && it.attempts.is_none_or(|it| !it.is_ongoing));
        entry.waiting =
            calls.min_by_key(|it| it.since_ms).map(|it| (it.since_ms, service_of(it.url).into()));
        let interval = transaction.map_or(0, |it| it.definition.options.retry_interval_seconds);
        for due in &mut agenda {
            let Some(attempts) = due.attempts else { continue };
            let backoff = backoff_seconds(interval, attempts.count, attempts.is_ongoing);
            // The last attempt was made while the clocks were ahead.
            if due.due_ms > now_ms + 1000 * u64::from(backoff) + JUMP_MILLISECONDS {
                due.due_ms = now_ms;
            }
        }
        if self.are_timeouts_paused {
            for due in agenda.iter_mut().filter(|it| matches!(it.task, Task::TimeOut | Task::Query))
            {
                due.due_ms = due.due_ms.max(now_ms + PAUSED_TIMEOUT_MILLISECONDS);
            }
        }
        // No further step begins once the saga has timed out.
        if agenda[0].task == Task::TimeOut && agenda[0].due_ms <= now_ms {
            agenda.truncate(1);
        }
        agenda.retain(|due| !self.is_running(&gid, due.task));
        entry.timer_ms =
            agenda.iter().map(|due| due.due_ms).filter(|due_ms| *due_ms > now_ms).min();
        agenda.retain(|due| due.due_ms <= now_ms && self.start_or_enqueue(&gid, &mut entry, due));
        self.timers.extend(entry.timer_ms.map(|timer_ms| (timer_ms, Arc::clone(&gid))));
        self.entries.insert(gid, entry);
        agenda
    }

    /// A compensation also waits for this leader's call of its action, which spares services the reordering.
    fn is_running(&self, gid: &Arc<str>, task: Task) -> bool {
        let runs = |task| self.running.contains_key(&(Arc::clone(gid), task));
        runs(task) || matches!(task, Task::Backward(index) if runs(Task::Forward(index)))
    }

    fn start_or_enqueue(&mut self, gid: &Arc<str>, entry: &mut Entry, due: &Due<'_>) -> bool {
        let name = service_of(due.url);
        let name =
            self.services.get_key_value(name).map_or_else(|| name.into(), |it| Arc::clone(it.0));
        let service = self.services.entry(Arc::clone(&name)).or_default();
        if service.calls < SERVICE_CALLS_MAX {
            service.calls += 1;
            self.running.insert((Arc::clone(gid), due.task), name);
            return true;
        }
        if !entry.queued.contains(&name) {
            service.queue.push_back(Arc::clone(gid));
            entry.queued.push(name);
        }
        false
    }

    /// Notes that a task has ended. Its transaction needs an [`update`](Self::update) afterwards.
    pub fn end(&mut self, gid: &str, task: Task) {
        let Some(name) = self.running.remove(&(gid.into(), task)) else { return };
        let service = self.services.get_mut(&name).expect("a running call keeps its service");
        service.calls -= 1;
        if service.calls == 0 && service.queue.is_empty() {
            self.services.remove(&name);
        }
    }

    /// The next transaction whose turn has come. It needs an [`update`](Self::update).
    pub fn pop(&mut self, now_ms: u64) -> Option<Arc<str>> {
        let has_space = |it: &Service| it.calls < SERVICE_CALLS_MAX && !it.queue.is_empty();
        if let Some((name, service)) = self.services.iter_mut().find(|(_, it)| has_space(it)) {
            let (name, gid) = (Arc::clone(name), service.queue.pop_front()?);
            if service.calls == 0 && service.queue.is_empty() {
                self.services.remove(&name);
            }
            self.entries
                .get_mut(&gid)
                .into_iter()
                .for_each(|it| it.queued.retain(|it| *it != name));
            return Some(gid);
        }
        self.next_timer_ms().filter(|timer_ms| *timer_ms <= now_ms)?;
        self.timers.pop_first().map(|(_, gid)| gid)
    }

    /// When [`pop`](Self::pop) has something next, unless a task ends before.
    #[must_use]
    pub fn next_timer_ms(&self) -> Option<u64> {
        self.timers.first().map(|(timer_ms, _)| *timer_ms)
    }

    /// Counts the open transactions.
    #[must_use]
    pub fn summary(&self, now_ms: u64) -> Summary {
        let waiting = self.entries.values().filter_map(|entry| entry.waiting.as_ref());
        let stuck = waiting.filter(|(since_ms, _)| since_ms + STUCK_MILLISECONDS <= now_ms);
        Summary {
            open: self.entries.len() as u64,
            stuck: stuck.clone().count() as u64,
            longest: stuck
                .min_by_key(|it| it.0)
                .map(|(since_ms, service)| (*since_ms, service.to_string())),
        }
    }
}
