//! What a service implements, and what it may use. Every service depends on this crate, and it depends on none of them.
//!
//! A service implements [`RunningService`]: its calls, pages, metrics, findings and tasks. It may use:
//!
//! | for | |
//! |---|---|
//! | a gRPC call | [`ServiceBase`] admits it as a [`Call`], with its user's rights; [`errors`] and [`header`] are those of etcd's API |
//! | groups | [`synod_access::GroupFinder`] finds and creates them, and [`synod_access::Access::update`] changes their records |
//! | time | the clock in [`synod_access::Environment`], and tokio's timers |
//! | other members | [`synod_access::Calls`] sends requests, and [`synod_access::serve_calls`] responds to them |
//! | a task on one able member | [`while_leading`] and [`while_leading_each`], which fence it |
//! | findings | [`Finding`], and the building blocks in [`diagnosis`] |
//! | a quota on data in several groups | [`quota::RecentSizes`], and [`growth`] for the warning before it is reached |
//!
//! The node implements the traits below these.
//!
//! # Invariants
//! - A call reaches the cluster only through the [`Call`] that admitted it, with the rights of its user.
//! - Every error states whether the request certainly had no effect.
//! - A command that a [`Leader`] proposes to its group takes effect only in its term.
//!
//! # Tests
//! `tests/slow/leaders.rs` of `synod-sim-nodes` tests the tasks of leaders. The tests of `synod-etcd-server` cover calls and errors.

mod base;
mod call;
pub mod convert;
pub mod diagnosis;
pub mod errors;
mod finding;
mod grant;
pub mod growth;
pub mod header;
mod intents;
mod leader;
pub mod limits;
pub mod quota;
mod recent;
mod report;
mod running;

pub use base::{ServiceBase, Shared};
pub use call::Call;
pub use finding::{Finding, list};
pub use grant::{Granted, grant};
pub use leader::{Leader, while_leading, while_leading_each};
pub use limits::Limits;
pub use recent::Recent;
pub use report::{
    ChunkReport, ChunkSpace, FILES_FULL, Reported, SagaReport, ServiceReport, StoreReport,
};
pub use running::{Examination, PartitionCounts, RunningService, RunningServices};
