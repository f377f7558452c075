//! A node's work on sagas, TCC, two-phase messages and XA. `synod-saga-rules` decides; this crate has the clock and the network.
//!
//! | part | runs on | module |
//! |---|---|---|
//! | dtm's HTTP API | every member | `dtm` |
//! | reads and changes, with the caller's rights | every member | `sagas`, `commit` |
//! | counting open transactions, and waking requests that wait for a result | every member | `follow` |
//! | calls to services, timeouts and expiry | the leader of the group | `leader`, `calls` |
//!
//! # Invariants
//! - A node calls only URLs on its own [`AllowList`], and follows no redirect.
//! - A leader commits results, timeouts and deletions only in its term.
//! - No refusal rests on a state that may be behind.
//! - No response, log line or metric has a token or one of a transaction's headers.
//!
//! # Tests
//! Parsers are tested beside their code. `tests/slow/sagas.rs` of `synod-sim-nodes` changes and stalls leaders, and lets
//! transactions expire. `sagas.rs` in the suite of the binary runs real nodes, and `tests/sagas/` runs dtm's
//! clients, compares with dtm's server, and kills processes.

mod allow_list;
mod calls;
mod changes;
mod commit;
mod dtm;
mod error;
mod follow;
mod leader;
mod limits;
mod metrics;
mod sagas;
mod token;

pub use allow_list::{AllowList, AllowedUrl};
pub use dtm::{before, parses};
pub use error::Error;
pub use sagas::{Health, Sagas, SagasOptions};
pub use synod_contract::sagas::password_of;
