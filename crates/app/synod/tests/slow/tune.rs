//! `synod tune` on real nodes. `tests/lab/test_tune.py` checks its verdicts, which take minutes.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use serde_json::{Value, json};
use std::path::Path;
use std::process::{Command, Output};
use synod_testkit::synod_binary;

fn tune(directory: &Path, arguments: &[&str]) -> Output {
    let mut command = Command::new(synod_binary());
    command.args(["tune", "-o", "json", "--dir"]).arg(directory).args(arguments);
    command.output().unwrap()
}

#[test]
fn too_small_a_budget_is_inconclusive_and_leaves_no_data() {
    let directory = tempfile::tempdir().unwrap();
    let output = tune(directory.path(), &["--budget", "4s", "--nodes", "1", "--clients", "2"]);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let said: Value = serde_json::from_slice(&output.stdout).unwrap();
    let verdict = [&said["verdict"], &said["cause"], &said["flags"]];
    assert_eq!(verdict, [&json!("inconclusive"), &json!("budget"), &json!([])]);
    assert_eq!(directory.path().read_dir().unwrap().count(), 0);
}

#[test]
fn a_directory_with_data_is_refused_and_kept() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("mine");
    std::fs::write(&file, "data").unwrap();
    assert_eq!(tune(directory.path(), &["--budget", "1s"]).status.code(), Some(2));
    assert!(file.exists());
}
