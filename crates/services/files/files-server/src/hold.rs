//! Keeps the chunks of one state from being freed, for a backup.

use crate::writers::LeasedKey;
use crate::{Error, Files};
use synod_access::Access;
use synod_files_rules::{Leased, State};

/// While it exists, no piece is deleted. The cluster ends it if a disk fills up, or this node is cut off for a minute.
#[derive(Debug)]
pub struct Hold {
    files: Files,
    key: LeasedKey,
}

impl Files {
    /// Begins a hold, and returns a state whose objects stay readable while it lasts. Drop the state soon: it keeps the
    /// engine from freeing space. For administrators.
    pub async fn hold(&self, access: &Access) -> Result<(Hold, State), Error> {
        access.require_root().await?;
        let key = LeasedKey::begin(&self.shared, Leased::Hold).await?;
        let state = self.shared.cluster.confirmed_state().await?;
        Ok((Hold { files: self.clone(), key }, state))
    }
}

impl Hold {
    /// Whether the hold has lasted until now. It ends when it is dropped.
    pub async fn has_lasted(&self) -> Result<bool, Error> {
        Ok(self.key.key.exists(&self.files.shared.cluster.confirmed_state().await?)?)
    }
}
