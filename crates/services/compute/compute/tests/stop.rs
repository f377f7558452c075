//! A stopped engine leaves nothing behind. This test has its own process, because it counts
//! threads.

#![allow(clippy::unwrap_used)]

mod common;

use std::time::{Duration, Instant};

use common::{Cluster, data, sql};
use tonic::Code;

/// Names of this process's threads that belong to engines.
fn engine_threads() -> Vec<String> {
    let tasks = std::fs::read_dir("/proc/self/task").unwrap().flatten();
    let names = tasks.filter_map(|task| std::fs::read_to_string(task.path().join("comm")).ok());
    let names = names.map(|name| name.trim().to_owned());
    let prefixes = ["synod-compute", "synod-schedule", "task_runner"];
    names.filter(|name| prefixes.iter().any(|prefix| name.starts_with(prefix))).collect()
}

#[test]
fn a_stopped_engine_leaves_no_thread_and_no_file() {
    assert_eq!(engine_threads(), Vec::<String>::new());
    let mut cluster = Cluster::start(3);
    data::sales_directory(&cluster.path("sales"), 6, 500, 50);
    let sales = cluster.path("sales");
    let query = format!(
        "SELECT a.customer, count(*) FROM '{0}/' a CROSS JOIN '{0}/' b \
         WHERE (a.amount * b.amount) % 7 < 2 GROUP BY a.customer",
        sales.display()
    );
    let service = cluster.service(2);
    let running = cluster.runtime.spawn(async move { sql(service, &query, |_| {}).await });
    while (1..=3).all(|node| cluster.engine(node).tasks() == 0) {
        assert!(!running.is_finished());
        std::thread::yield_now();
    }
    assert!(!engine_threads().is_empty());
    for node in 1..=3 {
        cluster.kill(node);
    }
    let begun = Instant::now();
    while !engine_threads().is_empty() {
        assert!(begun.elapsed() < Duration::from_secs(20), "left: {:?}", engine_threads());
        std::thread::yield_now();
    }
    let answer = cluster.runtime.block_on(running).unwrap();
    assert_eq!(answer.unwrap_err().code(), Code::Unavailable, "half an answer looks whole");
    println!("all threads ended {:?} after the engines were stopped", begun.elapsed());
    for node in 1..=3 {
        assert!(!cluster.path(&format!("node{node}/compute")).exists());
    }
}
