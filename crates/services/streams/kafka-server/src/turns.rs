//! Queues the commits of one node that append to the same partition.
//!
//! A partition takes one commit at a time, and each attempt that it refuses costs a log entry. With the queue, only one commit of each
//! node competes. Nothing but speed depends on it.

use crate::Streams;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::pin::pin;
use std::time::Duration;
use synod_access::Share;
use synod_mvcc::IntentWrite;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// Partitions share so many queues. Few of the commits in progress meet by chance.
const QUEUES: u64 = 1024;

/// A commit that takes longer probably waits for another group, and lets the next one begin.
const TURN_MAX: Duration = Duration::from_millis(250);

/// A commit that has not had its turn by then begins without it.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// The longest pause between two turns: about one log entry on a slow disk.
const GAP_MAX: Duration = Duration::from_millis(10);

/// Each queue has the duration of its last turn.
pub(crate) struct Turns(RandomState, Vec<Mutex<Duration>>);

impl Default for Turns {
    fn default() -> Self {
        Self(RandomState::new(), (0..QUEUES).map(|_| Mutex::default()).collect())
    }
}

impl Streams {
    /// Carries out the commit of these shares once this node's earlier commits to their partitions have ended.
    pub async fn in_turn<T>(&self, shares: &[Share], commit: impl Future<Output = T>) -> T {
        let Turns(hasher, queues) = &self.0.turns;
        let appends = |share: &Share| {
            let locks = share
                .part
                .writes
                .iter()
                .filter(|(_, write)| matches!(write, IntentWrite::Append(_)));
            locks.map(|(key, _)| (hasher.hash_one(key) % QUEUES) as usize).collect::<Vec<_>>()
        };
        // Ascending, so that no two commits wait for each other.
        let wanted: BTreeSet<usize> = shares.iter().flat_map(appends).collect();
        let (deadline, mut turns, mut gap) = (Instant::now() + WAIT_MAX, Vec::new(), None);
        for at in wanted {
            if let Ok(turn) = queues[at].try_lock() {
                turns.push(turn);
            } else if let Ok(turn) = timeout_at(deadline, queues[at].lock()).await {
                gap = Some((*turn / 4).min(GAP_MAX));
                turns.push(turn);
            }
        }
        // Without a pause, the commits of other nodes would never find the partition free.
        if let Some(gap) = gap {
            sleep(gap).await;
        }
        let (began, mut commit) = (Instant::now(), pin!(commit));
        let ended = timeout(TURN_MAX, &mut commit).await;
        turns.into_iter().for_each(|mut turn| *turn = began.elapsed());
        match ended {
            Ok(outcome) => outcome,
            Err(_) => commit.await,
        }
    }
}
