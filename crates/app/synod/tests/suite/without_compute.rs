//! In builds without the compute engine, its commands say how to get it.

#![cfg(not(feature = "compute"))]
#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use std::process::Command;
use synod_testkit::synod_binary;

#[test]
fn commands_that_compute_say_how_to_build_with_it() {
    let mapreduce =
        ["mapreduce", "--input", "/in", "--output", "/out", "--map", "cat", "--reduce", "cat"];
    for arguments in [&["sql", "SELECT 1"][..], &mapreduce, &["job", "list"]] {
        let output = Command::new(synod_binary()).args(arguments).output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{error}");
        assert!(error.contains("the package synod-compute"), "{error}");
        assert!(error.contains("cargo build --release -p synod --features compute"), "{error}");
    }
}
