//! Real nodes with TLS on both ports: accepted and refused connections, their errors, and
//! certificates that change while a node runs. Clients are `etcdctl` and `synod`.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

mod peers;

use crate::common::cluster::{Cluster, PROTOCOLS};
use crate::common::{POLL_INTERVAL, TIMEOUT};
use rustix::process::Signal;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};
use synod_testkit::authority::{Authority, Pair, ended};
use synod_testkit::oracle::installed;
use synod_testkit::synod_binary;

const ETCDCTL: &str = "/usr/bin/etcdctl";

/// Three nodes that are not started yet, an authority, and a certificate that every node shows.
struct TlsCluster {
    cluster: Cluster,
    authority: Authority,
    pair: Pair,
}

impl TlsCluster {
    fn new(protocol: &str) -> Self {
        let cluster = Cluster::plan(protocol, &["n1", "n2", "n3"]);
        let directory = cluster.directory.path();
        let authority = Authority::new(directory, "ca");
        let pair = issue_for_all(&cluster, &authority, "node");
        Self { cluster, authority, pair }
    }

    fn path(&self) -> &Path {
        self.cluster.directory.path()
    }

    /// What a node is started with: both ports encrypted, and certificates asked of everybody.
    fn arguments(&self, number: usize, authority: &Authority, pair: &Pair) -> Vec<String> {
        let mut arguments = encrypted(&self.cluster.arguments(number));
        for prefix in ["", "peer-"] {
            arguments.push(format!("--{prefix}cert-file={}", pair.certificate.display()));
            arguments.push(format!("--{prefix}key-file={}", pair.key.display()));
            arguments.push(format!("--{prefix}trusted-ca-file={}", authority.file.display()));
            arguments.push(format!("--{prefix}client-cert-auth"));
        }
        arguments
    }

    fn launch(&mut self, number: usize) {
        let arguments = self.arguments(number, &self.authority, &self.pair);
        self.cluster.launch_with(number, &arguments);
    }

    fn start_all(&mut self) {
        (0..3).for_each(|number| self.launch(number));
        self.cluster.nodes.iter_mut().for_each(|node| drop(node.process().wait_for("ready ")));
    }

    /// Asks one node, as somebody who shows `pair` and believes `authority`.
    fn ask(
        &self,
        node: usize,
        authority: &Path,
        pair: Option<&Pair>,
        words: &[&str],
    ) -> CommandOutput {
        let client =
            TestClient { address: self.cluster.nodes[node].client.to_string(), authority, pair };
        client.ask(synod_binary(), words)
    }

    fn etcdctl(
        &self,
        node: usize,
        authority: &Path,
        pair: Option<&Pair>,
        words: &[&str],
    ) -> CommandOutput {
        let address = format!("https://{}", self.cluster.nodes[node].client);
        TestClient { address, authority, pair }.ask(ETCDCTL, words)
    }

    /// Waits until a node has said something.
    fn wait_until_said(&mut self, node: usize, text: &str) {
        let begun = Instant::now();
        let process = self.cluster.nodes[node].process();
        while !process.said().contains(text) {
            assert!(begun.elapsed() < TIMEOUT, "it does not say {text}: {}", process.said());
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

/// A certificate for both ports of every node.
fn issue_for_all(cluster: &Cluster, authority: &Authority, name: &str) -> Pair {
    let hosts = cluster.nodes.iter().flat_map(|node| [node.client.ip(), node.peer.ip()]);
    let hosts: Vec<String> = hosts.map(|host| host.to_string()).collect();
    let hosts: Vec<&str> = hosts.iter().map(String::as_str).collect();
    authority.issue_for(cluster.directory.path(), name, &hosts, |_| {})
}

fn encrypted(arguments: &[String]) -> Vec<String> {
    arguments.iter().map(|one| one.replace("http://", "https://")).collect()
}

/// Somebody who asks, with the flags that `etcdctl` and `synod` share.
struct TestClient<'a> {
    address: String,
    authority: &'a Path,
    pair: Option<&'a Pair>,
}

#[derive(Debug)]
struct CommandOutput {
    code: Option<i32>,
    out: String,
    said: String,
}

impl TestClient<'_> {
    fn ask(&self, program: &str, words: &[&str]) -> CommandOutput {
        let mut command = Command::new(program);
        command.args(words).env("ETCDCTL_API", "3").stdin(Stdio::null());
        command.arg(format!("--endpoints={}", self.address));
        command.arg(format!("--cacert={}", self.authority.display()));
        if let Some(Pair { certificate, key }) = self.pair {
            command.arg(format!("--cert={}", certificate.display()));
            command.arg(format!("--key={}", key.display()));
        }
        let Output { status, stdout, stderr } = command.output().unwrap();
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        CommandOutput { code: status.code(), out: text(stdout), said: text(stderr) }
    }
}

#[test]
fn three_nodes_encrypt_both_ports_and_serve_who_shows_a_certificate() {
    for protocol in PROTOCOLS {
        let mut setup = TlsCluster::new(protocol);
        setup.start_all();
        let client = setup.authority.issue(setup.path(), "client");
        let stranger = Authority::new(setup.path(), "stranger");
        let other = stranger.issue(setup.path(), "other");
        let ca = setup.authority.file.clone();
        let put = setup.ask(0, &ca, Some(&client), &["put", "k", "v"]);
        assert_eq!(put.code, Some(0), "{put:?}");
        for node in 0..3 {
            let got = setup.ask(node, &ca, Some(&client), &["get", "k"]);
            assert_eq!((got.code, got.out.as_str()), (Some(0), "v\n"), "{got:?}");
        }
        let nobody = setup.ask(0, &ca, None, &["get", "k"]);
        assert_eq!((nobody.code, nobody.out.as_str()), (Some(3), ""), "{nobody:?}");
        let wrong = setup.ask(0, &ca, Some(&other), &["get", "k"]);
        assert_eq!((wrong.code, wrong.out.as_str()), (Some(3), ""), "{wrong:?}");
        let unbelieved = setup.ask(0, &stranger.file, Some(&client), &["get", "k"]);
        assert_eq!(unbelieved.code, Some(3), "{unbelieved:?}");
        assert!(unbelieved.said.contains("none of the authorities"), "{unbelieved:?}");
        setup.wait_until_said(0, "shows no certificate");
        if installed("etcdctl") {
            let got = setup.etcdctl(1, &ca, Some(&client), &["get", "k"]);
            assert_eq!((got.code, got.out.as_str()), (Some(0), "k\nv\n"), "{got:?}");
            let health = setup.etcdctl(2, &ca, Some(&client), &["endpoint", "health"]);
            assert_eq!(health.code, Some(0), "{health:?}");
            let nobody = setup.etcdctl(1, &ca, None, &["--command-timeout=2s", "get", "k"]);
            assert_ne!(nobody.code, Some(0), "{nobody:?}");
        }
    }
}

#[test]
fn a_command_waits_for_the_slow_handshake_of_its_only_endpoint() {
    const STALL: Duration = Duration::from_secs(3);
    let mut setup = TlsCluster::new("raft");
    setup.start_all();
    let pair = setup.authority.issue(setup.path(), "client");
    let address = setup.cluster.nodes[0].client.to_string();
    let client = TestClient { address, authority: &setup.authority.file, pair: Some(&pair) };
    let node = setup.cluster.nodes[0].process();
    node.signal(Signal::STOP);
    let got = std::thread::scope(|scope| {
        let asking =
            scope.spawn(|| client.ask(synod_binary(), &["member", "list", "--timeout=60"]));
        std::thread::sleep(STALL);
        node.signal(Signal::CONT);
        asking.join().unwrap()
    });
    assert_eq!((got.code, got.out.lines().count()), (Some(0), 3), "{got:?}");
}

/// A node of another authority and a node in plain text are kept out, and both sides say why; as
/// soon as it has what it needs, it is one of them.
#[test]
fn a_node_that_the_others_do_not_believe_stays_outside_and_is_told() {
    let mut setup = TlsCluster::new("raft");
    let stranger = Authority::new(setup.path(), "stranger");
    let other = issue_for_all(&setup.cluster, &stranger, "other");
    let wrong = setup.arguments(2, &stranger, &other);
    let plain = setup.cluster.arguments(2);
    (0..2).for_each(|number| setup.launch(number));
    for (arguments, told, seen) in [
        (
            wrong,
            "TLS: its certificate is signed by none",
            "refused peer: TLS: its certificate is signed by none",
        ),
        (
            plain,
            "peer refuses: TLS: one node demands encryption",
            "refused a connection to the peer port: TLS: one node demands encryption",
        ),
    ] {
        setup.cluster.launch_with(2, &arguments);
        setup.wait_until_said(2, told);
        setup.wait_until_said(0, seen);
        assert!(setup.cluster.nodes[2].process().is_running());
        setup.cluster.nodes[2].kill();
    }
    setup.launch(2);
    setup.cluster.nodes.iter_mut().for_each(|node| drop(node.process().wait_for("ready ")));
}

#[test]
fn a_certificate_that_is_replaced_is_shown_without_a_restart() {
    let mut setup = TlsCluster::new("raft");
    setup.start_all();
    let (old, client) = (setup.authority.file.clone(), setup.authority.issue(setup.path(), "me"));
    // What cannot be used changes nothing.
    let whole = fs::read(&setup.pair.certificate).unwrap();
    fs::write(&setup.pair.certificate, "nonsense").unwrap();
    setup.wait_until_said(0, "the new TLS files cannot be used");
    assert_eq!(setup.ask(0, &old, Some(&client), &["put", "k", "v"]).code, Some(0));
    fs::write(&setup.pair.certificate, whole).unwrap();
    // Clients are shown the new one; peers would be, too: both authorities are good for a while.
    let newer = Authority::new(setup.path(), "newer");
    let both = [fs::read(&old).unwrap(), fs::read(&newer.file).unwrap()].concat();
    fs::write(&old, both).unwrap();
    issue_for_all(&setup.cluster, &newer, "node");
    let begun = Instant::now();
    loop {
        let got = setup.ask(0, &newer.file, Some(&client), &["get", "k"]);
        if got.code == Some(0) {
            break;
        }
        assert!(begun.elapsed() < TIMEOUT, "{got:?}");
        std::thread::sleep(POLL_INTERVAL);
    }
    // All nodes have seen both, and a node that comes back finds the others by them.
    for port in ["clients", "peers", "peers, dialling"] {
        let used = format!("new connections use them port=\"{port}\"");
        (0..3).for_each(|node| setup.wait_until_said(node, &used));
    }
    setup.cluster.nodes[1].kill();
    setup.launch(1);
    setup.cluster.nodes[1].process().wait_for("ready ");
    assert_eq!(setup.ask(1, &newer.file, Some(&client), &["put", "k", "w"]).code, Some(0));
}

#[test]
fn nodes_make_their_own_certificates_and_keep_them() {
    let mut cluster = Cluster::plan("raft", &["n1", "n2", "n3"]);
    let arguments = |cluster: &Cluster, number: usize| {
        let mut arguments = encrypted(&cluster.arguments(number));
        arguments.extend(["--auto-tls", "--peer-auto-tls"].map(str::to_owned));
        arguments
    };
    for number in 0..3 {
        cluster.launch_with(number, &arguments(&cluster, number));
    }
    cluster.nodes.iter_mut().for_each(|node| drop(node.process().wait_for("ready ")));
    let made = |cluster: &Cluster, number: usize| -> PathBuf {
        cluster.nodes[number].data.join("tls/client/cert.pem")
    };
    let ask = |cluster: &Cluster, program: &str, words: &[&str]| {
        let address = cluster.nodes[0].client;
        let address = if program == synod_binary() {
            address.to_string()
        } else {
            format!("https://{address}")
        };
        TestClient { address, authority: &made(cluster, 0), pair: None }.ask(program, words)
    };
    let put = ask(&cluster, synod_binary(), &["put", "k", "v"]);
    assert_eq!(put.code, Some(0), "{put:?}");
    if installed("etcdctl") {
        assert_eq!(ask(&cluster, ETCDCTL, &["get", "k"]).out, "k\nv\n");
    }
    let before = fs::read(made(&cluster, 0)).unwrap();
    assert_eq!(cluster.nodes[0].stop().code, Some(0));
    cluster.launch_with(0, &arguments(&cluster, 0));
    cluster.nodes[0].process().wait_for("ready ");
    assert_eq!(fs::read(made(&cluster, 0)).unwrap(), before);
    assert_eq!(ask(&cluster, synod_binary(), &["get", "k"]).out, "v\n");
}

#[test]
fn files_that_cannot_be_used_are_named_with_their_flag() {
    let setup = TlsCluster::new("raft");
    let old = setup.authority.issue_for(setup.path(), "old", &["a"], ended);
    let none = Pair { certificate: setup.path().join("none"), key: setup.pair.key.clone() };
    let mixed = Pair { certificate: setup.pair.certificate.clone(), key: old.key.clone() };
    for (pair, flag, text) in [
        (&old, "--cert-file", "ended on 2002-02-02"),
        (&none, "--cert-file", "does not exist"),
        (&mixed, "--key-file", "another certificate"),
    ] {
        let arguments = setup.arguments(0, &setup.authority, pair);
        let output =
            Command::new(synod_binary()).args(arguments).stdin(Stdio::null()).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(6), "{said}");
        assert!(said.contains(flag) && said.contains(text), "{said}");
    }
}

/// The name in a client's certificate is its user.
#[test]
fn a_certificate_is_a_login() {
    let mut setup = TlsCluster::new(PROTOCOLS[0]);
    let password = setup.path().join("password");
    fs::write(&password, "secret").unwrap();
    for number in 0..3 {
        let mut arguments = setup.arguments(number, &setup.authority, &setup.pair);
        arguments.push(format!("--root-password-file={}", password.display()));
        setup.cluster.launch_with(number, &arguments);
    }
    setup.cluster.nodes.iter_mut().for_each(|node| drop(node.process().wait_for("ready ")));
    let [ann, stranger] = ["ann", "stranger"].map(|name| setup.authority.issue(setup.path(), name));
    let ask = |pair: &Pair, words: &[&str]| setup.ask(1, &setup.authority.file, Some(pair), words);
    for words in [
        &["user", "add", "ann", "--no-password"][..],
        &["role", "add", "reader"],
        &["role", "grant-permission", "reader", "read", "--prefix", "config/"],
        &["user", "grant-role", "ann", "reader"],
        &["put", "config/a", "1"],
    ] {
        let done = ask(&stranger, &[&["--user", "root:secret"], words].concat());
        assert_eq!(done.code, Some(0), "the password counts more than the certificate: {done:?}");
    }
    assert_eq!(ask(&ann, &["get", "config/a"]).out, "1\n");
    assert_eq!(ask(&ann, &["put", "config/a", "2"]).code, Some(5));
    assert_eq!(ask(&stranger, &["get", "config/a"]).code, Some(5));
    assert_eq!(ask(&ann, &["--user", "ann:", "get", "config/a"]).code, Some(5));
}
