//! Follows the changes of pieces, so that a store need not walk to notice them.

use crate::Error;
use crate::shared::{Shared, blocking};
use std::sync::Arc;
use synod_files_rules::{Finding, PieceId, Span, State, all_pieces, piece_in};
use synod_mvcc::{Revision, WatchLimits, WatchMessage, WatchPoll, WatchRequest, WatchStream};

/// The number of polls before other work gets its turn. Each looks at about a thousand events.
const POLLS_MAX: usize = 8;

/// The changes of pieces that a store has yet to be told of.
#[derive(Debug)]
pub(super) struct Followed {
    stream: WatchStream,
    /// It was told of all up to this revision.
    pub(super) revision: Revision,
}

impl Followed {
    pub(super) fn from(revision: Revision, state: &State) -> Self {
        let request = WatchRequest {
            start: Some(revision.next()),
            fragment: true,
            ..WatchRequest::new(all_pieces())
        };
        let mut stream = WatchStream::new(WatchLimits::default());
        stream.create(request, &state.0);
        Self { stream, revision }
    }
}

/// Adds the pieces that have changed to the backlog. Returns whether more changes wait.
pub(super) async fn follow(shared: &Arc<Shared>) -> Result<bool, Error> {
    let shared = Arc::clone(shared);
    blocking(move || poll(&shared, &mut shared.backlog.changes.lock())).await
}

fn poll(shared: &Shared, changes: &mut Option<Followed>) -> Result<bool, Error> {
    let state = shared.cluster.state()?;
    // After an error events may be lost, so the stream is put back only on success.
    let mut followed = changes.take().unwrap_or_else(|| {
        // The walk covers what has happened until now.
        shared.backlog.require_walk();
        Followed::from(state.0.revision(), &state)
    });
    let mut is_idle = false;
    for _ in 0..POLLS_MAX {
        match followed.stream.poll(&state.0).map_err(|fatal| Error::Internal(fatal.to_string()))? {
            WatchPoll::Idle => {
                is_idle = true;
                followed.revision = state.0.revision();
                break;
            }
            WatchPoll::Message(WatchMessage::Events { events, .. }) => {
                let changed: Vec<_> =
                    events.iter().filter_map(|(it, _)| piece_in(it.key())).collect();
                changed.iter().for_each(|id| shared.backlog.hint(*id));
                shared.backlog.await_chunks(missing_in(shared, &state, changed)?);
            }
            // The events were compacted while this node was behind.
            WatchPoll::Message(WatchMessage::Canceled { .. }) => return Ok(true),
            WatchPoll::Message(_) | WatchPoll::Busy => {}
        }
    }
    *changes = Some(followed);
    Ok(!is_idle)
}

/// Those of the pieces of which this store should have a chunk that it lacks. Reads the disk.
pub(super) fn missing_in(
    shared: &Shared,
    state: &State,
    pieces: Vec<PieceId>,
) -> Result<Vec<PieceId>, Error> {
    let (placement, mut missing) = (shared.cluster.placement()?, Vec::new());
    for id in pieces {
        let mut rest = Some(Span::of(id));
        while let Some(span) = rest {
            let held = shared.store.list_now(span)?;
            let comparison = state.compare((shared.cluster.own, &placement), span, &held)?;
            rest = comparison.rest;
            if comparison.findings.iter().any(|(_, it)| *it == Finding::Missing) {
                missing.push(id);
                break;
            }
        }
    }
    Ok(missing)
}
