//! What members notice of a failure, and tell an operator.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::Cluster;
use crate::common::command::{json, synod};
use crate::common::until_some;
use serde_json::Value;

/// Whether a member has noticed this of another one.
fn is_noticed(events: &Value, by: &str, kind: &str, subject: &str) -> bool {
    let is_it =
        |event: &Value| event["node"] == by && event["kind"] == kind && event["subject"] == subject;
    events.as_array().unwrap().iter().any(is_it)
}

#[tokio::test]
async fn members_tell_who_failed_who_noticed_and_what_followed() {
    let mut cluster = Cluster::start("raft");
    let state = |cluster: &Cluster, asked: usize, name: &str| {
        let nodes = json(&synod(&cluster.endpoints()[asked..=asked], &["cluster", "nodes"]));
        let node = nodes.as_array().unwrap().iter().find(|node| node["name"] == name).unwrap();
        (node["alive"].as_bool().unwrap(), node["unreached"].clone())
    };
    let alive = (true, Value::Array(Vec::new()));
    for (asked, name) in [(0, "n2"), (1, "n3"), (2, "n1")] {
        until_some("who is alive", || (state(&cluster, asked, name) == alive).then_some(()));
    }
    let leader = cluster.leader().await;
    let lost = cluster.nodes[leader].name.clone();
    cluster.nodes[leader].kill();
    let left: Vec<usize> = (0..3).filter(|number| *number != leader).collect();
    let names: Vec<String> = left.iter().map(|it| cluster.nodes[*it].name.clone()).collect();
    // Each member tells what both have noticed.
    for asked in &left {
        until_some("the events", || {
            let asked = &cluster.endpoints()[*asked..=*asked];
            let events = json(&synod(asked, &["cluster", "events", "--since", "1h"]));
            let is_dead = names.iter().all(|by| is_noticed(&events, by, "down", &lost));
            let has_leader = |by: &String| is_noticed(&events, by, "leader", "group 1 (keys)");
            (is_dead && names.iter().any(has_leader)).then_some(())
        });
    }
    let (one, other) = (left[0], cluster.nodes[left[1]].name.clone());
    until_some("the loss", || {
        let seen = (state(&cluster, one, &lost).0, state(&cluster, one, &other));
        (seen == (false, (true, serde_json::json!([lost])))).then_some(())
    });
    cluster.restart(leader);
    until_some("the return", || (state(&cluster, one, &lost) == alive).then_some(()));
}
