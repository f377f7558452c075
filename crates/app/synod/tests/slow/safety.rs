//! `synod member check`, and everything else that uses its verdict, in real clusters.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::Cluster;
use crate::common::command::json;
use crate::common::teams::{assert_ends, at};
use crate::common::until_some;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;

const REFUSED: i32 = 5;

/// More than any disk has, so the store takes no chunks.
const FULL: &str = "--files-reserve-bytes=1000000000000000";
const EMPTY: &str = "--files-reserve-bytes=0";

/// Three nodes, each with one more flag, and a file on those that have room.
fn cluster_with_a_file(flags: [&str; 3]) -> Cluster {
    let mut cluster = Cluster::plan("raft", &["n1", "n2", "n3"]);
    (0..3).for_each(|node| launch(&mut cluster, node, &[flags[node]]));
    let file = cluster.directory.path().join("file");
    std::fs::write(&file, vec![7; 100_000]).unwrap();
    let put = ["files", "put", file.to_str().unwrap(), "box/file", "--create-bucket"];
    until_some("the put", || at(&cluster, 0, &put).status.success().then_some(()));
    cluster
}

fn launch(cluster: &mut Cluster, node: usize, flags: &[&str]) {
    let mut arguments = cluster.arguments(node);
    arguments.extend(flags.iter().map(|flag| (*flag).to_owned()));
    cluster.launch_with(node, &arguments);
}

/// Waits until n1 says whether a member is complete, may stop and may be destroyed.
fn until_verdict(cluster: &Cluster, name: &str, wanted: [bool; 3]) {
    until_some(&format!("{wanted:?} for {name}"), || {
        let output = at(cluster, 0, &["member", "check", name]);
        let verdict: Value = serde_json::from_slice(&output.stdout).ok()?;
        assert_eq!(output.status.success(), verdict["may_be_destroyed"] == true);
        let found = ["complete", "may_stop", "may_be_destroyed"].map(|it| verdict[it].clone());
        (json!(found) == json!(wanted)).then_some(())
    });
}

fn until_readiness(cluster: &Cluster, node: usize, text: &str) {
    until_some(text, || {
        let (mut stream, mut page) =
            (TcpStream::connect(cluster.nodes[node].client).ok()?, String::new());
        stream
            .write_all(b"GET /readyz?verbose HTTP/1.1\r\nhost: node\r\nconnection: close\r\n\r\n")
            .ok()?;
        stream.read_to_string(&mut page).ok()?;
        page.contains(text).then_some(())
    });
}

fn until_finding(cluster: &Cluster, kind: &str) {
    until_some(kind, || {
        let health: Value =
            serde_json::from_slice(&at(cluster, 0, &["cluster", "health"]).stdout).ok()?;
        health["findings"].as_array()?.iter().any(|it| it["kind"] == kind).then_some(())
    });
}

#[test]
fn no_other_member_may_go_while_one_lacks_chunks() {
    let mut cluster = cluster_with_a_file([EMPTY, EMPTY, FULL]);
    until_verdict(&cluster, "n3", [false, true, true]);
    until_verdict(&cluster, "n2", [true, false, false]);
    until_readiness(&cluster, 1, "[+]complete ok\n[+]certificate ok");
    until_readiness(&cluster, 2, "[-]complete failed: it lacks at least 1 of its chunks");
    until_finding(&cluster, "files-degraded");
    until_some("the warning", || {
        let status = at(&cluster, 2, &["status"]);
        let warns = String::from_utf8_lossy(&status.stderr).contains("n3 is not complete");
        (warns && status.status.success()).then_some(())
    });
    assert!(cluster.nodes[2].stop().said.contains("no disk has space above the reserve"));

    launch(&mut cluster, 2, &[EMPTY]);
    until_readiness(&cluster, 2, "[+]complete ok");
    until_verdict(&cluster, "n2", [true; 3]);
    cluster.nodes[1].kill();
    until_verdict(&cluster, "n2", [false, true, true]);
    until_some("the removal", || {
        at(&cluster, 0, &["member", "remove", "n2"]).status.success().then_some(())
    });
}

#[test]
fn a_dead_member_with_a_last_copy_is_removed_only_by_force() {
    let mut cluster = cluster_with_a_file([EMPTY; 3]);
    until_verdict(&cluster, "n1", [true; 3]);
    until_verdict(&cluster, "n3", [true; 3]);
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    for node in 0..2 {
        std::fs::remove_dir_all(cluster.nodes[node].data.join("chunks/segments")).unwrap();
        launch(&mut cluster, node, &[EMPTY]);
    }
    until_finding(&cluster, "files-degraded");
    let refused = until_some("the refusal", || {
        Some(at(&cluster, 0, &["member", "replace", "n3"]))
            .filter(|it| !matches!(it.status.code(), Some(3 | 4)))
    });
    assert_ends(&refused, REFUSED, "all chunks of files");
    until_some("the removal", || {
        at(&cluster, 0, &["member", "remove", "n3", "--force"]);
        let listed = at(&cluster, 0, &["member", "list"]);
        (listed.status.success() && json(&listed)["members"].as_array()?.len() == 2).then_some(())
    });
    until_finding(&cluster, "files-lost");
    until_verdict(&cluster, "n1", [true, false, false]);
}

#[test]
fn a_member_whose_log_is_deleted_is_not_complete() {
    let cluster = cluster_with_a_file([EMPTY; 3]);
    until_verdict(&cluster, "n1", [true; 3]);
    std::fs::remove_dir_all(cluster.nodes[2].data.join("log")).unwrap();
    until_finding(&cluster, "log-damaged");
    until_verdict(&cluster, "n3", [false, true, true]);
    until_verdict(&cluster, "n1", [true, false, false]);
}

#[test]
fn segments_that_are_deleted_under_a_running_node_are_fetched_again() {
    let cluster = cluster_with_a_file([EMPTY; 3]);
    until_verdict(&cluster, "n1", [true; 3]);
    let segments = cluster.nodes[2].data.join("chunks/segments");
    std::fs::remove_dir_all(&segments).unwrap();
    until_some("the chunk", || {
        let sizes = std::fs::read_dir(&segments)
            .ok()?
            .filter_map(|it| Some(it.ok()?.metadata().ok()?.len()));
        (sizes.sum::<u64>() > 100_000).then_some(())
    });
    until_verdict(&cluster, "n1", [true; 3]);
}
