//! Watches all keys at one node from the first revision on, and resumes after every break.

use super::RETRY_PAUSE;
use super::node_client::{NodeClient, version_of};
use super::recorder::Recorder;
use crate::Revision;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::sleep;
use tonic::Status;

/// Runs until it is aborted. `passed` is the last revision that needs no more events.
pub(super) async fn follow(
    node: NodeClient,
    recorder: Arc<Recorder>,
    passed: watch::Sender<Revision>,
) {
    loop {
        // The end of the run reports a watch that does not catch up.
        let _ = follow_stream(&node, &recorder, &passed).await;
        sleep(RETRY_PAUSE).await;
    }
}

async fn follow_stream(
    node: &NodeClient,
    recorder: &Recorder,
    passed: &watch::Sender<Revision>,
) -> Result<(), Status> {
    let from = *passed.borrow() + 1;
    let mut responses = node.watch(from).await?;
    let stream = recorder.begin_watch(node.index, from);
    while let Some(response) = responses.message().await? {
        for event in response.events.iter().filter_map(|event| version_of(event.kv.as_ref()?)) {
            recorder.record_event(stream, event);
            passed.send_replace(event.revision);
        }
        if response.canceled {
            // Another client may have compacted the history.
            passed.send_modify(|passed| *passed = (response.compact_revision - 1).max(*passed));
            break;
        }
    }
    Ok(())
}
