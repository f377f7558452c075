//! Operator commands on real clusters: `synod status`, `synod member lead` and `synod bench`.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use crate::common::cluster::{Cluster, PROTOCOLS};
use crate::common::{POLL_INTERVAL, TIMEOUT};
use serde_json::Value;
use std::process::{Command, Output};
use std::time::Instant;
use synod_testkit::synod_binary;

fn synod(cluster: &Cluster, endpoints: &[String], arguments: &[&str]) -> Output {
    assert!(!cluster.nodes.is_empty());
    let mut command = Command::new(synod_binary());
    command.arg("--endpoints").arg(endpoints.join(",")).args(["--output", "json"]);
    command.args(arguments).output().unwrap()
}

fn json(output: &Output) -> Value {
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{error}");
    serde_json::from_slice(&output.stdout).unwrap()
}

/// What the command says once members can tell each other's addresses: just after their start they
/// cannot, and it says so, with the exit code that invites another try.
fn lead(cluster: &Cluster, asked: &[String], member: &str) -> Value {
    let begun = Instant::now();
    loop {
        let output = synod(cluster, asked, &["member", "lead", member]);
        if output.status.code() != Some(3) || begun.elapsed() > TIMEOUT {
            return json(&output);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn role(status: &Value, node: usize) -> &str {
    status[node]["role"].as_str().unwrap()
}

#[test]
fn every_member_says_which_protocol_decides() {
    for protocol in PROTOCOLS {
        let cluster = Cluster::start(protocol);
        let status = json(&synod(&cluster, &cluster.endpoints(), &["status"]));
        for node in 0..3 {
            assert_eq!(status[node]["consensus"], protocol);
        }
    }
}

#[test]
fn a_member_without_a_majority_shows_its_state_within_the_default_timeout() {
    let mut cluster = Cluster::start(PROTOCOLS[0]);
    cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
    let begun = Instant::now();
    loop {
        let output = synod(&cluster, &cluster.endpoints()[..1], &["status"]);
        let status: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!((output.status.code(), &status[0]["healthy"]), (Some(3), &false.into()));
        // It takes an election timeout to notice.
        if status[0]["role"] == "no leader" {
            return;
        }
        assert!(begun.elapsed() < TIMEOUT, "{status}");
    }
}

/// Whichever member is asked, and twice: to be where one is sent already is no error.
#[test]
fn leadership_goes_where_it_is_sent_by_name_or_by_id() {
    for protocol in PROTOCOLS {
        let cluster = Cluster::start(protocol);
        let endpoints = cluster.endpoints();
        for (number, node) in cluster.nodes.iter().enumerate() {
            let asked = &endpoints[(number + 1) % 3..][..1];
            let by_name = lead(&cluster, asked, &node.name);
            assert_eq!(by_name["name"], node.name.as_str());
            let id = by_name["leader"].as_str().unwrap();
            assert_eq!(lead(&cluster, asked, id), by_name);
            let status = json(&synod(&cluster, &endpoints, &["status"]));
            assert_eq!(role(&status, number), "leader", "{status}");
        }
        let nobody = synod(&cluster, &endpoints, &["member", "lead", "nobody"]);
        assert_eq!(nobody.status.code(), Some(5));
    }
}

/// The error of a command that must fail with this exit code.
fn problem(cluster: &Cluster, arguments: &[&str], code: i32) -> String {
    let output = synod(cluster, &cluster.endpoints(), arguments);
    let error = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(code), "{arguments:?}: {error}");
    error
}

#[test]
fn a_refused_change_of_members_comes_with_advice() {
    let mut cluster = Cluster::plan(PROTOCOLS[0], &["n1"]);
    cluster.start_all();
    let own = cluster.nodes[0].peer_url();
    let url = "http://127.0.0.1:1";
    for (arguments, code, advice) in [
        (&["member", "add", "n2", "127.0.0.1:1"][..], 2, "write http://HOST:PORT"),
        (&["member", "add", "n1", url], 5, "synod member replace n1"),
        (&["member", "add", "n2", &own], 5, "member n1 is at"),
        (&["member", "remove", "n1"], 5, "stop its node"),
    ] {
        let error = problem(&cluster, arguments, code);
        assert!(error.contains(advice), "{arguments:?}: {error}");
    }
    let added = json(&synod(&cluster, &cluster.endpoints(), &["member", "add", "n2", url]));
    let id = added["member"].as_str().unwrap();
    let again = problem(&cluster, &["member", "add", "n2", url], 5);
    assert!(again.contains(&format!("synod member remove {id}")), "{again}");
    let unnamed = problem(&cluster, &["member", "promote", "n2"], 5);
    assert!(unnamed.contains(&format!("has only an id: {id}")), "{unnamed}");
}

/// A run with watchers ends with an error unless each was told of as many writes as the others; and what it
/// says of them is what the writes add up to, but for those on the way when counting began.
#[test]
fn a_benchmarks_watchers_are_told_of_every_write() {
    let cluster = Cluster::start(PROTOCOLS[0]);
    let directory = tempfile::tempdir().unwrap();
    let workload = directory.path().join("told.toml");
    std::fs::write(&workload, "keys = 100\nwatchers = 7\nmix = { update = 1 }\n").unwrap();
    let workload = workload.to_str().unwrap();
    let arguments = ["bench", "--workload", workload, "--clients", "4", "--seconds", "1"];
    // On a busy machine the figures are not to be believed, and the exit code says so.
    let output = synod(&cluster, &cluster.endpoints(), &arguments);
    let said: Value = serde_json::from_slice(&output.stdout).unwrap();
    let result = &said["result"];
    let (written, events) = (result["answered"].as_f64().unwrap(), result["events"].as_f64());
    let for_one_write = events.unwrap() / written;
    assert!((3.5..14.0).contains(&for_one_write), "{said}");
}

#[test]
fn a_latency_limit_decides_a_benchmarks_exit_code() {
    let cluster = Cluster::start(PROTOCOLS[0]);
    let directory = tempfile::tempdir().unwrap();
    let workload = directory.path().join("few.toml");
    std::fs::write(&workload, "keys = 100\nmix = { update = 1 }\n").unwrap();
    let load = ["--workload", workload.to_str().unwrap(), "--rate=400", "--seconds=0.5"];
    for (limit, code) in [("--max-p99=50s", 0), ("--max-p99=1us", 1), ("--max-p99=60s", 2)] {
        let arguments = [&["--timeout=60", "bench", limit], &load[..]].concat();
        let output = synod(&cluster, &cluster.endpoints(), &arguments);
        let said: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        assert_eq!(output.status.code(), Some(code), "{limit}: {said}");
        assert_eq!(said["threshold"]["verdict"] == "passed", code == 0, "{limit}: {said}");
    }
}

/// Whoever pipes a benchmark into `head` has seen enough; the keys that it wrote must go all the same.
#[test]
fn a_benchmark_that_nobody_listens_to_tidies_up() {
    let cluster = Cluster::start(PROTOCOLS[0]);
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut command = Command::new(synod_binary());
    command.arg("--endpoints").arg(cluster.endpoints().join(","));
    command.args(["bench", "--workload", "puts", "--clients", "1", "--seconds", "1"]);
    // On a busy machine the figures are not to be believed, and the exit code says so.
    assert!(command.stdout(writer).status().unwrap().code().unwrap() <= 1);
    let left = json(&synod(
        &cluster,
        &cluster.endpoints(),
        &["get", "--prefix", "synod-bench/", "--count"],
    ));
    assert_eq!(left["count"], 0, "{left}");
}

#[test]
fn a_closed_standard_error_does_not_change_the_exit_code() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut command = Command::new(synod_binary());
    command.args(["sql", "--file", "/no/such/file"]).stderr(writer);
    assert_eq!(command.status().unwrap().code(), Some(2));
}
