//! What all connections of a node share.

use crate::line::Line;
use crate::meter::Counters;
use parking_lot::{Mutex, MutexGuard};
use std::time::Duration;
use synod_access::{Access, AccessControl, Context, Failure, Live, Refused, Unknown};
use synod_consensus::Instant;
use synod_frontend::Metrics;
use synod_mvcc::{ReadError, Reader};
use synod_zookeeper_rules::{ConnectionId, Hub, Moment, Options, SharedHub};
use tokio::sync::Notify;
use tracing::debug;

/// The pause before a request is repeated, while there is no leader.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) access_control: AccessControl,
    pub(crate) context: Context,
    /// The cluster as this node itself may use it.
    pub(crate) access: Access,
    pub(crate) options: Live<Options>,
    /// Tells that a session should be renewed soon.
    pub(crate) waiting_pings: Notify,
    /// Tells that a session should be renewed at once.
    pub(crate) waiting_requests: Notify,
    /// Tells that the hub has a new connection.
    pub(crate) connected: Notify,
    pub(crate) hub: Mutex<Hub<Line>>,
    pub(crate) counters: std::sync::Arc<Counters>,
    started: tokio::time::Instant,
    /// The newest term, and when this node saw it first.
    term: Mutex<(u64, Instant)>,
}

impl Node {
    pub(crate) fn new(
        access_control: AccessControl,
        context: Context,
        options: Live<Options>,
        metrics: &Metrics,
    ) -> Self {
        let started = tokio::time::Instant::now();
        Self {
            access: access_control.as_node(context.clone()),
            access_control,
            context,
            options,
            waiting_pings: Notify::new(),
            waiting_requests: Notify::new(),
            connected: Notify::new(),
            term: Mutex::default(),
            hub: Mutex::default(),
            counters: Counters::new(metrics, started.into_std()),
            started,
        }
    }

    pub(crate) fn uptime(&self) -> Duration {
        self.started.elapsed()
    }

    pub(crate) fn now(&self) -> Instant {
        // The start is in the past, so that no instant is 0.
        Instant(1).after(self.uptime())
    }

    /// Looks whether there is a leader, and returns whether clients are served.
    pub(crate) fn is_serving(&self) -> bool {
        let (leadership, now) = (self.access.leadership(), self.now());
        let mut term = self.term.lock();
        if term.0 < leadership.term {
            *term = (leadership.term, now);
        }
        drop(term);
        self.hub().observe_leader(leadership.leader.is_some(), now, &self.options.get())
    }

    pub(crate) fn term_uptime(&self) -> Duration {
        self.now().since(self.term.lock().1)
    }

    pub(crate) fn hub(&self) -> MutexGuard<'_, Hub<Line>> {
        SharedHub::lock(&self.hub)
    }

    pub(crate) fn moment(&self) -> Moment {
        Moment { now: self.now(), unix_ms: self.unix_ms() }
    }

    /// The cluster time, for the times of znodes.
    pub(crate) fn unix_ms(&self) -> i64 {
        self.access.environment().clock.now_ms().cast_signed()
    }

    /// Takes the newest state for a connection, which gets no event until its requests are answered.
    pub(crate) async fn begin(&self, connection: ConnectionId) -> Result<Reader, Failure> {
        self.with_hub(|hub, reader| {
            hub.begin(connection, reader);
            reader.clone()
        })
        .await
    }

    /// Does something with the connections and the newest state, once the node knows the rights that this state
    /// requires.
    pub(crate) async fn with_hub<T>(
        &self,
        act: impl FnOnce(&mut Hub<Line>, &Reader) -> T,
    ) -> Result<T, Failure> {
        loop {
            {
                let mut hub = self.hub();
                // Only a state that is taken now is certainly as new as what others have shown.
                match self.access.state() {
                    Ok(reader) => return Ok(act(&mut hub, &reader)),
                    Err(Failure::Refused(Refused::OldRights)) => {}
                    Err(failure) => return Err(failure),
                }
            }
            self.access.reach_rights().await?;
        }
    }
}

/// The engine cannot be read.
pub(crate) fn unreadable(error: ReadError) -> Failure {
    Failure::Fatal(error.to_string())
}

/// Waits before a request is repeated, if it may be.
pub(crate) async fn pause_after(failure: Failure) -> Result<(), Failure> {
    let again = match &failure {
        Failure::Unknown(Unknown::Timeout | Unknown::LeaderLost | Unknown::ConnectionLost) => true,
        Failure::Refused(reason) => matches!(
            reason,
            Refused::NoLeader
                | Refused::LeaderChanged
                | Refused::TooManyRequests
                | Refused::OldRights
        ),
        _ => false,
    };
    if !again {
        return Err(failure);
    }
    debug!("a request waits: {failure}");
    tokio::time::sleep(RETRY_DELAY).await;
    Ok(())
}

/// Waits before a task of the node goes on after a failure. Only a node that cannot continue ends it.
pub(crate) async fn go_on_after(failure: Failure) -> Result<(), Failure> {
    if let Failure::Fatal(_) = failure {
        return Err(failure);
    }
    debug!("a task waits: {failure}");
    tokio::time::sleep(RETRY_DELAY).await;
    Ok(())
}
