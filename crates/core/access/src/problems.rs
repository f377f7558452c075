//! Problems that a part of a node finds by itself. Each is a line in the log, and a finding of `synod cluster health`.

use crate::FindingKind;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use synod_consensus::{GroupId, StoreId};
use tokio::time::Instant;
use tracing::{info, warn};

/// How many problems of one kind a node keeps. Clients can choose subjects, and an operator needs only examples.
const SUBJECTS_MAX: usize = 16;

/// The kind of a leader's report that a follower is far behind, and that the gap shrinks.
pub const CATCHING_UP: FindingKind = FindingKind::new("replica-catching-up");

/// The kind of its report that the gap does not shrink.
pub const NOT_CATCHING_UP: FindingKind = FindingKind::new("replica-not-catching-up");

/// The subject of both kinds.
#[must_use]
pub fn catch_up_subject(follower: StoreId, group: GroupId) -> String {
    format!("{:x} {}", follower.0, group.0)
}

/// The kind of a leader's report that another member has stopped, because it differs from the majority. The subject is its name.
pub const MEMBER_QUARANTINED: FindingKind = FindingKind::new("member-quarantined");

/// The kind of a member's report that its disk takes no new data.
pub const DISK_FULL: FindingKind = FindingKind::new("disk-full");

/// The kind of its report that a replica is damaged. The subject is the group's id.
pub const REPLICA_DAMAGED: FindingKind = FindingKind::new("replica-damaged");

/// The kind of its report that a replica differs from the majority. The subject is the group's id.
pub const REPLICA_QUARANTINED: FindingKind = FindingKind::new("replica-quarantined");

/// The kind of its report that it lacks the master key of some objects.
pub const FILES_KEY_MISSING: FindingKind = FindingKind::new("files-key-missing");

/// The kind of its report that it refuses clients for lack of a resource, which is the subject.
pub const LIMIT_REACHED: FindingKind = FindingKind::new("limit-reached");

/// The kind of its report that the log of all its groups is damaged.
pub const LOG_DAMAGED: FindingKind = FindingKind::new("log-damaged");

/// Something that is wrong with a member.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MemberProblem {
    /// The kind of the finding.
    pub kind: FindingKind,
    /// Tells problems of one kind apart; may be empty.
    pub subject: String,
    /// Whether data is at risk or clients are not served.
    pub is_critical: bool,
    /// What is wrong and why, as sentences. Findings put the member's name in front.
    pub text: String,
    /// What to do, as sentences.
    pub remedy: &'static str,
}

/// Each problem by kind and subject, with the time at which it ends by itself.
type Raised = BTreeMap<(FindingKind, String), (MemberProblem, Option<Instant>)>;

/// The current problems of a node. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct MemberProblems(Arc<Mutex<Raised>>);

impl MemberProblems {
    /// Reports a problem until it is [cleared](Self::clear). Only its beginning is logged.
    pub fn raise(&self, problem: MemberProblem) {
        self.insert(problem, None);
    }

    /// Reports a problem that has no visible end, for `duration` after the last call.
    pub fn raise_for(&self, problem: MemberProblem, duration: Duration) {
        self.insert(problem, Some(Instant::now() + duration));
    }

    /// Ends a problem, if it was raised.
    pub fn clear(&self, kind: FindingKind, subject: &str) {
        if self.lock().remove(&(kind.clone(), subject.to_owned())).is_some() {
            info!(kind = kind.name(), subject, "the problem has ended");
        }
    }

    /// By kind and subject.
    #[must_use]
    pub fn current(&self) -> Vec<MemberProblem> {
        self.lock().values().map(|(problem, _)| problem.clone()).collect()
    }

    fn insert(&self, problem: MemberProblem, end: Option<Instant>) {
        let mut raised = self.lock();
        let key = (problem.kind.clone(), problem.subject.clone());
        if !raised.contains_key(&key) {
            if raised.keys().filter(|(kind, _)| *kind == problem.kind).count() >= SUBJECTS_MAX {
                return;
            }
            warn!(kind = problem.kind.name(), "{} {}", problem.text, problem.remedy);
        }
        raised.insert(key, (problem, end));
    }

    /// The problems that have not ended.
    fn lock(&self) -> MutexGuard<'_, Raised> {
        let mut raised = self.0.lock();
        raised.retain(|_, (_, end)| end.is_none_or(|end| Instant::now() < end));
        raised
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(kind: &'static str, subject: usize) -> MemberProblem {
        let kind = FindingKind::new(kind);
        MemberProblem { kind, subject: subject.to_string(), ..MemberProblem::default() }
    }

    #[test]
    fn a_problem_ends_when_it_is_cleared_or_its_time_is_over() {
        let problems = MemberProblems::default();
        problems.raise(problem("a", 0));
        problems.raise_for(problem("b", 0), Duration::ZERO);
        assert_eq!(problems.current(), [problem("a", 0)]);
        problems.clear(FindingKind::new("a"), "0");
        assert_eq!(problems.current(), []);
    }

    #[test]
    fn many_problems_of_one_kind_hide_no_other_kind() {
        let problems = MemberProblems::default();
        (0..1000).for_each(|subject| problems.raise(problem("a", subject)));
        problems.raise(problem("b", 0));
        assert_eq!(problems.current().len(), SUBJECTS_MAX + 1);
    }
}
