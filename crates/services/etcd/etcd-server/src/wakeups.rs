//! Wakes the watch streams of a port that have something to do, so that a write costs nothing for the others.
//!
//! While any stream is open, one task follows the key space and its leadership for all of them. [`SleepingStreams`] has the rules.

use crate::limits::MEMORY_PER_EVENT_BYTE;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use synod_mvcc::{
    Reader, SleepingStreams, StreamId, WatchLimits, WatchMessage, WatchPoll, WatchStream,
};
use synod_service::Call;
use synod_service::errors::{Error, fatal};
use tokio::sync::{Notify, watch};
use tokio::task::yield_now;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tonic::Status;

/// The streams of one port. Clones share them.
#[derive(Clone)]
pub(crate) struct Wakeups(Arc<Shared>);

struct Shared {
    /// With the rights of the node: it looks at all keys, whatever each stream may read.
    node: Call,
    streams: Mutex<Streams>,
    /// Whether this member has had no leader for [`crate::Limits::leaderless_grace`].
    is_leaderless: watch::Sender<bool>,
}

#[derive(Default)]
struct Streams {
    index: SleepingStreams,
    alarms: BTreeMap<StreamId, Arc<Notify>>,
    /// Whether the task runs.
    is_followed: bool,
}

impl Streams {
    fn ring(&self, woken: &[StreamId]) {
        woken.iter().for_each(|id| self.alarms[id].notify_one());
    }
}

impl Wakeups {
    pub(crate) fn new(node: Call) -> Self {
        let is_leaderless = watch::Sender::new(false);
        Self(Arc::new(Shared { node, streams: Mutex::default(), is_leaderless }))
    }

    /// A stream without watches.
    pub(crate) fn open(&self) -> Result<Watches, Status> {
        let changed = self.0.node.revision_changed()?;
        let alarm = Arc::<Notify>::default();
        let mut streams = self.lock();
        let id = streams.index.open();
        streams.alarms.insert(id, Arc::clone(&alarm));
        self.ensure_task(&mut streams, &changed);
        let stream = WatchStream::new(limits_of(&self.0.node));
        Ok(Watches { wakeups: self.clone(), id, stream, alarm, changed, is_asleep: false })
    }

    /// Completes once this member has had no leader for the whole grace. That is noticed only while a stream is open.
    pub(crate) fn leaderless(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut is_leaderless = self.0.is_leaderless.subscribe();
        // What was found before a stream was admitted is out of date.
        is_leaderless.mark_unchanged();
        async move { while is_leaderless.changed().await.is_ok() && !*is_leaderless.borrow() {} }
    }

    fn lock(&self) -> MutexGuard<'_, Streams> {
        self.0.streams.lock()
    }

    fn ensure_task(&self, streams: &mut Streams, changed: &watch::Receiver<u64>) {
        if !std::mem::replace(&mut streams.is_followed, true) {
            tokio::spawn(self.clone().follow(changed.clone()));
        }
    }

    /// Runs until no stream is open, or the key space cannot be read. The streams then meet that error themselves.
    async fn follow(self, mut changed: watch::Receiver<u64>) {
        let node = &self.0.node;
        let mut leader = LeaderCheck::new(node.limits().leaderless_grace);
        let mut ticks = interval(leader.grace / 4);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        changed.mark_changed();
        loop {
            let can_go_on = tokio::select! {
                moved = changed.changed() => moved.is_ok() && self.advance().await.is_ok(),
                _ = ticks.tick() => {
                    let is_overdue = leader.overdue(node.leadership().leader.is_some(), Instant::now());
                    self.0.is_leaderless.send_if_modified(|known| {
                        *known = is_overdue;
                        is_overdue
                    });
                    true
                }
            };
            let mut streams = self.lock();
            assert!(streams.is_followed, "one task follows the key space");
            if !can_go_on || streams.index.is_empty() {
                streams.is_followed = false;
                let woken = streams.index.wake_all();
                return streams.ring(&woken);
            }
        }
    }

    /// Wakes the streams that the local state has news for.
    async fn advance(&self) -> Result<(), Status> {
        let reader = self.0.node.reader().await?;
        loop {
            {
                let mut streams = self.lock();
                let woken = streams.index.advance(&reader);
                streams.ring(&woken);
                if streams.index.has_reached(&reader) {
                    return Ok(());
                }
            }
            yield_now().await;
        }
    }
}

/// The default limits, but a revision must fit into a small memory budget. The events of any one put always do.
fn limits_of(node: &Call) -> WatchLimits {
    let default = WatchLimits::default();
    let affordable = node.responses().limit_bytes() / MEMORY_PER_EVENT_BYTE;
    let of_one_request = MEMORY_PER_EVENT_BYTE * node.limits().message_bytes_max();
    let revision_bytes_max = default.revision_bytes_max.min(affordable.max(of_one_request));
    WatchLimits { revision_bytes_max, ..default }
}

/// A [`WatchStream`] that sleeps while it is idle.
pub(crate) struct Watches {
    wakeups: Wakeups,
    id: StreamId,
    stream: WatchStream,
    alarm: Arc<Notify>,
    changed: watch::Receiver<u64>,
    is_asleep: bool,
}

impl Watches {
    /// The stream, to look at it.
    pub(crate) fn stream(&self) -> &WatchStream {
        &self.stream
    }

    /// Wakes the stream, and returns it. Take the reader for it afterwards, so that it has what the stream has skipped.
    pub(crate) fn awake(&mut self) -> &mut WatchStream {
        if std::mem::take(&mut self.is_asleep) {
            self.wakeups.lock().index.resume(self.id, &mut self.stream);
        }
        &mut self.stream
    }

    /// See [`WatchStream::poll`]. After [`WatchPoll::Idle`], wait for [`Watches::news`].
    pub(crate) fn poll(&mut self, reader: &Reader) -> Result<WatchPoll, Status> {
        let polled = self.awake().poll(reader).map_err(|reason| fatal(&reason))?;
        match &polled {
            WatchPoll::Message(
                message @ (WatchMessage::Created { .. } | WatchMessage::Canceled { .. }),
            ) => self.wakeups.lock().index.note(self.id, &self.stream, message),
            WatchPoll::Idle => {
                self.changed.has_changed().map_err(|_| Error::Stopped)?;
                let mut streams = self.wakeups.lock();
                self.is_asleep = streams.index.sleep(self.id, &self.stream, reader);
                self.wakeups.ensure_task(&mut streams, &self.changed);
            }
            _ => {}
        }
        Ok(polled)
    }

    /// Waits until a poll may have a message. Dropping the future loses nothing.
    pub(crate) async fn news(&mut self) -> Result<(), Status> {
        if self.is_asleep {
            self.alarm.notified().await;
            self.changed.has_changed().map_err(|_| Error::Stopped)?;
        } else {
            self.changed.changed().await.map_err(|_| Error::Stopped)?;
        }
        Ok(())
    }
}

impl Drop for Watches {
    fn drop(&mut self) {
        let mut streams = self.wakeups.lock();
        streams.index.close(self.id);
        streams.alarms.remove(&self.id);
        assert_eq!(
            streams.index.is_empty(),
            streams.alarms.is_empty(),
            "each open stream can be woken"
        );
    }
}

/// Finds out that this member has no leader.
struct LeaderCheck {
    grace: Duration,
    leaderless_since: Option<Instant>,
}

impl LeaderCheck {
    fn new(grace: Duration) -> Self {
        Self { grace, leaderless_since: None }
    }

    /// Whether there has been no leader for the whole grace.
    fn overdue(&mut self, leader_known: bool, now: Instant) -> bool {
        if leader_known {
            self.leaderless_since = None;
            return false;
        }
        let since = *self.leaderless_since.get_or_insert(now);
        now.duration_since(since) >= self.grace
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_demanding_client_is_sent_away_only_after_the_whole_grace_without_a_leader() {
        let mut check = LeaderCheck::new(Duration::from_secs(3));
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        assert!(!check.overdue(false, at(0)));
        assert!(!check.overdue(false, at(2)));
        assert!(!check.overdue(true, at(3)), "a leader was found");
        assert!(!check.overdue(false, at(4)));
        assert!(!check.overdue(false, at(6)));
        assert!(check.overdue(false, at(7)));
    }
}
