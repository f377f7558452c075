//! Counts what a request costs, and compares that with a row of the table.

use crate::ALLOCATOR;
use crate::servers::Servers;
use tokio::task::yield_now;

pub(crate) const HEADING: &str = "| request | log entries | quorum calls | stream writes | chunk operations | allocations |\n\
                                  |---|---|---|---|---|---|\n";
const COLUMNS: usize = 5;
const ALLOCATIONS_COLUMN: usize = COLUMNS - 1;

/// These requests open streams and fill caches.
const WARM_UP_REQUESTS: usize = 16;
/// Many more than the frontend lists as its slowest requests.
const MEASURED_REQUESTS: usize = 101;

/// How often all tasks get a turn after a response: far more than the last replica of a chunk needs to finish.
const SETTLING_TURNS: usize = 100;

/// Allocations may differ by the larger of these, because random ids differ in length, and compilers optimize a few away.
const ALLOCATIONS_TOLERANCE: u64 = 2;
const ALLOCATIONS_TOLERANCE_PERCENT: u64 = 3;

/// The figures of a row, in the order of [`HEADING`].
#[derive(Default)]
pub(crate) struct Cost([u64; COLUMNS]);

impl Cost {
    /// Sends requests one at a time, each with its number. Returns the median of each count, and the fewest allocations.
    ///
    /// The frontend allocates a record for a request that is among the slowest in real time. The minimum is free of that.
    pub(crate) async fn of(servers: &Servers, mut request: impl AsyncFnMut(usize)) -> Self {
        let mut columns: [Vec<u64>; COLUMNS] = Default::default();
        for number in 0..WARM_UP_REQUESTS + MEASURED_REQUESTS {
            let before = Self::so_far(servers);
            request(number).await;
            for _ in 0..SETTLING_TURNS {
                yield_now().await;
            }
            let after = Self::so_far(servers);
            for (position, column) in columns.iter_mut().enumerate() {
                column.push(after.0[position] - before.0[position]);
            }
        }
        for column in &mut columns {
            column.drain(..WARM_UP_REQUESTS);
            column.sort_unstable();
        }
        let mut figures = columns.each_ref().map(|column| column[MEASURED_REQUESTS / 2]);
        figures[ALLOCATIONS_COLUMN] = columns[ALLOCATIONS_COLUMN][0];
        Self(figures)
    }

    fn so_far(servers: &Servers) -> Self {
        let counts = servers.cluster.counts();
        let memory = ALLOCATOR.stats();
        Self([
            counts.entries,
            counts.quorum_calls,
            counts.stream_writes,
            servers.chunk_operations(),
            (memory.allocations + memory.reallocations) as u64,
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
        let share = pinned_allocations * ALLOCATIONS_TOLERANCE_PERCENT / 100;
        let tolerance = share.max(ALLOCATIONS_TOLERANCE);
        counts == pinned_counts && allocations.abs_diff(pinned_allocations) <= tolerance
    }
}
