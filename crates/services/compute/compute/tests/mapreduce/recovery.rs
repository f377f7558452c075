//! Which tasks run again after a loss. The loss comes when all maps are done, and half of the reducers have read their input.

use std::fs;
use std::path::PathBuf;

use synod_compute::EngineConfig;
use synod_compute::wire::{MapReduceDone, MapReduceRequest};
use tokio::task::JoinHandle;
use tonic::Status;

use crate::common::{Cluster, wait_for};
use crate::support::*;

/// The tasks that three engines run at once.
const SLOTS: usize = 6;
const MAPS: usize = 9;
const REDUCES: usize = 2 * SLOTS;
const LINES: usize = 900;

/// Logs its start, waits for the file `go.KIND`, and runs its arguments.
const TASK: &str = r#"
cd "$(dirname "$0")"
echo $mapreduce_task_partition >> starts.$mapreduce_task_ismap
until [ -e go.$mapreduce_task_ismap ]; do sleep 0.05; done
echo reporter:counter:test,tasks,1 >&2
exec "$@"
"#;

/// A job on three engines, of which the first leads.
struct HeldJob {
    cluster: Cluster,
    files: JobFiles,
    answer: JoinHandle<Result<MapReduceDone, Status>>,
}

impl HeldJob {
    /// Returns when each engine has map outputs, and runs two reducers.
    fn start(mapper: &str) -> Self {
        let (cluster, files) = (Cluster::start(3), JobFiles::new());
        files.write("in/text", (0..LINES).map(|line| format!("{line:04}\n")).collect::<String>());
        let script = files.write("task", TASK);
        let request = MapReduceRequest {
            reduces: REDUCES as u32,
            split_bytes: (5 * LINES / MAPS) as u64,
            durable: true,
            ..files.request(&format!("sh {script} {mapper}"), &format!("sh {script} cut -f 2"))
        };
        let answer = cluster.runtime.spawn(run_on(cluster.service(2), request, |_| {}));
        wait_for("all engines map", || starts(&files, true).len() == SLOTS);
        files.write("go.true", "");
        wait_for("all engines reduce", || starts(&files, false).len() == SLOTS);
        Self { cluster, files, answer }
    }

    /// Returns the files of a node's map outputs, with the numbers of their splits.
    fn outputs(&self, node: u64) -> Vec<(usize, PathBuf)> {
        map_outputs(&self.cluster, node)
    }

    /// Lets the job end, and checks its lines and counters. Returns how often each map has run, and all reducers.
    fn finish(self, nodes: &[u64]) -> (Vec<usize>, usize) {
        let Self { cluster, files, answer } = self;
        files.write("go.false", "");
        let done = cluster.runtime.block_on(answer).unwrap().unwrap();
        let mut found = files.lines();
        found.sort();
        assert!(found.into_iter().eq((0..LINES).map(|line| format!("{line:04}").into_bytes())));
        assert_eq!(counter(&done, "tasks"), (MAPS + REDUCES) as i64);
        for name in ["Map input records", "Reduce output records"] {
            assert_eq!(counter(&done, name), LINES as i64);
        }
        assert!(!files.path("_temporary").exists());
        let are_removed = || nodes.iter().all(|node| map_outputs(&cluster, *node).is_empty());
        wait_for("the map outputs are removed", are_removed);
        let maps = starts(&files, true);
        let runs = |split| maps.iter().filter(|started| **started == split).count();
        ((0..MAPS).map(runs).collect(), starts(&files, false).len())
    }
}

fn starts(files: &JobFiles, is_map: bool) -> Vec<usize> {
    let log = fs::read_to_string(files.path(&format!("starts.{is_map}"))).unwrap_or_default();
    log.lines().map(|number| number.parse().unwrap()).collect()
}

fn map_outputs(cluster: &Cluster, node: u64) -> Vec<(usize, PathBuf)> {
    let pattern = cluster.path(&format!("node{node}/compute/maps/*/*"));
    let with_split = |path: PathBuf| {
        let (split, _) = path.file_name()?.to_str()?.split_once('-')?;
        Some((split.parse().ok()?, path))
    };
    glob::glob(pattern.to_str().unwrap()).unwrap().flatten().filter_map(with_split).collect()
}

/// Returns how often each map runs if these outputs are lost.
fn runs_after_losing(outputs: &[(usize, PathBuf)]) -> Vec<usize> {
    let is_lost = |split| outputs.iter().any(|(lost, _)| *lost == split);
    (0..MAPS).map(|split| 1 + usize::from(is_lost(split))).collect()
}

#[test]
fn only_the_tasks_of_a_lost_node_run_again() {
    let mut job = HeldJob::start("cat");
    let lost = job.outputs(3);
    job.cluster.kill(3);
    assert_eq!(job.finish(&[1, 2]), (runs_after_losing(&lost), REDUCES + 2));
}

#[test]
fn only_the_maps_with_a_damaged_or_missing_output_run_again() {
    let job = HeldJob::start("cat");
    let lost: Vec<_> = (1..=3).map(|node| job.outputs(node).remove(0)).collect();
    fs::remove_file(&lost[0].1).unwrap();
    fs::File::options().write(true).open(&lost[1].1).unwrap().set_len(300).unwrap();
    let mut bytes = fs::read(&lost[2].1).unwrap();
    for byte in bytes.iter_mut().filter(|byte| **byte == b'0') {
        *byte = b'1';
    }
    fs::write(&lost[2].1, bytes).unwrap();
    assert_eq!(job.finish(&[1, 2, 3]), (runs_after_losing(&lost), REDUCES));
}

#[test]
fn a_mapper_with_random_keys_loses_and_repeats_no_line() {
    let mut job = HeldJob::start(
        r#"awk 'BEGIN { "echo $$" | getline seed; srand(seed + 0) } { print rand() "\t" $0 }'"#,
    );
    job.cluster.kill(3);
    let (_, reducers) = job.finish(&[1, 2]);
    assert_eq!(reducers, REDUCES + SLOTS, "those that had read the first run must run again");
}

#[test]
fn the_next_leader_reuses_map_outputs() {
    let mut job = HeldJob::start("cat");
    let lost = job.outputs(1);
    job.cluster.kill_leader(2);
    assert_eq!(job.finish(&[2, 3]).0, runs_after_losing(&lost));
}

#[test]
fn map_outputs_count_towards_the_disk_limit_and_end_with_their_job() {
    let cluster = Cluster::start_with(1, |config| EngineConfig { disk_bytes: 10_000, ..config });
    let files = JobFiles::new();
    files.write("in/a", "line\n");
    let failure = ask(&cluster, 1, files.request("seq 10000", "sleep 1000")).unwrap_err();
    assert!(failure.message().contains("--compute-disk-bytes"), "{failure}");
    wait_for("the map outputs are removed", || map_outputs(&cluster, 1).is_empty());
}
