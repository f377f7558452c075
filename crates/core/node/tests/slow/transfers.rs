//! Conflicting transfers of money between three key spaces, through all nodes at once and in two or three phases:
//! the sum stays the same, and every consistent read of all accounts sees it.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::transactions::*;
use crate::common::{GROUP, TestEnv, with_timeout};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;
use synod_consensus::{GroupId, Protocol};
use synod_mvcc::{KeyValue, Part};
use synod_node::{Node, NodeHandle};
use synod_random::SplitMix64;
use synod_testkit::budget;
use synod_transaction::{Outcome, Spec};
use tokio::task::JoinHandle;

/// Accounts in each group, and money in each account.
const ACCOUNTS: usize = 7;
const MONEY: i64 = 1_000;

/// Transfers that must be committed; more with `SYNOD_SEARCH=whole`.
fn transfers() -> usize {
    budget(500, 2_000)
}

const TRANSACTORS_A_NODE: usize = 4;

const GROUPS: [GroupId; 3] = [GROUP, SECOND, THIRD];

type Account = (GroupId, String);

fn accounts() -> Vec<Account> {
    let of = |group| (0..ACCOUNTS).map(move |number| (group, format!("account-{number}")));
    GROUPS.into_iter().flat_map(of).collect()
}

fn total() -> i64 {
    MONEY * i64::try_from(accounts().len()).unwrap()
}

fn money(found: &KeyValue) -> i64 {
    std::str::from_utf8(&found.value).unwrap().parse().unwrap()
}

/// A random index below `bound`.
fn below(random: &mut SplitMix64, bound: usize) -> usize {
    usize::try_from(random.below(bound as u64)).unwrap()
}

/// Moves money. Who is not careful does not have checked what he read.
async fn transfer(
    handle: &NodeHandle,
    from: &Account,
    to: &Account,
    amount: i64,
    careful: bool,
) -> Outcome {
    let (giver, taker) = tokio::join!(read(handle, from.0, &from.1), read(handle, to.0, &to.1));
    let mut parts = BTreeMap::<GroupId, Part>::new();
    for (account, found, change) in [(from, giver.unwrap(), -amount), (to, taker.unwrap(), amount)]
    {
        let part = parts.entry(account.0).or_default();
        part.writes.push(write(&account.1, &(money(&found) + change).to_string()));
        if careful {
            part.conditions.push(unchanged(&found));
        }
    }
    let spec = if amount % 2 == 0 { Spec::of(parts) } else { in_three_phases(Spec::of(parts)) };
    handle.transactions().commit(spec).await.unwrap()
}

/// The sum of all accounts at one moment, however busy they are.
async fn audit(handle: &NodeHandle) -> i64 {
    let keys: Vec<_> = accounts().into_iter().take(ACCOUNTS).map(|it| Bytes::from(it.1)).collect();
    let groups = loop {
        match read_together(handle, &GROUPS, keys.clone()).await {
            Ok(groups) => break groups,
            // A busy machine may use up the time of a read.
            Err((_, reason)) => assert!(reason.is_transient(), "{reason:?}"),
        }
    };
    groups.values().flat_map(|it| &it.keys).map(|found| money(found.as_ref().unwrap())).sum()
}

async fn start_bank(protocol: Protocol) -> (TestEnv, BTreeMap<String, Node>) {
    let (env, nodes) = start(protocol).await;
    create_key_space(&nodes, THIRD).await;
    for (group, name) in accounts() {
        put(&nodes["a"].handle(), group, &name, &MONEY.to_string()).await;
    }
    (env, nodes)
}

#[derive(Default)]
struct Done {
    committed: AtomicUsize,
    changed: AtomicUsize,
    passing: AtomicUsize,
    unknown: AtomicUsize,
}

/// Transfers through `handle` until enough are committed by all.
async fn transact(handle: NodeHandle, seed: u64, done: Arc<Done>, careful: bool) {
    let (all, mut random) = (accounts(), SplitMix64::new(seed));
    while done.committed.load(Ordering::Relaxed) < transfers() {
        let from = below(&mut random, all.len());
        // Another account, of any group.
        let to = (from + 1 + below(&mut random, all.len() - 1)) % all.len();
        let amount = i64::try_from(below(&mut random, 100)).unwrap();
        let counter = match transfer(&handle, &all[from], &all[to], amount, careful).await {
            Outcome::Committed { .. } => &done.committed,
            Outcome::Failed { .. } => &done.changed,
            Outcome::IdTaken => panic!("it has no id"),
            Outcome::Aborted(_, reason) => {
                assert!(reason.is_transient(), "{reason:?}");
                &done.passing
            }
            Outcome::Unknown => &done.unknown,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}

/// Some through each node.
fn transactors(
    nodes: &BTreeMap<String, Node>,
    done: &Arc<Done>,
    careful: bool,
) -> Vec<JoinHandle<()>> {
    let of_node = |node: &Node| std::iter::repeat_n(node.handle(), TRANSACTORS_A_NODE);
    let handles = nodes.values().flat_map(of_node);
    let begin = |(seed, handle)| tokio::spawn(transact(handle, seed, Arc::clone(done), careful));
    (1..).zip(handles).map(begin).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn conflicting_transfers_through_all_nodes_keep_the_sum() {
    for protocol in PROTOCOLS {
        let (_env, nodes) = start_bank(protocol).await;
        let (begun, done) = (Instant::now(), Arc::new(Done::default()));
        let transactors = transactors(&nodes, &done, true);
        let mut audits = 0;
        while done.committed.load(Ordering::Relaxed) < transfers() {
            for node in nodes.values() {
                assert_eq!(
                    with_timeout(audit(&node.handle())).await,
                    total(),
                    "{protocol}: a read saw half a transfer"
                );
                audits += 1;
            }
        }
        for task in transactors {
            with_timeout(task).await.unwrap();
        }
        let [committed, changed, passing, unknown] =
            [&done.committed, &done.changed, &done.passing, &done.unknown]
                .map(|counter| counter.load(Ordering::Relaxed));
        println!(
            "{protocol}: {committed} committed in {:?}, {changed} had read what changed, {passing} \
             gave up, {unknown} unknown; {audits} reads of everything",
            begun.elapsed()
        );
        assert_eq!(unknown, 0, "nothing failed");
        until_nothing_is_left(&nodes).await;
        for node in nodes.values() {
            assert_eq!(with_timeout(audit(&node.handle())).await, total(), "{protocol}");
        }
        stop(nodes).await;
    }
}

/// How often careless transfers may keep the sum by luck.
const ROUNDS_MAX: usize = 20;

/// The check above can fail: who does not have checked what he read loses money, or makes it.
#[tokio::test(flavor = "multi_thread")]
async fn careless_transfers_lose_the_sum() {
    let (_env, nodes) = start_bank(Protocol::Raft).await;
    let mut is_lost = false;
    // On a busy machine, it may happen that no two transfers meet.
    for _ in 0..ROUNDS_MAX {
        let done = Arc::new(Done::default());
        for task in transactors(&nodes, &done, false) {
            with_timeout(task).await.unwrap();
        }
        is_lost = with_timeout(audit(&nodes["b"].handle())).await != total();
        if is_lost {
            break;
        }
    }
    assert!(is_lost, "careless transfers kept the sum {ROUNDS_MAX} times");
    stop(nodes).await;
}
