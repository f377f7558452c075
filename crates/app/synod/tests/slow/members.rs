//! Members of running clusters, changed by the calls of programs that manage etcd. Nodes are started
//! with etcd's flags and variables, and the client is the unmodified `etcdctl`.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

mod chart;
mod kubeadm;
mod refusals;

use serde_json::Value;
use synod_testkit::etcdctl::Etcdctl;

/// A member as `etcdctl` lists it.
#[derive(Clone, Debug)]
struct Listed {
    id: String,
    /// Empty until it has started.
    name: String,
    peer_url: String,
    client_urls: Vec<String>,
    learner: bool,
}

/// Runs `etcdctl`, which must succeed. Returns what it printed.
fn done(etcdctl: &Etcdctl, words: &[&str]) -> String {
    let (output, code) = etcdctl.output(words, "");
    assert_eq!(code, Some(0), "{words:?}: {output}");
    output
}

/// Reads the members in an answer of `etcdctl --write-out=json`.
fn members(answer: &str) -> Vec<Listed> {
    let answer: Value = serde_json::from_str(answer).unwrap();
    answer["members"].as_array().unwrap().iter().map(listed).collect()
}

fn listed(member: &Value) -> Listed {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let urls = |name: &str| -> Vec<String> {
        member[name].as_array().into_iter().flatten().map(text).collect()
    };
    Listed {
        id: format!("{:x}", member["ID"].as_u64().unwrap()),
        name: text(&member["name"]),
        peer_url: urls("peerURLs").remove(0),
        client_urls: urls("clientURLs"),
        learner: member["isLearner"].as_bool().unwrap_or_default(),
    }
}
