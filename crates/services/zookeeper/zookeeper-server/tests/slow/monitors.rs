//! Responses to monitoring commands. `tests/zookeeper/test_comparisons.py` compares every command with a real server.

use crate::servers::{self, Server};
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr};
use std::time::Duration;
use synod_access::{Failure, Refused};
use synod_testkit::zookeeper::{Client, children, create, get, set};
use synod_zookeeper_rules::Options;
use synod_zookeeper_rules::wire::{ConnectRequest, Field, Request, SetData, SetWatches, frame};

const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";

pub(crate) fn ask(address: SocketAddr, question: impl AsRef<[u8]>) -> String {
    let mut client = Client::open(address);
    client.socket.write_all(question.as_ref()).unwrap();
    let mut answer = String::new();
    client.socket.read_to_string(&mut answer).unwrap();
    answer
}

pub(crate) fn command(address: SocketAddr, name: &str) -> String {
    ask(address, format!("GET /commands/{name} HTTP/1.1\r\nhost: x\r\n\r\n"))
}

/// Waits until the response to a word has a text.
fn until(address: SocketAddr, word: &str, text: &str) -> String {
    for _ in 0..6000 {
        let answer = ask(address, word);
        if answer.contains(text) {
            return answer;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    panic!("{word} never has {text}: {}", ask(address, word));
}

fn assert_has(answer: &str, texts: &[&str]) {
    for text in texts {
        assert!(answer.contains(text), "{text:?} is not in {answer}");
    }
}

fn assert_does_not_serve(address: SocketAddr) {
    assert_eq!([ask(address, "ruok"), ask(address, "isro")], ["imok", "null"]);
    for word in ["srvr", "stat", "mntr", "conf", "cons", "dump", "wchs", "dirs", "srst"] {
        assert_eq!(ask(address, word), format!("{NOT_SERVING}\n"), "{word}");
    }
    assert_has(&ask(address, "envi"), &["zookeeper.version=3.9.6-"]);
    assert_has(&command(address, "ruok"), &[NOT_SERVING]);
    let mut client = Client::open(address);
    client.send_frame(&frame(|out| ConnectRequest::default().write(out)));
    assert!(client.is_closed(), "a client tries the next node");
}

#[test]
fn the_version_has_a_build_and_a_date() {
    let address = servers::any();
    let summary = ask(address, "srvr");
    let version = summary.lines().next().unwrap().strip_prefix("Zookeeper version: ").unwrap();
    let (release, date) = version.split_once(", built on ").unwrap();
    assert!(release.starts_with("3.9.6-") && date.ends_with(" UTC"), "{version}");
    assert_has(&ask(address, "mntr"), &[&format!("zk_version\t{version}\n")]);
    assert_has(&ask(address, "envi"), &[&format!("zookeeper.version={version}\n")]);
    assert_eq!([ask(address, "ruok"), ask(address, "isro")], ["imok", "rw"]);
}

#[test]
fn a_node_that_is_starting_answers_probes() {
    let mut server = Server::open(Options::default());
    assert_does_not_serve(server.address);
    server.serve();
    // There is no tree yet.
    let expected = ["Connections: 1\nOutstanding: 0\n", "Mode: standalone\nNode count: 5\n"];
    assert_has(&ask(server.address, "srvr"), &expected);
    let _client = Client::new(server.address);
    assert_has(&ask(server.address, "srvr"), &["Node count: 5\n"]);
}

#[test]
fn a_node_without_a_leader_lets_its_clients_go() {
    let leaderless_max = Duration::from_millis(100);
    let timeout = Duration::from_secs(3600);
    let options = Options {
        leaderless_max,
        timeout_min: timeout,
        timeout_max: timeout,
        ..Options::default()
    };
    let server = Server::start(options);
    let mut client = Client::new(server.address);
    server.backend.fail_with(Some(Failure::Refused(Refused::NoLeader)));
    assert!(client.is_closed());
    assert_does_not_serve(server.address);
    server.backend.fail_with(None);
    let (session, password) = (client.session.session, client.session.password.clone());
    let again = ConnectRequest { session, password, ..ConnectRequest::default() };
    let again = Client::connect(server.address, &again).session;
    assert_eq!((again.session, again.timeout_ms), (session, 3_600_000));
}

#[test]
fn clients_of_all_ports_count_until_they_leave() {
    let server = Server::start(Options::default());
    let address = server.address;
    let mut client = Client::new(server.second_address);
    client.create("/a", "", 0);
    client.ask(&get("/a", true));
    client.ask(&children("/", true));
    let session = format!(",sid={:#x},lop=GETC,", client.session.session);
    assert_has(
        &ask(address, "cons"),
        &["(queued=0,recved=4,sent=4,", &session, ",to=10000,lcxid=0x3,"],
    );
    assert_eq!(ask(address, "wchs"), "1 connections watching 1 paths\nTotal watches:1\n");
    assert_has(&ask(address, "mntr"), &["zk_watch_count\t2\n", "zk_num_alive_connections\t2\n"]);
    // Each reset leaves the other counters.
    ask(address, "srst");
    assert_has(&ask(address, "stat"), &["recved=4,sent=4)", "Received: 1\n"]);
    ask(address, "crst");
    assert_has(&ask(address, "stat"), &["recved=0,sent=0)", "Received: 3\n"]);
    // The second one never gets a response.
    client.send(&Request::Close);
    client.send(&set("/a", "", -1));
    drop(client);
    assert_has(&until(address, "srvr", "Connections: 1\n"), &["Outstanding: 0\n"]);
    assert_has(&ask(address, "mntr"), &["zk_watch_count\t0\n"]);
}

/// `echo wchp | nc` sends a line end, and some versions then close their side.
#[test]
fn a_long_response_reaches_a_script_whole() {
    let address = servers::start();
    let mut client = Client::new(address);
    let name = "n".repeat(1000);
    for round in 0..4 {
        let exists = (0..500).map(|it| format!("/{name}{round}-{it}").as_str().into()).collect();
        client.ask(&Request::SetWatches(SetWatches { exists, ..SetWatches::default() }));
    }
    for closes in [false, true] {
        let mut script = Client::open(address);
        script.socket.write_all(b"wchp\n").unwrap();
        if closes {
            script.socket.shutdown(Shutdown::Write).unwrap();
        }
        let mut answer = String::new();
        script.socket.read_to_string(&mut answer).unwrap();
        assert_eq!(answer.lines().count(), 4001);
        client.ask(&Request::Ping);
    }
    assert_eq!(ask(address, "what\r\n"), "");
}

#[test]
fn monitors_may_ask_by_http() {
    let address = servers::start();
    assert_has(&command(address, "mntr"), &["200 OK", "\"server_state\" : \"standalone\""]);
    assert!(
        command(address, "ruok").ends_with("{\n  \"command\" : \"ruok\",\n  \"error\" : null\n}")
    );
    assert_has(&command(address, "stmk?traceMask=7"), &["\"tracemask\" : 7"]);
    assert_eq!(ask(address, "gtmk"), "7");
    assert_has(&command(address, "nope"), &["\"Unknown command: nope\""]);
    assert_has(&ask(address, "HEAD /commands/ruok HTTP/1.0\r\n\r\n"), &["200 OK"]);
    assert_has(&ask(address, "GET / HTTP/1.0\r\n\r\n"), &["404"]);
    for name in synod_zookeeper_rules::admin::names() {
        assert_has(&command(address, ""), &[&format!("href=\"/commands/{name}\"")]);
        let answer = command(address, name);
        assert!(answer.contains(name) && !answer.contains(NOT_SERVING), "{answer}");
    }
}

#[test]
fn the_operator_sets_the_limit_for_requests() {
    let request_bytes_max = synod_zookeeper_rules::REQUEST_BYTES_ALLOWED_MAX;
    let mut client =
        Client::new(Server::start(Options { request_bytes_max, ..Options::default() }).address);
    let data = Some(vec![0; request_bytes_max - 21].into());
    let longest = Request::SetData(SetData { path: "/".into(), data, version: -1 });
    assert_eq!(client.ask(&longest).error(), None);
    client.send_frame(&u32::try_from(request_bytes_max + 1).unwrap().to_be_bytes());
    assert!(client.is_closed());
}

#[test]
fn a_server_that_stops_responds_to_the_requests_that_it_has_read() {
    let mut server = Server::open(Options::default());
    let (stop, stopped) = tokio::sync::oneshot::channel();
    server.serve_until(async { stopped.await.unwrap() });
    let (mut client, mut idle) = (Client::new(server.address), Client::new(server.address));
    server.backend.fail_with(Some(Failure::Refused(Refused::TooManyRequests)));
    client.send(&create("/open", "", 0));
    until(server.address, "srvr", "Outstanding: 1\n");
    stop.send(()).unwrap();
    assert!(idle.is_closed());
    server.backend.fail_with(None);
    assert_eq!(client.receive().unwrap().error(), None);
    assert!(client.is_closed());
}
