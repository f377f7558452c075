//! The share of files in a commit over several groups.

use crate::files::{reading, writing};
use crate::{Error, Files};
use synod_access::{Access, Share};
use synod_auth::Need;
use synod_files_rules::FileChange;
use synod_mvcc::Part;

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
        let (mut whole, mut all_needs) = (Part::default(), Vec::new());
        for (at, change) in changes.iter().enumerate() {
            let needs = needs_of(change);
            let part = self.part(access, &needs, change).await.map_err(|error| (at, error))?;
            whole.preconditions.extend(part.preconditions);
            whole.writes.extend(part.writes);
            all_needs.extend(needs);
        }
        Ok(Share { part: whole, needs: Some(all_needs), ..Share::of(client) })
    }

    async fn part(
        &self,
        access: &Access,
        needs: &[Need],
        change: &FileChange,
    ) -> Result<Part, Error> {
        let now = self.shared.cluster.now().await?;
        self.request(access, needs)?.check(|state| state.part(change, now)).await
    }

    /// How many keys of the group of files open commits hold, as far as this node knows.
    #[must_use]
    pub fn intents(&self) -> u64 {
        self.shared.cluster.state().map_or(0, |state| state.0.intents())
    }
}

fn needs_of(change: &FileChange) -> Vec<Need> {
    match change {
        FileChange::Rename { from, to } => {
            vec![reading(from.bucket(), from.key()), writing(from), writing(to)]
        }
        FileChange::Delete(name) => vec![writing(name)],
    }
}
