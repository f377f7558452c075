//! Alarms and hashes in real clusters.

use super::{REFUSED, create_team, http};
use crate::common::cluster::{Cluster, PROTOCOLS};
use crate::common::command::synod;
use crate::common::until_some;
use serde_json::{Value, json};

fn post(endpoint: &str, path: &str, body: &Value) -> Value {
    let response = http(endpoint, "POST", &format!("/v3/{path}"), &body.to_string());
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}

fn change(endpoint: &str, action: &str, member: &Value) -> Value {
    let request = json!({ "action": action, "memberID": member, "alarm": "NOSPACE" });
    post(endpoint, "maintenance/alarm", &request)["alarms"].take()
}

fn list(endpoint: &str) -> Value {
    post(endpoint, "maintenance/alarm", &json!({}))["alarms"].take()
}

fn put(endpoint: &str, value: &str) -> i32 {
    synod(&[endpoint.to_owned()], &["put", "key", value]).status.code().unwrap()
}

#[test]
fn an_alarm_holds_on_all_members_and_outlives_restarts_and_its_member() {
    let mut cluster = Cluster::start(PROTOCOLS[0]);
    let endpoints = cluster.endpoints();
    let third = post(&endpoints[2], "maintenance/status", &json!({}))["header"]["member_id"].take();
    let raised = change(&endpoints[0], "ACTIVATE", &third);
    assert_eq!(raised, json!([{ "memberID": third, "alarm": "NOSPACE" }]));
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.start_all();
    for endpoint in &endpoints {
        assert_eq!(list(endpoint), raised);
        assert_eq!(put(endpoint, "value"), REFUSED);
        assert!(http(endpoint, "GET", "/health", "").contains("ALARM NOSPACE"));
    }
    assert!(synod(&endpoints[..1], &["member", "remove", "n3"]).status.success());
    // A write is repeated until the members that are left have a leader.
    assert!(synod(&endpoints[..2], &["role", "add", "any"]).status.success());
    assert_eq!(change(&endpoints[0], "DEACTIVATE", &third), raised);
    assert_eq!(put(&endpoints[1], "value"), 0);
    assert_eq!(list(&endpoints[1]), Value::Null);
}

#[test]
fn a_team_has_alarms_of_its_own_and_that_of_its_quota_clears_itself() {
    let mut cluster = Cluster::plan(PROTOCOLS[0], &["n1"]);
    cluster.start_all();
    let ([team], main) = (create_team(&cluster), cluster.nodes[0].endpoint());
    assert_eq!(put(&team, "value"), 0);
    for (alarmed, other) in [(&team, &main), (&main, &team)] {
        change(alarmed, "ACTIVATE", &json!(1));
        assert_eq!([put(alarmed, "value"), put(other, "value")], [REFUSED, 0]);
        assert_eq!(list(other), Value::Null);
        change(alarmed, "DEACTIVATE", &json!(1));
    }

    let set_quota = |quota| {
        let update = ["keyspace", "update", "team", "--quota", quota];
        assert!(synod(&cluster.endpoints(), &update).status.success());
    };
    set_quota("1MiB");
    until_some("the quota", || (put(&team, &"x".repeat(100_000)) == REFUSED).then_some(()));
    let own = post(&team, "maintenance/status", &json!({}))["header"]["member_id"].take();
    assert_eq!(list(&team), json!([{ "memberID": own, "alarm": "NOSPACE" }]));
    assert!(http(&team, "GET", "/health", "").contains("ALARM NOSPACE"));
    assert_eq!(change(&team, "DEACTIVATE", &own), Value::Null, "its cause is still there");
    assert_eq!(list(&main), Value::Null);
    set_quota("1GiB");
    until_some("the end of the alarm", || list(&team).is_null().then_some(()));
    assert_eq!(put(&team, "value"), 0);
}

#[test]
fn compaction_does_not_change_the_hash_at_a_deletion() {
    let mut cluster = Cluster::plan(PROTOCOLS[0], &["n1"]);
    cluster.start_all();
    let node = cluster.nodes[0].endpoint();
    for key in ["YQ==", "YQ==", "Yg=="] {
        post(&node, "kv/put", &json!({ "key": key }));
    }
    let revision =
        post(&node, "kv/deleterange", &json!({ "key": "Yg==" }))["header"]["revision"].take();
    let at = json!({ "revision": revision });
    let before = post(&node, "maintenance/hashkv", &at)["hash"].take();
    post(&node, "kv/compaction", &at);
    assert_eq!(post(&node, "maintenance/hashkv", &at)["hash"], before);
}
