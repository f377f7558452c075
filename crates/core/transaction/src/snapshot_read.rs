//! Reads keys of several groups as of one moment.
//!
//! # Invariants
//! The moment is that of the read of one group. Every other group is read before and after it, and none of its keys was
//! written, deleted or blocked in between. Guards and pauses only make that likely.

use crate::participants::{prepare, resolve_in};
use crate::pause::Pause;
use crate::resolver::{end, start};
use crate::task::{Io, Report, in_each};
use crate::{Config, Found, Query, READ_TRIES_UNGUARDED, Reason, Snapshot, Task, TransactionFault};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::{GroupId, Instant};
use synod_mvcc::{Attempt, CommitProtocol, Fate, IntentWrite, Part, Refusal, RightsCheck};

/// The keys to read in one group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Wanted {
    /// The keys.
    pub keys: Vec<Bytes>,
    /// The version of the rights that allow it, for guards. See also [`Snapshot::required_rights`].
    pub check: RightsCheck,
}

/// The keys of each group, or a group that could not be read.
pub type Snapshots = Result<BTreeMap<GroupId, Snapshot>, (GroupId, Reason)>;

/// Reads several groups as of one moment. `seed` must be random.
#[must_use]
pub fn read(
    config: Config,
    seed: u64,
    now: Instant,
    wanted: BTreeMap<GroupId, Wanted>,
) -> Task<Snapshots> {
    Task::start(config, seed, now, move |io, report| async move {
        SnapshotRead { io, report, wanted }.run().await
    })
}

struct SnapshotRead {
    io: Io,
    report: Report<Snapshots>,
    wanted: BTreeMap<GroupId, Wanted>,
}

impl SnapshotRead {
    async fn run(self) -> Snapshots {
        let (io, mut tries) = (&self.io, 0);
        let give_up_at = io.now().after(io.config.retry_timeout);
        loop {
            tries += 1;
            let read = match tries {
                ..=READ_TRIES_UNGUARDED => self.read_around().await,
                _ => self.read_guarded(tries > READ_TRIES_UNGUARDED + 1).await,
            };
            let may_retry = tries < io.config.attempts_max && io.now() < give_up_at;
            match read {
                Err((group, Reason::Refused(Refusal::BlockedByIntent(owner)))) if may_retry => {
                    end(io, group, owner).await;
                }
                Err((_, Reason::Contended)) if may_retry => {}
                Err((_, Reason::Unreachable)) if may_retry => {
                    // A group that is down is no reason to hold up the others with guards.
                    tries = 0;
                }
                ended => return ended,
            }
        }
    }

    /// Reads while guards keep writers away. A pause keeps intents from being in the way of the guards.
    async fn read_guarded(&self, pauses: bool) -> Snapshots {
        let groups = self.wanted.keys().copied().filter(|group| *group != GroupId::DEFAULT);
        let (io, participants) = (&self.io, groups.collect::<Vec<_>>());
        let pause = if pauses { Some(Pause::begin(io, participants.clone()).await) } else { None };
        let transaction = pause.as_ref().map_or_else(|| io.draw_id(), |pause| pause.id);
        let (protocol, start) = (CommitProtocol::TwoPhase, start(io).await);
        let attempt = Attempt { transaction, protocol, start, participants };
        let guarded = prepare(io, &attempt, |group| self.guards(group)).await;
        let read = self.read_around().await;
        if read.is_ok() {
            self.report.get_or_init(|| read.clone());
        }
        resolve_in(io, &guarded.touched, transaction, Fate::Aborted).await;
        if let Some(pause) = pause {
            pause.end(io).await;
        }
        read
    }

    fn guards(&self, group: GroupId) -> (Part, RightsCheck) {
        let Wanted { keys, check } = &self.wanted[&group];
        let keys: BTreeSet<&Bytes> = keys.iter().collect();
        let writes = keys.into_iter().map(|key| (key.clone(), IntentWrite::Guard)).collect();
        (Part { writes, ..Part::default() }, *check)
    }

    /// The lowest group is in the middle. That is the default key space if it takes part, which cannot be guarded.
    async fn read_around(&self) -> Snapshots {
        let groups: Vec<GroupId> = self.wanted.keys().copied().collect();
        let (middle, others) = groups.split_at(groups.len().min(1));
        let mut found = self.read_each(others).await?;
        let at_the_moment = self.read_each(middle).await?;
        if !self.io.has(TransactionFault::ReadOnce) {
            for (group, after) in self.read_each(others).await? {
                if after.last_change > found[&group].revision {
                    return Err((group, Reason::Contended));
                }
            }
        }
        found.extend(at_the_moment);
        Ok(found)
    }

    async fn read_each(&self, groups: &[GroupId]) -> Snapshots {
        let read = |group| {
            let keys = &self.wanted[&group].keys;
            self.io.retry(move || self.io.query(group, Query::Keys(keys.clone())))
        };
        let mut snapshots = BTreeMap::new();
        for (group, found) in in_each(groups, read).await {
            let snapshot = match found {
                Ok(Found::Keys(keys)) => {
                    keys.map_err(|it| Reason::Refused(Refusal::BlockedByIntent(it)))
                }
                Ok(_) => Err(Reason::Unreachable),
                Err(lost) => Err(lost.into()),
            };
            snapshots.insert(group, snapshot.map_err(|reason| (group, reason))?);
        }
        Ok(snapshots)
    }
}
