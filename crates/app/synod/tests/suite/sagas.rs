//! Sagas on real nodes. `tests/sagas/` has dtm's clients, rights, broken services, and kills at every step.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::Cluster;
use crate::common::command::{json, synod};
use crate::common::teams::{assert_ends, at};
use crate::common::until_some;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Refuses `/refuse`, and fails at `/broken` until it is repaired.
#[derive(Default)]
struct Service {
    targets: Mutex<Vec<String>>,
    is_repaired: AtomicBool,
}

impl Service {
    fn start() -> (Arc<Self>, String) {
        let (service, listener) =
            (Arc::<Self>::default(), TcpListener::bind("127.0.0.1:0").unwrap());
        let (serving, url) =
            (Arc::clone(&service), format!("http://{}", listener.local_addr().unwrap()));
        std::thread::spawn(move || {
            listener.incoming().flatten().for_each(|it| _ = serving.respond(it))
        });
        (service, url)
    }

    fn respond(&self, mut stream: TcpStream) -> Option<()> {
        let head: Vec<_> = BufReader::new(&stream)
            .lines()
            .map_while(Result::ok)
            .take_while(|it| !it.is_empty())
            .collect();
        let target = head.first()?.split(' ').nth(1)?;
        let status = match target.split('?').next()? {
            "/refuse" => 409,
            "/broken" if !self.is_repaired.load(Ordering::Relaxed) => 500,
            _ => 200,
        };
        self.targets.lock().push(target.to_owned());
        write!(stream, "HTTP/1.1 {status} x\r\nConnection: close\r\nContent-Length: 0\r\n\r\n").ok()
    }
}

fn start(cluster: &mut Cluster, nodes: usize) {
    for node in 0..nodes {
        // By default, the finished saga of the sample backup would be deleted: it is older than a day.
        let flags = ["--saga-urls=http://127.0.0.1:*", "--saga-keep-finished=876000h"];
        let flags = flags.map(str::to_owned).to_vec();
        cluster.launch_with(node, &[cluster.arguments(node), flags].concat());
    }
    cluster.nodes[..nodes].iter_mut().for_each(|node| drop(node.process().wait_for("ready ")));
}

fn saga(gid: &str, url: &str, actions: [&str; 2], waits: bool) -> Value {
    let steps = actions
        .map(|it| json!({ "action": format!("{url}/{it}"), "compensate": format!("{url}/undo") }));
    json!({ "gid": gid, "trans_type": "saga", "steps": steps, "payloads": ["", ""], "wait_result": waits, "retry_interval": 3600 })
}

/// Returns the first response that decides.
fn submit(cluster: &Cluster, node: usize, saga: &Value) -> String {
    let body = saga.to_string();
    until_some("a decision", || {
        let mut stream = TcpStream::connect(cluster.nodes[node].client).unwrap();
        let head = "POST /api/dtmsvr/submit HTTP/1.1\r\nHost: node\r\nConnection: close";
        write!(stream, "{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
        let response = std::io::read_to_string(stream).unwrap();
        (!["503", "425"].contains(&&response[9..12])).then_some(response)
    })
}

fn await_shown(cluster: &Cluster, node: usize, gid: &str, text: &str) {
    let shown = || String::from_utf8(at(cluster, node, &["saga", "show", gid]).stdout).unwrap();
    until_some(text, || shown().contains(text).then_some(()));
}

fn restored(backups: &str) -> Cluster {
    let mut cluster = Cluster::plan("paxos", &["n1"]);
    let (data, peer) = (cluster.nodes[0].data.clone(), cluster.nodes[0].peer_url());
    let place = [
        "--name=n1",
        "--consensus=paxos",
        "--data-dir",
        data.to_str().unwrap(),
        "--initial-advertise-peer-urls",
        &peer,
    ];
    assert_ends(
        &synod(&[], &[&["backup", "restore", backups], &place[..]].concat()),
        0,
        "synod saga list",
    );
    start(&mut cluster, 1);
    cluster
}

#[test]
fn a_saga_is_compensated_and_an_open_one_survives_its_leader_and_a_restore() {
    let ((service, url), mut cluster) =
        (Service::start(), Cluster::plan("paxos", &["n1", "n2", "n3"]));
    start(&mut cluster, 3);
    let refused = submit(&cluster, 1, &saga("a b", &url, ["do", "refuse"], true));
    assert!(
        refused.starts_with("HTTP/1.1 409") && refused.contains("step 02 was refused"),
        "{refused}"
    );
    let mut targets = service.targets.lock().clone();
    targets.dedup();
    let calls = [
        ("do", 1, "action"),
        ("refuse", 2, "action"),
        ("undo", 2, "compensate"),
        ("undo", 1, "compensate"),
    ];
    assert_eq!(
        targets,
        calls.map(|(path, step, op)| format!(
            "/{path}?branch_id=0{step}&gid=a%20b&op={op}&trans_type=saga"
        ))
    );
    let forbidden = submit(&cluster, 2, &saga("c", "http://localhost", ["do", "do"], true));
    assert!(
        forbidden.starts_with("HTTP/1.1 400") && forbidden.contains("--saga-urls"),
        "{forbidden}"
    );

    assert!(
        submit(&cluster, 2, &saga("open", &url, ["do", "broken"], false))
            .starts_with("HTTP/1.1 200")
    );
    await_shown(&cluster, 0, "open", "HTTP 500");
    let [running, stopped] =
        ["running", "stopped"].map(|it| format!("{}/{it}", cluster.directory.path().display()));
    assert_eq!(json(&at(&cluster, 0, &["backup", "create", &running]))["sagas"], true);
    let leader = until_some("the leader", || {
        let health: Value =
            serde_json::from_slice(&at(&cluster, 0, &["cluster", "health"]).stdout).ok()?;
        let group = health["groups"].as_array()?.iter().find(|it| it["name"] == "sagas and TCC")?;
        cluster.nodes.iter().position(|node| group["leader"] == node.name)
    });
    await_shown(&cluster, leader, "open", "HTTP 500");
    cluster.nodes[leader].kill();
    let data = cluster.nodes[leader].data.to_str().unwrap();
    assert_eq!(
        json(&synod(&[], &["backup", "create", &stopped, "--data-dir", data]))["sagas"],
        true
    );
    service.is_repaired.store(true, Ordering::Relaxed);

    for (cluster, node) in
        [(&cluster, (leader + 1) % 3), (&restored(&running), 0), (&restored(&stopped), 0)]
    {
        await_shown(cluster, node, "a b", "step 02 was refused");
        until_some("a retry", || {
            at(cluster, node, &["saga", "retry", "open"]).status.success().then_some(())
        });
        await_shown(cluster, node, "open", r#""status":"succeed","steps""#);
    }
}

/// The sample was written when its format was new. Its open transaction is prepared for ten years, and calls nothing.
#[test]
fn the_first_backup_with_sagas_is_restored() {
    let cluster = restored("../../core/backup/tests/golden_with_sagas");
    await_shown(&cluster, 0, "order-1", "step 02 was refused");
    await_shown(&cluster, 0, "order-2", "http://127.0.0.1:9001/stock/return");
    assert_eq!(json(&at(&cluster, 0, &["saga", "list"]))[0]["gid"], "order-2");
}
