//! The cluster time: the wall clock time that a majority of the members confirms.
//!
//! Whatever is stamped, expired or deleted by age reads a [`ClusterClock`]. It runs on the node's monotonic clock, and
//! [`Tracker`] decides its offset from samples of the members' wall clocks. `synod-node` takes the samples.
//!
//! # Invariants
//! - The wall clocks of a minority never move the cluster time by more than [`AGREEMENT`].
//! - After a jump ahead by more than [`JUMP_MAX`], or a restore, the skipped time makes no data older for [`GRACE_PERIOD`].
//! - A jump ahead while the cluster runs is no downtime. It makes no data older until an operator accepts it.
//! - After such a jump back, no time is confirmed until an operator accepts it, unless it undoes a jump ahead.
//! - While the time is in doubt, stamps take the later candidate: a late stamp only delays a deletion.
//! - [`machine_time`] is the only read of the wall clock. `clippy.toml` forbids others.
//!
//! # Tests
//! `tracker/tests.rs` and `gaps.rs` have the rules; `tests/cluster/test_lifecycle.py` sets the clocks of real nodes wrong.

mod cluster_clock;
mod confirmed_time;
mod gaps;
mod jumps;
mod suspension;
mod tracker;

pub use cluster_clock::ClusterClock;
pub use confirmed_time::ConfirmedTime;
pub use gaps::{GAPS_MAX, GRACE_PERIOD, Gap, Gaps};
pub use suspension::time_suspended;
pub use tracker::{AGREEMENT, JUMP_MAX, Reading, Recorded, Samples, Standing, Tracker};

use std::time::{Duration, SystemTime};

/// The wall clock of this machine, since 1970. It may be wrong, so the cluster stamps and deletes nothing by it. It is for
/// comparisons with other machines (certificates, reports), and for what is only shown.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "the one read of the wall clock")]
pub fn machine_time() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// [`machine_time`] in milliseconds.
#[must_use]
pub fn machine_time_ms() -> u64 {
    u64::try_from(machine_time().as_millis()).unwrap_or(u64::MAX)
}

/// [`machine_time`] as the standard library's type.
#[must_use]
pub fn machine_system_time() -> SystemTime {
    SystemTime::UNIX_EPOCH + machine_time()
}
