//! A node that does not schedule is killed in the middle of a job: the result is the same.

use crate::common::cluster::Cluster;
use crate::data::{Sales, Text, counted};
use crate::requests::{Ended, PendingRequest, ask_mapreduce, ask_sql, scheduler_of};
use std::path::{Path, PathBuf};
use std::time::Duration;
use synod_compute::wire::{MapReduceRequest, Progress};
use synod_testkit::announce;

/// Pairs of so many rows make a query that takes seconds, so that a report of its progress falls
/// into its middle. A release build needs `SYNOD_SEARCH=whole` for that.
pub fn heavy_rows() -> i64 {
    synod_testkit::budget(2400, 9600)
}

/// So that some tasks have ended, and others have not begun, when the kill comes.
pub const HEAVY_FILES: usize = 24;

/// Pairs of sales, region by region.
pub fn heavy_query(sales: &Sales) -> String {
    let pairs = "SELECT a.region, count(*) AS pairs, sum((a.amount + b.amount) % 7) AS total \
         FROM sales a CROSS JOIN sales b WHERE (a.amount * b.amount) % 3 < 2 \
         GROUP BY a.region ORDER BY a.region";
    let parts = format!("SET datafusion.execution.target_partitions = {HEAVY_FILES};\n");
    parts + &sales.definition("CSV") + pairs
}

/// A word count whose every map task takes a while.
pub fn heavy_count(text: &Text, output: &Path) -> MapReduceRequest {
    MapReduceRequest {
        inputs: vec![text.directory.to_str().unwrap().to_owned()],
        output: output.to_str().unwrap().to_owned(),
        map: r"sh -c 'sleep 1; tr \  \\n'".to_owned(),
        reduce: "uniq -c".to_owned(),
        reduces: 3,
        ..Default::default()
    }
}

/// Some tasks have ended, some have not.
pub fn in_the_middle(progress: &Progress) -> bool {
    progress.partitions_done >= 4 && progress.partitions_done + 4 < progress.partitions
}

/// Two nodes besides the one that schedules: one to ask, one to kill.
fn others(scheduler: usize) -> (usize, usize) {
    ((scheduler + 1) % 3, (scheduler + 2) % 3)
}

/// Runs a job undisturbed, and once more with a node killed in its middle.
async fn kill_in_the_middle<T, F>(cluster: &mut Cluster, what: &str, ask: impl Fn(String, u32) -> F)
where
    F: Future<Output = PendingRequest<T>>,
    T: PartialEq + std::fmt::Debug,
{
    let mut first = ask(cluster.nodes[0].endpoint(), 0).await;
    let seen = first.progress(|progress| !progress.job.is_empty()).await;
    let scheduler = scheduler_of(cluster, &seen, 0).await;
    let undisturbed = first.end().await;
    let (asked, victim) = others(scheduler);
    let mut second = ask(cluster.nodes[asked].endpoint(), 1).await;
    let at = second.progress(in_the_middle).await;
    cluster.nodes[victim].kill();
    let disturbed = second.end().await;
    assert_eq!(disturbed.answer.as_ref().unwrap(), undisturbed.answer.as_ref().unwrap());
    report(what, &undisturbed, &disturbed, &at);
}

fn report<T>(what: &str, undisturbed: &Ended<T>, disturbed: &Ended<T>, at: &Progress) {
    let more = disturbed.took.saturating_sub(undisturbed.took);
    let seconds = |time: Duration| format!("{:.1} s", time.as_secs_f64());
    announce(&format!(
        "{what}: undisturbed {}, with a node killed at task {} of {} {} ({} more), attempt {}",
        seconds(undisturbed.took),
        at.partitions_done,
        at.partitions,
        seconds(disturbed.took),
        seconds(more),
        disturbed.progress.attempt,
    ));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_gives_the_same_rows_when_a_node_is_killed() {
    let mut cluster = Cluster::start("raft");
    let sales = Sales::csv(cluster.directory.path().join("csv"), heavy_rows(), HEAVY_FILES);
    let query = heavy_query(&sales);
    kill_in_the_middle(&mut cluster, "query", |endpoint, _| {
        let query = query.clone();
        async move { ask_sql(&endpoint, &query).await }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn words_are_counted_once_when_a_node_is_killed() {
    let mut cluster = Cluster::start("raft");
    let text = Text::new(cluster.directory.path().join("text"), HEAVY_FILES, 200);
    let directory = cluster.directory.path().to_owned();
    let output = |number: u32| -> PathBuf { directory.join(format!("counts{number}")) };
    kill_in_the_middle(&mut cluster, "word count", |endpoint, number| {
        let request = heavy_count(&text, &output(number));
        async move { ask_mapreduce(&endpoint, request).await }
    })
    .await;
    for number in [0, 1] {
        assert!(counted(&output(number), 3) == text.counts, "run {number}");
    }
}
