//! Revokes what deleted users have owned, and then frees their names. `node/src/accounts/deleted.rs` describes the steps.
//!
//! Every member runs this, so it needs no leader of any particular release. Each step can be repeated.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{Backend, Context};
use synod_auth::{ROOT, Realm};
use synod_consensus::GroupId;
use synod_files_server::{Files, Possessions};
use synod_frontend::Frontend;
use synod_node::{DeletedUser, Leftovers, NameSearch, NodeHandle};
use synod_setup::Setup;
use synod_streams_service::Feeds;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tracing::{debug, info, warn};

const META: Context = Context::new(GroupId::META);

/// How long a member leaves the work to the leader of group 0, and how long it waits after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The services whose records name users.
struct Revoker {
    node: NodeHandle,
    files: Files,
    feeds: Option<Arc<Feeds>>,
    setup: Option<Setup>,
}

/// Returns the task, which runs as long as the node. It finds the other services among the extensions of `frontend`.
/// Call this before any port opens.
pub(crate) fn revoke_after_deletions(
    node: NodeHandle,
    files: Files,
    frontend: &Frontend,
) -> impl Future<Output = ()> + use<> {
    let extensions = &frontend.extensions;
    let searches = node.record_deleted_users();
    let revoker =
        Revoker { node, files, feeds: extensions.get().cloned(), setup: extensions.get().cloned() };
    async move {
        tokio::join!(revoker.run(), revoker.answer(searches));
    }
}

impl Revoker {
    async fn answer(&self, mut searches: mpsc::Receiver<NameSearch>) {
        while let Some(NameSearch { realm, name, mut found }) = searches.recv().await {
            tokio::select! {
                () = found.closed() => {}
                leftovers = self.search_until_known(realm, &name) => {
                    // The request may have just timed out.
                    let _ = found.send(leftovers);
                }
            }
        }
    }

    async fn search_until_known(&self, realm: Realm, name: &str) -> Leftovers {
        loop {
            match self.search(realm, name).await {
                Ok(leftovers) => return leftovers,
                Err(error) => debug!(user = name, "cannot find out what names a new user: {error}"),
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn search(
        &self,
        realm: Realm,
        name: &str,
    ) -> Result<Leftovers, Box<dyn Error + Send + Sync>> {
        let in_files = self.in_files(realm, name).await?;
        let buckets = in_files.buckets();
        if !buckets.is_empty() {
            warn!(user = name, ?buckets, "refused a new user, because policies have its name");
            return Ok(Leftovers::Grants);
        }
        let has_feed = match &self.feeds {
            // A file that is applied without a user gives its feeds to `root`, who may not exist yet.
            Some(_) if realm == Realm::Cluster && name == ROOT => false,
            Some(feeds) => !feeds.running_as(realm, name).await?.is_empty(),
            None => false,
        };
        let has_token = match (&self.setup, realm) {
            (Some(setup), Realm::Cluster) => setup.has_token_of(name).await?,
            _ => false,
        };
        let has_any = has_feed || has_token || !in_files.is_empty();
        Ok(if has_any { Leftovers::Possessions } else { Leftovers::Nothing })
    }

    async fn in_files(
        &self,
        realm: Realm,
        name: &str,
    ) -> Result<Possessions, synod_files_server::Error> {
        match realm {
            Realm::Cluster => self.files.possessions_of(name).await,
            Realm::KeySpace(_) => Ok(Possessions::default()),
        }
    }

    async fn run(&self) {
        let Ok(mut changed) = self.node.revision_changed(&META) else { return };
        loop {
            changed.mark_unchanged();
            if self.deleted_users().is_empty() {
                if changed.changed().await.is_err() {
                    return;
                }
                continue;
            }
            if self.node.leadership(&META).leader != Some(self.node.identity().member_id) {
                sleep(RETRY_INTERVAL).await;
            }
            if !self.revoke_all().await {
                sleep(RETRY_INTERVAL).await;
            }
        }
    }

    /// A node that cannot read group 0 stops.
    fn deleted_users(&self) -> Vec<DeletedUser> {
        self.node.deleted_users().unwrap_or_default()
    }

    /// Returns whether it has freed every name.
    async fn revoke_all(&self) -> bool {
        let mut is_complete = true;
        for user in self.deleted_users() {
            if let Err(error) = self.revoke(&user).await {
                debug!(
                    user = user.name,
                    "cannot revoke what a deleted user has owned yet: {error}"
                );
                is_complete = false;
            }
        }
        is_complete
    }

    async fn revoke(&self, user: &DeletedUser) -> Result<(), Box<dyn Error + Send + Sync>> {
        self.node.end_requests_of(user).await?;
        while self.revoke_found(user).await? {}
        Ok(self.node.free_name(user).await?)
    }

    /// Revokes what names the user now. Returns whether to look again, because a record that changes meanwhile is skipped.
    async fn revoke_found(&self, user: &DeletedUser) -> Result<bool, Box<dyn Error + Send + Sync>> {
        let name = user.name.as_str();
        let in_files = self.in_files(user.realm, name).await?;
        let topics = match &self.feeds {
            Some(feeds) => feeds.running_as(user.realm, name).await?,
            None => Vec::new(),
        };
        if !self.node.is_name_reserved(user).await? {
            return Ok(false);
        }
        if let (Some(setup), Realm::Cluster) = (&self.setup, user.realm) {
            setup.revoke_tokens_of(name).await?;
        }
        if in_files.is_empty() && topics.is_empty() {
            return Ok(false);
        }
        self.files.revoke(name, &in_files).await?;
        if let Some(feeds) = &self.feeds {
            for topic in &topics {
                feeds.revoke(topic).await?;
            }
        }
        info!(user = name, "revoked the grants, definitions and feeds of a deleted user");
        Ok(true)
    }
}
