//! Lets a client cancel its query from a second connection, by a random key that it got at its login.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use synod_access::{Failure, draw};
use tokio::sync::watch;

/// The connections of a node by their keys. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Cancels(Arc<Mutex<HashMap<u64, watch::Sender<()>>>>);

/// One connection's entry, until it is dropped.
pub(crate) struct Cancel {
    /// The protocol's process id, and then its secret.
    pub(crate) key: u64,
    pub(crate) requests: watch::Receiver<()>,
    all: Cancels,
}

impl Cancels {
    pub(crate) fn register(&self) -> Result<Cancel, Failure> {
        let (key, (sender, requests)) = (u64::from_le_bytes(draw()?) >> 1, watch::channel(()));
        self.0.lock().insert(key, sender);
        Ok(Cancel { key, requests, all: self.clone() })
    }

    pub(crate) fn cancel(&self, key: u64) {
        self.0.lock().get(&key).inspect(|it| it.send_replace(()));
    }
}

impl Drop for Cancel {
    fn drop(&mut self) {
        self.all.0.lock().remove(&self.key);
    }
}
