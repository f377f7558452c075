//! The searched scopes: models with bounds and a name. `cargo test` searches the small ones, the
//! program of this crate any.
//!
//! # Invariants
//! A named scope obeys every rule. Tests disable rules.

pub mod commit;
pub mod durable;
pub mod paxos;
pub mod raft;

use crate::checker::{Outcome, search};
use crate::durable::Durable;
use crate::paxos::Paxos;
use crate::raft::Raft;
use crate::three_phase::{self, ThreePhase};
use crate::two_phase::{self, TwoPhase};
use crate::{durable as durable_model, paxos as paxos_model, raft as raft_model};
use std::fmt::Debug;

/// A model of any kind.
#[derive(Clone, Debug)]
pub enum AnyModel {
    /// The durable-write contract.
    Durable(Durable),
    /// Raft with membership changes.
    Raft(Raft),
    /// Multi-Paxos with membership changes.
    Paxos(Paxos),
    /// Two-phase commit.
    TwoPhase(TwoPhase),
    /// Three-phase commit.
    ThreePhase(ThreePhase),
}

/// A named model.
#[derive(Clone, Debug)]
pub struct Scope {
    /// The name on the command line.
    pub name: &'static str,
    /// A short description.
    pub about: &'static str,
    /// The model.
    pub model: AnyModel,
}

impl Scope {
    /// Disables the rule of that name. Returns `None` if the model has no such rule.
    #[must_use]
    pub fn without(mut self, rule: &str) -> Option<Self> {
        let named = |it: &dyn Debug| format!("{it:?}") == rule;
        match &mut self.model {
            AnyModel::Durable(model) => {
                let rule = durable_model::Rule::ALL.iter().find(|it| named(it))?;
                model.without.push(*rule);
            }
            AnyModel::Raft(model) => {
                let rule = raft_model::Rule::ALL.iter().find(|it| named(it))?;
                model.without.push(*rule);
            }
            AnyModel::Paxos(model) => {
                let rule = paxos_model::Rule::ALL.iter().find(|it| named(it))?;
                model.without.push(*rule);
                // Search for the consequences, not for the first log that differs.
                model.checks_logs = false;
            }
            AnyModel::TwoPhase(model) => {
                model.without.push(*two_phase::Rule::ALL.iter().find(|it| named(it))?);
            }
            AnyModel::ThreePhase(model) => {
                model.without.push(*three_phase::Rule::ALL.iter().find(|it| named(it))?);
            }
        }
        Some(self)
    }

    /// Searches until `states_max` states were found.
    #[must_use]
    pub fn search(&self, states_max: usize) -> Outcome {
        match &self.model {
            AnyModel::Durable(model) => search(model, states_max),
            AnyModel::Raft(model) => search(model, states_max),
            AnyModel::Paxos(model) => search(model, states_max),
            AnyModel::TwoPhase(model) => search(model, states_max),
            AnyModel::ThreePhase(model) => search(model, states_max),
        }
    }
}

/// Returns the scopes that `cargo test` searches completely.
#[must_use]
pub fn small() -> Vec<Scope> {
    [durable::small(), raft::small(), paxos::small(), commit::small()].concat()
}

/// Returns the scopes for longer searches.
#[must_use]
pub fn large() -> Vec<Scope> {
    [durable::large(), raft::large(), paxos::large(), commit::large()].concat()
}
