//! Holds the requests of a connection back for as long as the limits of its user demand. ZooKeeper has no error for that.
//!
//! # Invariants
//! - Pings overtake the requests that wait, and all other requests keep their order.
//! - Pings cannot be read while waiting requests fill the connection's read-ahead. Then one request passes each
//!   [`SILENCE_MAX`], so that client and session hear of each other.

use crate::connection::Frame;
use crate::line::Line;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use synod_access::AccessControl;
use synod_frontend::accounting::{Cause, UserConnection};
use synod_zookeeper_rules::wire::Operation;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, sleep_until};

/// A quarter of the shortest session timeout by default. Clients give up after two thirds.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// The way of a connection's frames from its reader to its conversation.
pub(crate) struct RequestQueue<'a> {
    access_control: &'a AccessControl,
    line: &'a Line,
    /// What is left of the connection's read-ahead.
    space: &'a Semaphore,
    conversation: mpsc::UnboundedSender<Frame>,
    waiting: mpsc::UnboundedSender<Frame>,
    /// The frames that were sent to `waiting`, and not yet to `conversation`.
    waiting_count: AtomicUsize,
}

impl<'a> RequestQueue<'a> {
    /// Also returns what [`Self::release_in_turn`] needs.
    pub(crate) fn new(
        access_control: &'a AccessControl,
        line: &'a Line,
        space: &'a Semaphore,
        conversation: mpsc::UnboundedSender<Frame>,
    ) -> (Self, mpsc::UnboundedReceiver<Frame>) {
        let (waiting, receiver) = mpsc::unbounded_channel();
        let waiting_count = AtomicUsize::new(0);
        (Self { access_control, line, space, conversation, waiting, waiting_count }, receiver)
    }

    /// Passes a frame on, now or in its turn. Returns `false` if the conversation has ended.
    pub(crate) fn push(&self, frame: Frame) -> bool {
        let must_queue = self.waiting_count.load(Ordering::Relaxed) > 0
            || (self.has_limits() && is_limited(&frame.0));
        if !must_queue || operation_of(&frame.0) == Some(Operation::Ping) {
            return self.conversation.send(frame).is_ok();
        }
        self.waiting_count.fetch_add(1, Ordering::Relaxed);
        self.waiting.send(frame).is_ok()
    }

    /// Passes the waiting frames on. Returns if the conversation has ended, or the user has too many connections.
    pub(crate) async fn release_in_turn(&self, mut waiting: mpsc::UnboundedReceiver<Frame>) {
        let connection = UserConnection::default();
        while let Some(frame) = waiting.recv().await {
            let throttle = self.line.meter().throttle(&self.line.access());
            if let Some(throttle) = throttle.filter(|_| is_limited(&frame.0)) {
                if throttle.admit_connection(&connection).await.is_err() {
                    self.line.meter().refuse("", Cause::Limit.named("the limits of the user"));
                    return;
                }
                self.pause(throttle.reserve(frame.0.len() as u64)).await;
            }
            if self.conversation.send(frame).is_err() {
                return;
            }
            let before = self.waiting_count.fetch_sub(1, Ordering::Relaxed);
            assert!(before > 0, "a waiting frame is counted, so that no request overtakes it");
        }
    }

    fn has_limits(&self) -> bool {
        self.access_control.has_limits() && self.line.access().limits().is_some()
    }

    async fn pause(&self, wait: Duration) {
        let end = Instant::now() + wait;
        while Instant::now() < end {
            sleep_until(end.min(Instant::now() + SILENCE_MAX)).await;
            if self.space.available_permits() == 0 {
                return;
            }
        }
    }
}

/// A request begins with its id and its operation, of four bytes each.
fn operation_of(frame: &[u8]) -> Option<Operation> {
    let number = frame.get(4..)?.first_chunk()?;
    Operation::of(i32::from_be_bytes(*number))
}

/// Whether limits apply to a request. They do not to what opens, restores or closes a session.
fn is_limited(frame: &[u8]) -> bool {
    use Operation::{Auth, Close, Sasl, SetWatches, SetWatchesAndPersistent};
    !matches!(operation_of(frame), Some(Auth | Sasl | SetWatches | SetWatchesAndPersistent | Close))
}
