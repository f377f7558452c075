//! Writes records in group 0.

use crate::handle::HostHandle;
use crate::limits::PUBLISH_RETRY_DELAY;
use crate::read_key::read_key;
use bytes::Bytes;
use synod_access::{Context, Failure, Refused};
use synod_consensus::GroupId;
use synod_mvcc::{Command, Put, Reply};
use tokio::time::sleep;
use tracing::debug;

/// Writes a record of this node, unless group 0 has it already. Tries again after an unknown
/// outcome, since putting the same record twice does no harm.
pub async fn publish(handle: HostHandle, key: Bytes, value: Bytes) {
    while let Err(failure) = publish_once(&handle, &key, &value).await {
        debug!("cannot publish a record of this node yet: {failure}");
        sleep(PUBLISH_RETRY_DELAY).await;
    }
}

impl HostHandle {
    /// Proposes a change of records in group 0. Returns whether its condition held.
    ///
    /// # Errors
    /// What any request may meet.
    pub async fn change_meta(&self, command: &Command) -> Result<bool, Failure> {
        let applied = self.propose(&Context::new(GroupId::META), command).await?;
        match applied.result {
            Ok(Reply::Txn(reply)) => Ok(reply.succeeded),
            // Group 0 has neither intents nor leases.
            _ => Err(Failure::Refused(Refused::LeaderChanged)),
        }
    }
}

async fn publish_once(handle: &HostHandle, key: &Bytes, value: &Bytes) -> Result<(), Failure> {
    let meta = Context::new(GroupId::META);
    handle.linearize(GroupId::META).await?;
    let known = read_key(&handle.hosted(GroupId::META)?.reader(), key.clone());
    if known.is_ok_and(|known| known.is_some_and(|known| known.value == *value)) {
        return Ok(());
    }
    let put = Command::Put(Put { key: key.clone(), value: value.clone(), ..Put::default() });
    handle.propose(&meta, &put).await.map(|_| ())
}
