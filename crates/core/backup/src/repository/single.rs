//! Writes one point to a directory.
//!
//! No cluster remembers the points in a directory, so any of them may be of a clone, or of a history that was reverted. Therefore
//! the point has no delta: it reads every group whole, and shares with earlier backups only the chunks that have the same content.

use super::chunks::{Folder, unless_store_fails};
use super::link::{ChunkId, Link, ObjectsRead, Request, Scope, Survey};
use super::place::Place;
use super::point::{FILES, Kind, Point};
use super::runs::{Overlay, Table};
use super::uploads::Uploads;
use super::{Chain, PointName, PointWriter, RecoveryKey};
use crate::contents::Section;
use crate::time::utc;
use crate::{BackupError, ChunkName, Manifest, SavedPoint};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The ids in one [`Request::Keep`]: 1 MiB.
const KEPT_CHUNKS_MAX: usize = 32 << 10;

/// One backup in a directory.
pub struct SinglePoint {
    chain: Chain,
    link: Arc<dyn Link>,
    key_id: Option<u64>,
    time_ms: u64,
}

impl SinglePoint {
    /// Finds what the earlier backups have. That can take as long as reading them, so pin the states afterwards. The result takes
    /// about 100 bytes of memory for each of their chunks.
    ///
    /// # Errors
    /// The link or the directory fails.
    pub fn prepare(
        link: Arc<dyn Link>,
        key: Option<&RecoveryKey>,
        scope: Scope,
    ) -> Result<Self, BackupError> {
        let key_id = key.map(RecoveryKey::id);
        let place = Place::Directory(Arc::clone(&link));
        let folder = Folder::at(place, key.unwrap_or(&RecoveryKey::PUBLIC), scope.cluster);
        let Scope { has_files, chunks_max, .. } = scope;
        let response = link.send(Request::Survey(Scope { key_id, ..scope })).wait()?;
        let mut survey = Survey::decode(response.unwrap_or_default())?;
        survey.intact.truncate(chunks_max.try_into().unwrap_or(usize::MAX));
        survey.intact.sort_unstable();

        // The attempt raises the sequence.
        let uploads = Uploads::reusing(folder, survey.sequence.saturating_sub(1), &survey.intact);
        let mut chain = Chain::new(uploads, 0);
        if has_files && let Some(name) = PointName::of_object(&survey.files_point) {
            let found = unless_store_fails(files_of(&chain.uploads.folder, name, &survey.intact))?;
            // Without an intact index, all objects are read again.
            chain.earlier.tables.extend(found.ok().flatten().map(|table| (FILES, table)));
        }
        Ok(Self { chain, link, key_id, time_ms: survey.time_ms })
    }

    /// The time for its manifest.
    #[must_use]
    pub fn time(&self) -> String {
        utc(self.time_ms / 1000)
    }

    /// Begins the point. Call [`SinglePoint::complete`] after [`PointWriter::finish`].
    ///
    /// # Errors
    /// The link or the directory fails.
    pub fn begin(&mut self) -> Result<PointWriter<'_>, BackupError> {
        self.chain.begin(self.time_ms)
    }

    /// Tells the directory which chunks the point needs, and has it list the backup. `bytes` is the length of its records and objects.
    ///
    /// # Errors
    /// The link or the directory fails.
    pub fn complete(
        self,
        name: PointName,
        manifest: Manifest,
        bytes: u64,
        read: ObjectsRead,
    ) -> Result<(), BackupError> {
        for (&(group, kind), table) in &self.chain.earlier.tables {
            if kind == Kind::Files {
                let index = self.chunks_of(table, false)?;
                let mut objects = self.chunks_of(table, true)?;
                objects.retain(|chunk| !index.contains(chunk));
                self.keep(Section::Index, index)?;
                self.keep(Section::Objects, objects)?;
            } else {
                let section = if group == 0 { Section::Point } else { Section::Group(group) };
                self.keep(section, self.chunks_of(table, kind.is_index())?)?;
            }
        }
        let point = Some(SavedPoint { name, key_id: self.key_id, bytes });
        let manifest = Box::new(Manifest { point, ..manifest });
        self.link.send(Request::Finish(manifest, read)).wait().map(drop)
    }

    fn chunks_of(&self, table: &Table, is_index: bool) -> Result<BTreeSet<ChunkName>, BackupError> {
        let mut chunks = BTreeSet::new();
        for run in &table.runs {
            chunks.append(&mut run.chunks(&self.chain.uploads.folder, is_index)?);
        }
        Ok(chunks)
    }

    fn keep(&self, section: Section, chunks: BTreeSet<ChunkName>) -> Result<(), BackupError> {
        let ids: Vec<_> = chunks.into_iter().map(|chunk| *chunk.sha256()).collect();
        for page in ids.chunks(KEPT_CHUNKS_MAX) {
            self.link.send(Request::Keep(section, page.to_vec())).wait()?;
        }
        Ok(())
    }
}

/// The index of files of an earlier point. Marks the chunks that it needs as damaged, unless they are among the sorted `intact` ones.
fn files_of(
    folder: &Arc<Folder>,
    name: PointName,
    intact: &[ChunkId],
) -> Result<Option<Table>, BackupError> {
    let Some(table) = Point::load(folder, name)?.groups.tables.remove(&FILES) else {
        return Ok(None);
    };
    let mut lacking = BTreeSet::new();
    let is_lacking = |chunk: &ChunkName| intact.binary_search(chunk.sha256()).is_err();
    for run in &table.runs {
        lacking.extend(run.chunks(folder, false)?.into_iter().filter(is_lacking));
    }
    for record in Overlay::of(folder, &table.runs)?.index() {
        lacking.extend(record?.extents().iter().map(|extent| extent.chunk).filter(is_lacking));
    }
    folder.damaged().append(&mut lacking);
    Ok(Some(table))
}
