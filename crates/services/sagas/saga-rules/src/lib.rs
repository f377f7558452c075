//! The rules of transactions over the databases of several services: sagas, TCC, two-phase messages and XA. Sans-IO.
//!
//! A [`Transaction`] is a [`Definition`] and its [`Progress`], stored as keys of one group ([`store`]).
//!
//! | question | answer |
//! |---|---|
//! | What does a client's request change? | [`Request::decide`] |
//! | Which service is called next, and when? | [`Transaction::agenda`] |
//! | What does its response change? | [`Transaction::record`] |
//! | Which of many transactions runs now? | [`Schedule`] |
//!
//! # Invariants
//! - A call is due only by a committed state, and every change is a compare-and-swap. So a deposed leader can repeat a call, but
//!   cannot make one that its successor does not expect.
//! - A transaction that aborts undoes every step that any leader may have called, also those without a result.
//! - A decision is final: no transaction both confirms and cancels.
//!
//! # Tests
//! `tests/suite/simulation.rs` runs clients and several leaders with stale states against services with barriers. It loses,
//! delays and repeats their messages, and shows that injected faults are detected.

mod agenda;
mod codec;
mod definition;
pub mod limits;
mod progress;
mod request;
mod results;
mod schedule;
mod service;
pub mod store;

pub use agenda::{Call, Due, Task};
pub use definition::{Definition, Invalid, Kind, Options, Step, check_id};
pub use progress::{Attempts, Progress, Status, StepProgress, StepState};
pub use request::{Refusal, Request};
pub use results::Outcome;
pub use schedule::{Schedule, Summary, service_of};
pub use service::SAGAS;

/// One transaction, without its id. Times are in milliseconds since 1970.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Transaction {
    /// What its client has asked for.
    pub definition: Definition,
    /// How far it has come.
    pub progress: Progress,
}
