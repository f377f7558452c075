//! Restores a key space.

use super::PartRestore;
use super::upload::upload;
use crate::Error;
use synod_api::synod::backup::v1::{KeySpace, RestoreStart};
use synod_backup::{Backup, Part};
use synod_mvcc::{Revision, RevisionPolicy};

impl PartRestore<'_> {
    /// Creates the key space `name` of a backup in the running cluster, as `new_name`. Without a `port`, it gets the saved one.
    /// Returns the backup that it has chosen.
    ///
    /// # Errors
    /// The backup lacks it, or the name or the port is taken.
    pub async fn restore_key_space(
        &self,
        name: &str,
        new_name: &str,
        port: Option<u16>,
        policy: RevisionPolicy,
    ) -> Result<Backup, Error> {
        let backup = self.choose(|directory| directory.newest_with(name)).await?;
        let part = part_of(&backup, name)?;
        let port = port.or(part.key_space.as_ref().map(|saved| saved.port)).ok_or_else(|| {
            Error::Invalid(format!(
                "the backup {} does not record a port: give one with --port",
                backup.name()
            ))
        })?;
        let quota_bytes = part.key_space.as_ref().map_or(0, |it| it.quota_bytes);
        let start = RestoreStart {
            key_space: Some(KeySpace { name: new_name.to_owned(), port: port.into(), quota_bytes }),
            applied: part.source.applied,
            bump_revision: policy.skip.count_after(Revision(part.source.revision)),
            mark_compacted: policy.compact,
        };
        upload(self.cluster, &backup, part, start).await?;
        Ok(backup)
    }
}

/// The part with this key space. Older releases recorded no name, so the operator's counts.
pub(super) fn part_of<'a>(backup: &'a Backup, name: &str) -> Result<&'a Part, Error> {
    let manifest = backup.manifest();
    let unnamed =
        Some(manifest.first()).filter(|it| it.name().is_none() && !manifest.origin().is_cluster());
    manifest.key_space(name).or(unnamed).ok_or_else(|| {
        let backup = backup.name();
        Error::Refused(format!(
            "the backup {backup} has no key space {name}: choose another of `synod backup list`"
        ))
    })
}
