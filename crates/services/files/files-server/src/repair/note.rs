//! Keeps this member's note in group 0, and lets its store accept chunks only while the note says that it may.

use super::hand_over::count_unconfirmed;
use crate::Error;
use crate::cluster::confirm;
use crate::limits::{LEAVING_TIMEOUT, TICK};
use crate::shared::Shared;
use crate::store::Admission;
use std::sync::Arc;
use synod_catalog::{StoreNote, asked_to_leave, stay};
use synod_mvcc::{Command, Reply, Revision};
use tokio::time::{Instant, timeout};
use tracing::{debug, info};

#[derive(Default)]
struct Keeper {
    /// Whether a chunk has come to a store that had none.
    is_needed: bool,
    /// Whether the last note that this process proposed took effect and has no hand-over. Only that rules out that an older
    /// one with a hand-over is still on its way.
    is_open: bool,
    /// The last request to leave, and when it was seen.
    asked: Option<(Revision, Instant)>,
}

/// Runs until it is dropped.
pub(crate) async fn keep_note(shared: Arc<Shared>) {
    let (mut keeper, mut walked) = (Keeper::default(), shared.backlog.walked.subscribe());
    loop {
        if let Err(error) = keeper.step(&shared).await {
            debug!("cannot write the note of the store yet: {error}");
        }
        let woken = async {
            tokio::select! {
                () = shared.store.needs_note.notified() => true,
                _ = walked.changed() => false,
            }
        };
        keeper.is_needed |= timeout(TICK, woken).await == Ok(true);
    }
}

impl Keeper {
    async fn step(&mut self, shared: &Arc<Shared>) -> Result<(), Error> {
        let (cluster, own) = (&shared.cluster, shared.cluster.own);
        cluster.node()?;
        let meta = cluster.meta_state()?;
        let (stored, asked) = (StoreNote::read(&meta, own)?, asked_to_leave(&meta, own)?);
        drop(meta);
        // A removed node runs for a moment longer, and its note is gone.
        if !cluster.placement()?.members().contains(&own) {
            self.is_open = false;
            shared.store.set_admission(Admission::Leaving);
            return Ok(());
        }
        if stored.is_none() && !self.is_needed && !shared.store.exists() {
            shared.store.set_admission(Admission::Unnoted);
            return Ok(());
        }
        let (note, seen) = stored.unwrap_or_default();
        let mut wanted = StoreNote {
            fetched_rows: shared.backlog.walked.borrow().1.max(note.fetched_rows),
            hand_over: None,
        };
        if let Some(asked) = asked {
            self.is_open = false;
            shared.store.set_admission(Admission::Leaving);
            if self.since(asked).elapsed() > LEAVING_TIMEOUT {
                info!("this member was not removed, and accepts chunks again");
                return propose(shared, &stay(own, asked)).await.map(drop);
            }
            let placement = cluster.placement()?;
            let is_done = |it: &synod_catalog::HandOver| {
                it.unconfirmed == 0
                    && it.rows == placement.version()
                    && it.members == *placement.members()
            };
            wanted.hand_over = Some(match note.hand_over.clone().filter(is_done) {
                Some(done) => done,
                None => count_unconfirmed(shared).await?,
            });
        }
        if wanted == note && (self.is_open || asked.is_some()) {
            return Ok(());
        }
        if !propose(shared, &wanted.write(own, seen)).await? {
            return confirm(&cluster.meta).await;
        }
        // A removal may have come just before the note.
        if asked.is_none() && cluster.placement()?.members().contains(&own) {
            self.is_open = true;
            shared.store.set_admission(Admission::Open);
        }
        Ok(())
    }

    /// When a request to leave was first seen.
    fn since(&mut self, asked: Revision) -> Instant {
        let known = self.asked.filter(|(known, _)| *known == asked);
        self.asked.insert(known.unwrap_or((asked, Instant::now()))).1
    }
}

/// Returns whether the command took effect.
async fn propose(shared: &Shared, command: &Command) -> Result<bool, Error> {
    let applied = shared.cluster.meta.propose(command).await?;
    Ok(matches!(applied.result, Ok(Reply::Txn(txn)) if txn.succeeded))
}
