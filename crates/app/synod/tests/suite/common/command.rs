//! Commands of the `synod` binary that end by themselves.

use super::cluster::Cluster;
use serde_json::Value;
use std::process::{Command, Output};
use synod_testkit::synod_binary;

/// Runs a command of the client.
pub fn synod(endpoints: &[String], arguments: &[&str]) -> Output {
    let mut command = Command::new(synod_binary());
    // The commands that read directories ignore it.
    command.arg("--endpoints").arg(endpoints.join(",")).args(["--output", "json"]);
    // Only so that a slow machine does not end it.
    command.args(["--timeout", "60"]).args(arguments).output().unwrap()
}

/// What a command that succeeded printed.
pub fn json(output: &Output) -> Value {
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{error}");
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Creates the data directory of the only node of `cluster`.
pub fn restore(cluster: &Cluster, directory: &str, more: &[&str]) -> Value {
    let node = &cluster.nodes[0];
    let peer_url = format!("http://{}", node.peer);
    let data = node.data.to_str().unwrap();
    let flags =
        ["--name", &node.name, "--data-dir", data, "--initial-advertise-peer-urls", &peer_url];
    let flags =
        [&["backup", "restore", directory, "--consensus", &cluster.protocol], &flags[..], more];
    json(&synod(&[], &flags.concat()))
}
