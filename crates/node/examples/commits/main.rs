//! Measures the cost of a commit over two groups: three nodes in one process, on loopback and disk.
//!
//! `cargo run --release -p synod-node --features measure --example commits [raft|paxos] [ROUNDS] [SECONDS] [DIRECTORY]`
//!
//! Every round bootstraps a new cluster, so that each has its own placement of leaders, and
//! measures every cell in turn. Clients ask the nodes in turn, the first one the leader of group 1.
//! The output has the median over the rounds, the lowest and the highest. Syncs and messages are
//! those of all three nodes together, with one client, less what an idle cluster sends in the same
//! time.

mod counting;

use bytes::Bytes;
use counting::Counts;
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use synod_backend::{Backend, Context};
use synod_consensus::{GroupId, Protocol, StoreId};
use synod_mvcc::{Command, IntentWrite, KeyRange, LeaseId, Put, Range, ReadCheck, Revision};
use synod_node::{Node, NodeConfig, NodeHandle, Replicas};
use synod_transaction::{Outcome, Part, Spec};

const FIRST: GroupId = GroupId::DEFAULT;
const SECOND: GroupId = GroupId(16);

/// Each client writes its own keys, over and over.
const KEYS: usize = 1_000;
const VALUE_BYTES: usize = 256;

/// Two-group commits in a second that run beside the puts.
const BESIDE_PER_SECOND: u32 = 200;

/// What one client does, again and again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Work {
    Put,
    OneGroup,
    Blind,
    WithReads,
}

const WORKS: [(Work, &str); 4] = [
    (Work::Put, "a put"),
    (Work::OneGroup, "a transaction of one group: two reads checked, two writes"),
    (Work::Blind, "a commit of two groups, one blind write in each"),
    (Work::WithReads, "a commit of two groups, one key read and written in each"),
];

/// What runs beside the puts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Beside {
    Nothing,
    /// As many entries in each group as the commits would make.
    Puts,
    Commits,
}

const BESIDES: [(Beside, &str); 3] = [
    (Beside::Nothing, "alone"),
    (Beside::Puts, "beside puts that make as many entries as 200 commits/s"),
    (Beside::Commits, "beside 200 commits/s of two groups on other keys"),
];

/// What a cell measured in one round.
#[derive(Clone, Debug)]
struct Cell {
    per_second: f64,
    p50: f64,
    p99: f64,
    counts: Counts,
    entries: f64,
}

#[tokio::main]
async fn main() {
    let mut arguments = std::env::args().skip(1);
    let protocol: Protocol =
        arguments.next().map_or(Protocol::Raft, |it| it.parse().expect("raft or paxos"));
    let rounds: usize = arguments.next().map_or(5, |it| it.parse().expect("a number of rounds"));
    let seconds: f64 = arguments.next().map_or(2.0, |it| it.parse().expect("seconds"));
    let directory = arguments.next().map_or_else(std::env::temp_dir, PathBuf::from);
    let directory = directory.join(format!("synod-commits-{}", std::process::id()));
    let period = Duration::from_secs_f64(seconds);
    tracing::subscriber::set_global_default(counting::Counter).expect("nothing else listens");
    let mut cells: BTreeMap<(usize, usize), Vec<Cell>> = BTreeMap::new();
    let mut puts: BTreeMap<usize, Vec<Cell>> = BTreeMap::new();
    for round in 0..rounds {
        let nodes = start(protocol, &directory.join(round.to_string())).await;
        let handles = in_order(&nodes).await;
        warm_up(&handles).await;
        let idle = counting::rate(Duration::from_secs(1)).await;
        for (place, (work, _)) in WORKS.iter().enumerate() {
            for clients in [1, 16] {
                let cell = measure(&handles, *work, clients, period, &idle).await;
                cells.entry((place, clients)).or_default().push(cell);
            }
        }
        for (place, (beside, _)) in BESIDES.iter().enumerate() {
            puts.entry(place).or_default().push(put_beside(&handles, *beside, period).await);
        }
        for node in nodes {
            node.stop().await;
        }
    }
    std::fs::remove_dir_all(&directory).expect("the directory is this process's own");
    println!(
        "{protocol}, three nodes, values of {VALUE_BYTES} bytes, {rounds} rounds of {seconds} s a cell\n"
    );
    report_works(&cells);
    report_puts(&puts);
}

async fn start(protocol: Protocol, directory: &Path) -> Vec<Node> {
    let names = ["n1", "n2", "n3"];
    let bind = |_: &&str| TcpListener::bind("127.0.0.1:0").expect("loopback has free ports");
    let listeners: Vec<TcpListener> = names.iter().map(bind).collect();
    let url =
        |listener: &TcpListener| format!("http://{}", listener.local_addr().expect("it is bound"));
    let urls: BTreeMap<String, String> =
        names.iter().zip(&listeners).map(|(name, it)| ((*name).to_owned(), url(it))).collect();
    let starting: Vec<_> = names
        .iter()
        .zip(listeners)
        .map(|(name, listener)| {
            let config = NodeConfig {
                consensus: protocol,
                initial_cluster: urls.clone(),
                peer_urls: vec![urls[*name].clone()],
                ..NodeConfig::new(name, directory.join(name))
            };
            tokio::spawn(Node::start(config, vec![listener]))
        })
        .collect();
    let mut nodes = Vec::new();
    for task in starting {
        nodes.push(task.await.expect("starting does not panic").expect("the nodes start"));
    }
    let created = nodes[0].handle().create_group(Replicas::Everywhere).await;
    assert_eq!(created, Ok(SECOND), "the cluster has no other group");
    nodes
}

/// The nodes' handles, the leader of the first group first.
async fn in_order(nodes: &[Node]) -> Vec<NodeHandle> {
    let mut handles: Vec<NodeHandle> = nodes.iter().map(Node::handle).collect();
    for group in [GroupId::META, FIRST, SECOND] {
        handles[0].linearize(&Context::new(group)).await.expect("a leader is found");
    }
    let leader = |group| handles[0].leadership(&Context::new(group)).leader.map(StoreId);
    let leaders = [GroupId::META, FIRST, SECOND].map(leader);
    handles.sort_by_key(|handle| Some(handle.store()) != leaders[1]);
    let place = |leader| handles.iter().position(|handle| Some(handle.store()) == leader);
    let places = leaders.map(|leader| place(leader).map_or(0, |place| place + 1));
    eprintln!("leaders of groups 0, 1, 2: nodes {places:?}; the first client asks node 1");
    handles
}

async fn warm_up(handles: &[NodeHandle]) {
    let until = Instant::now() + Duration::from_millis(500);
    for (work, _) in WORKS {
        clients(handles, work, 4, until + Duration::from_millis(500)).await;
    }
}

async fn measure(
    handles: &[NodeHandle],
    work: Work,
    count: usize,
    period: Duration,
    idle: &Counts,
) -> Cell {
    let (before, entries_before) = (counting::now(), entries(&handles[0]));
    let begun = Instant::now();
    let mut times = clients(handles, work, count, begun + period).await;
    let elapsed = begun.elapsed().as_secs_f64();
    let done = times.len() as f64;
    let counts = counting::now().minus(&before).minus(&idle.times(elapsed)).times(1.0 / done);
    let entries = (entries(&handles[0]) - entries_before) as f64 / done;
    Cell { entries, ..cell(&mut times, elapsed, counts) }
}

/// How many entries all groups have committed, as one node knows.
fn entries(handle: &NodeHandle) -> u64 {
    [GroupId::META, FIRST, SECOND]
        .map(|group| handle.host().group_status(group).committed.0)
        .iter()
        .sum()
}

fn cell(times: &mut [f64], elapsed: f64, counts: Counts) -> Cell {
    times.sort_by(f64::total_cmp);
    let at = |share: f64| times[((times.len() - 1) as f64 * share) as usize];
    let per_second = times.len() as f64 / elapsed;
    Cell { per_second, p50: at(0.5), p99: at(0.99), counts, entries: 0.0 }
}

/// Every client's times, in microseconds.
async fn clients(handles: &[NodeHandle], work: Work, count: usize, until: Instant) -> Vec<f64> {
    let client = |number: usize| {
        let handle = handles[number % handles.len()].clone();
        tokio::spawn(async move {
            let mut times = Vec::new();
            for turn in 0.. {
                let begun = Instant::now();
                if begun >= until {
                    break;
                }
                let key = Bytes::from(format!("{work:?}-{number}-{}", turn % KEYS));
                once(&handle, work, key).await;
                times.push(begun.elapsed().as_secs_f64() * 1e6);
            }
            times
        })
    };
    let running: Vec<_> = (0..count).map(client).collect();
    let mut times = Vec::new();
    for task in running {
        times.extend(task.await.expect("a client does not panic"));
    }
    times
}

async fn once(handle: &NodeHandle, work: Work, key: Bytes) {
    match work {
        Work::Put => put(handle, FIRST, key).await,
        Work::OneGroup => one_group(handle, key).await,
        Work::Blind => {
            let parts = [(FIRST, part(None, &key)), (SECOND, part(None, &key))];
            commit(handle, Spec::of(parts)).await;
        }
        Work::WithReads => {
            // As a client's transaction goes: the start timestamp is drawn while it reads.
            let (start, first, second) = tokio::join!(
                handle.transactions().draw_timestamp(),
                read(handle, FIRST, &key),
                read(handle, SECOND, &key)
            );
            let parts = [(FIRST, part(Some(first), &key)), (SECOND, part(Some(second), &key))];
            let start = Some(start.expect("group 0 has a leader"));
            commit(handle, Spec { start, ..Spec::of(parts) }).await;
        }
    }
}

async fn put(handle: &NodeHandle, group: GroupId, key: Bytes) {
    let value = Bytes::from(vec![7; VALUE_BYTES]);
    let command = Command::Put(Put { key, value, ..Put::default() });
    let applied = handle.propose(&Context::new(group), &command).await.expect("it is applied");
    applied.result.expect("nobody locks these keys");
}

async fn one_group(handle: &NodeHandle, key: Bytes) {
    let other = Bytes::from([&key[..], b"-other"].concat());
    handle.linearize(&Context::new(FIRST)).await.expect("a leader is known");
    let reader = handle.reader(&Context::new(FIRST)).expect("the group is hosted");
    let parts = [&key, &other].map(|key| {
        let found = reader.range(&Range::of(KeyRange::single(key.clone()))).expect("no locks");
        let found = found.keys.first().map_or(Revision(0), |found| found.mod_revision);
        part(Some(found), key)
    });
    let [mut part, other] = parts;
    part.reads.extend(other.reads);
    part.writes.extend(other.writes);
    commit(handle, Spec::of([(FIRST, part)])).await;
}

async fn read(handle: &NodeHandle, group: GroupId, key: &Bytes) -> Revision {
    handle.linearize(&Context::new(group)).await.expect("a leader is known");
    let range = Range::of(KeyRange::single(key.clone()));
    let found = handle
        .reader(&Context::new(group))
        .expect("the group is hosted")
        .range(&range)
        .expect("no locks");
    found.keys.first().map_or(Revision(0), |found| found.mod_revision)
}

fn part(read: Option<Revision>, key: &Bytes) -> Part {
    let value = Bytes::from(vec![7; VALUE_BYTES]);
    let reads = read.map(|mod_revision| ReadCheck { key: key.clone(), mod_revision });
    let write = IntentWrite::Put { value, lease: LeaseId::NONE };
    Part { reads: reads.into_iter().collect(), writes: vec![(key.clone(), write)] }
}

async fn commit(handle: &NodeHandle, spec: Spec) {
    let outcome = handle.transactions().commit(spec).await.expect("there is room for it");
    assert!(matches!(outcome, Outcome::Committed { .. }), "nobody is in the way: {outcome:?}");
}

/// One client's puts in the first group, with something beside them.
async fn put_beside(handles: &[NodeHandle], beside: Beside, period: Duration) -> Cell {
    let stop = Arc::new(AtomicBool::new(false));
    let running = tokio::spawn(run_beside(handles.to_vec(), beside, Arc::clone(&stop)));
    tokio::time::sleep(Duration::from_millis(200)).await;
    let begun = Instant::now();
    let mut times = clients(handles, Work::Put, 1, begun + period).await;
    let elapsed = begun.elapsed().as_secs_f64();
    stop.store(true, Ordering::Relaxed);
    running.await.expect("what runs beside does not panic");
    cell(&mut times, elapsed, Counts::default())
}

/// Begins one thing every interval, whether or not the one before has ended.
async fn run_beside(handles: Vec<NodeHandle>, beside: Beside, stop: Arc<AtomicBool>) {
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / BESIDE_PER_SECOND);
    let mut running = tokio::task::JoinSet::new();
    for turn in 0.. {
        ticks.tick().await;
        if stop.load(Ordering::Relaxed) || beside == Beside::Nothing {
            break;
        }
        while running.try_join_next().is_some() {}
        let handle = handles[turn % handles.len()].clone();
        running.spawn(async move {
            let key = |name: &str| Bytes::from(format!("beside-{name}-{}", turn % KEYS));
            match beside {
                Beside::Commits => once(&handle, Work::Blind, key("commit")).await,
                _ => {
                    // A commit is a prepare, a decision and a forgetting in its primary, and a
                    // prepare and a resolve in the other group; some after each other.
                    tokio::join!(put(&handle, FIRST, key("1")), put(&handle, SECOND, key("1")));
                    put(&handle, FIRST, key("2")).await;
                    put(&handle, SECOND, key("2")).await;
                    put(&handle, FIRST, key("3")).await;
                }
            }
        });
    }
    while running.join_next().await.is_some() {}
}

/// The median over the rounds, and the lowest and the highest.
fn spread(cells: &[Cell], of: impl Fn(&Cell) -> f64) -> String {
    let mut values: Vec<f64> = cells.iter().map(of).collect();
    values.sort_by(f64::total_cmp);
    let (low, high) = (values[0], values[values.len() - 1]);
    format!("{:.0} ({low:.0} to {high:.0})", values[values.len() / 2])
}

fn report_works(cells: &BTreeMap<(usize, usize), Vec<Cell>>) {
    println!("| what | clients | a second | p50, µs | p99, µs | entries | syncs | messages |");
    println!("|---|---|---|---|---|---|---|---|");
    for ((place, clients), cells) in cells {
        let median = |of: fn(&Cell) -> f64| {
            let mut values: Vec<f64> = cells.iter().map(of).collect();
            values.sort_by(f64::total_cmp);
            format!("{:.1}", values[values.len() / 2])
        };
        let (per_second, p50) = (spread(cells, |it| it.per_second), spread(cells, |it| it.p50));
        let p99 = spread(cells, |it| it.p99);
        let (entries, syncs) = (median(|it| it.entries), median(|it| it.counts.syncs));
        let messages = median(|it| it.counts.messages());
        let what = WORKS[*place].1;
        println!(
            "| {what} | {clients} | {per_second} | {p50} | {p99} | {entries} | {syncs} | {messages} |"
        );
    }
    println!("\nMessages each, by kind, with one client (the last round):\n");
    for ((place, _), cells) in cells.iter().filter(|((_, clients), _)| *clients == 1) {
        let counts = &cells[cells.len() - 1].counts;
        println!("- {}: {}", WORKS[*place].1, counts.by_kind());
    }
}

fn report_puts(puts: &BTreeMap<usize, Vec<Cell>>) {
    println!("\n| puts of one client in group 1 | a second | p50, µs | p99, µs |");
    println!("|---|---|---|---|");
    for (place, cells) in puts {
        let (per_second, p50) = (spread(cells, |it| it.per_second), spread(cells, |it| it.p50));
        println!(
            "| {} | {per_second} | {p50} | {} |",
            BESIDES[*place].1,
            spread(cells, |it| it.p99)
        );
    }
}
