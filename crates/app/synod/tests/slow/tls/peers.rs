//! Which certificates let a process become or stay a member.

use super::{TlsCluster, encrypted};
use crate::common::command::{json, synod};
use std::fs;
use std::process::Command;
use synod_testkit::address;
use synod_testkit::authority::{Pair, for_clients, for_servers};
use synod_testkit::synod_binary;

impl TlsCluster {
    /// The arguments of a node with plain client port and with peer certificates for its own host alone:
    /// one for accepting, one for dialling.
    fn split_arguments(&self, number: usize) -> Vec<String> {
        let node = &self.cluster.nodes[number];
        let host = node.peer.ip().to_string();
        let name = format!("{}-client", node.name);
        self.dialling_with(
            number,
            &self.authority.issue_for(self.path(), &name, &[&host], for_clients),
        )
    }

    fn dialling_with(&self, number: usize, dialling: &Pair) -> Vec<String> {
        let node = &self.cluster.nodes[number];
        let host = node.peer.ip().to_string();
        let accepting = self.authority.issue_for(self.path(), &node.name, &[&host], for_servers);
        let mut arguments = encrypted(&self.cluster.arguments(number));
        arguments.retain(|argument| !argument.starts_with("--listen-client-urls"));
        arguments.push(format!("--listen-client-urls={}", node.endpoint()));
        for (prefix, pair) in [("peer", &accepting), ("peer-client", dialling)] {
            arguments.push(format!("--{prefix}-cert-file={}", pair.certificate.display()));
            arguments.push(format!("--{prefix}-key-file={}", pair.key.display()));
        }
        arguments.push(format!("--peer-trusted-ca-file={}", self.authority.file.display()));
        arguments
    }

    fn start_split(more: &[&str]) -> Self {
        let mut setup = Self::new("raft");
        for number in 0..3 {
            let mut arguments = setup.split_arguments(number);
            arguments.extend(more.iter().map(|argument| (*argument).to_owned()));
            setup.cluster.launch_with(number, &arguments);
        }
        (0..3).for_each(|number| setup.wait_until_ready(number));
        setup
    }

    fn wait_until_ready(&mut self, number: usize) {
        self.cluster.nodes[number].process().wait_for("ready ");
    }

    fn run(&self, number: usize, words: &[&str]) {
        json(&synod(&[self.cluster.nodes[number].endpoint()], words));
    }
}

#[test]
fn a_node_moves_to_a_host_that_the_others_have_never_heard_of() {
    let mut setup = TlsCluster::start_split(&[]);
    setup.cluster.nodes[2].kill();
    setup.cluster.nodes[2].peer = address::free();
    setup.cluster.launch_with(2, &setup.split_arguments(2));
    setup.wait_until_ready(2);
    setup.run(2, &["put", "k", "v"]);
}

#[test]
fn a_clients_certificate_neither_joins_nor_stands_in_for_a_member() {
    let mut setup = TlsCluster::start_split(&[]);
    let billing =
        setup.authority.issue_for(setup.path(), "billing", &["billing.example"], for_clients);
    let new = setup.cluster.plan_another("n4");
    let url = format!("https://{}", setup.cluster.nodes[new].peer);
    setup.run(0, &["member", "add", "n4", &url, "--learner"]);
    let member = setup.cluster.nodes[0].peer;
    let joining = |mut arguments: Vec<String>| {
        arguments.retain(|argument| !argument.starts_with("--initial-cluster"));
        arguments.push(format!("--join={member}"));
        arguments
    };
    setup.cluster.launch_with(new, &joining(setup.dialling_with(new, &billing)));
    let ended = setup.cluster.nodes[new].end();
    assert!(ended.said.contains(&format!("not for the host of {url}")), "{}", ended.said);
    setup.cluster.launch_with(new, &joining(setup.split_arguments(new)));
    setup.wait_until_ready(new);

    setup.cluster.nodes[2].kill();
    setup.cluster.launch_with(2, &setup.dialling_with(2, &billing));
    setup.wait_until_said(2, "(CN=billing, hosts: billing.example) is not for");
}

#[test]
fn a_certificate_for_the_right_host_is_refused_without_an_allowed_name() {
    let mut setup =
        TlsCluster::start_split(&["--peer-cert-allowed-cn=n1-client,n2-client,n3-client"]);
    setup.cluster.nodes[2].kill();
    setup.cluster.launch_with(2, &setup.dialling_with(2, &setup.pair));
    setup.wait_until_said(2, "has no name of --peer-cert-allowed-cn");
}

#[test]
fn a_wrong_file_for_dialling_is_named_with_its_flag() {
    let setup = TlsCluster::new("raft");
    let arguments = setup.dialling_with(0, &setup.pair);
    fs::write(&setup.pair.key, "").unwrap();
    let said = Command::new(synod_binary()).args(arguments).output().unwrap().stderr;
    assert!(String::from_utf8_lossy(&said).contains("--peer-client-key-file: "));
}
