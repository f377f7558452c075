//! Makes the output of a job visible, which the nodes have staged under a name of their own.
//!
//! The job's user needs the rights to the output alone.

use crate::tree::below;
use crate::{Error, Files};
use synod_access::Access;
use synod_files_rules::staging::is_staged;
use synod_files_rules::{Action, Conditions, Decision, Name, Path, Replaced, Replacement};

fn without_staged_rights<T>(mut decision: Decision<T>) -> Decision<T> {
    if let Decision::Propose(entry, _) = &mut decision {
        entry.rights.retain(|right| !is_staged(&right.key));
    }
    decision
}

impl Files {
    /// Renames a directory with `count` objects in one entry: see [`synod_files_rules::State::rename_complete`].
    pub async fn publish_directory(
        &self,
        access: &Access,
        staged: &Path,
        count: u64,
        output: &Path,
    ) -> Result<(), Error> {
        self.request(access, &[below(Action::PUT_OBJECT, output)])?
            .write_confirmed(|state, now| {
                state.rename_complete(staged, count, output, now).map(without_staged_rights)
            })
            .await
    }

    /// Renames an object, unless another one has the new name.
    pub async fn publish_file(
        &self,
        access: &Access,
        staged: &Name,
        output: &Name,
    ) -> Result<(), Error> {
        self.request(access, &[Action::PUT_OBJECT.on(output)])?
            .write_confirmed(|state, now| {
                state.rename(staged, output, &Conditions::absent(), now).map(without_staged_rights)
            })
            .await
            .map(drop)
    }

    /// Replaces an output in one entry: see [`synod_files_rules::State::replace_output`]. Only for a cluster that supports
    /// [`synod_access::Feature::ReplacedOutput`].
    pub async fn replace_output(
        &self,
        access: &Access,
        replacement: Replacement,
    ) -> Result<String, Error> {
        let right = match replacement.replaced {
            Replaced::File => Action::PUT_OBJECT.on(&replacement.output.name()?),
            Replaced::Directories(_) => below(Action::PUT_OBJECT, &replacement.output),
        };
        self.change(access, &[right], move |state, now| {
            state.replace_output(&replacement, now).map(without_staged_rights)
        })
        .await
    }

    /// The summary with which a job has lately replaced an output. This checks no rights.
    pub async fn summary_of_replacement(
        &self,
        output: &Path,
        job: &str,
    ) -> Result<Option<String>, Error> {
        let cluster = &self.shared.cluster;
        let state = cluster.confirmed_state().await?;
        Ok(state.summary_of_replacement(output, job, cluster.clock().now_ms())?)
    }
}
