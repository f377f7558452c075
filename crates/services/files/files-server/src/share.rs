//! The share of files in a commit over several groups.

use crate::cluster::retrying;
use crate::files::renaming;
use crate::{Error, Files};
use std::collections::BTreeMap;
use synod_access::{Access, Share};
use synod_auth::Need;
use synod_files_rules::{Action, FileChange};
use synod_mvcc::Part;

/// A client gets its response before the files of its commit change. If that node dies, they change seconds later, and a feed
/// would show the client's next commit first.
async fn finish_decided_commits(client: &Access) -> Result<(), Error> {
    retrying(|| client.linearize_commits()).await
}

impl Files {
    /// Decides on changes that name each object once. If the commit finds that a precondition no longer holds, decide again.
    ///
    /// # Errors
    /// The position of the change that cannot be made, and why.
    pub async fn share(
        &self,
        access: &Access,
        changes: &[FileChange],
    ) -> Result<Share, (usize, Error)> {
        let client = self.shared.cluster.client(access).map_err(|error| (0, error))?;
        finish_decided_commits(&client).await.map_err(|error| (0, error))?;
        let (mut whole, mut all_needs) = (Part::default(), Vec::new());
        let mut growths = BTreeMap::new();
        for (at, change) in changes.iter().enumerate() {
            let (part, needs) =
                self.part(access, change, &mut growths).await.map_err(|error| (at, error))?;
            whole.preconditions.extend(part.preconditions);
            whole.writes.extend(part.writes);
            all_needs.extend(needs);
        }
        // A public bucket may need nothing, but commits are for users.
        all_needs.push(Need::Login);
        Ok(Share { part: whole, needs: Some(all_needs), ..Share::of(client) })
    }

    /// The part of a change, and what the caller's roles must meet when it is applied. `growths` has the bytes that the commit adds to
    /// each bucket so far.
    async fn part(
        &self,
        access: &Access,
        change: &FileChange,
        growths: &mut BTreeMap<String, u64>,
    ) -> Result<(Part, Vec<Need>), Error> {
        let rights = match change {
            FileChange::Rename { from, to } => renaming(from, to),
            FileChange::Delete(name) => vec![Action::DELETE_OBJECT.on(name)],
        };
        let (request, now) = (self.request(access, &rights)?, self.shared.cluster.now().await?);
        let (part, mut entry) = request.check(|state| state.part(change, now)).await?;
        if let Some((bucket, bytes)) = &mut entry.growth {
            let sum = growths.entry(bucket.clone()).or_default();
            *sum += *bytes;
            *bytes = *sum;
        }
        Ok((part, request.admit(&[entry]).await?.needs))
    }

    /// How many keys of the group of files open commits hold, as far as this node knows.
    #[must_use]
    pub fn intents(&self) -> u64 {
        self.shared.cluster.state().map_or(0, |state| state.0.intents())
    }
}
