//! What a node's audit log gets: administrative requests, and refusals.

use crate::limits::AUDIT_EVENTS_MAX;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::mpsc::{self, Receiver, Sender};

/// A line of the audit log. It has no secret, and no value of a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AuditEvent {
    /// The user; `None` if the request named none that is known.
    pub user: Option<String>,
    /// Where the request came from.
    pub address: Option<IpAddr>,
    /// The name of the call in its protocol.
    pub request: String,
    /// What the request was about, such as a key or a user.
    pub resource: String,
    /// How it ended.
    pub result: AuditResult,
}

/// How a request ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AuditResult {
    /// It was carried out.
    Done,
    /// Its user has no right to it, or is not known.
    Refused(String),
    /// It failed for another reason.
    Failed(String),
    /// Its client left before the end. It may have been carried out.
    Unknown,
}

/// How the audit log names a request. Its methods are called only if there is something to log.
pub trait Audited: Send + Sync + 'static {
    /// See [`AuditEvent::address`].
    fn address(&self) -> Option<IpAddr>;
    /// See [`AuditEvent::request`].
    fn name(&self) -> String;
    /// See [`AuditEvent::resource`].
    fn resource(&self) -> String;
}

/// A request whose names are known already.
#[derive(Clone, Debug)]
pub struct AuditedRequest {
    address: Option<IpAddr>,
    name: String,
    resource: String,
}

impl AuditedRequest {
    /// See [`AuditEvent`] for the parts.
    pub fn new(address: Option<IpAddr>, name: impl Into<String>, resource: String) -> Self {
        Self { address, name: name.into(), resource }
    }
}

impl Audited for AuditedRequest {
    fn address(&self) -> Option<IpAddr> {
        self.address
    }

    fn name(&self) -> String {
        self.name.clone()
    }

    fn resource(&self) -> String {
        self.resource.clone()
    }
}

/// An event, and the team's key space that it happened in, if any.
pub type AuditLine = (Option<Arc<str>>, AuditEvent);

/// Where protocols send events. Clones share the log; the default one drops everything.
#[derive(Clone, Debug, Default)]
pub struct Audit(Option<Log>);

#[derive(Clone, Debug)]
struct Log {
    events: Sender<AuditLine>,
    key_space: Option<Arc<str>>,
    lost: Arc<AtomicU64>,
}

/// The events, for the writer of the log. They end once all clones of their [`Audit`] are gone.
#[derive(Debug)]
pub struct AuditEvents {
    events: Receiver<AuditLine>,
    lost: Arc<AtomicU64>,
}

impl Audit {
    /// A log, and its events for the writer.
    #[must_use]
    pub fn channel() -> (Self, AuditEvents) {
        let (sender, events) = mpsc::channel(AUDIT_EVENTS_MAX);
        let lost = Arc::<AtomicU64>::default();
        let log = Log { events: sender, key_space: None, lost: Arc::clone(&lost) };
        (Self(Some(log)), AuditEvents { events, lost })
    }

    /// The same log for the port of a team's key space, whose users are not the cluster's.
    #[must_use]
    pub fn of_key_space(&self, name: &str) -> Self {
        Self(self.0.clone().map(|log| Log { key_space: Some(name.into()), ..log }))
    }

    /// Logs an administrative request, as soon as there is room.
    pub async fn administrative(&self, event: AuditEvent) {
        if let Some(log) = &self.0 {
            // Without a writer, the node is stopping.
            let _ = log.events.send((log.key_space.clone(), event)).await;
        }
    }

    /// Logs a refusal. If there are more than can be written, they are only counted: refusals cost their
    /// sender nothing, and must not delay others.
    pub fn refusal(&self, event: AuditEvent) {
        if let Some(log) = &self.0
            && log.events.try_send((log.key_space.clone(), event)).is_err()
        {
            log.lost.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl AuditEvents {
    /// The next event.
    pub async fn next(&mut self) -> Option<AuditEvent> {
        self.events.recv().await.map(|(_, event)| event)
    }

    /// The next event, if one waits.
    pub fn try_next(&mut self) -> Option<AuditEvent> {
        self.events.try_recv().ok().map(|(_, event)| event)
    }

    /// The next line, for a thread that may wait.
    pub fn next_blocking(&mut self) -> Option<AuditLine> {
        self.events.blocking_recv()
    }

    /// How many refusals were only counted since the last call.
    #[must_use]
    pub fn take_lost(&self) -> u64 {
        self.lost.swap(0, Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_flood_of_refusals_is_counted_and_administrators_wait_for_space() {
        let (audit, mut events) = Audit::channel();
        let event = |user: &str| AuditEvent {
            user: Some(user.to_owned()),
            address: None,
            request: "Put".to_owned(),
            resource: String::new(),
            result: AuditResult::Done,
        };
        for _ in 0..AUDIT_EVENTS_MAX + 3 {
            audit.refusal(event("eve"));
        }
        assert_eq!((events.take_lost(), events.take_lost()), (3, 0));
        let waiting = tokio::spawn({
            let (audit, event) = (audit.clone(), event("root"));
            async move { audit.administrative(event).await }
        });
        let mut last = None;
        for _ in 0..=AUDIT_EVENTS_MAX {
            last = events.next().await;
        }
        waiting.await.unwrap();
        assert_eq!(last, Some(event("root")));
    }
}
