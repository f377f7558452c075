//! MapReduce on three nodes without failures.

use crate::common::cluster::Cluster;
use crate::data::{Text, counted};
use crate::requests::{printed, synod};

#[test]
fn words_are_counted_as_a_plain_count_does() {
    let cluster = Cluster::start("raft");
    let text = Text::new(cluster.directory.path().join("text"), 6, 2000);
    for (number, node) in cluster.endpoints().into_iter().enumerate() {
        let output = cluster.directory.path().join(format!("counts{number}"));
        let (input, directory) = (text.directory.to_str().unwrap(), output.to_str().unwrap());
        let job = ["mapreduce", "--input", input, "--output", directory, "--reduces", "3"];
        let programs = ["--map", r"tr ' ' '\n'", "--reduce", "uniq -c"];
        let said = printed(std::slice::from_ref(&node), &[&job[..], &programs].concat());
        let records = text.counts.len();
        assert!(said.starts_with(&format!("3\t{records}\t")), "parts, records, bytes: {said}");
        assert!(counted(&output, 3) == text.counts, "at {node}");
        let again = synod(&[node], &[&job[..], &programs].concat());
        assert_eq!(again.code, Some(5), "{again:?}");
        assert!(again.error.contains("exists"), "{again:?}");
    }
}

#[test]
fn a_program_that_fails_fails_the_job_with_what_it_said() {
    let cluster = Cluster::start("raft");
    let text = Text::new(cluster.directory.path().join("text"), 2, 10);
    let output = cluster.directory.path().join("counts");
    let (input, directory) = (text.directory.to_str().unwrap(), output.to_str().unwrap());
    let map = "sh -c 'echo out of luck >&2; exit 3'";
    let job = ["mapreduce", "--input", input, "--output", directory, "--map", map];
    let said = synod(&cluster.endpoints(), &[&job[..], &["--reduce", "cat"]].concat());
    assert_eq!(said.code, Some(5), "{said:?}");
    assert!(said.error.contains("out of luck"), "{said:?}");
    assert!(!output.exists(), "a job that failed leaves no output");
}
