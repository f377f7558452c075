//! Loss of nodes, leaders and connections while a query runs.

#![allow(clippy::unwrap_used)]

mod common;

use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use common::{Cluster, TEST_TIMEOUT, data, lines, sql};
use synod_compute::wire::Progress;
use synod_compute::{EngineConfig, limits};
use tokio::task::JoinHandle;
use tonic::{Code, Status};

/// Files, and so partitions, of the long query's input.
const FILES: u64 = 24;

/// Rows in each file. The query must last for many times `limits::PROGRESS_INTERVAL`, or no report
/// falls into its middle. A release build needs `SYNOD_SEARCH=whole` for that.
fn rows() -> u64 {
    synod_testkit::budget(100, 400)
}

/// The maximum number of jobs that Ballista recovers until an answer is wrong. About one answer
/// in five was right. Even if it were one in two, all would be right by chance in only one of
/// 10^9 runs of the test.
const RECOVERIES_MAX: usize = 30;

/// A cluster with data for [`long_query`].
fn cluster() -> Cluster {
    let cluster = Cluster::start(3);
    data::sales_directory(&cluster.path("sales"), FILES, rows(), 50);
    cluster
}

/// A query of two stages that takes a few seconds: each sale is compared with all others.
fn long_query(cluster: &Cluster) -> String {
    let sales = cluster.path("sales");
    let sales = sales.display();
    format!(
        "SET datafusion.execution.target_partitions = {FILES}; \
         SELECT a.customer, count(*) AS pairs, sum(a.amount) AS total \
         FROM '{sales}/' a CROSS JOIN '{sales}/' b \
         WHERE (a.amount * b.amount + b.id) % 7 < 2 GROUP BY a.customer"
    )
}

/// A query under way.
struct Running {
    answer: JoinHandle<Result<String, Status>>,
    progress: Receiver<Progress>,
    begun: Instant,
}

impl Running {
    fn start(cluster: &Cluster, node: u64, query: String) -> Self {
        let (seen, progress) = channel();
        let service = cluster.service(node);
        let answer = cluster.runtime.spawn(async move {
            let rows = sql(service, &query, |progress| {
                let _not_wanted_any_more = seen.send(progress);
            });
            rows.await.map(|rows| lines(&rows))
        });
        Self { answer, progress, begun: Instant::now() }
    }

    /// Waits until some of the long stage is done, and much is left. The stage before it only reads
    /// the files of one side.
    fn wait_for_the_middle(&self) -> Progress {
        loop {
            let progress =
                self.progress.recv_timeout(TEST_TIMEOUT).expect("a query tells its progress");
            let left = progress.partitions.saturating_sub(progress.partitions_done);
            if u64::from(progress.partitions_done) > FILES {
                assert!(left > 4, "the query is too short to be caught: {progress:?}");
                return progress;
            }
        }
    }

    fn finish(self, cluster: &Cluster) -> (Result<String, Status>, Duration, Vec<Progress>) {
        let answer = cluster.runtime.block_on(self.answer).unwrap();
        (answer, self.begun.elapsed(), self.progress.try_iter().collect())
    }
}

/// How long the query takes when nothing happens.
fn undisturbed(cluster: &Cluster, query: &str) -> Duration {
    let begun = Instant::now();
    cluster.sql(2, query).unwrap();
    begun.elapsed()
}

#[test]
fn a_node_lost_in_the_middle_changes_nothing_in_the_answer() {
    let mut cluster = cluster();
    let query = long_query(&cluster);
    let expected = cluster.expected(&query);
    let usual = undisturbed(&cluster, &query);
    let running = Running::start(&cluster, 2, query);
    let progress = running.wait_for_the_middle();
    let input = cluster.path(&format!("node3/compute/work/{}/1", progress.job));
    let loses_input = input.exists();
    cluster.kill(3);
    let (answer, took, seen) = running.finish(&cluster);
    assert_eq!(answer.unwrap(), expected);
    let has_restarted = seen.last().unwrap().attempt > 1;
    assert!(has_restarted || !loses_input, "the scheduler recovered the job: see recovery.rs");
    println!("node lost at {progress:?}: {took:?} instead of {usual:?}");
}

/// A condition that holds for every sale. It takes about a tenth of a second for each file, so that a query lasts for several
/// reports of its progress, also on an idle machine.
fn slow_condition() -> String {
    let hashes = (4000..4020).map(|times| format!("length(md5(repeat(item, {times}))) = 32"));
    Vec::from_iter(hashes).join(" AND ")
}

/// How often the loss may be noticed only after the slow stage has ended, so that the query rightly restarts. That depends on the load
/// of the machine, and on the order in which the scheduler runs independent stages.
const LATE_LOSSES_MAX: usize = 20;

/// A query must return the right rows after each loss, and without a restart after one that comes in time.
fn assert_continues(select: &str, finished_before: u64) {
    assert!((0..=LATE_LOSSES_MAX).any(|_| attempts_after_loss(select, finished_before) == Some(1)));
}

/// Runs a query whose slow stage reads files, and kills node 3 while it has finished and running tasks of that stage.
/// `finished_before` is the number of partitions of its fast stages that read files. Returns `None` if the query has ended
/// before the loss.
fn attempts_after_loss(select: &str, finished_before: u64) -> Option<u32> {
    let mut cluster = cluster();
    let select = select.replace("DIRECTORY", cluster.directory.path().to_str().unwrap());
    let expected = cluster.expected(&select.replace("CONDITION", "true"));
    let select = select.replace("CONDITION", &slow_condition());
    let query = format!("SET datafusion.execution.target_partitions = {FILES}; {select}");
    let running = Running::start(&cluster, 2, query);
    let is_early =
        |progress: Progress| u64::from(progress.partitions_done) < finished_before + FILES / 4;
    while running.progress.recv_timeout(TEST_TIMEOUT).is_ok_and(is_early) {}
    while cluster.engine(3).tasks() == 0 && !running.answer.is_finished() {
        std::thread::yield_now();
    }
    let is_in_time = !running.answer.is_finished();
    cluster.kill(3);
    let (answer, _, seen) = running.finish(&cluster);
    assert_eq!(answer.unwrap(), expected);
    seen.last().filter(|_| is_in_time).map(|progress| progress.attempt)
}

#[test]
fn a_query_repeats_only_the_lost_tasks_of_a_stage_that_reads_files() {
    let select = "SELECT customer, count(*) AS sales, sum(amount) AS total \
                  FROM 'DIRECTORY/sales/' WHERE CONDITION GROUP BY customer";
    assert_continues(select, 0);
}

#[test]
fn a_query_returns_the_rows_of_a_repeated_task_of_its_last_stage_once() {
    assert_continues("SELECT id, amount FROM 'DIRECTORY/sales/' WHERE CONDITION", 0);
}

#[test]
fn a_query_repeats_the_lost_tasks_of_a_finished_stage_that_nothing_has_read_yet() {
    let select = "SELECT a.id, b.amount FROM (SELECT * FROM 'DIRECTORY/sales/' WHERE CONDITION) a \
                  FULL JOIN 'DIRECTORY/sales/' b ON a.id = b.id + 1";
    assert_continues(select, FILES);
}

#[test]
fn a_query_does_not_notice_the_loss_of_a_node_that_it_has_not_used() {
    let mut cluster = Cluster::start(3);
    data::sales_csv(&cluster.path("sales.csv"), 0, 16 * rows(), 50);
    let path = cluster.path("sales.csv");
    let query = format!("SELECT id FROM '{}' WHERE {}", path.display(), slow_condition());
    let expected = cluster.expected(&format!("SELECT id FROM '{}'", path.display()));
    let running = Running::start(&cluster, 1, query);
    while (1..=3).all(|node| cluster.engine(node).tasks() == 0) {
        assert!(!running.answer.is_finished(), "the query is too short to be caught");
        std::thread::yield_now();
    }
    let idle = (2..=3).find(|node| cluster.engine(*node).tasks() == 0).unwrap();
    cluster.engine(1).node_lost(cluster.store(idle));
    cluster.kill(idle);
    let (answer, _, seen) = running.finish(&cluster);
    assert_eq!(answer.unwrap(), expected);
    assert!(seen.iter().all(|progress| progress.attempt == 1));
}

/// The answer of a query during which node 3 was lost, and whether that is what it should be.
fn is_right_when_recovered() -> bool {
    let mut cluster = Cluster::start_with(3, |config| EngineConfig {
        injected_fault_recover_jobs: true,
        ..config
    });
    data::sales_directory(&cluster.path("sales"), FILES, rows(), 50);
    let query = long_query(&cluster);
    let expected = cluster.expected(&query);
    let running = Running::start(&cluster, 2, query);
    running.wait_for_the_middle();
    cluster.kill(3);
    let (answer, ..) = running.finish(&cluster);
    answer.unwrap() == expected
}

/// The worst defect of Ballista 55.0.0: a job that it recovers after a loss succeeds, but some
/// rows are counted twice, and others are replaced. That depends on which tasks had ended when
/// the node was lost. Otherwise the lost part of the answer cannot be fetched, and the job is
/// restarted after all. `tests/traps/recovery.rs` and `tests/traps/stale.rs` reproduce each cause
/// alone. When those tests fail, and the answer here is always right, the engine may let
/// Ballista recover jobs again.
#[test]
fn trap_a_job_that_the_scheduler_recovers_after_a_loss_counts_rows_twice() {
    let right = (0..RECOVERIES_MAX).take_while(|_| is_right_when_recovered()).count();
    println!("{right} answers were right before one was wrong");
    assert!(right < RECOVERIES_MAX, "upstream has fixed it");
}

#[test]
fn a_leader_lost_in_the_middle_has_the_query_begun_again_by_the_next() {
    let mut cluster = cluster();
    let query = long_query(&cluster);
    let expected = cluster.expected(&query);
    let usual = undisturbed(&cluster, &query);
    let running = Running::start(&cluster, 2, query);
    running.wait_for_the_middle();
    cluster.kill_leader(3);
    let (answer, took, progress) = running.finish(&cluster);
    assert_eq!(answer.unwrap(), expected);
    assert_eq!(progress.last().unwrap().attempt, 2);
    println!("leader lost: {took:?} instead of {usual:?}");
}

#[test]
fn a_node_that_asked_and_begins_to_lead_answers_itself() {
    let cluster = cluster();
    let query = long_query(&cluster);
    let expected = cluster.expected(&query);
    let running = Running::start(&cluster, 2, query.clone());
    running.wait_for_the_middle();
    cluster.appoint(2);
    let (answer, _, progress) = running.finish(&cluster);
    assert_eq!(answer.unwrap(), expected);
    assert_eq!(progress.last().unwrap().attempt, 2);
    // Nothing is left of the old leader's tasks: the next query has all cores.
    assert_eq!(cluster.answer(1, &query), expected);
}

#[test]
fn connections_that_break_again_and_again_change_nothing_in_the_answer() {
    let cluster = cluster();
    let query = long_query(&cluster);
    let expected = cluster.expected(&query);
    let running = Running::start(&cluster, 1, query);
    let mut cuts = 0;
    let mut pace = Duration::from_millis(250);
    while !running.answer.is_finished() {
        cuts += usize::from(cluster.links.cut_all() > 0);
        // The pace of the breaks; nothing is waited for.
        std::thread::sleep(pace);
        pace *= 2;
    }
    let (answer, took, _) = running.finish(&cluster);
    assert_eq!(answer.unwrap(), expected);
    println!("all connections cut {cuts} times: {took:?}");
    assert!(cuts > 1, "only {cuts} cuts");
}

#[test]
fn without_a_leader_a_query_is_refused_in_time() {
    let mut cluster = cluster();
    cluster.leave_alone(2);
    let status = cluster.sql(2, "SELECT 1").unwrap_err();
    assert_eq!(status.code(), Code::Unavailable);
    assert!(status.message().contains("is a majority of the nodes up?"), "{status}");
    assert!(status.message().contains(&format!("for {:?}", limits::LEADER_TIMEOUT)), "{status}");
}

#[test]
fn a_node_that_the_host_declares_lost_but_lives_is_used_again() {
    let cluster = cluster();
    let query = long_query(&cluster);
    let expected = cluster.expected(&query);
    let running = Running::start(&cluster, 2, query.clone());
    running.wait_for_the_middle();
    cluster.engine(1).node_lost(cluster.store(3));
    let (answer, ..) = running.finish(&cluster);
    assert_eq!(answer.unwrap(), expected);
    let running = Running::start(&cluster, 2, query);
    running.wait_for_the_middle();
    while cluster.engine(3).tasks() == 0 {
        assert!(!running.answer.is_finished(), "node 3 got no task");
        std::thread::yield_now();
    }
    assert_eq!(running.finish(&cluster).0.unwrap(), expected);
}

#[test]
fn a_query_that_nobody_waits_for_ends_on_every_node() {
    let cluster = cluster();
    let running = Running::start(&cluster, 2, long_query(&cluster));
    running.wait_for_the_middle();
    running.answer.abort();
    let begun = Instant::now();
    while (1..=3).any(|node| cluster.engine(node).tasks() > 0) {
        assert!(begun.elapsed() < TEST_TIMEOUT, "tasks go on");
        std::thread::yield_now();
    }
    println!("all tasks ended {:?} after their client left", begun.elapsed());
}
