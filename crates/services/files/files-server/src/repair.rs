//! Keeps this node's store in line with the pieces: fetches what it lacks, replaces what is damaged, hands over what belongs
//! elsewhere, and frees garbage.
//!
//! The store walks all chunks after a crash, after a change of its rows, its disks or the members, and from time to time. In between it looks only
//! at the pieces in its [`Backlog`]: those that changed, and those that were not in order.

mod backlog;
mod completeness;
mod examine;
mod follow;
mod note;
mod resume;
mod scrub;

pub(crate) use backlog::Backlog;
pub(crate) use completeness::{are_others_complete, store_facts, survey_segments, watch_segments};
pub(crate) use note::keep_note;
pub(crate) use resume::{Checkpoint, checkpoint};
pub(crate) use scrub::scrub;

use crate::Error;
use crate::limits::{TICK, WALK_INTERVAL};
use crate::local_node::LocalNode;
use crate::shared::Shared;
use crate::status::Problems;
use backlog::{LastWalk, Wanted};
use follow::follow;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_files_rules::procedures::examine;
use synod_files_rules::{ChunkId, PieceId, Placement, Span};
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

/// A comparison of all chunks.
struct Walk {
    rest: Span,
    placement: Arc<Placement>,
    wanted: Wanted,
    /// What was found in pieces whose last chunks are yet to come.
    found: BTreeMap<PieceId, Problems>,
}

struct Repair {
    walk: Option<Walk>,
    /// That of the last stop, until it was tried.
    checkpoint: Option<Checkpoint>,
}

/// Runs until it is dropped.
pub(crate) async fn repair(shared: Arc<Shared>, checkpoint: Option<Checkpoint>) {
    let mut repair = Repair { walk: None, checkpoint };
    let mut last_error = None;
    loop {
        LocalNode::new(&shared).release_idle_writer();
        match repair.step(&shared).await {
            Ok(true) => continue,
            Ok(false) => {}
            Err(Error::Internal(text)) if last_error.as_ref() != Some(&text) => {
                warn!("cannot repair chunks: {text}");
                last_error = Some(text);
            }
            Err(error) if shared.backlog.facts().lacking > 0 => shared.backlog.warn_of(&error),
            Err(error) => debug!("cannot repair chunks yet: {error}"),
        }
        sleep(TICK).await;
    }
}

impl Repair {
    /// Returns whether more is to be done at once.
    async fn step(&mut self, shared: &Arc<Shared>) -> Result<bool, Error> {
        let is_behind = follow(shared).await?;
        if shared.store.is_opening() {
            return Ok(is_behind);
        }
        if let Some(checkpoint) = &self.checkpoint {
            resume::resume(shared, checkpoint).await?;
            self.checkpoint = None;
        }
        let has_examined = examine_due(shared).await?;
        Ok(self.walk_on(shared).await? || has_examined || is_behind)
    }

    async fn walk_on(&mut self, shared: &Arc<Shared>) -> Result<bool, Error> {
        let placement = shared.cluster.placement()?;
        if self.walk.is_none() {
            let is_due = !holds_for(shared, &placement);
            let Some(wanted) = shared.backlog.begin_walk(is_due, Instant::now()) else {
                return Ok(false);
            };
            self.walk = Some(Walk { rest: Span::ALL, placement, wanted, found: BTreeMap::new() });
        }
        let walk = self.walk.as_mut().expect("it was just begun");
        let mut found = walk.found.clone();
        let node = LocalNode::new(shared);
        let rest = examine(&node, vec![walk.rest], walk.wanted.verifies, &mut found).await?.pop();
        let next = rest.map(|rest| ChunkId::from(rest.first).piece);
        let first = ChunkId::from(walk.rest.first).piece;
        walk.found = next.map(|next| found.split_off(&next)).unwrap_or_default();
        shared.backlog.settle_range(first, next, found);
        match rest {
            Some(rest) => walk.rest = rest,
            None => {
                shared.backlog.end_walk(walk.wanted, walk.placement.version());
                let placement = Arc::clone(&walk.placement);
                shared
                    .backlog
                    .set_last_walk(LastWalk { placement, next_at: Instant::now() + WALK_INTERVAL });
                self.walk = None;
            }
        }
        Ok(true)
    }
}

/// Whether the last walk holds for a placement. If that has changed only the rows of others, the walk counts for it from now on.
fn holds_for(shared: &Shared, placement: &Arc<Placement>) -> bool {
    let Some(last) = shared.backlog.last_walk().filter(|last| Instant::now() < last.next_at) else {
        return false;
    };
    if (last.placement.version(), last.placement.members())
        == (placement.version(), placement.members())
    {
        return true;
    }
    let holds = placement.is_the_same_for(shared.cluster.own, &last.placement);
    if holds {
        shared.backlog.carry_over(LastWalk { placement: Arc::clone(placement), ..last });
    }
    holds
}

/// Examines the pieces whose time has come. Returns whether there were any.
async fn examine_due(shared: &Arc<Shared>) -> Result<bool, Error> {
    let due = shared.backlog.due(Instant::now());
    if due.is_empty() {
        return Ok(false);
    }
    // A slow disk may not have written the chunks yet for which these pieces are here.
    shared.store.settle_working_disks().await;
    let (mut spans, mut found): (Vec<_>, _) =
        (due.iter().map(|(id, _)| Span::of(*id)).collect(), BTreeMap::new());
    while !spans.is_empty() {
        spans = examine(&LocalNode::new(shared), spans, false, &mut found).await?;
    }
    shared.backlog.settle(&due, &found);
    Ok(true)
}
