//! Keeps this node's store in line with the pieces: fetches what it lacks, replaces what is damaged, hands over what belongs
//! elsewhere, and frees garbage.
//!
//! The store walks all chunks at its start, after a change of rows or members, and from time to time. In between it looks only
//! at the pieces in its [`Backlog`]: those that changed, and those that were not in order.

mod backlog;
mod completeness;
mod examine;
mod follow;
mod note;
mod scrub;

pub(crate) use backlog::Backlog;
pub(crate) use completeness::{store_facts, survey_segments, watch_segments};
pub(crate) use note::keep_note;
pub(crate) use scrub::scrub;

use crate::Error;
use crate::limits::{TICK, WALK_INTERVAL};
use crate::local_node::LocalNode;
use crate::shared::Shared;
use crate::status::Problems;
use backlog::Wanted;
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

#[derive(Default)]
struct Repair {
    walk: Option<Walk>,
    /// What the last complete walk went by, and when it ended.
    walked: Option<(Arc<Placement>, Instant)>,
}

/// Runs until it is dropped.
pub(crate) async fn repair(shared: Arc<Shared>) {
    let (mut repair, mut last_error) = (Repair::default(), None);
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
        let has_examined = examine_due(shared).await?;
        Ok(self.walk_on(shared).await? || has_examined || is_behind)
    }

    async fn walk_on(&mut self, shared: &Arc<Shared>) -> Result<bool, Error> {
        let placement = shared.cluster.placement()?;
        let is_current = |(walked, ended): &(Arc<Placement>, Instant)| {
            let is_same =
                (walked.version(), walked.members()) == (placement.version(), placement.members());
            is_same && ended.elapsed() < WALK_INTERVAL
        };
        if self.walk.is_none() {
            let Some(wanted) = shared
                .backlog
                .begin_walk(!self.walked.as_ref().is_some_and(is_current), Instant::now())
            else {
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
                self.walked = self.walk.take().map(|walk| (walk.placement, Instant::now()));
            }
        }
        Ok(true)
    }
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
