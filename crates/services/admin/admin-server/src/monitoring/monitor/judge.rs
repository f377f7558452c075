//! Gives the readiness probe and the removal of members their verdict.

use super::{Asking, Monitor, Outcome, Shared};
use crate::limits::UNREADY_AFTER;
use crate::monitoring::own_problems::expired_for_clients;
use crate::monitoring::readiness::{self, Ability, Lack};
use crate::monitoring::reports::State;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;
use synod_access::{CallFuture, Failure, Judge};
use synod_consensus::{GroupId, StoreId};

impl Monitor {
    /// Notes whether the node has yet to apply its file. The readiness probe fails meanwhile.
    pub fn set_applying(&self, is_applying: bool) {
        self.0.is_applying.store(is_applying, Ordering::Relaxed);
    }
}

impl Judge for Shared {
    /// Once a member was complete, its gaps no longer count: a change of rows would take all members out of their load balancer at
    /// once. From then on, [`readiness`] decides.
    fn incompleteness(self: Arc<Self>) -> CallFuture<Option<String>> {
        Box::pin(async move {
            if self.is_applying.load(Ordering::Relaxed) {
                return Ok(Some("the file of --apply is not applied yet".to_owned()));
            }
            if self.was_complete.load(Ordering::Relaxed) {
                let lacks = self.lasting_lacks()?;
                if lacks.is_empty() {
                    return Ok(None);
                }
                let causes =
                    self.own_gaps.get(|_| Arc::clone(&self).compare_with_others(lacks)).await?;
                return Ok(clauses(&causes));
            }
            // An old state of group 0 may not say what this member should have.
            self.node.in_group(GroupId::META).linearize().await?;
            let gaps = self.own_gaps.get(|_| Arc::clone(&self).find_own_gaps()).await?;
            self.was_complete.fetch_or(gaps.is_empty(), Ordering::Relaxed);
            Ok(clauses(&gaps))
        })
    }

    fn expired_certificate(&self) -> Option<String> {
        expired_for_clients(&self.meter.certificates())
    }

    fn risk_of_removal(self: Arc<Self>, member: u64) -> CallFuture<Option<String>> {
        Box::pin(async move {
            let cluster = self.observe(None, Asking::QUICKLY).await?;
            // One that has not joined has no verdict, and no data.
            let verdict = cluster.verdicts().remove(&StoreId(member)).unwrap_or_default();
            Ok(clauses(&cluster.explain_risks(&verdict.against_removal)))
        })
    }
}

impl Shared {
    /// What the member has lacked for [`UNREADY_AFTER`]. It asks no other member.
    fn lasting_lacks(&self) -> Result<BTreeSet<Lack>, Failure> {
        let groups: Vec<_> = self.node.local_groups()?.into_iter().map(Into::into).collect();
        let problems = self.node.environment().problems.current();
        let problems: Vec<_> = problems.into_iter().map(Into::into).collect();
        let lacks = readiness::lacks_of(self.peers.store().0, &groups, &problems);
        let mut since = self.lacking_since.lock();
        since.retain(|lack, _| lacks.contains(lack));
        let has_lasted = |lack: &Lack| {
            since.entry(*lack).or_insert_with(Instant::now).elapsed() >= UNREADY_AFTER
        };
        Ok(lacks.into_iter().filter(has_lasted).collect())
    }

    async fn compare_with_others(
        self: Arc<Self>,
        lacks: BTreeSet<Lack>,
    ) -> Result<Vec<String>, Failure> {
        let mut members = self.node.overview()?.members;
        members.retain(|known| known.has_joined);
        let outcomes = self.ask_others::<State>(&members, Asking::QUICKLY).await;
        let mut all = vec![Ability::of(self.peers.store().0, &self.own_state().await?)];
        for (known, outcome) in members.iter().zip(outcomes) {
            if let Outcome::Reported(received) = outcome {
                all.push(Ability::of(known.member.id, &received.report));
            }
        }
        Ok(readiness::causes(&lacks, &all, members.len()))
    }

    /// Names no key spaces, because the probe needs no login.
    async fn find_own_gaps(self: Arc<Self>) -> Result<Vec<String>, Failure> {
        let cluster = self.observe(None, Asking::QUICKLY).await?;
        Ok(match cluster.verdicts().get(&self.peers.store()) {
            Some(verdict) => cluster.explain_gaps(&verdict.gaps, false),
            None => vec!["it is not a member".to_owned()],
        })
    }
}

pub(super) fn clauses(clauses: &[String]) -> Option<String> {
    (!clauses.is_empty()).then(|| clauses.join("; "))
}
