//! Backups have the key spaces of teams, and restore them with the cluster or one at a time.

use crate::common::cluster::{Cluster, PROTOCOLS};
use crate::common::command::{json, restore, synod};
use crate::common::teams::{Team, add_member, assert_ends, at};
use crate::common::until_some;
use serde_json::json;
use synod_backup::BackupDirectory;

const TEAM_ROOT: [&str; 2] = ["--user", "root:of-orders"];

pub(super) fn started(protocol: &str, names: &[&str]) -> (Cluster, String) {
    let mut cluster = Cluster::plan(protocol, names);
    cluster.start_all();
    let backups = cluster.directory.path().join("backups").to_str().unwrap().to_owned();
    (cluster, backups)
}

fn require_login(team: Team, cluster: &Cluster) {
    let password = cluster.directory.path().join("password");
    std::fs::write(&password, "of-orders").unwrap();
    let add = ["user", "add", "root", "--new-password-file", password.to_str().unwrap()];
    for command in [&add[..], &["user", "grant-role", "root", "root"], &["auth", "enable"]] {
        assert_ends(&team.at(cluster, 0, command), 0, "");
    }
}

#[test]
fn one_command_saves_everything_through_any_member_and_one_restores_it() {
    let (cluster, backups) = started("paxos", &["n1", "n2", "n3", "n4"]);
    let orders = Team::create(&cluster, "orders", &["--quota", "1GiB"]);
    let billing = Team::create(&cluster, "billing", &[]);
    require_login(orders, &cluster);
    json(&at(&cluster, 0, &["put", "owner", "cluster"]));
    let hosts = orders.hosts(&cluster, 0, 3);
    let other = (0..4).find(|node| !hosts.contains(node)).unwrap();
    let created = json(&at(&cluster, other, &["backup", "create", &backups]));
    assert_eq!(created["key_spaces"], json!(["billing", "orders"]));
    // The newest backup of the directory is that of a team.
    json(&billing.at(&cluster, 0, &["backup", "create", &backups]));
    let list = json(&synod(&[], &["backup", "list", &backups]));
    assert_eq!(list[0]["origin"], "cluster");
    assert!(list[1]["origin"].as_str().unwrap().starts_with("key space billing"), "{list}");

    let mut new = Cluster::plan("paxos", &["n1"]);
    let (data, url) = (new.nodes[0].data.to_str().unwrap(), new.nodes[0].peer_url());
    // Without --consensus: the node would refuse a directory of the other protocol.
    let flags = ["--name", "n1", "--data-dir", data, "--initial-advertise-peer-urls", &url];
    json(&synod(&[], &[&["backup", "restore", &backups], &flags[..]].concat()));
    new.start_all();
    assert_eq!(json(&at(&new, 0, &["get", "owner"]))["keys"][0]["value"], "cluster");
    let joined = add_member(&mut new, "n2", &[]);
    assert_eq!(orders.hosts(&new, joined, 2), [0, joined]);
    assert_eq!(orders.listed(&new, 0)["quota_bytes"], 1 << 30);
    assert_eq!(orders.owner(&new, joined, &TEAM_ROOT), "orders");
    assert_ends(&orders.at(&new, joined, &["get", "owner"]), 5, "needs a user");
    assert_eq!(billing.owner(&new, 0, &[]), "billing");
}

#[test]
fn a_key_space_is_restored_into_a_running_cluster_but_never_over_another() {
    for protocol in PROTOCOLS {
        let (cluster, backups) = started(protocol, &["n1", "n2", "n3", "n4"]);
        let orders = Team::create(&cluster, "orders", &["--quota", "1GiB"]);
        // Longer than a request of the restore.
        let large = "v".repeat(131_071);
        json(&orders.at(&cluster, 0, &["put", "large", &large]));
        require_login(orders, &cluster);
        json(&at(&cluster, 0, &["backup", "create", &backups]));
        json(&orders.at(&cluster, 0, &[&["put", "owner", "changed"], &TEAM_ROOT[..]].concat()));

        let restore = ["backup", "restore", &backups, "--keyspace", "orders"];
        assert_ends(&at(&cluster, 0, &restore), 5, "there is a key space with this name");
        assert_ends(
            &at(&cluster, 0, &[&restore[..], &["--as", "copy"]].concat()),
            5,
            "has this port",
        );
        let copy = Team { name: "copy", port: Team::free_port() };
        let port = copy.port.to_string();
        // The new key space goes to the node with the fewest, so one of these nodes only passes it on.
        json(&at(&cluster, 1, &[&restore[..], &["--as", "copy", "--port", &port]].concat()));
        assert_eq!(copy.listed(&cluster, 1)["replicas"].as_array().unwrap().len(), 3);
        assert_eq!(orders.owner(&cluster, 0, &TEAM_ROOT), "changed");
        json(&at(&cluster, 0, &["keyspace", "delete", "orders"]));
        json(&at(&cluster, 3, &restore));
        for (team, node) in
            [orders, copy].into_iter().flat_map(|it| (0..4).map(move |node| (it, node)))
        {
            assert_eq!(team.owner(&cluster, node, &TEAM_ROOT), "orders");
            assert_ends(&team.at(&cluster, node, &["get", "owner"]), 5, "needs a user");
        }
        let found = json(&orders.at(&cluster, 2, &[&["get", "large"], &TEAM_ROOT[..]].concat()));
        assert!(found["keys"][0]["value"] == large.as_str());
        assert_eq!(orders.listed(&cluster, 0)["quota_bytes"], 1 << 30);
    }
}

#[test]
fn a_restore_from_a_damaged_part_leaves_nothing_behind() {
    let (cluster, backups) = started("raft", &["n1"]);
    Team::create(&cluster, "orders", &[]);
    json(&at(&cluster, 0, &["backup", "create", &backups]));
    let backup = BackupDirectory::at(&backups).newest_cluster().unwrap();
    let group = backup.manifest().key_space("orders").unwrap().source.group;
    let chunk = super::largest_file(&backups, &format!("group {group}"));
    std::fs::write(&chunk, "damage").unwrap();
    let port = Team::free_port().to_string();
    let one =
        ["backup", "restore", &backups, "--keyspace", "orders", "--as", "copy", "--port", &port];
    assert_ends(&at(&cluster, 0, &one), 5, chunk.to_str().unwrap());
    assert_eq!(json(&at(&cluster, 0, &["keyspace", "list"])).as_array().unwrap().len(), 1);

    let new = Cluster::plan("raft", &["n1"]);
    let all = ["backup", "restore", &backups, "--data-dir", new.nodes[0].data.to_str().unwrap()];
    assert_ends(&synod(&[], &all), 5, chunk.to_str().unwrap());
    assert_ends(&synod(&[], &[&all[..], &["--as", "copy"]].concat()), 2, "--as");
    restore(&new, &backups, &["--skip-keyspaces", "orders"]);
}

#[test]
fn a_key_space_without_a_majority_shows_everywhere_and_is_missing_from_the_backup() {
    let (mut cluster, backups) = started("raft", &["n1", "n2", "n3", "n4", "n5"]);
    json(&at(&cluster, 0, &["cluster", "copies", "3"]));
    let orders = Team::create(&cluster, "orders", &[]);
    let hosts = orders.hosts(&cluster, 0, 3);
    let complete = json(&at(&cluster, 0, &["backup", "create", &backups]));
    let left: Vec<usize> = (0..5).filter(|node| !hosts[..2].contains(node)).collect();
    cluster.nodes[hosts[0]].kill();
    let degraded = format!("degraded: without {}", cluster.nodes[hosts[0]].name);
    for &node in &left {
        until_some("one replica down", || {
            (orders.listed(&cluster, node)["health"] == degraded).then_some(())
        });
        assert!(orders.listed(&cluster, node)["used_bytes"].as_u64() > Some(0));
    }
    cluster.nodes[hosts[1]].kill();
    for &node in &left {
        let is_named = |status: &std::process::Output| {
            String::from_utf8_lossy(&status.stdout).contains("orders: unavailable: no majority")
        };
        let status =
            until_some("the outage", || Some(at(&cluster, node, &["status"])).filter(is_named));
        assert_eq!(status.status.code(), Some(3));
        assert!(cluster.metrics(node).contains("synod_keyspace_available{keyspace=\"orders\"} 0"));
    }
    until_some("a leader", || {
        at(&cluster, left[0], &["put", "a", "b"]).status.success().then_some(())
    });
    assert_ends(
        &at(&cluster, left[0], &["backup", "create", &backups]),
        4,
        "lacks the key space orders",
    );
    assert_eq!(json(&synod(&[], &["backup", "list", &backups]))[1]["missing"], json!(["orders"]));
    assert_ends(&synod(&[], &["backup", "verify", &backups]), 1, "lacks the key space orders");
    let removed = json(&synod(&[], &["backup", "remove", &backups, "--keep", "1"]));
    assert_eq!((&removed["removed"], &removed["spared"][0]), (&json!([]), &complete["backup"]));
    let data = cluster.directory.path().join("new");
    let restored =
        synod(&[], &["backup", "restore", &backups, "--data-dir", data.to_str().unwrap()]);
    assert_ends(&restored, 4, "--keyspace orders");
    let data = format!("--data-dir={}-without", data.display());
    json(&synod(&[], &["backup", "restore", &backups, &data, "--skip-keyspaces=orders"]));
}

/// The samples were written when their formats were new.
#[test]
fn backups_with_key_spaces_of_released_formats_can_be_restored() {
    for sample in ["golden_with_key_spaces", "golden_with_extract"] {
        let golden = format!("../../core/backup/tests/{sample}");
        let mut cluster = Cluster::plan("paxos", &["n1"]);
        restore(&cluster, &golden, &[]);
        cluster.start_all();
        assert_eq!(json(&at(&cluster, 0, &["get", "owner"]))["keys"][0]["value"], "cluster");
        let orders = Team { name: "orders", port: 24_001 };
        assert_eq!(orders.owner(&cluster, 0, &TEAM_ROOT), "orders");
        assert_eq!(orders.listed(&cluster, 0)["quota_bytes"], 1 << 30);
    }
}
