//! Jobs on three engines in one process: their output when tasks fail and nodes are lost.

use std::fs;
use std::path::Path;
use std::time::Instant;

use synod_compute::limits::TASK_ATTEMPTS_MAX;
use synod_compute::wire::MapReduceRequest;
use tonic::Code;

use crate::common::{Cluster, TEST_TIMEOUT};
use crate::processes::{assert_ends, runs};
use crate::support::*;

/// A text of which nine splits are made.
fn write_text(files: &JobFiles) {
    let word = |n: u64| (n * n + n / 7) % 211;
    let lines = (0..900u64).map(|n| format!("word{} w{}\n", word(n), n % 10));
    files.write("in/text", lines.collect::<String>());
}

fn count_request(files: &JobFiles) -> MapReduceRequest {
    let bytes = fs::metadata(files.path("in/text")).unwrap().len();
    MapReduceRequest {
        reduces: 4,
        split_bytes: bytes.div_ceil(9),
        ..files.request(COUNT_MAP, COUNT_REDUCE)
    }
}

/// What the word count gives when nothing happens, and nothing is distributed.
fn expected_parts(files: &JobFiles) -> Vec<Vec<u8>> {
    run(count_request(files)).unwrap();
    let parts = files.parts();
    fs::remove_dir_all(files.path("out")).unwrap();
    parts
}

/// A shell's text that counts in the directory `log` how often a task was begun.
fn log_attempt(log: &Path, then: &str) -> String {
    fs::create_dir_all(log).unwrap();
    let log = log.display();
    format!("echo x >> {log}/$mapreduce_task_ismap.$mapreduce_task_partition; {then}")
}

/// How often each task was begun, by its kind and number.
fn attempts(log: &Path) -> Vec<usize> {
    let count = |entry: std::io::Result<fs::DirEntry>| {
        fs::read_to_string(entry.unwrap().path()).unwrap().lines().count()
    };
    fs::read_dir(log).unwrap().map(count).collect()
}

#[test]
fn three_nodes_give_the_same_bytes_as_one() {
    let cluster = Cluster::start(3);
    let files = JobFiles::new();
    write_text(&files);
    let expected = expected_parts(&files);
    // One node leads, another does not.
    for node in [1, 2] {
        let begun = Instant::now();
        let done = ask(&cluster, node, count_request(&files)).unwrap();
        println!("9 maps, 4 reduces, asked node {node}: {:?}", begun.elapsed());
        assert_eq!(files.parts(), expected);
        assert_eq!(done.records, expected.iter().map(|part| lines(part).len() as u64).sum::<u64>());
        assert_eq!(files.left(), ["out"]);
        fs::remove_dir_all(files.path("out")).unwrap();
    }
}

#[test]
fn a_split_is_read_by_one_task_and_each_task_runs_once() {
    let cluster = Cluster::start(3);
    let files = JobFiles::new();
    write_text(&files);
    let log = files.path("log");
    let mut request = count_request(&files);
    request.map = format!("sh -c '{}'", log_attempt(&log, "cat"));
    request.reduce = request.map.clone();
    let done = ask(&cluster, 1, request).unwrap();
    assert_eq!(attempts(&log), [1; 9 + 4], "nine mappers and four reducers");
    assert_eq!(done.records, 900);
}

#[test]
fn an_attempt_that_fails_is_made_again_and_leaves_no_line_behind() {
    let cluster = Cluster::start(3);
    let files = JobFiles::new();
    write_text(&files);
    let log = files.path("log");
    // Of every task the first attempt gives half of its output, and then fails.
    let fail_once = "n=$(wc -l < $0/$mapreduce_task_ismap.$mapreduce_task_partition); \
                     echo reporter:counter:test,attempts,1 >&2; \
                     if [ $n = 1 ]; then head -n 20; echo not yet >&2; exit 7; fi; exec cat";
    let shell = log_attempt(&log, fail_once);
    let mut request = count_request(&files);
    request.map = format!("sh -c '{shell}' {}", log.display());
    request.reduce = request.map.clone();
    let done = ask(&cluster, 2, request).unwrap();
    assert_eq!(attempts(&log), [2; 9 + 4]);
    assert_eq!((counter(&done, "attempts"), counter(&done, "Map output records")), (9 + 4, 900));
    assert_eq!(done.records, 900);
    let mut found = files.lines();
    let text = fs::read(files.path("in/text")).unwrap();
    let mut expected = lines(&text);
    found.sort();
    expected.sort();
    assert_eq!(found, expected);
    assert_eq!(files.left(), ["log", "out"]);
}

#[test]
fn a_task_that_always_fails_ends_the_job_with_what_its_program_said() {
    let cluster = Cluster::start(3);
    let files = JobFiles::new();
    files.write("in/text", "one line\n");
    let log = files.path("log");
    let shell = log_attempt(&log, "echo the reason >&2; exit 9");
    let request =
        MapReduceRequest { reduces: 1, ..files.request(&format!("sh -c '{shell}'"), "cat") };
    let failure = ask(&cluster, 2, request).unwrap_err();
    assert_eq!(failure.code(), Code::Internal);
    for words in ["the map program `sh -c", "on node ", "in/text", "status 9", ":\nthe reason"] {
        assert!(failure.message().contains(words), "{failure}");
    }
    assert_eq!(attempts(&log), [TASK_ATTEMPTS_MAX]);
    assert_eq!(files.left(), ["log"], "no output, and nothing beside it");
}

#[test]
fn a_refused_request_says_why_on_every_node() {
    let cluster = Cluster::start(2);
    let files = JobFiles::new();
    files.write("in/a", "line\n");
    for node in [1, 2] {
        let request = MapReduceRequest { output: "/tmp".to_owned(), ..files.request("cat", "cat") };
        let refusal = ask(&cluster, node, request).unwrap_err();
        assert_eq!(refusal.code(), Code::InvalidArgument);
        assert!(refusal.message().contains("/tmp exists"), "{refusal}");
    }
}

#[test]
fn a_node_lost_in_the_middle_changes_no_byte_of_the_output() {
    let mut cluster = Cluster::start(3);
    let files = JobFiles::new();
    write_text(&files);
    let expected = expected_parts(&files);
    let barrier = files.path("barrier");
    // The last mappers wait for the barrier, so the node is lost while some are done and some run.
    let wait = format!("while [ ! -e {} ]; do sleep 0.05; done", barrier.display());
    let map = COUNT_MAP.replace('\'', "\"").replace("\"\\t1\"", "\\\"\\t1\\\"").replace('$', "\\$");
    let shell = format!("if [ $mapreduce_task_partition -gt 4 ]; then {wait}; fi; exec {map}");
    let request = MapReduceRequest { map: format!("sh -c '{shell}'"), ..count_request(&files) };
    let service = cluster.service(2);
    let (seen, progress) = std::sync::mpsc::channel();
    let answer = cluster.runtime.spawn(run_on(service, request, move |progress| {
        let _not_wanted_any_more = seen.send(progress);
    }));
    while progress.recv_timeout(TEST_TIMEOUT).expect("a job tells its progress").partitions_done < 2
    {
    }
    cluster.kill(3);
    fs::write(&barrier, "").unwrap();
    let begun = Instant::now();
    cluster.runtime.block_on(answer).unwrap().unwrap();
    println!("done {:?} after the node was lost", begun.elapsed());
    assert_eq!(files.parts(), expected);
    assert_eq!(files.left(), ["barrier", "out"]);
}

#[test]
fn a_leader_lost_in_the_middle_has_the_job_begun_again_by_the_next() {
    let mut cluster = Cluster::start(3);
    let files = JobFiles::new();
    write_text(&files);
    let log = files.path("log");
    let barrier = files.path("barrier");
    let wait = format!("while [ ! -e {} ]; do sleep 0.05; done; exec cat", barrier.display());
    let shell = log_attempt(&log, &wait);
    let request = MapReduceRequest { map: format!("sh -c '{shell}'"), ..count_request(&files) };
    let request = MapReduceRequest { reduce: "cat".to_owned(), ..request };
    let service = cluster.service(2);
    let answer = cluster.runtime.spawn(run_on(service, request, |_| {}));
    let begun = Instant::now();
    while fs::read_dir(&log).unwrap().count() == 0 {
        assert!(begun.elapsed() < TEST_TIMEOUT, "no mapper is begun");
        std::thread::yield_now();
    }
    cluster.kill_leader(3);
    fs::write(&barrier, "").unwrap();
    let done = cluster.runtime.block_on(answer).unwrap().unwrap();
    assert_eq!((done.parts, done.records), (4, 900));
    assert_eq!(files.lines().len(), 900);
    assert_eq!(files.left(), ["barrier", "log", "out"], "the lost run's files are gone too");
}

#[test]
fn a_job_that_nobody_waits_for_ends_with_its_programs_and_its_files() {
    let cluster = Cluster::start(3);
    let files = JobFiles::new();
    files.write("in/text", "one line\n");
    let mark = files.path("process");
    let mark = mark.display();
    let map = format!("sh -c 'echo $$ > {mark}.part; mv {mark}.part {mark}; sleep 1000'");
    let service = cluster.service(2);
    let request = files.request(&map, "cat");
    let answer = cluster.runtime.spawn(run_on(service, request, |_| {}));
    let begun = Instant::now();
    let process = loop {
        assert!(begun.elapsed() < TEST_TIMEOUT, "the mapper is not begun");
        match fs::read_to_string(files.path("process")) {
            Ok(text) => break text.trim().parse().unwrap(),
            Err(_) => std::thread::yield_now(),
        }
    };
    assert!(runs(process));
    answer.abort();
    assert_ends(process);
    while files.left() != ["process"] {
        assert!(begun.elapsed() < TEST_TIMEOUT, "the job left {:?}", files.left());
        std::thread::yield_now();
    }
}
