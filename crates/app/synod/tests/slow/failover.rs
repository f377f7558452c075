//! Nodes that stop, pause or are cut off hold neither leadership nor clients. `tests/streams/test_failover.py` has real clients.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::Cluster;
use crate::common::command::{json, synod};
use crate::common::load::Load;
use crate::common::teams::{Team, assert_ends, at};
use crate::common::{TIMEOUT, until_some};
use rustix::process::Signal;
use serde_json::Value;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use synod_chaos::{Network, Relay, Topology};
use synod_testkit::address;
use synod_testkit::zookeeper::Client as ZooKeeper;

const NAMES: [&str; 3] = ["n1", "n2", "n3"];

/// So long that a busy machine causes no election.
const SLOW_ELECTIONS: &str = "--election-timeout=2500";

const NO_RESERVES: [&str; 2] = ["--files-reserve-bytes=1048576", "--streams-reserve-bytes=0"];

fn launch(cluster: &mut Cluster, node: usize, flags: &[&str]) {
    let flag = |it: &str| it.split('=').next().unwrap().to_owned();
    let mut arguments = cluster.arguments(node);
    arguments.retain(|own| flags.iter().all(|it| flag(it) != flag(own)));
    arguments.extend(flags.iter().chain(&NO_RESERVES).map(|it| (*it).to_owned()));
    cluster.launch_with(node, &arguments);
}

fn await_ready(cluster: &mut Cluster) {
    cluster.nodes.iter_mut().for_each(|node| drop(node.process().wait_for("ready ")));
}

fn start(protocol: &str, names: &[&str], flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::plan(protocol, names);
    (0..names.len()).for_each(|node| launch(&mut cluster, node, flags));
    await_ready(&mut cluster);
    cluster
}

fn send(address: SocketAddr, bytes: &[u8]) -> io::Result<TcpStream> {
    let mut socket = TcpStream::connect(address)?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    socket.write_all(bytes)?;
    Ok(socket)
}

/// Reads the status line and the headers of a response.
fn read_head(socket: &mut TcpStream) -> io::Result<String> {
    let (mut head, mut byte) = (String::new(), [0]);
    while !head.ends_with("\r\n\r\n") {
        socket.read_exact(&mut byte)?;
        head.push(byte[0].into());
    }
    Ok(head)
}

/// Returns the head of the response, and the connection with its body.
fn get(address: SocketAddr, path: &str) -> io::Result<(String, TcpStream)> {
    let mut socket =
        send(address, format!("GET {path} HTTP/1.1\r\nHost: {address}\r\n\r\n").as_bytes())?;
    Ok((read_head(&mut socket)?, socket))
}

fn until_status(address: SocketAddr, path: &str, status: u16) -> (String, TcpStream) {
    let has_status = |(head, _): &(String, _)| head.starts_with(&format!("HTTP/1.1 {status} "));
    until_some(&format!("{status} for {path}"), || get(address, path).ok().filter(has_status))
}

/// Returns what arrives until the other side closes the connection.
#[track_caller]
fn read_until_closed(mut socket: TcpStream) -> String {
    let mut rest = Vec::new();
    if let Err(error) = socket.read_to_end(&mut rest) {
        assert_eq!(error.kind(), ErrorKind::ConnectionReset, "the connection stays open");
    }
    String::from_utf8_lossy(&rest).into_owned()
}

/// Waits until a node knows a leader of every group, and none of them is `stopped`.
fn await_leaders(cluster: &Cluster, asked: usize, stopped: &str) {
    until_some("a leader of every group", || {
        let health: Value =
            serde_json::from_slice(&at(cluster, asked, &["cluster", "health"]).stdout).ok()?;
        let is_led = |it: &Value| {
            it["leader"].as_str().is_some_and(|it| NAMES.contains(&it) && it != stopped)
        };
        health["groups"].as_array()?.iter().all(is_led).then_some(())
    });
}

async fn restart_one_after_another(protocol: &str) {
    let mut cluster = start(protocol, &NAMES, &[SLOW_ELECTIONS]);
    let team = Team::create(&cluster, "team", &[]);
    await_leaders(&cluster, 0, "");
    let load = Load::new(cluster.endpoints());
    let writers = [0, 1, 2].map(|writer| tokio::spawn(load.clone().write(writer)));
    for (node, name) in NAMES.into_iter().enumerate() {
        load.wait_for_writes(20).await;
        cluster.nodes[node].process().signal(Signal::TERM);
        assert_eq!(cluster.nodes[node].end().code, Some(0));
        await_leaders(&cluster, (node + 1) % NAMES.len(), name);
        load.wait_for_writes(20).await;
        launch(&mut cluster, node, &[SLOW_ELECTIONS]);
        cluster.nodes[node].process().wait_for("ready ");
        assert_eq!(team.owner(&cluster, node, &[]), "team");
    }
    load.stop();
    for writer in writers {
        writer.await.unwrap();
    }
    for node in &mut cluster.nodes {
        let said = node.process().said();
        assert!(!said.contains("silent for an election timeout"), "{said}");
        assert!(!said.contains("no quorum answered"), "{said}");
    }
    cluster.nodes.iter_mut().for_each(|node| node.process().signal(Signal::TERM));
    for ended in cluster.nodes.iter_mut().map(|node| node.end()) {
        assert_eq!(ended.code, Some(0), "{}", ended.said);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolling_restart_causes_no_election_timeout_on_raft() {
    restart_one_after_another("raft").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolling_restart_causes_no_election_timeout_on_paxos() {
    restart_one_after_another("paxos").await;
}

#[test]
fn a_node_that_stops_fails_readiness_and_finishes_an_open_request() {
    let probes = address::free();
    let mut cluster = start("raft", &["n1"], &[&format!("--listen-metrics-urls=http://{probes}")]);
    until_status(probes, "/readyz", 200);
    let body = r#"{"key":"YQ==","value":"Yg=="}"#;
    let head = format!(
        "POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    let mut open = send(cluster.nodes[0].client, head.as_bytes()).unwrap();
    assert!(read_head(&mut open).unwrap().starts_with("HTTP/1.1 100 "));
    cluster.nodes[0].process().signal(Signal::TERM);
    until_some("a closed port", || TcpStream::connect(cluster.nodes[0].client).err());
    assert!(get(probes, "/readyz").unwrap().0.starts_with("HTTP/1.1 503 "));
    assert!(get(probes, "/livez").unwrap().0.starts_with("HTTP/1.1 200 "));
    open.write_all(body.as_bytes()).unwrap();
    assert!(read_until_closed(open).starts_with("HTTP/1.1 200 "));
    assert_eq!(cluster.nodes[0].end().code, Some(0));
}

/// A connection on which a broker has responded to `ApiVersions`.
fn connect_to_broker(broker: SocketAddr) -> io::Result<TcpStream> {
    let mut socket = send(broker, &[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff])?;
    socket.read_exact(&mut [0; 8])?;
    Ok(socket)
}

/// A connection whose request waits for a lock, behind a holder that stays.
fn wait_for_lock(cluster: &Cluster, node: usize) -> TcpStream {
    let post = |path: &str, body: String| {
        let head = format!(
            "POST /v3/{path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}",
            body.len()
        );
        send(cluster.nodes[node].client, format!("{head}\r\n\r\n{body}").as_bytes()).unwrap()
    };
    let [_, waiter] = [1, 2].map(|lease| {
        read_head(&mut post("lease/grant", format!(r#"{{"ID":{lease},"TTL":600}}"#))).unwrap();
        let mut claim = post("lock/lock", format!(r#"{{"name":"bG9jaw==","lease":{lease}}}"#));
        let get = ["get", &format!("lock/{lease}")];
        until_some("a claim", || at(cluster, node, &get).status.success().then_some(()));
        if lease == 1 {
            assert!(read_head(&mut claim).unwrap().starts_with("HTTP/1.1 200 "));
        }
        claim
    });
    waiter
}

/// Cuts the last node off. With `is_learner`, that is a fourth one without a vote.
fn cut_off(is_learner: bool) {
    let mut cluster =
        Cluster::plan("raft", &["n1", "n2", "n3", "n4"][..3 + usize::from(is_learner)]);
    let topology =
        Topology { nodes: cluster.nodes.len(), zones: 1, zone_round_trip: Duration::ZERO };
    let (runtime, last) = (tokio::runtime::Runtime::new().unwrap(), topology.nodes - 1);
    let peers: Vec<_> = cluster.nodes.iter().map(|node| node.peer).collect();
    let relay = Relay::start(runtime.handle(), &peers, Network::healthy(&topology)).unwrap();
    let url = |node: usize| format!("http://{}", relay.addresses()[node]);
    let [kafka, s3, webhdfs, zookeeper] = [0; 4].map(|_| address::free());
    for node in 0..topology.nodes {
        let listed = (0..=node.max(2)).map(|it| format!("{}={}", Topology::node_name(it), url(it)));
        let mut flags = vec![
            format!("--initial-cluster={}", listed.collect::<Vec<_>>().join(",")),
            format!("--initial-advertise-peer-urls={}", url(node)),
        ];
        if node == last {
            let ports =
                [("kafka", kafka), ("s3", s3), ("webhdfs", webhdfs), ("zookeeper", zookeeper)];
            flags.extend(
                ports.map(|(protocol, port)| format!("--listen-{protocol}-urls=http://{port}")),
            );
        }
        if node == 3 {
            let add = ["member", "add", "--learner", "n4", &url(node)];
            until_some("a learner", || at(&cluster, 0, &add).status.success().then_some(()));
            flags.push("--initial-cluster-state=existing".to_owned());
        }
        launch(&mut cluster, node, &flags.iter().map(String::as_str).collect::<Vec<_>>());
    }
    await_ready(&mut cluster);
    let status = "/webhdfs/v1/?op=GETFILESTATUS";
    until_status(webhdfs, status, 200);
    let (producer, mut session) = (connect_to_broker(kafka).unwrap(), ZooKeeper::new(zookeeper));
    let waiter = (!is_learner).then(|| wait_for_lock(&cluster, last));

    let mut network = Network::healthy(&topology);
    for other in 0..last {
        network.link_mut(last, other).is_cut = true;
        network.link_mut(other, last).is_cut = true;
    }
    relay.set_network(network);
    read_until_closed(producer);
    assert!(connect_to_broker(kafka).is_err());
    assert!(session.is_closed());
    if let Some(mut waiter) = waiter {
        assert!(read_head(&mut waiter).unwrap().starts_with("HTTP/1.1 503 "));
    }
    for (port, path, error) in
        [(s3, "/", "ServiceUnavailable"), (webhdfs, status, "StandbyException")]
    {
        let (head, socket) = get(port, path).unwrap();
        assert!(head.contains("connection: close"), "{head}");
        assert!(read_until_closed(socket).contains(error));
    }
    let (_, mut health) = until_status(cluster.nodes[last].client, "/health", 503);
    let mut body = [0; 44];
    health.read_exact(&mut body).unwrap();
    assert!(String::from_utf8_lossy(&body).contains("RAFT NO LEADER"));

    relay.set_network(Network::healthy(&topology));
    until_some("a broker", || connect_to_broker(kafka).ok());
    until_status(webhdfs, status, 200);
}

#[test]
fn a_voter_that_is_cut_off_sends_its_clients_away() {
    cut_off(false);
}

#[test]
fn a_learner_that_is_cut_off_sends_its_clients_away() {
    cut_off(true);
}

#[test]
fn a_paused_replica_holds_no_request_that_another_member_relays() {
    let mut cluster = start("raft", &["n1", "n2", "n3", "n4"], &[]);
    let team = Team::create(&cluster, "team", &[]);
    let hosts = team.hosts(&cluster, 0, 3);
    let outsider = (0..4).find(|node| !hosts.contains(node)).unwrap();
    let file = cluster.directory.path().join("file");
    std::fs::write(&file, vec![7; 1 << 20]).unwrap();
    let (file, endpoint) = (file.to_str().unwrap(), [cluster.nodes[outsider].endpoint()]);
    let commit = || synod(&endpoint, &["txn", "--then", "put a 1", "--then", "in team put a 1"]);
    let upload = || synod(&endpoint, &["files", "put", file, "box/file", "--create-bucket"]);
    json(&commit());
    json(&upload());

    // Transactions ask the host with the lowest id.
    let members = json(&at(&cluster, 0, &["member", "list"]));
    let id = |node: &usize| {
        let mut all = members["members"].as_array().unwrap().iter();
        let member = all.find(|it| it["name"] == cluster.nodes[*node].name).unwrap();
        u64::from_str_radix(member["member"].as_str().unwrap(), 16).unwrap()
    };
    let first = hosts.iter().copied().min_by_key(id).unwrap();
    cluster.nodes[first].process().signal(Signal::STOP);
    json(&commit());
    assert_ends(&synod(&endpoint, &["files", "get", "box/file", &format!("{file}.copy")]), 0, "");
    json(&upload());

    let port = team.endpoint(&cluster, outsider).parse().unwrap();
    let (_, relayed) = until_status(port, "/version", 200);
    hosts.iter().for_each(|host| cluster.nodes[*host].process().signal(Signal::STOP));
    read_until_closed(relayed);
}
