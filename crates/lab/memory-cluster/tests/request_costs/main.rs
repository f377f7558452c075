//! Property: a request of each protocol costs what `docs/internals/costs.md` says, in log entries, quorum calls, messages
//! between services, operations on disks of chunks, and allocations.
//!
//! If a change is intended, update the table: `UPDATE_EXPECT=1 cargo test --test request_costs`.
//!
//! The allocator counts for the whole process, so this program must have only one test.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

mod clients;
mod cost;
mod servers;

use clients::{EtcdClient, HttpClient, KafkaClient};
use cost::{Cost, HEADING};
use servers::Servers;
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};
use std::alloc::System;
use std::sync::mpsc;
use std::time::Duration;
use tokio::task::spawn_blocking;

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const PAGE: &str = "../../../docs/internals/costs.md";
/// The table is between these two lines of the page.
const BEGIN: &str = "<!-- Counted by crates/lab/memory-cluster/tests/request_costs/main.rs, which says how to update this. -->\n\n";
const END: &str = "<!-- End of the costs of requests. -->";

/// Ends a test that hangs, in real time.
const DEADLINE: Duration = Duration::from_secs(120);

#[tokio::test(start_paused = true)]
async fn requests_cost_what_is_written_down() {
    let servers = Servers::start().await;
    servers.cluster.remove_latency();
    let counted = without_timers(count(&servers)).await;

    let page = std::fs::read_to_string(PAGE).unwrap();
    let (before, rest) = page.split_once(BEGIN).expect("the page says where the table begins");
    let (written, after) = rest.split_once(END).expect("the page says where the table ends");
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        let rows: String = counted.iter().map(|(request, cost)| cost.row(request)).collect();
        let page = [before, BEGIN, HEADING, &rows, "\n", END, after].concat();
        return std::fs::write(PAGE, page).unwrap();
    }
    let mut differences = String::new();
    for (request, cost) in counted {
        let pinned = Cost::find(written, request).unwrap_or_default();
        if !cost.matches(&pinned) {
            differences += &format!("- {}+ {}", pinned.row(request), cost.row(request));
        }
    }
    assert!(
        differences.is_empty(),
        "requests cost something else than docs/internals/costs.md says:\n\n{HEADING}{differences}\n\
         If they got cheaper, or the change is worth its cost, update the table, and say so in the commit:\n\
         UPDATE_EXPECT=1 cargo test --test request_costs"
    );
}

async fn count(servers: &Servers) -> Vec<(&'static str, Cost)> {
    let mut etcd = EtcdClient::connect(servers.etcd).await;
    let mut kafka = KafkaClient::connect(servers.kafka).await;
    let mut dynamodb = HttpClient::connect(servers.dynamodb).await;
    let mut s3 = HttpClient::connect(servers.s3).await;
    dynamodb.create_table().await;
    servers.lead_all_groups();
    vec![
        ("etcd: put", Cost::of(servers, async |number| etcd.put(number).await).await),
        ("etcd: get", Cost::of(servers, async |number| etcd.get(number).await).await),
        ("Kafka: produce", Cost::of(servers, async |_| kafka.produce().await).await),
        ("DynamoDB: put", Cost::of(servers, async |number| dynamodb.put_item(number).await).await),
        ("DynamoDB: get", Cost::of(servers, async |number| dynamodb.get_item(number).await).await),
        ("S3: put 1 KiB", Cost::of(servers, async |number| s3.upload(number, 1).await).await),
        ("S3: put 16 KiB", Cost::of(servers, async |number| s3.upload(number, 16).await).await),
    ]
}

/// Runs `work` while the clock stands still, however long a socket or the machine takes.
///
/// tokio does not advance a paused clock while a blocking task runs.
async fn without_timers<T>(work: impl Future<Output = T>) -> T {
    let (_running, ended) = mpsc::channel::<()>();
    let holding_the_clock = spawn_blocking(move || ended.recv_timeout(DEADLINE));
    tokio::select! {
        result = work => result,
        _ = holding_the_clock => panic!("a request hangs: the clock stands still, so it must not wait for a timer"),
    }
}
