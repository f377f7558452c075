//! The identity file of a running node.

use super::{IdentityError, IdentityFile};
use crate::cluster_version::ClusterVersion;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use tokio::task::spawn_blocking;

/// The identity file until the node stops. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct SharedIdentityFile {
    file: Arc<Mutex<Option<IdentityFile>>>,
}

impl SharedIdentityFile {
    pub(crate) fn new(file: IdentityFile) -> Self {
        Self { file: Arc::new(Mutex::new(Some(file))) }
    }

    /// Writes the version into the file, durably. Does nothing once the file is closed.
    pub(crate) async fn save_cluster_version(
        &self,
        version: ClusterVersion,
    ) -> Result<(), IdentityError> {
        let shared = self.clone();
        let saving = spawn_blocking(move || match shared.lock().as_mut() {
            Some(file) => file.save_cluster_version(version),
            None => Ok(()),
        });
        saving.await.expect("it is never aborted, and a panic must not be hidden")
    }

    /// Waits for a write in progress, and prevents later ones: the next process that uses the
    /// directory writes the file itself.
    pub(crate) fn close(&self) {
        self.lock().take();
    }

    fn lock(&self) -> MutexGuard<'_, Option<IdentityFile>> {
        self.file.lock()
    }
}
