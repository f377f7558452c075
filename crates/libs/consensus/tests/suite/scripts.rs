//! Property: the protocols do what every script in `tests/scripts/*.txt` says, and safety holds
//! after every command. `UPDATE_EXPECT=1` writes the actual output into the scripts; it accepts no
//! malformed script, no `expect` that fails and no broken safety.

#![allow(clippy::disallowed_methods, reason = "tests read their scripts")]

use crate::script::run;
use std::path::PathBuf;
use synod_consensus::Protocol;

fn scripts() -> Vec<PathBuf> {
    let folder = PathBuf::from("tests/scripts");
    let found = std::fs::read_dir(folder).expect("the scripts are in the checkout");
    let mut paths: Vec<PathBuf> = found.map(|it| it.expect("it can be read").path()).collect();
    paths.sort();
    paths
}

fn name(path: &std::path::Path) -> String {
    let file = path.file_name().expect("a script has a name").to_string_lossy();
    format!("tests/scripts/{file}")
}

#[test]
fn every_script_tells_what_happens() {
    let update = std::env::var_os("UPDATE_EXPECT").is_some();
    let mut wrong = Vec::new();
    for path in scripts() {
        let text = std::fs::read_to_string(&path).expect("a script is text");
        match run(&name(&path), &text) {
            Err(why) => wrong.push(why),
            Ok(ran) if update => {
                if ran.rewritten != text {
                    std::fs::write(&path, &ran.rewritten).expect("the checkout can be written");
                }
            }
            Ok(ran) => wrong.extend(ran.differences),
        }
    }
    assert!(wrong.is_empty(), "{}\n(UPDATE_EXPECT=1 takes outputs over)", wrong.join("\n"));
}

#[test]
fn both_protocols_have_at_least_twenty_scripts() {
    let mut counts = [0, 0];
    for path in scripts() {
        let text = std::fs::read_to_string(&path).expect("a script is text");
        let ran = run(&name(&path), &text).unwrap_or_else(|why| panic!("{why}"));
        for (count, protocol) in counts.iter_mut().zip([Protocol::Raft, Protocol::Paxos]) {
            *count += u32::from(ran.protocols.contains(&protocol));
        }
    }
    assert!(scripts().len() >= 40 && counts.iter().all(|it| *it >= 20), "{counts:?}");
}

const RIGHT: &str = "# One store decides alone.
protocol raft

stores 1
timeout 1
----
  1: promises 1.1, leads under 1.1, commits 1

expect leader 1
----
ok
";

#[test]
fn a_right_script_passes_and_is_written_back_as_it_was() {
    let ran = run("right", RIGHT).expect("it is well formed");
    assert_eq!(ran.differences, Vec::<String>::new());
    assert_eq!(ran.rewritten, RIGHT);
}

#[test]
fn a_wrong_expectation_is_found_with_file_and_line() {
    for (from, to) in [("commits 1", "commits 2"), ("ok\n", "ok\nmore\n"), (", leads", "")] {
        let ran = run("wrong", &RIGHT.replace(from, to)).expect("it is well formed");
        assert_eq!(ran.differences.len(), 1, "{from}");
        assert!(ran.differences[0].starts_with("wrong:"), "{:?}", ran.differences);
        assert_eq!(ran.rewritten, RIGHT, "and what happens would be written down");
    }
}

#[test]
fn what_a_script_insists_on_fails_it_whatever_it_expects() {
    let wrong = RIGHT.replace("expect leader 1", "expect no leader");
    let why = run("wrong", &wrong).err().expect("it leads");
    assert!(why.starts_with("wrong:9 (raft): does not hold"), "{why}");
}

#[test]
fn a_malformed_script_fails_with_file_and_line() {
    let malformed = [
        ("stores 1", "stores one", "bad:4"),
        ("timeout 1", "time-out 1", "bad:5"),
        ("timeout 1", "timeout 2", "bad:5"),
        ("----\nok", "", "bad:10"),
        ("protocol raft", "protocol zab", "bad:2"),
        ("protocol raft", "", "bad:4"),
        ("# One", "One", "bad:1"),
        ("expect leader 1\n", "", "bad:9"),
        ("----\nok", "---- paxos\nok", "bad:11"),
        ("expect leader 1", "deliver anything", "bad:9"),
    ];
    for (from, to, place) in malformed {
        let text = RIGHT.replacen(from, to, 1);
        let why = run("bad", &text).err().unwrap_or_else(|| panic!("{to} is taken"));
        assert!(why.starts_with(place), "{to}: {why}");
    }
}

/// The script without its injected fault.
fn without_bug(text: &str) -> String {
    let line = text.lines().find(|line| line.contains(" bug=")).expect("it injects one");
    let words: Vec<&str> = line.split(' ').filter(|word| !word.starts_with("bug=")).collect();
    text.replace(line, &words.join(" "))
}

#[test]
fn what_an_injected_fault_breaks_is_whole_without_it() {
    let injected = scripts().into_iter().filter(|path| name(path).contains("-fault"));
    let injected: Vec<PathBuf> = injected.collect();
    assert!(injected.len() >= 8, "{injected:?}");
    for path in injected {
        let text = std::fs::read_to_string(&path).expect("a script is text");
        assert!(text.contains("\nviolation: "), "{path:?}: the injected fault shows");
        match run(&name(&path), &without_bug(&text)) {
            // What it insists on need not hold any more: it was about the fault.
            Err(why) => assert!(!why.contains("safety is broken"), "{why}"),
            Ok(ran) => assert!(!ran.rewritten.contains("\nviolation: "), "{path:?}"),
        }
    }
}

#[test]
fn broken_safety_cannot_be_expected_of_stores_without_an_injected_fault() {
    let text = RIGHT.replace("expect leader 1", "break safety");
    let why = run("broken", &text).err().expect("no output excuses it");
    assert!(why.starts_with("broken:9 (raft): safety is broken"), "{why}");
}
