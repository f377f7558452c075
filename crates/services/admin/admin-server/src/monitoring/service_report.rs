//! What services add to the report of a member.

use super::reports::{ChunkReport, SagaReport, State, StoreReport};
use synod_access::MemberProblem;
use synod_catalog::StoreFacts;
use synod_files_server::{Condition, Problems, StoreStatus};

/// The report of this member, while its services add to it.
#[derive(Debug)]
pub struct ServiceReport(pub(super) State);

impl ServiceReport {
    /// Adds a finding of `synod cluster health`, which every user may see.
    pub fn add_problem(&mut self, problem: MemberProblem) {
        self.0.problems.push(problem.into());
    }

    pub(crate) fn set_store(&mut self, facts: StoreFacts, status: &StoreStatus) {
        let Problems { missing, damaged, lost, .. } = status.problems;
        self.0.store =
            Some(StoreReport { examined_rows: facts.examined_rows.0, lacking: facts.lacking });
        self.0.chunks = ChunkReport {
            stored: status.chunks,
            repairable: (missing + damaged).saturating_sub(lost),
            lost,
            is_full: status.condition == Condition::Full,
        };
    }

    pub(crate) fn set_sagas(&mut self, health: synod_saga_server::Health) {
        self.0.sagas = SagaReport::of(health);
    }
}
