//! Lets the removal of a member wait until the others have its data. `synod-catalog` decides when they do.

use super::change::{refused, unreadable};
use crate::handle::NodeHandle;
use crate::limits::{HAND_OVER_TIMEOUT, MEMBERS_STEP_INTERVAL};
use crate::roster::Roster;
use synod_access::{Failure, HandOverRefusal, MemberRefusal};
use synod_catalog::{Leaving, PutIfUnchanged, StoreNote, ask_to_leave, forget_store};
use synod_consensus::StoreId;
use tokio::time::{Instant, sleep};
use tracing::warn;

/// The state of one request to remove a member.
pub(super) struct HandOverWait<'a> {
    node: &'a NodeHandle,
    /// Whether the operator accepts the loss of what only this member has.
    is_forced: bool,
    /// When the request is refused.
    deadline: Instant,
    /// Whether the member was asked to hand over.
    is_asked: bool,
    /// The name of the member, if it has chunks and is removed without a hand-over.
    unreached: Option<String>,
}

impl<'a> HandOverWait<'a> {
    pub(super) fn new(node: &'a NodeHandle, is_forced: bool) -> Self {
        let deadline = Instant::now() + HAND_OVER_TIMEOUT;
        Self { node, is_forced, deadline, is_asked: false, unreached: None }
    }

    /// Returns what the entry that removes `store` requires and deletes; `None` after a pause, if the caller should try again.
    /// The caller has checked that nothing else speaks against the removal.
    pub(super) async fn removal(
        &mut self,
        store: StoreId,
        roster: &Roster,
    ) -> Result<Option<PutIfUnchanged>, Failure> {
        let Some(removal) = self.hand_over(store, roster).await? else { return Ok(None) };
        let Some(judge) = self.node.shared.environment.judge.get() else {
            return Ok(Some(removal));
        };
        let Some(risk) = judge.risk_of_removal(store.0).await? else { return Ok(Some(removal)) };
        if self.is_forced {
            warn!(
                member = self.node.name_of(store),
                "a member is removed by force, although {risk}"
            );
            return Ok(Some(removal));
        }
        self.pause(HandOverRefusal::Needed).await.map(|()| None)
    }

    async fn hand_over(
        &mut self,
        store: StoreId,
        roster: &Roster,
    ) -> Result<Option<PutIfUnchanged>, Failure> {
        self.unreached = None;
        if !self.node.reaches(store) {
            return self.removal_of_unreached(store).map(Some);
        }
        let leaving =
            Leaving::of(&self.node.host().status().meta().reader(), store, &roster.started());
        let obstacle = match leaving.map_err(unreadable)? {
            Leaving::Allowed(removal) => return Ok(Some(removal)),
            Leaving::Comparing => HandOverRefusal::Comparing,
            Leaving::Unconfirmed(chunks) => HandOverRefusal::Unconfirmed(chunks),
        };
        if std::mem::replace(&mut self.is_asked, true) {
            self.pause(obstacle).await?;
        } else {
            self.node.host().change_meta(&ask_to_leave(store)).await?;
        }
        Ok(None)
    }

    /// Waits before the next attempt, or refuses the request if its time is over.
    async fn pause(&self, obstacle: HandOverRefusal) -> Result<(), Failure> {
        if Instant::now() >= self.deadline {
            return Err(refused(MemberRefusal::HandOver(obstacle)));
        }
        sleep(MEMBERS_STEP_INTERVAL).await;
        Ok(())
    }

    fn removal_of_unreached(&mut self, store: StoreId) -> Result<PutIfUnchanged, Failure> {
        // The operator meant to remove a member that runs, and did not agree to lose its copies.
        if self.is_asked {
            return Err(refused(MemberRefusal::HandOver(HandOverRefusal::Interrupted)));
        }
        let note = StoreNote::read(&self.node.host().status().meta().reader(), store);
        self.unreached = note.map_err(unreadable)?.map(|_| self.node.name_of(store));
        Ok(forget_store(PutIfUnchanged::default(), store))
    }

    /// Call this once the member is removed.
    pub(super) fn warn_of_lost_copies(self) {
        if let Some(member) = self.unreached {
            warn!(
                member,
                "a member that cannot be reached was removed with its chunks of files: keep its \
                 directory chunks/ and its disks until `synod files status` shows that nothing is missing"
            );
        }
    }
}
