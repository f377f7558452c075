//! One term of the group's leader: calls services, times transactions out, and deletes old ones. It begins with nothing but the keys.
//!
//! All its commands are fenced by the term. Its calls cannot be: a former leader may repeat one, and services must tolerate that.

mod coordinator;
mod expiry;
mod task;

use crate::Error;
use crate::sagas::Shared;
use coordinator::Coordinator;
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use synod_access::{Access, Failure, Refused};
use synod_catalog::Inherited;
use synod_consensus::GroupId;
use synod_service::Leader;

/// Runs until it is dropped, or the replica is replaced or fails.
pub(crate) async fn lead(shared: &Arc<Shared>, leader: Leader) -> Result<Infallible, Error> {
    let coordinator = Coordinator::new(shared, leader.access());
    // An older state would only repeat calls.
    leader.access().linearize().await?;
    let coordinate = async {
        if !shared.is_enabled() {
            return pending().await;
        }
        until_calls_are_allowed(&leader.access().in_group(GroupId::META)).await?;
        coordinator.run().await
    };
    tokio::select! {
        failed = coordinate => failed,
        failed = expiry::run(&leader, &shared.options.keep_finished) => failed,
    }
}

/// Waits while this is a restored cluster whose original may still run, and may have ended the same transactions.
async fn until_calls_are_allowed(meta: &Access) -> Result<(), Error> {
    let mut changed = meta.revision_changed()?;
    // A member that has just joined may lack the record.
    meta.linearize().await?;
    while awaits_operator(meta)? {
        changed.changed().await.map_err(|_| Failure::Refused(Refused::Stopped))?;
    }
    Ok(())
}

fn awaits_operator(meta: &Access) -> Result<bool, Failure> {
    let state = meta.reader_now()?;
    Inherited::holds_sagas_back(&state).map_err(|error| Failure::Fatal(error.to_string()))
}
