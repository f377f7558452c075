//! Key spaces of teams in a cluster of real processes.

use super::cluster::Cluster;
use super::command::{json, synod};
use super::until_some;
use serde_json::Value;
use std::net::TcpListener;
use std::process::Output;
use std::sync::atomic::{AtomicU16, Ordering};
use synod_testkit::address;

/// A key space.
#[derive(Clone, Copy)]
pub struct Team {
    pub name: &'static str,
    pub port: u16,
}

impl Team {
    /// A port for a key space, which must be free on the hosts of all members. The system gives their other ports from a higher range.
    pub(crate) fn free_port() -> u16 {
        static NEXT: AtomicU16 = AtomicU16::new(6_100);
        let mut ports = std::iter::repeat_with(|| NEXT.fetch_add(1, Ordering::Relaxed));
        let host = address::free().ip();
        ports.find(|port| TcpListener::bind((host, *port)).is_ok()).unwrap()
    }

    /// Creates it through the first node, and writes its name to its key `owner`.
    pub fn create(cluster: &Cluster, name: &'static str, flags: &[&str]) -> Self {
        let team = Self { name, port: Self::free_port() };
        let create = ["keyspace", "create", name, "--port", &team.port.to_string()];
        json(&at(cluster, 0, &[&create[..], flags].concat()));
        until_some("the first write", || {
            team.at(cluster, 0, &["put", "owner", name]).status.success().then_some(())
        });
        team
    }

    /// Its address on a node.
    pub fn endpoint(self, cluster: &Cluster, node: usize) -> String {
        format!("{}:{}", cluster.nodes[node].client.ip(), self.port)
    }

    /// Runs a command at its port of a node.
    pub fn at(self, cluster: &Cluster, node: usize, arguments: &[&str]) -> Output {
        synod(&[self.endpoint(cluster, node)], arguments)
    }

    /// The value of its key `owner`, once a node serves it.
    pub fn owner(self, cluster: &Cluster, node: usize, flags: &[&str]) -> String {
        let get = || Some(self.at(cluster, node, &[&["get", "owner"], flags].concat()));
        let found = until_some("a read", || get().filter(|found| found.status.success()));
        json(&found)["keys"][0]["value"].as_str().unwrap().to_owned()
    }

    /// Its entry in the list of a node; null if there is none.
    pub fn listed(self, cluster: &Cluster, node: usize) -> Value {
        let list = json(&at(cluster, node, &["keyspace", "list"]));
        list.as_array()
            .unwrap()
            .iter()
            .find(|it| it["name"] == self.name)
            .cloned()
            .unwrap_or_default()
    }

    /// Waits until it has so many replicas, all up. Returns the numbers of their nodes.
    pub fn hosts(self, cluster: &Cluster, asked: usize, count: usize) -> Vec<usize> {
        let is_whole =
            |it: &Value| it["health"] == "ok" && it["replicas"].as_array().unwrap().len() == count;
        let listed =
            until_some("all replicas", || Some(self.listed(cluster, asked)).filter(is_whole));
        let number =
            |it: &Value| cluster.nodes.iter().position(|node| it["member"] == node.name).unwrap();
        listed["replicas"].as_array().unwrap().iter().map(number).collect()
    }
}

/// Runs a command at the client port of a node.
pub fn at(cluster: &Cluster, node: usize, arguments: &[&str]) -> Output {
    synod(&[cluster.nodes[node].endpoint()], arguments)
}

/// Checks that a command ended with `code`, and printed `text`.
#[track_caller]
pub fn assert_ends(output: &Output, code: i32, text: &str) {
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(code) && said.contains(text), "{}: {said}", output.status);
}

/// Adds a node as a member through the first one, and starts it.
pub fn add_member(cluster: &mut Cluster, name: &str, flags: &[&str]) -> usize {
    let node = cluster.plan_another(name);
    let url = cluster.nodes[node].peer_url();
    json(&at(cluster, 0, &[&["member", "add", name, &url], flags].concat()));
    let arguments = [cluster.arguments(node), vec!["--initial-cluster-state=existing".into()]];
    cluster.launch_with(node, &arguments.concat());
    cluster.nodes[node].process().wait_for("ready ");
    node
}
