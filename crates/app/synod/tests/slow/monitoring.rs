//! `synod cluster health`, `traffic`, `slow` and `backups` in real clusters.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::Cluster;
use crate::common::command::{json, restore};
use crate::common::teams::{Team, assert_ends, at};
use crate::common::until_some;
use rustix::process::Signal;
use serde_json::{Value, json};

const REFUSED: i32 = 5;

/// The health as a node sees it. It leaves out the finding about the disk of the machine that runs the tests.
fn health(cluster: &Cluster, node: usize) -> Value {
    let output = at(cluster, node, &["cluster", "health"]);
    let mut health: Value = serde_json::from_slice(&output.stdout).unwrap();
    let findings = health["findings"].as_array_mut().unwrap();
    assert_eq!(output.status.code(), Some((!findings.is_empty()).into()));
    findings.retain(|finding| finding["kind"] != "disk-nearly-full");
    health
}

/// Waits until a node has exactly these findings.
fn until_findings(cluster: &Cluster, node: usize, kinds: &[&str]) -> Value {
    let has_them = |health: &Value| {
        health["findings"].as_array().unwrap().iter().map(|it| &it["kind"]).eq(kinds.iter())
    };
    until_some(&format!("{kinds:?}"), || Some(health(cluster, node)).filter(has_them))
}

fn command(finding: &Value) -> Vec<&str> {
    finding["command"].as_array().unwrap().iter().map(|word| word.as_str().unwrap()).collect()
}

#[test]
fn health_follows_members_that_hang_die_and_return() {
    let mut cluster = Cluster::start("raft");
    Team::create(&cluster, "orders", &[]);
    let whole = until_findings(&cluster, 0, &[]);
    let members = whole["members"].as_array().unwrap();
    assert!(members.iter().all(|it| it["report"]["disk_size_bytes"].as_u64() > Some(0)), "{whole}");
    let leader = members.iter().position(|it| it["role"] == "leader").unwrap();
    assert_eq!(whole["groups"][1]["leader"], cluster.nodes[leader].name);
    let (asked, other) = ((leader + 1) % 3, (leader + 2) % 3);
    until_findings(&cluster, asked, &[]);

    cluster.nodes[leader].process().signal(Signal::STOP);
    let hanging = until_findings(&cluster, asked, &["member-down", "key-space-degraded"]);
    let (finding, member) = (&hanging["findings"][0], &hanging["members"][leader]);
    assert!(finding["text"].as_str().unwrap().contains(&cluster.nodes[leader].name), "{finding}");
    assert!(finding["since"].is_string(), "{finding}");
    assert!(member["answers"] == false && member["report"].is_object(), "{member}");

    cluster.nodes[leader].kill();
    cluster.nodes[other].kill();
    let kinds = ["no-majority", "key-space-unavailable", "member-down", "member-down"];
    let alone = until_findings(&cluster, asked, &kinds);
    for finding in alone["findings"].as_array().unwrap() {
        assert_ends(&at(&cluster, asked, &command(finding)), 0, "");
    }
    for view in ["traffic", "slow"] {
        let shown = json(&at(&cluster, asked, &["cluster", view]));
        assert_eq!(shown["silent"].as_array().unwrap().len(), 2, "{shown}");
    }
    assert_eq!(json(&at(&cluster, asked, &["cluster", "backups"])), json!([]));

    cluster.launch(leader);
    cluster.restart(other);
    until_findings(&cluster, asked, &[]);
}

#[test]
fn the_commands_of_findings_work_and_teams_see_none() {
    let cluster = Cluster::start("paxos");
    let team = Team::create(&cluster, "orders", &[]);
    json(&at(&cluster, 0, &["keyspace", "update", "orders", "--quota", "1"]));
    let full = until_findings(&cluster, 1, &["quota-exceeded"]);
    json(&at(&cluster, 1, &command(&full["findings"][0])));
    until_findings(&cluster, 1, &[]);
    json(&at(&cluster, 1, &["member", "add", "n4", "http://127.0.0.1:1", "--learner"]));
    let waiting = until_findings(&cluster, 1, &["member-not-started"]);
    json(&at(&cluster, 1, &command(&waiting["findings"][0])));
    for view in ["health", "traffic", "slow", "backups"] {
        assert_ends(&team.at(&cluster, 0, &["cluster", view]), REFUSED, "key space");
    }
}

#[test]
fn traffic_and_slow_requests_have_the_requests_of_other_members() {
    const PUTS: u64 = 20;
    let cluster = Cluster::start("raft");
    (0..PUTS).for_each(|_| drop(json(&at(&cluster, 2, &["put", "key", "value"]))));
    until_some("the puts", || {
        let traffic = json(&at(&cluster, 0, &["cluster", "traffic"]));
        let points = traffic["points"].as_array().unwrap().iter();
        let requests: u64 = points.map(|point| point["requests"].as_u64().unwrap()).sum();
        (requests >= PUTS && traffic["silent"] == json!([])).then_some(())
    });
    let slow = json(&at(&cluster, 0, &["cluster", "slow"]))["requests"].take();
    let slow = slow.as_array().unwrap();
    let totals = slow.iter().map(|request| request["total_microseconds"].as_u64());
    assert!(totals.rev().is_sorted(), "{slow:?}");
    let put = slow.iter().find(|request| request["call"] == "Put").unwrap();
    assert_eq!(put["member"], "n3");
    let by_id = json(&at(&cluster, 1, &["cluster", "slow", put["id"].as_str().unwrap()]));
    assert_eq!(by_id["requests"], json!([put]));
    assert_ends(&at(&cluster, 0, &["cluster", "slow", "no-such-id"]), 1, r#""requests":[]"#);
}

#[test]
fn records_of_backups_outlive_restarts_but_not_a_restore() {
    let mut cluster = Cluster::start("raft");
    let team = Team::create(&cluster, "orders", &[]);
    let directory = cluster.directory.path().join("backups").to_str().unwrap().to_owned();
    let create = ["backup", "create", &directory];
    assert!(!cluster.metrics(0).contains("synod_backup_last"));
    let whole = json(&at(&cluster, 0, &create));
    let one = json(&at(&cluster, 1, &[&create[..], &["--keyspace", "orders"]].concat()));
    let unrecorded = team.at(&cluster, 0, &create);
    let warns = String::from_utf8_lossy(&unrecorded.stderr).contains("its record");
    assert!(unrecorded.status.success() && !warns, "{unrecorded:?}");

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.start_all();
    let summary = |it: &Value| json!([it["backup"], it["origin"], it["bytes"], it["directory"]]);
    let expected = json!([
        [one["backup"], "key space orders", one["bytes"], directory],
        [whole["backup"], "cluster", whole["bytes"], directory],
    ]);
    until_some("the records", || {
        let records = json(&at(&cluster, 2, &["cluster", "backups"]));
        (records.as_array().unwrap().iter().map(summary).collect::<Value>() == expected)
            .then_some(())
    });
    let metrics = cluster.metrics(2);
    for origin in ["cluster", "key space orders"] {
        let series =
            format!("synod_backup_last_success_timestamp_seconds{{origin=\"{origin}\"}} 1");
        assert!(metrics.contains(&series), "{metrics}");
    }
    assert!(metrics.contains("\nsynod_disk_free_bytes "), "{metrics}");

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    let mut restored = Cluster::plan("raft", &["n1"]);
    restore(&restored, &directory, &[]);
    restored.start_all();
    assert_eq!(json(&at(&restored, 0, &["cluster", "backups"])), json!([]));
}
