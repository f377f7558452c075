//! Transactions over several groups: two-phase commit, intent resolution and consistent reads,
//! without IO.
//!
//! A host drives three state machines: [`Coordinator`] commits or aborts one transaction;
//! [`IntentResolver`] resolves one intent that blocks a request; [`SnapshotRead`] reads several
//! groups as of one moment without writing. They emit [`Effect`]s, each with a [`Tag`], and take
//! [`Answer`]s. `docs/internals/transactions.md` describes the protocol; `synod-mvcc` applies its entries.
//!
//! The machines use no clock, network or thread, and keep nothing across a crash: the groups hold
//! all intents and records, from which others resolve what a dead coordinator leaves. A [`Spec`]
//! arrives complete; gathering a client's reads and writes is the host's part.
//!
//! A host may have effects carried out by another node, which hosts their group. `wire.rs` has the messages, and
//! [`Hosts`] decides who is asked.
//!
//! # Invariants
//!
//! - A commit is decided in the primary alone, and only after every participant has prepared. It is
//!   reported only once that decision is applied.
//! - "Aborted" is reported only if no commit was ever proposed, or if another decision was applied.
//! - Every machine ends, whatever is lost: each request has a time limit and a bounded number of
//!   tries.
//! - Equal inputs give equal effects.
//!
//! # Tests
//!
//! `tests/` runs the machines against reference models of the key space, with answers that are
//! reordered and lost, and visits every step at which a coordinator can stop.

mod call;
mod config;
mod coordinator;
mod effect;
mod effect_buffer;
mod hosts;
mod limits;
mod outcome;
mod resolver;
mod resolvers;
mod round;
mod snapshot_read;
mod spec;
mod wire;

pub use config::{Config, TransactionFault};
pub use coordinator::Coordinator;
pub use effect::{Answer, Effect, Machine, Tag};
pub use hosts::{Hosts, Sent};
pub use limits::*;
pub use outcome::{Outcome, Reason};
pub use resolver::{IntentResolution, IntentResolver};
pub use snapshot_read::{Snapshot, SnapshotOutcome, SnapshotRead};
pub use spec::{Part, Spec};
