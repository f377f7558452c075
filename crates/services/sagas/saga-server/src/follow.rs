//! What every member does while the group of sagas exists: it counts the open transactions, and leads when it is elected.

use crate::changes::Changes;
use crate::limits::{END_SIGNALS, LEADERSHIP_INTERVAL};
use crate::sagas::Shared;
use crate::{Error, leader};
use std::convert::Infallible;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use synod_access::Access;
use synod_mvcc::{Event, Range};
use synod_saga_rules::store;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// Signals that a transaction may have ended.
pub(crate) struct Ends {
    hasher: RandomState,
    signals: Vec<watch::Sender<()>>,
}

impl Ends {
    pub(crate) fn new() -> Self {
        let signals = std::iter::repeat_with(watch::Sender::default).take(END_SIGNALS).collect();
        Self { hasher: RandomState::new(), signals }
    }

    pub(crate) fn of(&self, gid: &str) -> &watch::Sender<()> {
        &self.signals[self.hasher.hash_one(gid) as usize % END_SIGNALS]
    }
}

/// Runs until the replica is replaced or fails.
pub(crate) async fn follow(shared: &Arc<Shared>) -> Result<Infallible, Error> {
    let node = shared.group.wait().await?;
    tokio::select! {
        failed = count(shared, &node) => failed,
        failed = lead_when_elected(shared, &node) => failed,
    }
}

async fn count(shared: &Shared, node: &Access) -> Result<Infallible, Error> {
    let (mut changes, state) = Changes::follow(node)?;
    let all = Range { count_only: true, ..Range::of(store::open_keys()) };
    let mut open = spawn_blocking(move || state.range(&all)).await??.count;
    shared.ends.signals.iter().for_each(|signal| signal.send_replace(()));
    loop {
        shared.counters.open.store(open, Ordering::Relaxed);
        for event in changes.next().await? {
            match event {
                Event::Put(written) => open += u64::from(written.version == 1),
                Event::Delete { key, .. } => {
                    open = open.saturating_sub(1);
                    shared.ends.of(&store::gid_of(&key)).send_replace(());
                }
            }
        }
    }
}

async fn lead_when_elected(shared: &Arc<Shared>, node: &Access) -> Result<Infallible, Error> {
    loop {
        let seen = node.leadership();
        let replaced = async {
            while node.leadership() == seen {
                sleep(LEADERSHIP_INTERVAL).await;
            }
        };
        tokio::select! {
            () = replaced => {}
            failed = leader::lead(shared, node), if seen.leader == Some(node.identity().member_id) => return failed,
        }
    }
}
