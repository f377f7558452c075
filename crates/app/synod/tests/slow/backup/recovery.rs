//! Restores and recoveries give one cluster, and lose nothing unannounced.

use super::key_spaces::started;
use crate::common::cluster::Cluster;
use crate::common::command::{json, synod};
use crate::common::teams::{Team, add_member, assert_ends, at};
use crate::common::until_some;
use serde_json::Value;
use std::path::Path;

/// Starts a node without the other members on its command line.
fn start_alone(cluster: &mut Cluster, node: usize) {
    let mut arguments = cluster.arguments(node);
    arguments.retain(|argument| !argument.starts_with("--initial-cluster="));
    cluster.launch_with(node, &arguments);
    cluster.nodes[node].process().wait_for("ready ");
}

/// The only member of a node's cluster, after a write has shown that the cluster has settled.
fn only_member(cluster: &Cluster, node: usize) -> Value {
    let url = "http://127.0.0.1:1";
    let add = || Some(at(cluster, node, &["member", "add", "probe", url, "--learner"]));
    until_some("a change of members", || add().filter(|added| added.status.success()));
    let list = json(&at(cluster, node, &["member", "list"]));
    let joined: Vec<_> =
        list["members"].as_array().unwrap().iter().filter(|it| it["peer_urls"][0] != url).collect();
    assert_eq!(joined.len(), 1, "{list}");
    joined[0].clone()
}

#[test]
fn a_second_restore_of_a_backup_does_not_begin_to_serve() {
    let (old, backups) = started("raft", &["n1"]);
    json(&at(&old, 0, &["backup", "create", &backups]));
    let mut cluster = Cluster::plan("raft", &["n1", "n2"]);
    for node in &cluster.nodes {
        let (data, url) = (node.data.to_str().unwrap(), node.peer_url());
        let flags =
            ["--name", &node.name, "--data-dir", data, "--initial-advertise-peer-urls", &url];
        json(&synod(&[], &[&["backup", "restore", &backups], &flags[..]].concat()));
    }
    cluster.restart(0);
    // A supervisor tries again.
    for _ in 0..2 {
        cluster.launch(1);
        let ended = cluster.nodes[1].end();
        assert!(
            ended.code == Some(9) && ended.said.contains("restored from the same backup"),
            "{ended:?}"
        );
    }
    json(&at(&cluster, 0, &["put", "key", "value"]));

    // Nothing tells it of the other one. A restore that has served is never stopped by another.
    cluster.nodes[0].kill();
    start_alone(&mut cluster, 1);
    cluster.restart(0);
    assert_ends(&synod(&cluster.endpoints(), &["status"]), 3, "2 different clusters");
}

#[test]
fn recovery_names_the_key_spaces_that_it_would_lose_and_another_survivor_saves_them() {
    let (mut cluster, backups) = started("raft", &["n1", "n2", "n3", "n4"]);
    let orders = Team::create(&cluster, "orders", &[]);
    let hosts = orders.hosts(&cluster, 0, 3);
    let survivor = (0..4).find(|node| !hosts.contains(node)).unwrap();
    assert_eq!(orders.owner(&cluster, hosts[0], &[]), "orders");
    orders.hosts(&cluster, survivor, 3);
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    let data = |node: usize| cluster.nodes[node].data.to_str().unwrap().to_owned();
    let (own, other) = (data(survivor), data(hosts[0]));
    let names: Vec<&str> = hosts.iter().map(|host| cluster.nodes[*host].name.as_str()).collect();
    let place = format!("key space orders is stored on {}", names.join(", "));

    let recover = |flags: &[&str]| synod(&[], &[&["recover", "--data-dir", &own], flags].concat());
    assert_ends(&recover(&[]), 0, &place);
    assert_ends(&recover(&["--confirm"]), 6, &place);
    assert_ends(&recover(&["--confirm", "--drop-keyspaces", "other"]), 6, &place);
    cluster.launch_with(
        survivor,
        &[cluster.arguments(survivor), vec!["--force-new-cluster".into()]].concat(),
    );
    assert!(cluster.nodes[survivor].end().said.contains(&place));

    let save = |data| {
        synod(&[], &["backup", "create", &backups, "--keyspace", "orders", "--data-dir", data])
    };
    assert_ends(&save(&own), 5, &place);
    json(&save(&other));
    assert_ends(&recover(&["--confirm", "--drop-keyspaces", "orders"]), 0, "only member");
    cluster.restart(survivor);
    assert_eq!(only_member(&cluster, survivor)["name"], cluster.nodes[survivor].name);
    json(&at(&cluster, survivor, &["backup", "restore", &backups, "--keyspace", "orders"]));
    assert_eq!(orders.owner(&cluster, survivor, &[]), "orders");
}

#[test]
fn recovery_continues_from_the_survivor_with_the_newest_writes() {
    for protocol in ["raft", "paxos"] {
        let (mut cluster, _) = started(protocol, &["n1", "n2", "n3", "n4", "n5"]);
        let (ahead, behind) = (3, 4);
        json(&at(&cluster, behind, &["put", "key", "old"]));
        cluster.nodes[behind].kill();
        let put = || at(&cluster, ahead, &["put", "key", "new"]).status.success().then_some(());
        until_some("a write without n5", put);
        cluster.nodes[..behind].iter_mut().for_each(|node| node.kill());
        let data = [ahead, behind].map(|node| cluster.nodes[node].data.clone());
        let recover = |data: &Path, flags: &[&str]| {
            synod(&[], &[&["recover", "--data-dir", data.to_str().unwrap()], flags].concat())
        };
        assert_ends(&recover(&data[1], &[]), 0, "has heard of no other survivor");

        cluster.launch(ahead);
        cluster.launch(behind);
        let have_met = || data.iter().all(|data| data.join("survivors").exists()).then_some(());
        until_some("the survivors meet", have_met);
        cluster.nodes[ahead..].iter_mut().for_each(|node| node.kill());
        assert_ends(&recover(&data[1], &[]), 0, "Continue from n4");
        assert_ends(&recover(&data[1], &[]), 0, "1 (keys)");
        assert_ends(&recover(&data[1], &["--confirm"]), 6, "--drop-writes-of n4");
        assert_ends(&recover(&data[0], &[]), 0, "Continue from this member");
        assert_ends(&recover(&data[0], &["--confirm"]), 0, "only member");
        cluster.restart(ahead);
        assert_ends(&at(&cluster, ahead, &["get", "key"]), 0, "new");
        until_some("the answers are deleted", || {
            (!data[0].join("survivors").exists()).then_some(())
        });
        cluster.nodes[ahead].kill();
        assert_ends(&recover(&data[1], &["--confirm", "--drop-writes-of", "n4"]), 0, "only member");
    }
}

#[test]
fn a_key_space_works_without_a_learner_and_is_recovered_from_it() {
    let (mut cluster, _) = started("raft", &["n1"]);
    let orders = Team::create(&cluster, "orders", &[]);
    let learner = add_member(&mut cluster, "n2", &["--learner"]);
    orders.hosts(&cluster, 0, 2);
    assert_eq!(orders.owner(&cluster, learner, &[]), "orders");
    cluster.nodes[learner].kill();
    json(&orders.at(&cluster, 0, &["put", "owner", "written alone"]));
    let port = Team::free_port().to_string();
    let create =
        || at(&cluster, 0, &["keyspace", "create", "later", "--port", &port]).status.success();
    until_some("a key space without the learner", || create().then_some(()));
    cluster.nodes[0].kill();

    let data = cluster.nodes[learner].data.to_str().unwrap();
    assert_ends(
        &synod(&[], &["recover", "--data-dir", data, "--confirm", "--drop-keyspaces", "later"]),
        0,
        "only member",
    );
    cluster.restart(learner);
    assert_eq!(only_member(&cluster, learner)["learner"], false);
    assert_eq!(orders.owner(&cluster, learner, &[]), "orders");
}
