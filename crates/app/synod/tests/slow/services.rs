//! `synod service` and `synod proxy` on a real node, which is also the server behind the proxy.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::command::json as parsed;
use crate::common::running::{Running, TestNode, text};
use crate::common::until_some;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// Where a proxy listens, once it does.
fn address(proxy: &mut Running) -> String {
    let line = proxy.line();
    line.strip_prefix("listening on ").expect("its address").to_owned()
}

/// Asks for the version of the server.
fn ask(proxy: &str) -> String {
    let mut stream = TcpStream::connect(proxy).unwrap();
    stream.write_all(b"GET /version HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn a_service_is_reached_through_a_proxy_while_it_runs() {
    let node = TestNode::start();
    let server = node.cluster.nodes[0].client.to_string();
    let script = "trap 'exit 9' TERM; while :; do sleep 0.05; done";
    let mut registered =
        node.start_command(&["service", "register", "web", &server, "--", "sh", "-c", script]);
    let list = || text(&node.run(&["service", "list", "web"]));
    until_some("the server", || (list() == format!("{server}\t1")).then_some(()));

    let mut proxy = node.start_command(&["proxy", "web", "--listen", "127.0.0.1:0"]);
    let http = address(&mut proxy);
    let answer = ask(&http);
    assert!(answer.starts_with("HTTP/1.1 200") && answer.contains("etcdserver"), "{answer}");
    let mut other = node.start_command(&["proxy", "web", "--tcp", "--listen", "127.0.0.1:0"]);
    let tcp = address(&mut other);
    assert!(node.run(&["--endpoints", &tcp, "put", "key", "value"]).status.success());
    assert_eq!(text(&node.run(&["get", "key"])), "value");

    registered.signal(Signal::TERM);
    until_some("its removal", || {
        (node.run(&["service", "list", "web"]).status.code() == Some(1)).then_some(())
    });
    // It could still answer requests, but for the second signal.
    registered.signal(Signal::TERM);
    assert_eq!(registered.code(), Some(9), "the command decides what a signal means");
    until_some("the end", || ask(&http).starts_with("HTTP/1.1 502").then_some(()));
    for mut proxy in [proxy, other] {
        proxy.signal(Signal::TERM);
        assert_eq!(proxy.code(), Some(0));
    }
}

/// A server that closes every connection, and counts them.
fn broken_server() -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let connections = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&connections);
    std::thread::spawn(move || listener.incoming().for_each(|_| _ = count.fetch_add(1, Relaxed)));
    (address, connections)
}

#[test]
fn proxies_tell_each_other_and_the_members_which_servers_fail() {
    let node = TestNode::start();
    let (broken, connections) = broken_server();
    let works = node.cluster.nodes[0].client.to_string();
    let register = |server: &str| {
        // It ends with the test, because its input does.
        node.start_command(&["service", "register", "web", server, "--", "cat"])
    };
    let _registered = [register(&works), register(&broken)];
    let list = || text(&node.run(&["service", "list", "web"])).lines().count();
    until_some("the servers", || (list() == 2).then_some(()));

    let arguments = ["proxy", "web", "--policy", "round-robin", "--listen", "127.0.0.1:0"];
    let mut first = node.start_command(&arguments);
    let address_of_first = address(&mut first);
    let mut second = node.command(&arguments);
    let mut second = second.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let log = BufReader::new(second.stderr.take().unwrap());
    let lines = BufReader::new(second.stdout.take().unwrap());
    let mut second = Running { child: second, lines };
    let address_of_second = address(&mut second);

    for _ in 0..20 {
        assert!(ask(&address_of_first).starts_with("HTTP/1.1 200"), "another server answers");
    }
    until_some("the report of the first", || {
        let nodes = parsed(&node.run(&["-o", "json", "cluster", "nodes"]));
        let has_reported =
            |node: &Value| node["service"] == "web" && node["unreached"] == json!([broken]);
        nodes.as_array().unwrap().iter().any(has_reported).then_some(())
    });
    let is_it = |line: &String| line.contains("another proxy leaves a server out");
    assert!(log.lines().map(Result::unwrap).any(|line| is_it(&line)), "the second has ended");
    let before = connections.load(Relaxed);
    for _ in 0..20 {
        assert!(ask(&address_of_second).starts_with("HTTP/1.1 200"));
    }
    assert_eq!(connections.load(Relaxed) - before, 1, "one failure is enough");
}

#[test]
fn wrong_arguments_are_explained() {
    let node = TestNode::start();
    for arguments in [
        &["proxy"][..],
        &["proxy", "web", "--servers", "127.0.0.1:1"],
        &["proxy", "--servers", "127.0.0.1"],
        &["proxy", "web", "--policy", "best"],
        &["proxy", "web", "--key-from", "cookie"],
        &["proxy", "web", "--deadline", "0"],
        &["proxy", "web", "--listen", "127.0.0.1:0", "--listen-metrics", "127.0.0.1"],
        &["service", "register", "web", "127.0.0.1"],
    ] {
        let output = node.run(arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}: {output:?}");
        assert!(!output.stderr.is_empty(), "{arguments:?}");
    }
    let taken = node.cluster.nodes[0].client.to_string();
    let output = node.run(&["proxy", "--servers", &taken, "--listen", &taken]);
    assert!(String::from_utf8_lossy(&output.stderr).contains("cannot listen on"), "{output:?}");
    let code = |command: &str| {
        node.run(&["service", "register", "web", &taken, "--", command]).status.code()
    };
    assert_eq!(code("/no/such/command"), Some(127));
}

#[test]
fn a_server_gets_its_control_signals_and_stays_registered() {
    let node = TestNode::start();
    let server = node.cluster.nodes[0].client.to_string();
    // The worker would not survive any of them.
    let script = "for s in HUP QUIT USR1 USR2; do trap \"echo $s\" $s; done; sleep 600 & worker=$!
                  trap 'exit 9' TERM; echo ready
                  while kill -0 $worker; do sleep 0.05; done";
    let register =
        ["service", "register", "web", &server, "--drain", "0", "--", "sh", "-c", script];
    let mut registered = node.start_command(&register);
    assert_eq!(registered.line(), "ready");
    let is_listed = || node.run(&["service", "list", "web"]).status.success();
    until_some("the server", || is_listed().then_some(()));
    let signals = [Signal::HUP, Signal::QUIT, Signal::USR1, Signal::USR2];
    for (signal, name) in signals.into_iter().zip(["HUP", "QUIT", "USR1", "USR2"]) {
        registered.signal(signal);
        assert_eq!(registered.line(), name);
        assert!(is_listed(), "after {name}");
    }
    registered.signal(Signal::TERM);
    assert_eq!(registered.code(), Some(9));
    assert!(!is_listed());
}
