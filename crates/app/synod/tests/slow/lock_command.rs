//! `synod lock` and `synod elect` on a real node.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::running::{TestNode, send, text};
use rustix::process::Signal;
use std::io::Write;
use synod_testkit::synod_binary;

#[test]
fn a_command_runs_under_the_lock_and_its_code_is_passed_on() {
    let node = TestNode::start();
    let script = "echo $SYNOD_LOCK_NAME $SYNOD_LOCK_KEY $SYNOD_LOCK_GENERATION; \
                  echo $SYNOD_SEQUENCER; $SYNOD --timeout 60 lock --check $SYNOD_SEQUENCER; exit 7";
    let mut running = node.start_command(&["lock", "jobs", "--", "sh", "-c", script]);
    let names = running.line();
    let sequencer = running.line();
    assert_eq!(running.line(), "valid");
    assert_eq!(running.code(), Some(7));
    let names: Vec<&str> = names.split(' ').collect();
    assert_eq!(names[0], "jobs");
    assert_eq!(sequencer, format!("exclusive@{}:{}", names[2], names[1]));
    let after = node.run(&["lock", "--check", &sequencer]);
    assert_eq!((text(&after), after.status.code()), ("ended".into(), Some(1)));
    assert_eq!(node.run(&["lock", "--check", "nonsense"]).status.code(), Some(2));
    let code = |command: &str| node.run(&["lock", "jobs", "--", command]).status.code();
    assert_eq!(code("/no/such/command"), Some(127));
    assert_eq!(code("/"), Some(126));
    let killed = node.run(&["lock", "jobs", "--", "sh", "-c", "kill -9 $$"]);
    assert_eq!(killed.status.code(), Some(128 + 9));
}

#[test]
fn a_lock_without_a_command_is_held_until_asked_to_stop() {
    let node = TestNode::start();
    let mut holder = node.start_command(&["lock", "jobs"]);
    let sequencer = holder.line();
    assert!(sequencer.starts_with("exclusive@"), "{sequencer}");
    let taken = node.run(&["lock", "jobs", "--wait", "0", "--", "true"]);
    assert_eq!(taken.status.code(), Some(123));
    let too_long = node.run(&["lock", "jobs", "--wait", "0.1", "--shared", "--", "true"]);
    assert_eq!(too_long.status.code(), Some(123));
    holder.signal(Signal::INT);
    assert_eq!(holder.code(), Some(0));
    let free = node.run(&["lock", "jobs", "--wait", "0", "--", "true"]);
    assert_eq!(free.status.code(), Some(0));
}

#[test]
fn a_leader_is_seen_with_its_value() {
    let node = TestNode::start();
    let mut leader = node.start_command(&["elect", "e", "--value", "me"]);
    assert!(leader.line().starts_with("exclusive@"));
    assert!(text(&node.run(&["get", "--prefix", "e/"])).ends_with("\tme"));
    leader.signal(Signal::TERM);
    assert_eq!(leader.code(), Some(0));
    assert_eq!(node.run(&["get", "--prefix", "e/"]).status.code(), Some(1));
}

#[test]
fn signals_reach_the_command() {
    let node = TestNode::start();
    let script = "trap 'exit 9' TERM; echo ready; while :; do sleep 0.05; done";
    let mut running = node.start_command(&["lock", "jobs", "--", "sh", "-c", script]);
    assert_eq!(running.line(), "ready");
    running.signal(Signal::TERM);
    assert_eq!(running.code(), Some(9));
}

/// The claim is deleted under it; a child of the command goes with it.
#[test]
fn a_command_that_lost_the_lock_is_ended_first_kindly_and_with_its_group() {
    let node = TestNode::start();
    let kind = "trap 'echo asked; exit 3' TERM; echo $SYNOD_LOCK_KEY; while :; do sleep 0.05; done";
    let mut running = node.start_command(&["lock", "jobs", "--", "sh", "-c", kind]);
    let key = running.line();
    assert_eq!(node.run(&["del", &key]).status.code(), Some(0));
    assert_eq!(running.line(), "asked");
    assert_eq!(running.code(), Some(122));

    let deaf = "trap '' TERM; sleep 1000 & echo $SYNOD_LOCK_KEY; while :; do sleep 1000; done";
    let arguments = ["lock", "jobs", "--kill-after", "0.1", "--", "sh", "-c", deaf];
    let mut running = node.start_command(&arguments);
    let key = running.line();
    assert_eq!(node.run(&["del", &key]).status.code(), Some(0));
    assert_eq!(running.code(), Some(122));
    // Whoever of the group were left would hold the pipe open.
    assert_eq!(running.line(), "");
}

/// The holder forwards signals once its watchdog runs, so a forwarded signal shows that it does.
/// The command's output ends when the last process of its group has closed the pipe.
#[test]
fn a_command_whose_holder_is_killed_is_ended_first_kindly_and_with_its_group() {
    let node = TestNode::start();
    let child = "(trap '' HUP TERM; while :; do sleep 0.05; done) &";
    let script = "trap 'echo heard' HUP; trap 'echo asked' TERM; echo ready; \
        while :; do sleep 0.05; done";
    let script = format!("{child} {script}");
    let arguments = ["lock", "jobs", "--kill-after", "0.5", "--", "sh", "-c", &script];
    let mut running = node.start_command(&arguments);
    assert_eq!(running.line(), "ready");
    running.signal(Signal::HUP);
    assert_eq!(running.line(), "heard");
    running.signal(Signal::KILL);
    assert_eq!(running.line(), "asked");
    assert_eq!(running.line(), "");
}

/// Twenty holders and their commands are paused, as on a machine that hangs, until others hold
/// their locks. Then only the commands resume and write: the sequencer check refuses every write.
#[test]
fn a_holder_that_was_paused_past_its_lease_writes_nothing() {
    const HOLDERS: usize = 20;
    let node = TestNode::start();
    let script = "echo $$; read go; \
        $SYNOD --timeout 60 txn --if \"created($SYNOD_LOCK_KEY) = $SYNOD_LOCK_GENERATION\" \
        --then \"put $SYNOD_LOCK_NAME-resource late\" >&2; echo $?";
    let name = |number: usize| format!("lock{number}");
    let mut paused = Vec::new();
    for number in 0..HOLDERS {
        let name = name(number);
        let arguments = ["lock", &name, "--ttl", "10", "--", "sh", "-c", script];
        let mut holder = node.start_command(&arguments);
        let command: i32 = holder.line().parse().unwrap();
        holder.signal(Signal::STOP);
        send(command, Signal::STOP);
        paused.push((holder, command));
    }
    for (number, (holder, command)) in paused.iter_mut().enumerate() {
        let (name, put) = (name(number), format!("{}-resource", name(number)));
        let next = node.run(&[
            "lock",
            &name,
            "--",
            synod_binary(),
            "--timeout",
            "60",
            "--endpoints",
            &node.cluster.endpoints()[0],
            "put",
            &put,
            "next",
        ]);
        assert_eq!(next.status.code(), Some(0));
        send(*command, Signal::CONT);
        writeln!(holder.child.stdin.as_mut().unwrap(), "go").unwrap();
        assert_eq!(holder.line(), "1", "the condition did not hold");
        assert_eq!(text(&node.run(&["get", &put])), "next");
        holder.signal(Signal::CONT);
        // Its command has ended, or it noticed the loss first.
        assert!(matches!(holder.code(), Some(0 | 122)));
    }
}
