//! Trace points on the path of a request, for measuring where its time is spent.
//!
//! A trace point is a trace event of the target `synod::hop`, with the node and the place. In
//! production nothing subscribes to them, so each costs one comparison. The example `hops` of
//! `synod-node` subscribes. Each message to a peer is an event of the target `synod::message`, which
//! its example `commits` counts.

use std::cell::Cell;
use synod_consensus::{Body, StoreId};
use synod_group::GroupMessage;

thread_local! {
    static NODE: Cell<u64> = const { Cell::new(0) };
}

/// Sets the node that the current thread's trace points name.
pub(crate) fn set_node(store: StoreId) {
    NODE.set(store.0);
}

/// Records that a request passes `place`.
pub(crate) fn record(place: &'static str) {
    tracing::trace!(target: "synod::hop", node = NODE.get(), place);
}

/// Records that a message leaves for a peer.
pub(crate) fn record_message(message: &GroupMessage) {
    tracing::trace!(target: "synod::message", node = NODE.get(), kind = kind_of(message));
}

/// The kind that a message is counted as.
fn kind_of(message: &GroupMessage) -> &'static str {
    match message {
        GroupMessage::Consensus(message) => match &message.body {
            Body::Append { .. } => "append",
            Body::Appended { .. } => "acknowledgement",
            Body::Commit { .. } => "commit",
            Body::Heartbeat { .. } => "heartbeat",
            Body::HeartbeatReply { .. } => "heartbeat reply",
            _ => "election and repair",
        },
        GroupMessage::Propose { .. } | GroupMessage::ProposeRefused { .. } => "forwarded proposal",
        GroupMessage::ReadIndex { .. } | GroupMessage::ReadIndexReply { .. } => "forwarded read",
        GroupMessage::Ask { .. } | GroupMessage::Answer { .. } => "question",
        _ => "snapshot",
    }
}
