//! Sends the same random requests to Synod and to an etcd, and compares every field of the answers.
//! An unexplained difference ends the run: its session is shrunk and printed.
//!
//! `cargo run --release -p synod-etcd-server --features measure --example differential -- --requests 1000000`
//!
//! - `--etcd PATH` (default `/usr/bin/etcd`): the etcd. `bench/fetch-etcd.sh` fetches other
//!   releases.
//! - `--seed N` (default 0): the seed of the first session.
//! - `--requests N` (default 10,000): the number of requests.
//! - `--session N` (default 2,500): the number of requests in a session, which has two new servers.
//! - `--lanes N` (default 8): the number of concurrent sessions. One that watches the past waits
//!   for etcd.
//! - `--subject URL`: a new, running cluster to test instead of a node in this process. All
//!   requests are then one session, which is not shrunk.
//! - `--survey yes`: continues after a difference, and prints one line for each.

#![allow(missing_docs, clippy::unwrap_used, reason = "a tool for those who work on Synod")]

#[path = "../tests/slow/common/mod.rs"]
mod common;

use common::differential::explained::reason;
use common::differential::server::Kind;
use common::differential::session::{Session, Setup, Tally, run};
use common::differential::shrink::shrink;
use std::cell::{Cell, RefCell};
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Instant;
use tokio::task::{JoinSet, LocalSet};

struct Flags {
    etcd: String,
    subject: Option<String>,
    seed: u64,
    requests: usize,
    session: usize,
    lanes: usize,
    survey: bool,
}

/// Of a session that ended in a difference.
const STEPS_SHOWN: usize = 12;

fn flags() -> Flags {
    let mut flags = Flags {
        etcd: "/usr/bin/etcd".into(),
        subject: None,
        seed: 0,
        requests: 10_000,
        session: 2_500,
        lanes: 8,
        survey: false,
    };
    let mut arguments = std::env::args().skip(1);
    while let Some(name) = arguments.next() {
        let value = arguments.next().unwrap_or_else(|| panic!("{name} needs a value"));
        match name.as_str() {
            "--etcd" => flags.etcd = value,
            "--subject" => flags.subject = Some(value),
            "--lanes" => flags.lanes = value.parse().expect("a number"),
            "--survey" => flags.survey = value == "yes",
            "--seed" => flags.seed = value.parse().expect("a number"),
            "--requests" => flags.requests = value.parse().expect("a number"),
            "--session" => flags.session = value.parse().expect("a number"),
            _ => panic!("unknown flag {name}"),
        }
    }
    flags
}

/// What all lanes share.
struct Progress {
    seed: Cell<u64>,
    /// How many requests are given out, and how many were asked.
    given: Cell<usize>,
    asked: Cell<usize>,
    tally: RefCell<Tally>,
    started: Instant,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let flags = Rc::new(flags());
    let subject = flags.subject.clone().map_or(Kind::InProcess, Kind::Endpoint);
    let oracle = Kind::Etcd(flags.etcd.clone().into());
    let setup = Setup { subject, oracle, survey: flags.survey };
    let progress = Rc::new(Progress {
        seed: Cell::new(flags.seed),
        given: Cell::new(0),
        asked: Cell::new(0),
        tally: RefCell::default(),
        started: Instant::now(),
    });
    let (local, mut lanes) = (LocalSet::new(), JoinSet::new());
    for _ in 0..if flags.subject.is_some() { 1 } else { flags.lanes } {
        let (flags, setup, progress) = (Rc::clone(&flags), setup.clone(), Rc::clone(&progress));
        lanes.spawn_local_on(async move { lane(&flags, &setup, &progress).await }, &local);
    }
    while let Some(ended) = local.run_until(lanes.join_next()).await {
        if ended.expect("no lane panics") == Ended::Differs {
            // The other lanes end here, and their servers with them.
            return ExitCode::FAILURE;
        }
    }
    println!("{} requests, no difference but these:", progress.asked.get());
    for (name, times) in &*progress.tally.borrow() {
        println!("  {times:>7} {name}: {}", reason(name));
    }
    ExitCode::SUCCESS
}

/// How a lane ended.
#[derive(PartialEq)]
enum Ended {
    /// Enough is asked.
    Asked,
    /// By a difference that nothing explains.
    Differs,
}

/// One session after the other, until enough is asked.
async fn lane(flags: &Flags, setup: &Setup, progress: &Progress) -> Ended {
    let all_at_once = flags.subject.is_some();
    while progress.given.get() < flags.requests {
        let left = flags.requests - progress.given.get();
        let steps = if all_at_once { left } else { flags.session.min(left) };
        let seed = progress.seed.replace(progress.seed.get() + 1);
        progress.given.set(progress.given.get() + steps);
        let session = run(setup, seed, steps).await;
        let asked = session.steps.len();
        // What a session left out, since the two had parted, is asked in another one.
        progress.given.set(progress.given.get() - steps.saturating_sub(asked));
        progress.asked.set(progress.asked.get() + asked);
        for (name, times) in &session.tally {
            *progress.tally.borrow_mut().entry(name).or_default() += times;
        }
        let seconds = progress.started.elapsed().as_secs();
        eprintln!("seed {seed}: {asked} requests; {} in {seconds} s", progress.asked.get());
        if session.found.is_some() {
            differs(flags, setup, seed, session).await;
            if !flags.survey {
                return Ended::Differs;
            }
        }
        if all_at_once {
            break;
        }
    }
    Ended::Asked
}

async fn differs(flags: &Flags, setup: &Setup, seed: u64, session: Session) {
    let last = session.steps.len().saturating_sub(STEPS_SHOWN);
    session.steps[last..].iter().for_each(|step| println!("    {step}"));
    session.all.iter().for_each(|found| println!("seed {seed}: {}", found.brief()));
    if !flags.survey && flags.subject.is_none() {
        match shrink(setup, session.steps).await {
            Some(short) => println!("{}", short.report(seed)),
            None => println!("it did not happen again"),
        }
    }
}
