//! Tests that a machine cannot run. Rust's test harness shows such a test as passed, so skipping needs the user's consent.

use std::io::Write;

/// Prints a line even if the test passes. The test harness hides what `eprintln!` prints.
pub fn announce(line: &str) {
    std::io::stderr().write_all(format!("{line}\n").as_bytes()).unwrap();
}

/// Fails the test. With `SYNOD_SKIP_MISSING` set, prints its name and the reason instead, and the caller leaves out what it cannot do.
pub fn skip(why: &str) {
    let may_skip = std::env::var_os("SYNOD_SKIP_MISSING").is_some();
    assert!(may_skip, "{why}; set SYNOD_SKIP_MISSING=1 to skip such tests");
    let test = std::thread::current();
    announce(&format!("SKIPPED {}: {why}", test.name().unwrap_or("a test")));
}
