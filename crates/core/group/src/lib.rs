//! One store's member of a replicated group: a replica, with the services that its host and clients
//! need on top of it.
//!
//! [`Group`] gives every proposal, read and question exactly one outcome, forwards requests to the
//! leader, returns committed entries in order, and transfers snapshots. A *question* is a query
//! that only a confirmed leader may answer, such as a lease's remaining time. Every input goes
//! through [`Group::handle`]; the results come out of [`Group::take_effects`] and
//! [`Group::take_committed`].
//!
//! The crate does no IO and does not interpret commands: the host applies entries to the state
//! machine and reports back.
//!
//! # Invariants
//!
//! - A leader takes a forwarded proposal at most once.
//! - "Refused" is reported only if the proposal is not in the log and never will be.
//! - An entry is returned for applying only after it is durable on this store.
//! - Equal inputs give equal effects.
//!
//! # Tests
//!
//! Each module has its own, and the simulator, `synod-sim`, runs whole clusters of groups through
//! every fault.

mod catch_up;
mod config;
mod consensus;
mod control;
mod damage;
mod deferral;
mod effects;
mod group;
mod input;
mod leader_term;
pub mod limits;
mod message;
mod proposals;
mod propose;
mod read;
pub mod recording;
mod requests;
mod snapshot_sessions;
mod snapshot_transfer;
mod wire;

pub use catch_up::Backlog;
pub use config::{GroupConfig, GroupFault, GroupStatus, StatusMark};
pub use consensus::Consensus;
pub use damage::{Damage, Repair};
pub use effects::{
    Committed, ControlRefused, Evaluate, GroupEffects, LogWrite, Outcome, Outgoing, RefusedReason,
    SnapshotEffect, UnknownReason,
};
pub use group::{Awaited, Group};
pub use input::{AskId, Input, Proposal, RequestId};
pub use message::{ForwardedAnswer, ForwardedProposal, ForwardedQuestion, GroupMessage};
pub use wire::{MESSAGE_VERSION, decode_message, encode_message};
