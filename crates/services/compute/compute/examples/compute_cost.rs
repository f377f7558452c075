//! What computing costs: latencies of small queries on three engines in one process, against
//! DataFusion alone on the same files; and the memory of an engine that has nothing to do.
//!
//! `cargo run --release -p synod-compute --features engine --example compute_cost [RUNS]`. All of it shares one
//! machine's cores, so throughput on three nodes says nothing; latency and overhead do.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

#[path = "../tests/common/mod.rs"]
mod common;

use std::time::{Duration, Instant};

use common::{Cluster, data};

/// Runs of each query, if nothing else is asked.
const RUNS: usize = 100;

fn main() {
    let runs = std::env::args().nth(1).map_or(RUNS, |runs| runs.parse().unwrap());
    let before = resident_bytes();
    let one = Cluster::start(1);
    let with_one = resident_bytes();
    let mut cluster = Cluster::start(3);
    let with_four = resident_bytes();
    println!(
        "memory resident (KiB): process {}, leader's engine {}, three more engines {}",
        before >> 10,
        (with_one - before) >> 10,
        (with_four - with_one) >> 10
    );
    drop(one);

    data::sales_csv(&cluster.path("small.csv"), 0, 1_000, 100);
    data::sales_directory(&cluster.path("sales"), 6, 20_000, 500);
    println!(
        "\n{:<34} {:>9} {:>9} {:>9} {:>9}",
        "query", "p50 ms", "p99 ms", "alone p50", "alone p99"
    );
    for (name, query) in queries(&cluster) {
        let on_cluster = measure(runs, || drop(cluster.sql(2, &query).unwrap()));
        let alone = measure(runs, || drop(cluster.runtime.block_on(common::alone_rows(&query))));
        println!(
            "{name:<34} {} {} {} {}",
            ms(on_cluster.0),
            ms(on_cluster.1),
            ms(alone.0),
            ms(alone.1)
        );
    }
    println!("\nmemory resident after all queries (KiB): {}", resident_bytes() >> 10);
    for node in 1..=3 {
        cluster.kill(node);
    }
}

fn queries(cluster: &Cluster) -> Vec<(&'static str, String)> {
    let directory = cluster.directory.path().display().to_string();
    let queries = [
        ("no table: SELECT 1", "SELECT 1"),
        ("count(*), a CSV of 1000 rows", "SELECT count(*) FROM 'DIR/small.csv'"),
        (
            "1 shuffle, a CSV of 1000 rows",
            "SELECT customer, sum(amount) FROM 'DIR/small.csv' GROUP BY customer",
        ),
        (
            "1 shuffle, 6 CSVs of 20000 rows",
            "SELECT customer, sum(amount) FROM 'DIR/sales/' GROUP BY customer",
        ),
        (
            "2 shuffles and a sort, the same",
            "SELECT a.item, count(*) AS n FROM 'DIR/sales/' a JOIN 'DIR/small.csv' b ON a.customer = b.customer GROUP BY a.item ORDER BY n, item",
        ),
    ];
    queries.map(|(name, query)| (name, query.replace("DIR", &directory))).into()
}

/// The median and the 99th percentile, after three runs that do not count.
fn measure(runs: usize, mut run: impl FnMut()) -> (Duration, Duration) {
    (0..3).for_each(|_| run());
    let mut times: Vec<Duration> = (0..runs)
        .map(|_| {
            let begun = Instant::now();
            run();
            begun.elapsed()
        })
        .collect();
    times.sort_unstable();
    (times[times.len() / 2], times[(times.len() * 99).div_ceil(100) - 1])
}

fn ms(time: Duration) -> String {
    format!("{:9.1}", time.as_secs_f64() * 1e3)
}

fn resident_bytes() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<usize>().unwrap() << 10
}
