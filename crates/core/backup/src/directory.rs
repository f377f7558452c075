//! Finds the backups in a directory.

use crate::chunk::sha256;
use crate::files::{io_error, open_uncached};
use crate::local::ReadingLink;
use crate::manifest_text::{END, Labels, ManifestError, TITLE};
use crate::repository::{OpenPoint, RecoveryKey};
use crate::{BackupError, Manifest};
use std::fs;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// How the name of the file ends that makes a backup count.
const MANIFEST_SUFFIX: &str = ".backup";

/// How the name of the whole manifest ends if that file is only an extract for older releases.
pub(crate) const WHOLE_MANIFEST_SUFFIX: &str = ".manifest";

/// The longest manifest that is read, in bytes. No release has written a longer one.
pub(crate) const MANIFEST_BYTES_MAX: u64 = 256 << 20;

/// A directory with backups.
#[derive(Clone, Debug)]
pub struct BackupDirectory {
    path: PathBuf,
    /// Backups that began after this time are not chosen.
    pub(crate) until: Option<String>,
    key: Option<RecoveryKey>,
    /// Counts the files that it and its clones have looked at.
    pub(crate) progress: Arc<AtomicU64>,
}

/// A complete backup, if nothing has damaged it since.
#[derive(Clone, Debug)]
pub struct Backup {
    pub(crate) directory: PathBuf,
    pub(crate) name: String,
    pub(crate) manifest: Manifest,
    /// Set unless it has one of the formats 1 to 9 of directories. The manifest then names no chunks.
    pub(crate) point: Option<Arc<OpenPoint>>,
}

impl BackupDirectory {
    /// The directory at this path, which need not exist yet.
    #[must_use]
    pub fn at(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), until: None, key: None, progress: Arc::default() }
    }

    /// The same directory, whose newest backup is the last one that began by this time, in milliseconds since 1970.
    #[must_use]
    pub fn until(self, time_ms: Option<u64>) -> Self {
        Self { until: time_ms.map(|it| crate::time::utc(it / 1000)), ..self }
    }

    /// The same directory, whose encrypted backups are opened with this key.
    #[must_use]
    pub fn with_key(self, key: Option<RecoveryKey>) -> Self {
        Self { key, ..self }
    }

    pub(crate) fn note_progress(&self) {
        self.progress.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// The names of the backups, the oldest first.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn list(&self) -> Result<Vec<String>, BackupError> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path).map_err(io_error("read", &self.path))? {
            let file = entry.map_err(io_error("read", &self.path))?.file_name();
            let name = file.to_str().and_then(|name| name.strip_suffix(MANIFEST_SUFFIX));
            names.extend(name.map(str::to_owned));
        }
        names.sort();
        Ok(names)
    }

    /// Opens the backup of this name.
    ///
    /// # Errors
    /// Those of [`BackupDirectory::manifest`]. It needs another key, or its point is damaged.
    pub fn open(&self, name: &str) -> Result<Backup, BackupError> {
        let backup = self.listed(name)?;
        let Some(saved) = backup.manifest.point else { return Ok(backup) };
        let path = self.manifest_path(&backup.name);
        let key = match (saved.key_id, &self.key) {
            (None, _) => &RecoveryKey::PUBLIC,
            (Some(needed), None) => return Err(BackupError::NeedsKey { path, needed }),
            (Some(needed), Some(key)) if key.id() != needed => {
                return Err(BackupError::OtherKey { path, needed, given: key.id() });
            }
            (Some(_), Some(key)) => key,
        };
        let link = Arc::new(ReadingLink(self.path.clone()));
        let point = OpenPoint::in_directory(link, key, saved.name, &backup.manifest)?;
        let how = "it differs from the manifest in its point".to_owned();
        let point = point.ok_or(BackupError::Damaged { path, how })?;
        Ok(Backup { point: Some(Arc::new(point)), ..backup })
    }

    /// What the backup of this name consists of. That needs no key.
    ///
    /// # Errors
    /// There is none, or its manifest is damaged or of a later release.
    pub fn manifest(&self, name: &str) -> Result<Manifest, BackupError> {
        Ok(self.listed(name)?.manifest)
    }

    /// A backup whose point is not opened. In format 10, it seems to have no records.
    pub(crate) fn listed(&self, name: &str) -> Result<Backup, BackupError> {
        self.note_progress();
        let name = name.strip_suffix(MANIFEST_SUFFIX).unwrap_or(name).to_owned();
        let (text, mut manifest) = read_manifest(self.manifest_path(&name))?;
        if manifest.is_extract() {
            let path = self.whole_manifest_path(&name);
            let damaged =
                |how: &str| BackupError::Damaged { path: path.clone(), how: how.to_owned() };
            manifest = match read_manifest(path.clone()) {
                Err(BackupError::NotFound { .. }) => return Err(damaged("it is missing")),
                whole => whole?.1,
            };
            if manifest.encode_extract() != text {
                return Err(damaged("it belongs to another backup"));
            }
        }
        Ok(Backup { directory: self.path.clone(), name, manifest, point: None })
    }

    pub(crate) fn whole_manifest_path(&self, name: &str) -> PathBuf {
        self.path.join(format!("{name}{WHOLE_MANIFEST_SUFFIX}"))
    }

    pub(crate) fn manifest_path(&self, name: &str) -> PathBuf {
        self.path.join(format!("{name}{MANIFEST_SUFFIX}"))
    }
}

/// Reads a manifest's file, but not the list of files in format 10, and at most one byte more than the limit.
fn read_without_contents(path: &Path) -> io::Result<Vec<u8>> {
    let mut input = BufReader::new(open_uncached(path)?.take(MANIFEST_BYTES_MAX + 1));
    let title_with_contents = format!("{TITLE}10.");
    let mut text = Vec::new();
    loop {
        let start = text.len();
        let is_at_end = input.read_until(b'\n', &mut text)? == 0;
        let has_contents = text.starts_with(title_with_contents.as_bytes());
        if is_at_end || (has_contents && text[start..].starts_with(END.as_bytes())) {
            return Ok(text);
        }
    }
}

fn read_manifest(path: PathBuf) -> Result<(String, Manifest), BackupError> {
    let text = match read_without_contents(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(BackupError::NotFound { path });
        }
        read => read.map_err(io_error("read", &path))?,
    };
    if text.len() as u64 > MANIFEST_BYTES_MAX {
        return Err(BackupError::TooLarge { path });
    }
    let text = String::from_utf8(text).map_err(|_| ManifestError::Damaged("it is no text"));
    match text.and_then(|text| Manifest::decode(&text).map(|manifest| (text, manifest))) {
        Ok(read) => Ok(read),
        Err(ManifestError::OtherFormat) => Err(BackupError::OtherFormat { path }),
        Err(ManifestError::Damaged(how)) => Err(BackupError::Damaged { path, how: how.to_owned() }),
    }
}

impl Backup {
    /// A hash that every copy of this backup has, under any name.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        let hash = sha256(self.manifest.encode(Labels::Released).as_bytes());
        u64::from_le_bytes(*hash.first_chunk().expect("SHA-256 has 32 bytes"))
    }

    /// The name, which begins with the time.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// What the backup consists of.
    #[must_use]
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }
}
