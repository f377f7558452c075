//! Counts what a request costs, and compares that with a row of the table.

use super::ALLOCATOR;
use std::time::Duration;
use synod_access::{Backend, Context};
use synod_consensus::GroupId;
use synod_sim_nodes::scripted::Cluster;
use tokio::time::sleep;

pub(crate) const HEADING: &str = "| request | log entries | quorum reads | sends | syncs | allocations |\n\
                                  |---|---|---|---|---|---|\n";
const COLUMNS: usize = 5;

/// These requests open streams and fill caches.
const WARM_UP_REQUESTS: usize = 16;
/// Many more than the frontend lists as its slowest requests. Only about one in twenty meets no background work.
const MEASURED_REQUESTS: usize = 150;

/// The pause after a response. The last replica finishes in it, and no group counts as busy.
const SETTLING: Duration = Duration::from_millis(25);

/// Allocations may differ by the larger of these, because they depend on the order of threads, and compilers optimize a few away.
const ALLOCATIONS_TOLERANCE: u64 = 2;
const ALLOCATIONS_TOLERANCE_PERCENT: u64 = 3;

/// The same for a request that also writes chunks, which more threads take part in.
const CHUNKS_TOLERANCE_PERCENT: u64 = 8;

/// The syncs of a request that writes only the logs.
const LOG_SYNCS: u64 = 3;

/// The figures of a row, in the order of [`HEADING`].
#[derive(Default)]
pub(crate) struct Cost([u64; COLUMNS]);

impl Cost {
    /// Sends requests one at a time, each with its number. Returns the lowest of each count, which is free of background work.
    pub(crate) async fn of(cluster: &Cluster, mut request: impl AsyncFnMut(usize)) -> Self {
        let mut lowest = [u64::MAX; COLUMNS];
        for number in 0..WARM_UP_REQUESTS + MEASURED_REQUESTS {
            let before = Self::so_far(cluster);
            request(number).await;
            sleep(SETTLING).await;
            let after = Self::so_far(cluster);
            if number >= WARM_UP_REQUESTS {
                lowest = std::array::from_fn(|at| lowest[at].min(after.0[at] - before.0[at]));
            }
        }
        Self(lowest)
    }

    fn so_far(cluster: &Cluster) -> Self {
        let leader = cluster.members()[0].handle();
        let committed = |group| leader.status(&Context::new(group)).committed_index;
        let stages = leader.metrics(&Context::new(GroupId::DEFAULT)).stages;
        let reads = stages.iter().filter(|it| it.kind == "read").map(|it| it.durations.count());
        let usage = cluster.members().iter().map(|member| member.machine().usage());
        Self([
            leader.host().groups().into_iter().map(committed).sum(),
            reads.max().unwrap_or(0),
            usage.clone().map(|it| it.sends).sum(),
            usage.map(|it| it.syncs).sum(),
            ALLOCATOR.allocations(),
        ])
    }

    /// Reads the row of a request.
    pub(crate) fn find(table: &str, request: &str) -> Option<Self> {
        let start = format!("| {request} |");
        let row = table.lines().find_map(|line| line.strip_prefix(&start))?;
        let figures = row.split_terminator('|').map(|cell| cell.trim().parse().ok());
        let figures: Vec<u64> = figures.collect::<Option<_>>()?;
        figures.try_into().ok().map(Self)
    }

    pub(crate) fn row(&self, request: &str) -> String {
        let figures = self.0.map(|figure| figure.to_string());
        format!("| {request} | {} |\n", figures.join(" | "))
    }

    /// A lower cost does not match either: otherwise the next feature could spend the gain unnoticed.
    pub(crate) fn matches(&self, pinned: &Self) -> bool {
        let [counts @ .., allocations] = self.0;
        let [pinned_counts @ .., pinned_allocations] = pinned.0;
        let [.., syncs] = pinned_counts;
        let percent = if syncs > LOG_SYNCS {
            CHUNKS_TOLERANCE_PERCENT
        } else {
            ALLOCATIONS_TOLERANCE_PERCENT
        };
        let share = pinned_allocations * percent / 100;
        let tolerance = share.max(ALLOCATIONS_TOLERANCE);
        counts == pinned_counts && allocations.abs_diff(pinned_allocations) <= tolerance
    }
}
