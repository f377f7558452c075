//! Key spaces of a development cluster, by command.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::Cluster;
use crate::common::command::{json, synod};
use crate::common::teams::{Team, assert_ends, at};
use crate::common::until_some;
use crate::dev::{Dev, free_ports};
use std::net::TcpListener;

/// The exit code of a refusal.
const REFUSED: i32 = 5;

#[test]
fn a_team_gets_a_key_space_on_a_port_of_its_own() {
    let temporary = tempfile::tempdir().unwrap();
    let port = free_ports();
    // The fourth passes its clients on to the others.
    let mut dev = Dev::start(&temporary.path().join("data"), port, &["--nodes", "4"]);
    dev.wait_for("Synod runs: 4 nodes");
    let cluster = [format!("127.0.0.1:{port}")];
    // One of the ports that the nodes of a larger cluster would have.
    let own = (port + 9).to_string();
    let create = ["keyspace", "create", "orders", "--port", &own, "--quota", "1GiB"];
    let created = json(&synod(&cluster, &create));
    let urls = created["client_urls"].as_array().unwrap();
    let hosts = ["127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4"];
    assert_eq!(*urls, hosts.map(|host| format!("http://{host}:{own}")), "{created}");
    let orders: Vec<String> = hosts.map(|host| format!("{host}:{own}")).into();
    assert!(synod(&orders[..1], &["put", "key", "of orders"]).status.success());
    for member in orders.chunks(1) {
        let found = json(&synod(member, &["get", "key"]));
        assert_eq!(found["keys"][0]["value"], "of orders", "{member:?}: {found}");
        let listed = String::from_utf8(synod(member, &["member", "list"]).stdout).unwrap();
        assert!(hosts.iter().all(|host| listed.contains(&format!("{host}:{own}"))), "{listed}");
        let refused = synod(member, &["member", "remove", "n1"]);
        assert_eq!(refused.status.code(), Some(REFUSED), "{refused:?}");
        assert!(String::from_utf8_lossy(&refused.stderr).contains("a client port of the cluster"));
    }
    assert_eq!(synod(&cluster, &["get", "key"]).status.code(), Some(1));
    let list = json(&synod(&cluster, &["keyspace", "list"]));
    assert_eq!((&list[0]["name"], &list[0]["quota_bytes"]), (&"orders".into(), &(1 << 30).into()));
    assert!(synod(&cluster, &["keyspace", "update", "orders", "--quota", "0"]).status.success());
    assert!(synod(&cluster, &["keyspace", "delete", "orders"]).status.success());
    let gone = synod(&cluster, &["keyspace", "delete", "orders"]);
    assert_eq!(gone.status.code(), Some(REFUSED), "{gone:?}");
    assert!(dev.stop().success());
}

#[test]
fn a_port_that_is_in_use_on_any_member_is_refused_or_reported() {
    let mut cluster = Cluster::start("raft");
    let on_second =
        |cluster: &Cluster, port| TcpListener::bind((cluster.nodes[1].client.ip(), port)).unwrap();
    let program = on_second(&cluster, 0);
    for port in [cluster.nodes[2].client.port(), program.local_addr().unwrap().port()] {
        let refused =
            at(&cluster, 0, &["keyspace", "create", "orders", "--port", &port.to_string()]);
        assert_ends(&refused, REFUSED, "cannot listen on this port");
    }
    let orders = Team::create(&cluster, "orders", &[]);
    cluster.nodes[1].kill();
    let program = on_second(&cluster, orders.port);
    cluster.restart(1);
    let is_reported =
        || orders.listed(&cluster, 0)["health"].as_str().unwrap().contains("n2 cannot listen on");
    until_some("the closed port", || is_reported().then_some(()));
    assert_ends(&at(&cluster, 0, &["status"]), 3, "n2 cannot listen on");
    drop(program);
    orders.hosts(&cluster, 0, 3);
}

#[test]
fn a_key_space_beyond_its_quota_is_not_called_healthy() {
    let mut cluster = Cluster::plan("raft", &["n1"]);
    cluster.start_all();
    let orders = Team::create(&cluster, "orders", &[]);
    assert_ends(&at(&cluster, 0, &["status"]), 0, "");
    json(&at(&cluster, 0, &["keyspace", "update", "orders", "--quota", "1"]));
    assert_eq!(orders.listed(&cluster, 0)["health"], "alarm NOSPACE");
    assert_ends(&at(&cluster, 0, &["status"]), 3, "key space orders: alarm NOSPACE");
    assert!(cluster.metrics(0).contains("synod_keyspace_alarms{keyspace=\"orders\"} 1"));
    let own = || orders.at(&cluster, 0, &["status"]);
    assert_ends(
        &until_some("the quota", || Some(own()).filter(|it| !it.status.success())),
        3,
        "NOSPACE",
    );
}
