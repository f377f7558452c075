//! Keeps commits over several groups out of some groups for a moment.
//!
//! # Invariants
//! From the end of [`pause`] until [`resume`], a commit has taken effect in all or none of the groups whose pause lasts,
//! and in the default key space.

use crate::resolver::end_all;
use crate::task::{Io, in_each};
use crate::{Config, IntentResolution, Task};
use synod_consensus::{GroupId, Instant};
use synod_mvcc::{TransactionCommand, TransactionId, TransactionReply};

/// A pause that has begun. Each group's leader ends it after [`crate::PAUSE_LEASE`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pause {
    /// The only transaction that the groups prepare meanwhile.
    pub(crate) id: TransactionId,
    /// The groups that were asked to pause.
    asked: Vec<GroupId>,
    /// Those that did, and have ended all their transactions.
    pub drained: Vec<GroupId>,
}

/// Pauses groups, and ends their open transactions. The default key space needs no pause.
#[must_use]
pub fn pause(config: Config, seed: u64, now: Instant, groups: Vec<GroupId>) -> Task<Pause> {
    Task::start(config, seed, now, move |io, _| async move { Pause::begin(&io, groups).await })
}

/// Ends a pause. The outcome has the drained groups in which it was in force until now.
#[must_use]
pub fn resume(config: Config, seed: u64, now: Instant, pause: Pause) -> Task<Vec<GroupId>> {
    Task::start(config, seed, now, move |io, _| async move { pause.end(&io).await })
}

impl Pause {
    pub(crate) async fn begin(io: &Io, asked: Vec<GroupId>) -> Self {
        let id = io.draw_id();
        // Never retried: a late copy could renew a pause that has ended.
        let drain = |group| async move {
            io.step(group, TransactionCommand::Pause(id)).await.is_ok()
                && end_all(io, group).await == IntentResolution::Resolved
        };
        let drained = in_each(&asked, drain).await.into_iter().filter(|it| it.1);
        Self { id, drained: drained.map(|it| it.0).collect(), asked }
    }

    pub(crate) async fn end(self, io: &Io) -> Vec<GroupId> {
        let resume = |group| io.step(group, TransactionCommand::Resume(self.id));
        let lasted = in_each(&self.asked, resume).await.into_iter().filter(|(group, reply)| {
            self.drained.contains(group)
                && *reply == Ok(TransactionReply::Resumed { has_lasted: true })
        });
        lasted.map(|it| it.0).collect()
    }
}
