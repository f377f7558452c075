//! Backups and recoveries while clients commit over key spaces and files.

use crate::common::cluster::Cluster;
use crate::common::command::{json, restore, synod};
use crate::common::teams::{Team, assert_ends, at};
use crate::common::{POLL_INTERVAL, until_some};
use std::process::Output;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use synod_api::synod::transactions::v1::operation::Kind;
use synod_api::synod::transactions::v1::transactions_client::TransactionsClient;
use synod_api::synod::transactions::v1::{CommitRequest, File, Operation, Put, RenameFile};
use synod_consensus::GroupId;
use synod_node::recovery::StoppedMember;
use tokio::runtime::Runtime;

const CLIENTS: usize = 4;

/// The number of acknowledged transfers of each client.
type Progress = Arc<[AtomicI64; CLIENTS]>;

fn start(cluster: &mut Cluster, nodes: impl Iterator<Item = usize> + Clone) {
    for node in nodes.clone() {
        let reserve = vec!["--files-reserve-bytes=1048576".to_owned()];
        cluster.launch_with(node, &[cluster.arguments(node), reserve].concat());
    }
    nodes.for_each(|node| drop(cluster.nodes[node].process().wait_for("ready ")));
}

/// Each transfer moves 1 from the client's account in the default key space to each of its other two, and renames its receipt.
fn transfer(client: usize, number: i64) -> CommitRequest {
    let put = |(key_space, balance): (&str, i64)| {
        let (key, value) = (format!("account/{client}").into(), balance.to_string().into());
        Kind::Put(Put { key_space: key_space.to_owned(), key, value })
    };
    let receipt =
        |number| Some(File { bucket: "receipts".into(), key: format!("{client}/{number}") });
    let rename = RenameFile { source: receipt(number - 1), target: receipt(number) };
    let puts = [("", -2 * number), ("orders", number), ("billing", number)].map(put);
    let kinds = puts.into_iter().chain([Kind::RenameFile(rename)]);
    CommitRequest {
        id: format!("{client}-{number}"),
        operations: kinds.map(|kind| Operation { kind: Some(kind) }).collect(),
        ..CommitRequest::default()
    }
}

async fn keep_transferring(endpoint: String, client: usize, progress: Progress) {
    let mut service = TransactionsClient::new(
        tonic::transport::Endpoint::from_shared(endpoint).unwrap().connect_lazy(),
    );
    for number in 1.. {
        while let Err(status) = service.commit(transfer(client, number)).await {
            eprintln!("{client}-{number}: {}", status.message());
            tokio::time::sleep(10 * POLL_INTERVAL).await;
        }
        progress[client].store(number, Ordering::SeqCst);
    }
}

/// Waits until every client has made another transfer, and returns their numbers.
fn advance(progress: &Progress) -> Vec<i64> {
    let next = |count: &AtomicI64| {
        let before = count.load(Ordering::SeqCst);
        until_some("a transfer", || Some(count.load(Ordering::SeqCst)).filter(|it| *it > before))
    };
    progress.iter().map(next).collect()
}

fn until_success(command: impl Fn() -> Output) -> Output {
    until_some("a command", || Some(command()).filter(|output| output.status.success()))
}

/// The balance of each client in one key space.
fn balances(run: impl Fn(&[&str]) -> Output) -> Vec<i64> {
    let found = json(&until_success(|| run(&["get", "account/", "--prefix"])));
    let keys = found["keys"].as_array().unwrap().iter();
    keys.map(|it| it["value"].as_str().unwrap().parse().unwrap()).collect()
}

fn assert_has(found: &[i64], acknowledged: &[i64]) {
    let has_all =
        found.len() == CLIENTS && found.iter().zip(acknowledged).all(|(it, min)| it >= min);
    assert!(has_all, "{found:?} lacks transfers of {acknowledged:?}");
}

fn assert_restores_whole_commits(backups: &str, teams: [Team; 2], acknowledged: &[i64]) {
    let mut new = Cluster::plan("raft", &["n1"]);
    restore(&new, backups, &[]);
    start(&mut new, 0..1);
    let [orders, billing] = teams.map(|team| balances(|get| team.at(&new, 0, get)));
    let own = balances(|get| at(&new, 0, get));
    assert_has(&orders, acknowledged);
    let sums: Vec<i64> = (0..CLIENTS).map(|it| own[it] + orders[it] + billing[it]).collect();
    assert_eq!(sums, [0; CLIENTS], "half a commit: {own:?} {orders:?} {billing:?}");
    let listing = until_success(|| at(&new, 0, &["files", "ls", "--recursive", "receipts"])).stdout;
    let key = |line: &str| serde_json::from_str::<serde_json::Value>(line).unwrap()["key"].take();
    let receipts: Vec<_> = String::from_utf8(listing).unwrap().lines().map(key).collect();
    let expected: Vec<_> = (0..CLIENTS).map(|it| format!("{it}/{}", orders[it])).collect();
    assert_eq!(receipts, expected);
}

/// The number of intents, decisions and pauses in the key spaces of a stopped member.
fn leftovers(data: &str) -> (u64, u64, usize) {
    let member =
        StoppedMember::open(&StoppedMember::config_of(data.as_ref(), &[]).unwrap()).unwrap();
    let teams = member.source().unwrap().key_spaces.into_iter().map(|it| it.group);
    teams.chain([GroupId::DEFAULT]).fold((0, 0, 0), |(intents, decisions, pauses), group| {
        let state = member.export(group).unwrap().unwrap().1;
        let ledger = state.ledger().unwrap();
        (intents + state.intents(), decisions + ledger.decisions, pauses + ledger.pauses.len())
    })
}

#[test]
fn backups_have_whole_commits_and_a_recovery_ends_the_open_ones() {
    let mut cluster = Cluster::plan("raft", &["n1", "n2", "n3", "n4"]);
    start(&mut cluster, 0..4);
    let teams = ["orders", "billing"].map(|name| Team::create(&cluster, name, &[]));
    let path = |name| cluster.directory.path().join(name).to_str().unwrap().to_owned();
    let (backups, receipt) = (path("backups"), path("receipt"));
    std::fs::write(&receipt, "paid").unwrap();
    let (runtime, progress) = (Runtime::new().unwrap(), Progress::default());
    for client in 0..CLIENTS {
        let put = ["files", "put", &receipt, &format!("receipts/{client}/0"), "--create-bucket"];
        until_success(|| at(&cluster, 0, &put));
        runtime.spawn(keep_transferring(
            cluster.nodes[client].endpoint(),
            client,
            progress.clone(),
        ));
    }

    // Each key space has three replicas, so some nodes pin states on others.
    let mut taken = Vec::new();
    for node in 0..4 {
        let (acknowledged, directory) = (advance(&progress), format!("{backups}-{node}"));
        json(&at(&cluster, node, &["backup", "create", &directory]));
        taken.push((directory, acknowledged));
    }
    let copy = Team { name: "copy", port: Team::free_port() };
    let acknowledged = advance(&progress);
    json(&teams[0].at(&cluster, 0, &["backup", "create", &backups]));
    json(&at(&cluster, 0, &["backup", "create", &backups, "--keyspace", "billing"]));

    let hosts = teams.map(|team| team.hosts(&cluster, 0, 3));
    let survivor = *hosts[0].iter().find(|node| hosts[1].contains(node)).unwrap();
    cluster.nodes[survivor].kill();
    (0..4).filter(|node| *node != survivor).for_each(|node| cluster.nodes[node].kill());
    drop(runtime);
    for (directory, acknowledged) in taken {
        assert_restores_whole_commits(&directory, teams, &acknowledged);
    }

    let data = cluster.nodes[survivor].data.to_str().unwrap().to_owned();
    let warning = if leftovers(&data).0 > 0 { "may cut a commit in half" } else { "" };
    let stopped = format!("{backups}-stopped");
    let create = ["backup", "create", &stopped, "--data-dir", &data, "--skip-files"];
    assert_ends(&synod(&[], &create), 0, warning);
    restore(&Cluster::plan("raft", &["n1"]), &stopped, &["--keys-first"]);

    assert_ends(&synod(&[], &["recover", "--data-dir", &data, "--confirm"]), 0, "only member");
    start(&mut cluster, survivor..survivor + 1);
    let port = copy.port.to_string();
    let one =
        ["backup", "restore", &backups, "--keyspace", "orders", "--as", "copy", "--port", &port];
    until_success(|| at(&cluster, survivor, &one));
    assert_has(&balances(|get| copy.at(&cluster, survivor, get)), &acknowledged);
    // No request has touched the keys of the transfers. Only a stopped node shows its records, so it runs longer each time.
    let mut run = Duration::from_secs(7);
    until_some("the end of all transactions", || {
        std::thread::sleep(run);
        cluster.nodes[survivor].stop();
        if leftovers(&data) == (0, 0, 0) {
            return Some(());
        }
        start(&mut cluster, survivor..survivor + 1);
        run *= 2;
        None
    });
}
