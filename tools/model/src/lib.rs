//! Models of the parts that are specific to Synod's protocols, and an explicit-state model checker.
//!
//! [`durable`] is the durable-write contract, [`raft`] joint memberships that take effect when
//! appended, and [`paxos`] phase 1 in chunks that follows the newest membership, merged logs
//! instead of independent positions, and flexible quorums. [`two_phase`] and [`three_phase`] are
//! commits over several groups. The models follow the papers and `docs/internals/`. Each step is a
//! function with its guard. Each rule can be disabled; then [`checker::search`] shows, step by step,
//! what goes wrong. [`scopes`] defines the searched configurations.
//!
//! The models share no code with the protocols: this crate has no dependencies. Whether the code
//! matches the models is checked elsewhere, by scripts and by searches of the code itself. Time,
//! leases and liveness are not modelled.
//!
//! # Invariants
//! - A search visits all states up to its depth, and its trace is a shortest one.
//! - Equal models give equal searches.
//!
//! # Tests
//! `tests/suite/every_state.rs` visits all states of small scopes; `tests/suite/broken_rules.rs`
//! disables every rule, one at a time. `cargo run --release -p synod-model` searches larger scopes.

pub mod checker;
pub mod commit;
pub mod durable;
pub mod fingerprint;
pub mod log;
pub mod membership;
pub mod paxos;
pub mod raft;
pub mod scopes;
pub mod three_phase;
pub mod two_phase;
mod visited;
