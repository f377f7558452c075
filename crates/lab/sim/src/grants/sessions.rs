//! Compares what lock clients learned of their sessions with when the log ended them.

use super::checks::{Checked, broken};
use crate::check::ExecutedCommand;
use crate::history::{ClientRequest, Operation, Response};
use crate::time::{Micros, SECOND};
use crate::violation::{Property, Violation};
use std::collections::BTreeMap;
use synod_mvcc::{Attached, Command, LeaseId, Reply};

/// A lease whose id is used only once.
#[derive(Clone, Copy, Debug)]
struct LeaseLifetime {
    ttl_seconds: i64,
    linger_seconds: u32,
    lingers_since: Option<Micros>,
}

/// All leases of lock clients.
pub(super) struct Sessions {
    lives: BTreeMap<LeaseId, LeaseLifetime>,
    /// For each lease, when each acknowledged request was sent, and when it was acknowledged.
    acknowledged: BTreeMap<LeaseId, Vec<(Micros, Micros)>>,
    drift_per_million: i64,
}

impl Sessions {
    /// Collects the leases from the log. A lease that lingered too briefly is a violation.
    pub(super) fn of(
        executed: &[ExecutedCommand],
        drift_per_million: i64,
    ) -> Result<Self, Violation> {
        let mut sessions =
            Self { lives: BTreeMap::new(), acknowledged: BTreeMap::new(), drift_per_million };
        for done in executed {
            match &done.applied.result {
                Ok(Reply::LeaseGrant { lease, ttl_seconds, linger_seconds, .. }) => {
                    sessions.granted(*lease, *ttl_seconds, *linger_seconds);
                }
                Ok(Reply::SessionsAttached(attached)) => {
                    for (lease, attached) in attached {
                        if let Attached::Done { timeout_ms, .. } = attached {
                            sessions.granted(*lease, i64::from(*timeout_ms / 1000), 0);
                        }
                    }
                }
                Ok(Reply::LeaseEnd(end)) => {
                    for lease in &end.lingering {
                        sessions.life(*lease).lingers_since = Some(done.at);
                    }
                    for lease in &end.ended {
                        let life = *sessions.life(*lease);
                        if matches!(done.command, Command::LeaseExpire { .. }) {
                            sessions.check_lingering(*lease, life, done.at)?;
                        }
                    }
                }
                _ => {}
            }
        }
        Ok(sessions)
    }

    fn granted(&mut self, lease: LeaseId, ttl_seconds: i64, linger_seconds: u32) {
        let life = LeaseLifetime { ttl_seconds, linger_seconds, lingers_since: None };
        self.lives.insert(lease, life);
    }

    fn life(&mut self, lease: LeaseId) -> &mut LeaseLifetime {
        self.lives.get_mut(&lease).expect("what ends was granted")
    }

    /// Returns the minimum real duration of `seconds`, in microseconds. Both the lessor's and the
    /// client's clock may be wrong.
    fn at_least(&self, seconds: i64) -> u64 {
        u64::try_from(seconds * (SECOND as i64 - 2 * self.drift_per_million)).unwrap_or(0)
    }

    fn check_lingering(&self, lease: LeaseId, life: LeaseLifetime, at: Micros) -> Checked {
        let Some(since) = life.lingers_since else { return Ok(()) };
        if at >= since.plus(self.at_least(life.linger_seconds.into())) {
            return Ok(());
        }
        let detail = format!("{lease:?} ended too early: it lingered only since {since:?}");
        Err(broken(Property::LockDelay, at, detail))
    }

    /// Collects the grants and renewals that were acknowledged.
    pub(super) fn note_renewals<'a>(&mut self, operations: impl Iterator<Item = &'a Operation>) {
        for operation in operations {
            let Some(ended) = operation.ended else { continue };
            let lease = match (&operation.client_request, &operation.response) {
                (ClientRequest::Renew(lease), Response::Renewed(Some(_))) => *lease,
                (ClientRequest::Command { .. }, Response::Applied { applied, .. }) => {
                    match applied.result {
                        Ok(Reply::LeaseGrant { lease, .. }) => lease,
                        _ => continue,
                    }
                }
                _ => continue,
            };
            self.acknowledged.entry(lease).or_default().push((operation.invoked, ended));
        }
    }

    /// Returns the time until which the locks of a session that was not ended on request must not
    /// be granted to others, according to what was acknowledged by `learned_at`.
    pub(super) fn guarded_until(&self, lease: LeaseId, learned_at: Micros) -> Micros {
        let Some(life) = self.lives.get(&lease) else { return Micros(0) };
        let acknowledged = self.acknowledged.get(&lease).into_iter().flatten();
        let sent =
            acknowledged.filter(|(_, ended)| *ended <= learned_at).map(|(sent, _)| *sent).max();
        let seconds = life.ttl_seconds + i64::from(life.linger_seconds);
        sent.map_or(Micros(0), |sent| sent.plus(self.at_least(seconds)))
    }
}
