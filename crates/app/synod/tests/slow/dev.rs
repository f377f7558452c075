//! `synod dev` adds nodes to its cluster, and continues without those that were removed or lost.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::{POLL_INTERVAL, TIMEOUT, until_some};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;
use synod_testkit::address::starting;
use synod_testkit::synod_binary;

/// Two ports for each of five nodes.
const PORTS: u16 = 10;

/// Outgoing connections take ports above, so that these stay free while no node runs.
const LAST_PORT: u16 = 32_000;

/// A running `synod dev`. Its nodes end with it.
pub(crate) struct Dev {
    child: Child,
    log: PathBuf,
}

impl Dev {
    pub(crate) fn start(root: &Path, port: u16, flags: &[&str]) -> Self {
        let log = root.with_extension("log");
        let file = File::create(&log).unwrap();
        let mut command = command(root, port, flags);
        command.stdin(Stdio::null()).stderr(file.try_clone().unwrap()).stdout(file);
        Self { child: starting(|| command.spawn()).unwrap(), log }
    }

    /// Waits until it has printed a text.
    pub(crate) fn wait_for(&mut self, text: &str) {
        until_some(text, || {
            let said = std::fs::read_to_string(&self.log).unwrap();
            let found = said.contains(text).then_some(());
            assert!(found.is_some() || self.child.try_wait().unwrap().is_none(), "{said}");
            found
        });
    }

    pub(crate) fn stop(mut self) -> ExitStatus {
        let process = Pid::from_child(&self.child);
        kill_process(process, Signal::TERM).unwrap();
        self.child.wait().unwrap()
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        // It may have ended by itself; either way it is gone afterwards.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn command(root: &Path, port: u16, flags: &[&str]) -> Command {
    let mut command = Command::new(synod_binary());
    command.arg("dev").arg("--data-dir").arg(root).args(["--base-port", &port.to_string()]);
    command.args(flags);
    command
}

/// The first of some free ports in a row. Tests that run at the same time begin at different ones.
pub(crate) fn free_ports() -> u16 {
    static GIVEN: AtomicU32 = AtomicU32::new(0);
    let ranges = LAST_PORT / 2 / PORTS;
    let number = std::process::id().wrapping_add(GIVEN.fetch_add(1, Ordering::Relaxed));
    let own = u16::try_from(number % u32::from(ranges)).unwrap();
    let mut starts = (0..ranges).map(|range| LAST_PORT - PORTS * (1 + (own + range) % ranges));
    let is_free = |port| TcpListener::bind(("127.0.0.1", port)).is_ok();
    starts.find(|start| (*start..start + PORTS).all(is_free)).unwrap()
}

/// Runs a client command at a node.
fn ask(port: u16, words: &[&str]) -> Output {
    let endpoint = format!("127.0.0.1:{port}");
    Command::new(synod_binary()).args(words).args(["--endpoints", &endpoint]).output().unwrap()
}

/// Repeats a client command until it prints a text.
fn until_printed(port: u16, words: &[&str], text: &str) {
    let begun = Instant::now();
    loop {
        let output = ask(port, words);
        let printed = String::from_utf8_lossy(&output.stdout);
        if printed.contains(text) {
            return;
        }
        assert!(begun.elapsed() < TIMEOUT, "{words:?}: {output:?}");
        std::thread::sleep(POLL_INTERVAL);
    }
}

#[test]
fn a_development_cluster_grows_and_shrinks_without_losing_data() {
    let temporary = tempfile::tempdir().unwrap();
    let (root, port) = (temporary.path().join("data"), free_ports());
    let mut three = Dev::start(&root, port, &[]);
    three.wait_for("Synod runs: 3 nodes");
    three.wait_for("export AWS_ENDPOINT_URL=http://127.0.0.1:");
    assert!(ask(port, &["put", "key", "value"]).status.success());
    assert!(three.stop().success());

    let mut five = Dev::start(&root, port, &["--nodes", "5"]);
    five.wait_for("Synod continues: 5 nodes");
    let said = std::fs::read_to_string(&five.log).unwrap();
    assert!(!said.contains("no member is called"), "a node joins without a warning: {said}");
    let last = port + PORTS - 2;
    assert_eq!(ask(last, &["get", "key"]).stdout, b"value\n");
    until_printed(last, &["status"], "follower");
    assert!(ask(last, &["member", "remove", "n2"]).status.success());
    five.wait_for("node n2 was removed from the cluster");
    assert!(five.stop().success());

    let fewer = command(&root, port, &["--nodes", "3"]).output().unwrap();
    let said = String::from_utf8_lossy(&fewer.stderr);
    assert_eq!(fewer.status.code(), Some(6), "{said}");
    assert!(said.contains("has 4 nodes") && said.contains("`synod member remove n5 "), "{said}");

    let mut four = Dev::start(&root, port, &[]);
    four.wait_for("Synod continues: 4 nodes");
    assert_eq!(ask(last, &["get", "key"]).stdout, b"value\n");
    assert!(four.stop().success());
}

#[test]
fn a_node_of_a_development_cluster_that_lost_its_data_is_replaced() {
    let temporary = tempfile::tempdir().unwrap();
    let (root, port) = (temporary.path().join("data"), free_ports());
    let mut whole = Dev::start(&root, port, &[]);
    whole.wait_for("Synod runs: 3 nodes");
    assert!(ask(port, &["put", "key", "value"]).status.success());
    assert!(whole.stop().success());

    std::fs::remove_dir_all(root.join("n1")).unwrap();
    let mut two = Dev::start(&root, port, &[]);
    two.wait_for("Synod continues: 2 nodes");
    two.wait_for("run `synod member replace n1`");
    let replaced = ask(port + 2, &["member", "replace", "n1"]);
    assert!(replaced.status.success(), "{replaced:?}");
    assert!(two.stop().success());

    let mut repaired = Dev::start(&root, port, &[]);
    repaired.wait_for("Synod continues: 3 nodes");
    assert_eq!(ask(port, &["get", "key"]).stdout, b"value\n");
    assert!(repaired.stop().success());
}
