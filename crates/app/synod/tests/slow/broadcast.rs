//! `synod broadcast` on a real cluster.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::Cluster;
use crate::common::command::synod;
use crate::common::running::Running;
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;
use synod_testkit::synod_binary;

/// Starts to listen at one member, and waits until that has begun.
fn listen(endpoint: &str, messages: usize) -> Running {
    listen_with_notices(endpoint, messages).0
}

/// The same, with the further lines of its stderr.
fn listen_with_notices(endpoint: &str, messages: usize) -> (Running, Receiver<String>) {
    let mut command = Command::new(synod_binary());
    command.args(["--endpoints", endpoint, "--timeout", "60", "broadcast", "listen", "news"]);
    command.args(["--messages", &messages.to_string()]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap());
    let mut said = BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
    assert_eq!(said.next().unwrap(), "synod: listening to news");
    let (sender, notices) = channel();
    std::thread::spawn(move || said.try_for_each(|line| sender.send(line)));
    (Running { child, lines }, notices)
}

#[test]
fn a_message_reaches_listeners_at_every_member_on_every_route() {
    let mut cluster = Cluster::start("raft");
    let endpoints = cluster.endpoints();
    let send = |from: usize, topic: &str, message: &str, via: &str| {
        let sent = ["broadcast", "send", topic, message, "--via", via];
        let sent = synod(&endpoints[from..=from], &sent);
        assert!(sent.status.success(), "{sent:?}");
    };
    let mut listeners: Vec<Running> = endpoints.iter().map(|it| listen(it, 9)).collect();
    let mut all = BTreeSet::new();
    for via in ["gossip", "ring", "star"] {
        for from in 0..3 {
            send(from, "others", "not for us", via);
            let message = format!("{via} from {from}");
            send(from, "news", &message, via);
            all.insert(message);
        }
    }
    for listener in &mut listeners {
        let heard: BTreeSet<String> = (0..9).map(|_| listener.line()).collect();
        assert_eq!(heard, all);
        assert_eq!(listener.code(), Some(0));
    }

    // The others do not know yet that one of them is gone.
    let mut listeners: Vec<Running> = endpoints[1..].iter().map(|it| listen(it, 3)).collect();
    cluster.nodes[0].kill();
    let all: BTreeSet<String> = ["gossip", "ring", "star"].map(str::to_owned).into();
    all.iter().for_each(|via| send(1, "news", via, via));
    for listener in &mut listeners {
        let heard: BTreeSet<String> = (0..3).map(|_| listener.line()).collect();
        assert_eq!(heard, all);
    }
    let long = "x".repeat(1000);
    let refused = synod(&endpoints[1..], &["broadcast", "send", "news", &long]);
    assert_eq!(refused.status.code(), Some(5), "{refused:?}");
}

#[test]
fn a_listener_learns_of_a_long_absence_and_goes_on() {
    let mut cluster = Cluster::start("raft");
    let endpoints = cluster.endpoints();
    let (mut listener, notices) = listen_with_notices(&endpoints[0], 2);
    let send = |message| synod(&endpoints[2..], &["broadcast", "send", "news", message]);
    assert!(send("before").status.success());
    assert_eq!(listener.line(), "before");
    cluster.nodes[2].kill();
    // Longer than the 40 s that a member may be unreachable.
    std::thread::sleep(Duration::from_secs(45));
    cluster.restart(2);
    let notice = notices.recv_timeout(Duration::from_secs(60)).unwrap();
    assert!(notice.contains("may have been missed: ") && notice.contains("contact"), "{notice}");
    assert!(send("after").status.success());
    assert_eq!(listener.line(), "after");
}
