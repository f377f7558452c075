//! The node that schedules jobs is killed in the middle of one. The node that received the request
//! starts the job again. A client that sent its request to the killed node gets an error at once
//! and can try another node.

use crate::common::cluster::Cluster;
use crate::data::{Sales, Text, counted};
use crate::node_loss::{HEAVY_FILES, heavy_count, heavy_query, heavy_rows, in_the_middle};
use crate::requests::{Ended, PendingRequest, ask_mapreduce, ask_sql, scheduler_of};
use std::time::Instant;
use synod_compute::wire::Progress;
use synod_testkit::announce;
use tonic::Code;

/// Which node schedules, seen from one that does not.
async fn scheduler(cluster: &Cluster, sales: &Sales) -> usize {
    let text = sales.definition("CSV") + "SELECT count(*) FROM sales";
    let mut asked = ask_sql(&cluster.nodes[0].endpoint(), &text).await;
    let seen = asked.progress(|progress| !progress.job.is_empty()).await;
    asked.end().await.answer.unwrap();
    scheduler_of(cluster, &seen, 0).await
}

/// Kills the scheduler in the middle of a job that another node was asked for; how it ended.
async fn kill_scheduler<T>(
    cluster: &mut Cluster,
    scheduler: usize,
    mut job: PendingRequest<T>,
) -> Ended<T> {
    let at = job.progress(in_the_middle).await;
    assert_eq!(at.attempt, 1, "nothing was lost yet");
    cluster.nodes[scheduler].kill();
    let killed = Instant::now();
    let again = job.progress(|progress| progress.attempt > 1).await;
    let begun = killed.elapsed();
    let ended = job.end().await;
    announce(&format!(
        "the scheduler killed at task {} of {}: begun again {:.1} s later as {}, done {:.1} s \
         after the kill",
        at.partitions_done,
        at.partitions,
        begun.as_secs_f64(),
        again.job,
        killed.elapsed().as_secs_f64(),
    ));
    ended
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_is_begun_again_by_the_node_that_took_it() {
    let mut cluster = Cluster::start("raft");
    let sales = Sales::csv(cluster.directory.path().join("csv"), heavy_rows(), HEAVY_FILES);
    let query = heavy_query(&sales);
    let scheduler = scheduler(&cluster, &sales).await;
    let asked = &cluster.nodes[(scheduler + 1) % 3].endpoint();
    let undisturbed = ask_sql(asked, &query).await.end().await;
    announce(&format!("undisturbed: {:.1} s", undisturbed.took.as_secs_f64()));
    let job = ask_sql(asked, &query).await;
    let ended = kill_scheduler(&mut cluster, scheduler, job).await;
    assert_eq!(ended.answer.unwrap(), undisturbed.answer.unwrap());
    is_well(&cluster, (scheduler + 1) % 3, &sales).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_word_count_is_begun_again_and_counts_each_word_once() {
    let mut cluster = Cluster::start("paxos");
    let directory = cluster.directory.path().to_owned();
    let sales = Sales::csv(directory.join("csv"), 100, 1);
    let text = Text::new(directory.join("text"), HEAVY_FILES, 200);
    let scheduler = scheduler(&cluster, &sales).await;
    let asked = cluster.nodes[(scheduler + 1) % 3].endpoint();
    let job = ask_mapreduce(&asked, heavy_count(&text, &directory.join("counts"))).await;
    let ended = kill_scheduler(&mut cluster, scheduler, job).await;
    ended.answer.unwrap();
    assert!(counted(&directory.join("counts"), 3) == text.counts);
    let left = std::fs::read_dir(directory.join("_temporary")).map(Iterator::count).unwrap_or(0);
    announce(&format!("left of the lost run: {left} directories"));
    is_well(&cluster, (scheduler + 1) % 3, &sales).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_asked_the_killed_node_hears_of_it_and_can_ask_another() {
    let mut cluster = Cluster::start("raft");
    let sales = Sales::csv(cluster.directory.path().join("csv"), heavy_rows(), HEAVY_FILES);
    let query = heavy_query(&sales);
    let scheduler = scheduler(&cluster, &sales).await;
    let mut job = ask_sql(&cluster.nodes[scheduler].endpoint(), &query).await;
    job.progress(in_the_middle).await;
    cluster.nodes[scheduler].kill();
    let killed = Instant::now();
    let status = job.end().await.answer.unwrap_err();
    let told = killed.elapsed();
    let is_timeout = matches!(status.code(), Code::DeadlineExceeded | Code::Cancelled);
    assert!(!is_timeout, "the closed connection ends the request: {status}");
    announce(&format!("who asked the killed node hears after {told:?}: {status}"));
    is_well(&cluster, (scheduler + 1) % 3, &sales).await;
    let rows = ask_sql(&cluster.nodes[(scheduler + 2) % 3].endpoint(), &query).await.end().await;
    assert_eq!(rows.answer.unwrap().len(), sales.by_region().len());
}

/// Writes and queries go on.
async fn is_well(cluster: &Cluster, node: usize, sales: &Sales) {
    cluster.clients(node).await.put("after", "the kill").await;
    let text = sales.definition("CSV") + "SELECT count(*) FROM sales";
    let counted = ask_sql(&cluster.nodes[node].endpoint(), &text).await.end().await;
    let Ended { answer, progress: Progress { attempt, .. }, .. } = counted;
    assert_eq!(answer.unwrap(), [sales.rows.len().to_string()], "attempt {attempt}");
}
