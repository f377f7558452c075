//! `synod chaos` injects faults, checks its load, runs a command, and leaves nothing behind.

use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use synod_testkit::synod_binary;

fn chaos(directory: &Path, arguments: &[&str]) -> Output {
    let mut command = Command::new(synod_binary());
    command.args(["chaos", "--output=json", "--dir"]).arg(directory).args(arguments);
    command.output().expect("the binary starts")
}

fn report(output: &Output, exit_code: i32) -> Value {
    assert_eq!(output.status.code(), Some(exit_code), "{output:?}");
    serde_json::from_slice(&output.stdout).expect("the report is JSON")
}

#[test]
fn a_cluster_survives_faults_and_leaves_no_data() {
    let directory = tempfile::tempdir().unwrap();
    let flags =
        ["--seed=1", "--seconds=4", "--fault-duration=500ms", "--faults=kill,pause,partition"];
    let report = report(&chaos(directory.path(), &flags), 0);
    assert!(report["faults"].as_array().unwrap().len() >= 3, "{report}");
    assert!(report["watch_events"].as_u64() > Some(0), "{report}");
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
}

#[test]
fn a_command_finds_the_cluster_and_decides_the_exit_code() {
    let directory = tempfile::tempdir().unwrap();
    let script = r#""$0" --timeout 60 put greeting hello && exit 42"#;
    let flags = ["--nodes=1", "--faults=none", "--", "/bin/sh", "-c", script, synod_binary()];
    assert_eq!(report(&chaos(directory.path(), &flags), 42)["command_exit_code"], 42);
}

#[test]
fn a_directory_that_is_not_empty_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("mine"), "kept").unwrap();
    assert_eq!(chaos(directory.path(), &[]).status.code(), Some(2));
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
}
