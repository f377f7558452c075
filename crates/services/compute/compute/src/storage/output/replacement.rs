//! Replaces an output, or some of its partitions, in one entry.
//!
//! # Invariants
//! - A directory loses only files that a `COPY` has written, and partitions only if the statement says so.
//! - A job that has read its own output replaces it only if no other client has changed or deleted those files since.

use std::collections::BTreeSet;

use synod_access::Feature;
use synod_files_rules::staging::is_staged;
use synod_files_server::limits::REPLACED_OBJECTS_MAX;
use synod_files_server::{
    Action, Item, Listed, Name, Path, Refusal, Replaced, Replacement, Snapshot,
};

use super::part_name::{Layout, partition_column, partition_columns};
use super::{Begun, Output, OutputKind, SUCCESS, Target, first_page, of_staging};
use crate::error::Error;
use crate::storage::Storage;
use crate::storage::pattern::is_hidden;
use crate::storage::stored::{refused, url_of};

/// How often a run examines the old files again, because another job has just replaced them. Then the job restarts.
const EXAMINATIONS_MAX: usize = 16;

/// What a job replaces.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Extent {
    /// A file, or a directory without partitions.
    Unpartitioned,
    /// A directory with all its partitions.
    All,
    /// The partitions that the job has rows for.
    Partitions,
}

/// How a job replaces its output.
#[derive(Clone, Debug)]
pub struct Overwrite {
    /// What it replaces.
    pub extent: Extent,
    /// That of the new files.
    pub layout: Layout,
}

impl Output {
    /// Like [`Output::begin`], but the output may exist.
    ///
    /// # Errors
    /// As that, or the cluster still has members of the previous release.
    pub async fn begin_replacing(
        storage: &Storage,
        url: &str,
        kind: OutputKind,
        job: &str,
    ) -> Result<Begun, Error> {
        if !storage.access.as_node().status().supports(Feature::ReplacedOutput) {
            return Err(Error::invalid(
                "overwrite is not supported until the cluster's upgrade is finished: see `synod status`",
            ));
        }
        let begun = async {
            Target { replaces: true, ..Target::new(storage, url, kind, job)? }.begin().await
        };
        begun.await.map_err(|error| error.about(url))
    }

    /// Differs between runs. In the names of parts, it keeps a client that has listed the old ones from opening new ones.
    #[must_use]
    pub fn run_id(&self) -> &str {
        self.run.last().trim_start_matches(super::RUN_PREFIX)
    }

    /// Makes the checks of [`Output::replace`] that need no rows. Returns whether the output has files that may stay.
    ///
    /// # Errors
    /// The replacement would be refused.
    pub async fn check_replaceable(&self, overwrite: &Overwrite) -> Result<bool, Error> {
        let target = &self.target;
        let checked = async {
            target.examine(overwrite, &target.replaced(overwrite, &[])?).await?;
            let may_stay = overwrite.extent == Extent::Partitions;
            Ok::<_, Error>(may_stay && target.first_file(&target.path).await?.is_some())
        };
        checked.await.map_err(|error| error.about(&target.url))
    }

    /// Like [`Output::publish`], but takes the old files away. `partitions` are the directories in the output that have new rows.
    ///
    /// # Errors
    /// The output is then as it was, unless the error is [unavailable](Error::is_unavailable).
    pub async fn replace(
        self,
        overwrite: &Overwrite,
        partitions: &[String],
        parts: Vec<(String, String)>,
        summary: &str,
    ) -> Result<String, Error> {
        let target = &self.target;
        assert!(target.owns(summary), "a summary names its job");
        let replaced = async {
            let files = self.stage_all(parts, summary).await?;
            target.replace(overwrite, target.replaced(overwrite, partitions)?, files, summary).await
        };
        let summary = match replaced.await {
            Ok(summary) => summary,
            Err(error) => {
                target.existing().await?.flatten().ok_or_else(|| error.about(&target.url))?
            }
        };
        target.remove_staging().await;
        Ok(summary)
    }

    /// Stages the summary, and returns each staged file with the name that it gets.
    async fn stage_all(
        &self,
        mut parts: Vec<(String, String)>,
        summary: &str,
    ) -> Result<Vec<(Name, Name)>, Error> {
        let path = &self.target.path;
        if self.target.kind == OutputKind::File {
            let staged = self.stage_summary_in_file(&parts, summary).await?;
            return Ok(vec![(staged, path.name().map_err(refused)?)]);
        }
        let success = self.staging_url() + SUCCESS;
        self.stage_summary(&success, summary).await?;
        parts.push((success, SUCCESS.to_owned()));
        let names = parts.iter().map(|(url, name)| {
            let name = Name::new(path.bucket(), path.prefix() + name).map_err(refused)?;
            Ok((self.staged(url)?, name))
        });
        names.collect()
    }
}

impl Target {
    fn replaced(&self, overwrite: &Overwrite, partitions: &[String]) -> Result<Replaced, Error> {
        if self.kind == OutputKind::File {
            return Ok(Replaced::File);
        }
        if overwrite.extent != Extent::Partitions {
            return Ok(Replaced::Directories(vec![self.path.clone()]));
        }
        let directories = BTreeSet::from_iter(partitions).into_iter().map(|partition| {
            let key = self.path.prefix() + partition.trim_end_matches('/');
            Path::new(self.path.bucket(), key).map_err(refused)
        });
        directories.collect::<Result<_, _>>().map(Replaced::Directories)
    }

    async fn replace(
        &self,
        overwrite: &Overwrite,
        replaced: Replaced,
        new_files: Vec<(Name, Name)>,
        summary: &str,
    ) -> Result<String, Error> {
        let Self { storage, files, path, .. } = self;
        let read_at = storage.revision_read_of(&url_of(path.bucket(), path.key()));
        for _ in 0..EXAMINATIONS_MAX {
            let examined = read_at.map_or_else(|| files.revision(), Ok)?;
            self.examine(overwrite, &replaced).await?;
            let replacement = Replacement {
                output: path.clone(),
                replaced: replaced.clone(),
                files: new_files.clone(),
                examined,
                read: self.files_read(&replaced)?,
                job: self.job.clone(),
                summary: summary.to_owned(),
            };
            match files.replace_output(&storage.access, replacement).await {
                Err(synod_files_server::Error::Refused(Refusal::PreconditionFailed)) => {}
                Err(synod_files_server::Error::Refused(Refusal::TooManyObjects)) => {
                    return Err(too_many_files());
                }
                outcome => return outcome.map_err(of_staging),
            }
            if read_at.is_some() {
                break;
            }
        }
        Err(Error::unavailable("others have written to the output while the job ran"))
    }

    /// The files that the job has read, and now replaces.
    fn files_read(&self, replaced: &Replaced) -> Result<Vec<Name>, Error> {
        let is_replaced = |key: &&str| match replaced {
            Replaced::File => *key == self.path.key(),
            Replaced::Directories(directories) => {
                directories.iter().any(|directory| key.starts_with(&directory.prefix()))
            }
        };
        let (bucket, urls) = (self.path.bucket(), self.storage.urls_read());
        let root = url_of(bucket, "");
        let keys = urls.iter().filter_map(|url| url.strip_prefix(&root)).filter(is_replaced);
        keys.map(|key| Name::new(bucket, key.to_owned()).map_err(refused)).collect()
    }

    /// Refuses a replacement that would take away what the user may not or hardly wants to lose, or spoil what stays.
    async fn examine(&self, overwrite: &Overwrite, replaced: &Replaced) -> Result<(), Error> {
        match (self.files.item(&self.node, &self.path).await?, replaced) {
            (Some(Item::Directory(_)), Replaced::File) => Err(other_kind("a directory", "file")),
            (Some(Item::File(_)), Replaced::Directories(_)) => {
                Err(other_kind("a file", "directory"))
            }
            (_, Replaced::File) => Ok(()),
            (_, Replaced::Directories(directories)) => {
                let old_files = self.files_in(directories).await?;
                self.require_to_delete(&old_files).await?;
                self.require_own_files(overwrite.extent, &old_files).await?;
                self.require_same_layout(overwrite).await
            }
        }
    }

    /// The objects that directories have, with their sizes. Those of running jobs stay, and are left out.
    async fn files_in(&self, directories: &[Path]) -> Result<Vec<(Name, u64)>, Error> {
        let mut found = Vec::new();
        for directory in directories {
            let mut pages = self
                .files
                .list_pages(&self.node, first_page(directory), &Snapshot::default())
                .await?;
            while let Some(page) = pages.next().await? {
                for listed in page {
                    if let Listed::Key(key, object) = listed
                        && key != directory.prefix()
                        && !is_staged(&key)
                    {
                        let name = Name::new(directory.bucket(), key).map_err(refused)?;
                        found.push((name, object.size));
                    }
                }
                if found.len() > REPLACED_OBJECTS_MAX {
                    return Err(too_many_files());
                }
            }
        }
        Ok(found)
    }

    async fn require_to_delete(&self, old_files: &[(Name, u64)]) -> Result<(), Error> {
        let rights = old_files.iter().map(|(name, _)| Action::DELETE_OBJECT.on(name));
        let audited = self.storage.access.about(self.url.clone());
        let required = self.files.require(&audited, &Vec::from_iter(rights)).await;
        required.map_err(|error| Error::from(error).about("cannot delete the old files"))
    }

    async fn require_own_files(
        &self,
        extent: Extent,
        old_files: &[(Name, u64)],
    ) -> Result<(), Error> {
        let (mut first_part, mut has_summary) = (None, false);
        for (name, size) in old_files {
            let within = &name.key()[self.path.prefix().len()..];
            match within.rsplit('/').next() {
                Some(SUCCESS) => has_summary |= *size > 0,
                Some("") if *size == 0 => {}
                _ => {
                    let layout = Layout::of_part(within).ok_or_else(|| self.foreign(name.key()))?;
                    if extent == Extent::Unpartitioned && !layout.partitioned_by.is_empty() {
                        return Err(has_partitions(&layout));
                    }
                    first_part.get_or_insert(name);
                }
            }
        }
        match first_part {
            Some(part) if !has_summary && !self.is_in_an_output().await? => {
                Err(self.foreign(part.key()))
            }
            _ => Ok(()),
        }
    }

    /// Whether the output, or a directory of which it is a partition, has the summary of a job.
    async fn is_in_an_output(&self) -> Result<bool, Error> {
        for directory in self.up_to_table() {
            let success = directory.prefix() + SUCCESS;
            let success = Path::new(directory.bucket(), success).map_err(refused)?;
            if let Some(Item::File(summary)) = self.files.item(&self.node, &success).await?
                && summary.size > 0
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The output, and each directory of which it is a partition. The last one is its table.
    fn up_to_table(&self) -> Vec<Path> {
        let above = |path: &Path| partition_column(path.last()).and_then(|_| path.parent());
        std::iter::successors(Some(self.path.clone()), above).collect()
    }

    /// Compares the new files with one of their table, if the replacement leaves that others.
    async fn require_same_layout(&self, overwrite: &Overwrite) -> Result<(), Error> {
        let table = self.up_to_table().pop().expect("the output is among them");
        let is_table = table == self.path;
        if is_table && overwrite.extent != Extent::Partitions {
            return Ok(());
        }
        let Some(key) = self.first_file(&table).await? else { return Ok(()) };
        let Some(old) = Layout::of_part(&key[table.prefix().len()..]) else {
            return if is_table { Err(self.foreign(&key)) } else { Ok(()) };
        };
        let mut new = overwrite.layout.clone();
        let outer_columns = partition_columns(self.path.key()).into_iter().map(str::to_owned);
        new.partitioned_by.splice(..0, outer_columns);
        if old == new {
            return Ok(());
        }
        Err(Error::invalid(format!(
            "the files in {} are {old}, but the new ones would be {new}: write them alike, or replace that \
             directory with OPTIONS (overwrite all)",
            url_of(table.bucket(), &table.prefix())
        )))
    }

    /// The key of the first file in a directory that queries read.
    async fn first_file(&self, directory: &Path) -> Result<Option<String>, Error> {
        let is_read = |key: &&str| {
            !key.ends_with('/') && !key[directory.prefix().len()..].split('/').any(is_hidden)
        };
        let mut pages =
            self.files.list_pages(&self.node, first_page(directory), &Snapshot::default()).await?;
        while let Some(page) = pages.next().await? {
            if let Some(key) = page.iter().map(Listed::name).find(is_read) {
                return Ok(Some(key.to_owned()));
            }
        }
        Ok(None)
    }

    /// The error for a file that no `COPY` has written. Only a caller who may list the output learns its name.
    fn foreign(&self, key: &str) -> Error {
        let listing = Action::LIST_BUCKET.below(self.path.bucket(), &self.path.prefix());
        let may_list = self.files.allows(&self.storage.access, &listing);
        let example = if may_list { format!(", such as {key}") } else { String::new() };
        Error::invalid(format!(
            "the directory has files that no COPY has written{example}, so it is not replaced: correct the name, \
             or delete them with `synod files rm`"
        ))
    }
}

fn other_kind(old: &str, new: &str) -> Error {
    Error::invalid(format!(
        "this is {old}, which a {new} does not replace: correct the name, or delete it with `synod files rm`"
    ))
}

fn has_partitions(layout: &Layout) -> Error {
    Error::invalid(format!(
        "the output is partitioned by {}: name one partition as the output, or write OPTIONS (overwrite all) to \
         delete all partitions",
        layout.partitioned_by.join(", ")
    ))
}

fn too_many_files() -> Error {
    Error::invalid(format!(
        "one replacement writes at most {REPLACED_OBJECTS_MAX} files and deletes as many, and fewer with long names \
         or versions: replace some partitions at a time, with OPTIONS (overwrite partitions)"
    ))
}
