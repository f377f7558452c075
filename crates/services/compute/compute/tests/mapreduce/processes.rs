//! Programs as processes: none is left behind.

use std::fs;
use std::time::Instant;

use synod_compute::wire::MapReduceRequest;

use crate::common::TEST_TIMEOUT;
use crate::support::*;

/// Whether a process runs; one that has ended and was not asked for its status does not.
pub(crate) fn runs(process: u32) -> bool {
    let Ok(stat) = fs::read_to_string(format!("/proc/{process}/stat")) else { return false };
    let state = stat.rsplit(") ").next().and_then(|rest| rest.chars().next());
    state != Some('Z')
}

pub(crate) fn assert_ends(process: u32) {
    let begun = Instant::now();
    while runs(process) {
        assert!(begun.elapsed() < TEST_TIMEOUT, "the process {process} is still there");
        std::thread::yield_now();
    }
}

#[test]
fn what_a_program_leaves_running_is_killed_when_it_ends() {
    let files = JobFiles::new();
    files.write("in/a", "line\n");
    // The process that stays behind holds the output open.
    run(files.request("sh -c 'sleep 1000 & echo $!'", "")).unwrap();
    let stray = String::from_utf8(files.lines()[0].clone()).unwrap();
    assert_ends(stray.parse().unwrap());
}

#[test]
fn a_program_that_does_nothing_is_killed_with_what_it_started() {
    let files = JobFiles::new();
    files.write("in/a", "line\n");
    for closed in ["", "exec >&-;"] {
        let script = "echo reporter:status:stuck >&2; sleep 1000 & echo $! >&2; wait";
        let request = files.request(&format!("sh -c '{closed} {script}'"), "");
        let failure = run(MapReduceRequest { task_timeout_ms: Some(1000), ..request }).unwrap_err();
        let (text, process) = failure.message().rsplit_once('\n').unwrap();
        assert!(text.contains("nor wrote for 1s") && text.contains("\"stuck\""), "{failure}");
        assert_ends(process.parse().unwrap());
    }
}
