//! Every release opens the samples of data directories that `docs/format/cluster-version.md` describes.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::Cluster;
use crate::common::command::json;
use crate::common::teams::{Team, at};
use crate::common::until_some;
use std::process::Command;
use synod_testkit::address;
use synod_testkit::synod_binary;

#[test]
fn a_data_directory_of_version_4_opens_whole() {
    opens_whole("tests/golden/version-4.tar.gz");
}

#[test]
fn a_data_directory_of_version_5_opens_whole() {
    opens_whole("tests/golden/version-5.tar.gz");
}

fn opens_whole(sample: &str) {
    let mut cluster = Cluster::plan("raft", &["n1"]);
    let directory = cluster.directory.path().to_owned();
    let unpacked = Command::new("tar").args(["-xzf", sample, "-C"]).arg(&directory).status();
    assert!(unpacked.unwrap().success());
    let (mut arguments, broker) = (cluster.arguments(0), address::free().to_string());
    arguments.retain(|it| !it.starts_with("--initial-cluster="));
    arguments.push("--initial-advertise-peer-urls=http://127.0.0.1:23801".to_owned());
    arguments.push(format!("--listen-kafka-urls=http://{broker}"));
    cluster.launch_with(0, &arguments);
    cluster.nodes[0].process().wait_for("ready ");

    assert_eq!(json(&at(&cluster, 0, &["get", "key"]))["keys"][0]["value"], "value");
    assert_eq!(json(&at(&cluster, 0, &["keyspace", "list"])).as_array().unwrap().len(), 1);
    assert_eq!(Team { name: "kept", port: 24392 }.owner(&cluster, 0, &[]), "kept");

    let file = directory.join("file");
    let get = ["files", "get", "box/file", file.to_str().unwrap()];
    until_some("the file", || at(&cluster, 0, &get).status.success().then_some(()));
    let lines: Vec<String> = (1..=20_000).map(|line| format!("{line}\n")).collect();
    assert_eq!(std::fs::read_to_string(&file).unwrap(), lines.concat());

    let consume = |flag: &str| {
        let mut command = Command::new(synod_binary());
        command.args(["consume", "events", "--to-end", "--timeout=60", flag]);
        command.args(["--bootstrap-server", &broker]).output().unwrap().stdout
    };
    assert_eq!(consume("--from-beginning"), b"1\n2\n3\n4\n5\n6\n");
    assert_eq!(consume("--group=readers"), b"4\n5\n6\n");
}
