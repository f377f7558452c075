//! Tests that decide each step: who leads, who stalls, and how much time passes.
//!
//! ```ignore
//! #[test]
//! fn a_new_leader_goes_on() {
//!     Nodes::DEFAULT.run(async |cluster| cluster.elect(GroupId::DEFAULT, 1).await);
//! }
//! ```
//!
//! The test runs on the machine of member 2, so it may call the services of that member directly. Calls to the services of
//! another one go through [`Member::on`].

mod cluster;
mod member;

pub use cluster::Cluster;
pub use member::Member;

use crate::run::simulate_tasks;
use std::time::Duration;
use synod_node::HostFault;
use synod_sim_os::{elapsed, try_in_own_process};
use synod_testkit::budget;
use tokio::time::sleep;
use tracing::level_filters::LevelFilter;

/// How often [`eventually`] looks, and for how long.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);
const LOOK_TIMEOUT: Duration = Duration::from_mins(10);

/// Added to the seed of a run without the fence.
const UNFENCED: u64 = 1000;

/// How the three nodes of a test are started.
#[derive(Clone, Copy, Debug)]
pub struct Nodes {
    /// Of all of them.
    pub flags: &'static [&'static str],
    /// The ports that member 0 does not open, such as `kafka`.
    pub closed_ports: &'static [&'static str],
}

impl Nodes {
    /// With default settings and all ports.
    pub const DEFAULT: Self = Self { flags: &[], closed_ports: &[] };

    /// Runs a test in a process of its own: with one seed, or with ten if `SYNOD_SEARCH=whole`. A failure shows the nodes' log.
    pub fn run(self, test: impl AsyncFnOnce(Cluster) + Copy + Send) {
        for seed in 0..budget(1, 10) {
            self.try_case(seed, test).unwrap_or_else(|printed| panic!("{printed}"));
        }
    }

    /// Like [`Nodes::run`]. It also requires that the test fails if the proposals of a stalled leader are not bound to its term.
    pub fn run_with_and_without_fence(self, test: impl AsyncFnOnce(Cluster) + Copy + Send) {
        self.run(test);
        for seed in 0..budget(1, 10) {
            assert!(self.try_case(UNFENCED + seed, test).is_err(), "it passes without the fence");
        }
    }

    fn try_case(self, case: u64, test: impl AsyncFnOnce(Cluster) + Send) -> Result<String, String> {
        try_in_own_process(case, |case| {
            let fault = if case < UNFENCED { HostFault::NoDeadline } else { HostFault::NoFence };
            simulate_tasks(case % UNFENCED, LevelFilter::INFO, async move || {
                let cluster = Cluster::start(self, fault).await;
                cluster.client().on(test(cluster.clone())).await;
            });
        })
    }
}

/// Lets time pass until `holds`.
///
/// # Panics
/// If that takes ten minutes.
pub async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let deadline = elapsed() + LOOK_TIMEOUT;
    while !holds().await {
        assert!(elapsed() < deadline, "waited in vain until {what}");
        sleep(LOOK_INTERVAL).await;
    }
}
