//! Passes the broadcasts of one topic to a client, as long as it has the right to them.

use super::Access;
use crate::{BroadcastMessage, Failure, Refused};
use bytes::Bytes;
use std::time::Duration;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

/// The pause between two attempts to confirm a listener's right.
const CONFIRM_RETRY_DELAY: Duration = Duration::from_millis(100);

/// See the module's documentation.
#[derive(Debug)]
pub struct Listener {
    access: Access,
    topic: String,
    messages: Receiver<BroadcastMessage>,
}

/// What a listener receives.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Heard {
    /// The content of a message.
    Message(Bytes),
    /// The member may have missed messages: see [`BroadcastMessage::gap`].
    Gap,
    /// So many messages came faster than they were read.
    Lost(u64),
}

impl Listener {
    pub(super) fn new(access: Access, topic: String, messages: Receiver<BroadcastMessage>) -> Self {
        Self { access, topic, messages }
    }

    /// Waits for what comes next; `None` if the node has stopped.
    ///
    /// # Errors
    /// The right to the topic was withdrawn, or the node cannot continue.
    pub async fn next(&mut self) -> Result<Option<Heard>, Failure> {
        loop {
            return Ok(Some(match self.messages.recv().await {
                Ok(message) if message.is_gap() => Heard::Gap,
                Ok(message) if message.topic != self.topic => continue,
                Ok(message) => {
                    self.confirm_right().await?;
                    Heard::Message(message.content)
                }
                Err(RecvError::Lagged(lost)) => Heard::Lost(lost),
                Err(RecvError::Closed) => return Ok(None),
            }));
        }
    }

    /// A message may arrive before the member knows a leader again. It waits, so that it survives the partition.
    async fn confirm_right(&self) -> Result<(), Failure> {
        loop {
            match self.access.confirm_dependencies().await {
                Ok(()) => return Ok(()),
                Err(end @ (Failure::Refused(Refused::Denied(_)) | Failure::Fatal(_))) => {
                    return Err(end);
                }
                Err(_) => tokio::time::sleep(CONFIRM_RETRY_DELAY).await,
            }
        }
    }
}
