//! Kafka's protocol on real nodes. `tests/streams/` has Kafka's own clients and tools.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::Cluster;
use crate::common::command::{json, restore};
use crate::common::teams::at;
use std::io::Write;
use std::process::{Command, Stdio};
use synod_testkit::address;
use synod_testkit::synod_binary;

/// Runs a command with this input, and returns its output.
fn run(brokers: &[String], arguments: &[&str], input: &str) -> String {
    let mut command = Command::new(synod_binary());
    command
        .args(["--timeout", "60"])
        .args(arguments)
        .arg("--bootstrap-server")
        .arg(brokers.join(","));
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{arguments:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn messages_and_offsets_survive_the_kill_of_each_node() {
    let mut cluster = Cluster::plan("raft", &["a", "b", "c"]);
    let brokers = [0; 3].map(|_| address::free().to_string());
    let launch = |cluster: &mut Cluster, node: usize| {
        let flags = [
            format!("--listen-kafka-urls=http://{}", brokers[node]),
            "--streams-reserve-bytes=0".to_owned(),
        ];
        cluster.launch_with(node, &[cluster.arguments(node), flags.to_vec()].concat());
    };
    (0..3).for_each(|node| launch(&mut cluster, node));
    cluster.nodes.iter_mut().for_each(|node| drop(node.process().wait_for("ready ")));
    let mut all = "first\n".to_owned();
    run(&brokers, &["produce", "t"], &all);
    let in_group = ["consume", "t", "--group", "g", "--from-beginning", "--to-end"];
    assert_eq!(run(&brokers, &in_group, ""), all);
    for node in 0..3 {
        cluster.nodes[node].kill();
        let lines = (0..500).fold(String::new(), |lines, line| lines + &format!("{node}.{line}\n"));
        run(&brokers, &["produce", "t"], &lines);
        assert_eq!(run(&brokers, &in_group, ""), lines);
        all += &lines;
        launch(&mut cluster, node);
        cluster.nodes[node].process().wait_for("ready ");
    }
    assert_eq!(run(&brokers, &["consume", "t", "--from-beginning", "--to-end"], ""), all);
}

/// The sample was written when its format was new. The group `billing` has read both messages, and a TCC is prepared for ten years.
#[test]
fn the_first_backup_of_format_7_is_restored() {
    let (mut cluster, brokers) = (Cluster::plan("raft", &["a"]), [address::free().to_string()]);
    let golden = "../../core/backup/tests/golden_with_services";
    restore(&cluster, golden, &[]);
    let flag = format!("--listen-kafka-urls=http://{}", brokers[0]);
    cluster.launch_with(0, &[cluster.arguments(0), vec![flag]].concat());
    cluster.nodes[0].process().wait_for("ready ");
    let consume = ["consume", "orders", "--from-beginning", "--to-end"];
    assert_eq!(run(&brokers, &consume, ""), "one\ntwo\n");
    assert_eq!(run(&brokers, &[&consume[..], &["--group", "billing"]].concat(), ""), "");
    assert_eq!(json(&at(&cluster, 0, &["saga", "list"]))[0]["gid"], "order-1");
}
