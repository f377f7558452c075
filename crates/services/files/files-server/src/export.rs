//! Lets a backup read the objects of one moment.

use crate::cluster::confirm;
use crate::error::STARTING;
use crate::limits::{RETRY_DELAY, WAIT_TIMEOUT};
use crate::shared::blocking;
use crate::{Download, Error, Files, Hold, MasterKeys, OpenObject};
use synod_access::Access;
use synod_files_rules::{Action, Name, Object, State};
use tokio::time::{Instant, sleep};

/// One state of the files, and a [`Hold`] that keeps its objects readable.
#[derive(Debug)]
pub struct Export {
    files: Files,
    access: Access,
    hold: Hold,
    state: State,
}

impl Files {
    /// Begins an export with every write that was acknowledged before this call; `None` if there is no bucket and no
    /// definition. For administrators.
    pub async fn export(&self, access: &Access) -> Result<Option<Export>, Error> {
        access.require_root().await?;
        let deadline = Instant::now() + WAIT_TIMEOUT;
        let has_records = loop {
            match self.has_saved_records().await {
                Err(error) if error == STARTING && Instant::now() < deadline => {
                    sleep(RETRY_DELAY).await
                }
                found => break found?,
            }
        };
        if !has_records {
            return Ok(None);
        }
        let (hold, state) = self.hold(access).await?;
        let (files, access) = (self.clone(), access.clone());
        Ok(Some(Export { files, access, hold, state }))
    }

    /// Begins to read the stored bytes of an object of `state`, behind `skipped` ones if it has pieces. No policy keeps them from a
    /// backup. Without a [`Hold`], an object that was deleted long ago is refused as absent. For administrators.
    pub async fn read_stored(
        &self,
        access: &Access,
        state: &State,
        (name, object): (Name, Object),
        skipped: u64,
    ) -> Result<Download, Error> {
        let rights = (access, vec![Action::ROOT.anywhere()]);
        OpenObject::new(self, rights, name, object, state)?.read_stored(skipped).await
    }

    /// This node's master keys, for an encrypted backup.
    #[must_use]
    pub fn master_keys(&self) -> &MasterKeys {
        &self.shared.options.master_keys
    }

    /// Needs no place for chunks, so a cluster that cannot store files can still be backed up.
    async fn has_saved_records(&self) -> Result<bool, Error> {
        let cluster = &self.shared.cluster;
        confirm(&cluster.meta).await?;
        let Some(group) = cluster.finder.known()?.service else { return Ok(false) };
        let access = cluster.meta.in_group(group);
        confirm(&access).await?;
        let state = State(access.reader_now()?);
        blocking(move || state.has_saved_records()).await
    }
}

impl Export {
    /// The state that it exports.
    #[must_use]
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Begins to read the stored bytes of an object of its state.
    pub async fn read(&self, name: Name, object: Object) -> Result<Download, Error> {
        self.files.read_stored(&self.access, &self.state, (name, object), 0).await
    }

    /// See [`Hold::has_lasted`].
    pub async fn has_lasted(&self) -> Result<bool, Error> {
        self.hold.has_lasted().await
    }
}
