//! Finds damaged and missing files that no client reads. A follower may read nothing for months, and then be the last replica.
//!
//! A survey compares the length and the modification time of each file with those that it saw first. A scrub reads a file and
//! compares its checksum: when it is new, after its time has changed, and every [`SCRUB_INTERVAL`]. It keeps its position through restarts.

mod saved;

use super::damage::Diagnosis;
use super::notes;
use super::tables::Tables;
use super::view::LsmView;
use bytes::Bytes;
use lsm_tree::Checksum;
use lsm_tree::checksum::ChecksummedWriter;
use lsm_tree::file::CURRENT_VERSION_FILE;
use saved::Saved;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Sink};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

/// As for the chunks of files.
const SCRUB_INTERVAL: Duration = Duration::from_hours(14 * 24);

const NOTE: &str = "scrub";

/// The position is saved after so many bytes: a few seconds of reading. A smaller engine is simply read at each start.
const SAVE_AFTER_BYTES: u64 = 64 << 20;

/// It is also saved this often, because the time until each check has shrunk. Each start subtracts as much, so that no
/// frequency of restarts postpones a check.
const SAVE_INTERVAL: Duration = Duration::from_mins(10);

/// What is known of an engine's files.
#[derive(Default)]
pub(super) struct Scrub {
    files: BTreeMap<PathBuf, Known>,
    /// The files that the last survey found due, the most urgent last.
    due: Vec<PathBuf>,
    reading: Option<Reading>,
    /// The pass over the extents has come to this key. The next one begins at that time.
    verified: Bytes,
    next_pass: Option<Instant>,
    /// What an earlier process knew, until the first survey.
    inherited: Option<Saved>,
    /// When the position was last saved or loaded.
    saved_at: Option<Instant>,
    unsaved_bytes: u64,
}

#[derive(Clone, Copy)]
struct Known {
    checksum: Checksum,
    length: u64,
    modified: SystemTime,
    due_at: Instant,
}

/// A file that is partly read. It is not kept open, so a merge can free its space.
struct Reading {
    path: PathBuf,
    offset: u64,
    sum: ChecksummedWriter<Sink>,
}

impl Scrub {
    /// Goes on where the last process in this directory has stopped.
    pub(super) fn resume(directory: &Path) -> Self {
        let Some(saved) = notes::read(directory, NOTE).and_then(|it| Saved::decode(it, directory))
        else {
            return Self::default();
        };
        let now = Instant::now();
        Self {
            verified: saved.verified.clone(),
            next_pass: saved.next_pass.map(|left| now + left.saturating_sub(SAVE_INTERVAL)),
            inherited: Some(saved),
            saved_at: Some(now),
            ..Self::default()
        }
    }

    /// Makes the next process in this directory read everything, so that it finds the damage that this one has met.
    pub(super) fn forget(directory: &Path) {
        notes::remove(directory, NOTE);
    }

    fn save_if_due(&mut self, directory: &Path, is_first_survey: bool) {
        let is_outdated =
            self.saved_at.is_some_and(|at| is_first_survey || at.elapsed() >= SAVE_INTERVAL);
        if is_outdated || self.unsaved_bytes >= SAVE_AFTER_BYTES {
            notes::write(directory, NOTE, &self.encode(directory));
            self.saved_at = Some(Instant::now());
            self.unsaved_bytes = 0;
        }
    }

    /// Looks at all files of `tables`, which keep them from being deleted.
    pub(super) fn survey(&mut self, directory: &Path, tables: &Tables, diagnosis: &Diagnosis) {
        let (now, before) = (Instant::now(), std::mem::take(&mut self.files));
        let inherited = self.inherited.take();
        let mut due = Vec::new();
        for (path, checksum) in tables.checksums() {
            let mut known = before.get(&path).copied();
            match look_at(&path, known) {
                Ok((length, modified)) => {
                    let known = known.get_or_insert_with(|| {
                        let new = Known { checksum, length, modified, due_at: now };
                        let left = inherited.as_ref().map(|saved| saved.time_left(&path, &new));
                        Known {
                            due_at: now + left.unwrap_or_default().saturating_sub(SAVE_INTERVAL),
                            ..new
                        }
                    });
                    let is_changed = known.modified != modified;
                    let is_being_read = self.reading.as_ref().is_some_and(|it| it.path == path);
                    if (is_changed || known.due_at <= now) && !is_being_read {
                        due.push((is_changed, Reverse(known.due_at), path.clone()));
                    }
                }
                Err(error) => diagnosis.of_file(error, &path),
            }
            self.files.extend(known.map(|known| (path, known)));
        }
        due.sort();
        self.due = due.into_iter().map(|(.., path)| path).collect();
        let current = directory.join(CURRENT_VERSION_FILE);
        if let Err(error) = fs::metadata(&current) {
            diagnosis.of_file(error, &current);
        }
        self.save_if_due(directory, inherited.is_some());
        if diagnosis.damage().is_some() {
            // Also if a reader has met it just before the note was written.
            Self::forget(directory);
        }
    }

    /// Reads up to `bytes_max` of the files that are due. Returns how much it has read.
    pub(super) fn read(&mut self, bytes_max: u64, diagnosis: &Diagnosis) -> u64 {
        let mut bytes = 0;
        while bytes < bytes_max
            && let Some(mut reading) =
                self.reading.take().or_else(|| self.due.pop().map(Reading::of))
        {
            let Some(known) = self.files.get_mut(&reading.path) else {
                continue;
            };
            match reading.advance(bytes_max - bytes) {
                Ok((count, modified)) => {
                    bytes += count;
                    if count > 0 && reading.offset < known.length {
                        self.reading = Some(reading);
                        continue;
                    }
                    (known.modified, known.due_at) = (modified, Instant::now() + SCRUB_INTERVAL);
                    if reading.sum.checksum() != known.checksum {
                        diagnosis.of_file(invalid("its checksum does not match"), &reading.path);
                    }
                }
                // A merge may have deleted it. Otherwise the next survey reports it.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => diagnosis.of_file(error, &reading.path),
            }
        }
        self.unsaved_bytes += bytes;
        bytes
    }

    /// Like [`Scrub::read`] for extents, which are all due together. It reads each whole, and so may exceed the limit.
    pub(super) fn read_extents(&mut self, bytes_max: u64, view: &LsmView) -> u64 {
        let mut bytes = 0;
        while bytes < bytes_max && self.next_pass.is_none_or(|at| at <= Instant::now()) {
            match view.verify_extent_after(std::mem::take(&mut self.verified)) {
                Some((last, size)) => (self.verified, bytes) = (last, bytes + size),
                None => self.next_pass = Some(Instant::now() + SCRUB_INTERVAL),
            }
        }
        self.unsaved_bytes += bytes;
        bytes.min(bytes_max)
    }
}

impl Reading {
    fn of(path: PathBuf) -> Self {
        Self { path, offset: 0, sum: ChecksummedWriter::new(io::sink()) }
    }

    /// Returns the number of bytes read, and the file's modification time.
    fn advance(&mut self, bytes_max: u64) -> io::Result<(u64, SystemTime)> {
        let mut file = File::open(&self.path)?;
        let modified = file.metadata()?.modified()?;
        file.seek(SeekFrom::Start(self.offset))?;
        let count = io::copy(&mut file.take(bytes_max), &mut self.sum)?;
        self.offset += count;
        Ok((count, modified))
    }
}

/// Returns the length and the modification time of a file. Files of an engine never change.
fn look_at(path: &Path, known: Option<Known>) -> io::Result<(u64, SystemTime)> {
    let found = fs::metadata(path)?;
    if known.is_some_and(|known| known.length != found.len()) {
        return Err(invalid("its length has changed"));
    }
    Ok((found.len(), found.modified()?))
}

fn invalid(why: &'static str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why)
}

#[cfg(test)]
mod tests {
    use crate::{Engine, LsmEngine, LsmOptions, WriteBatch};
    use std::fs;
    use std::process::Command;

    /// Reads every file that is due, in steps that are smaller than a file. Returns how much it has read.
    fn scrub(engine: &LsmEngine) -> u64 {
        engine.survey_files();
        std::iter::repeat_with(|| engine.scrub(1000)).take_while(|bytes| *bytes > 0).sum()
    }

    #[test]
    fn a_restart_reads_only_the_files_that_are_new_or_have_changed() {
        const VALUE_BYTES: usize = 1 << 20;
        let directory = tempfile::tempdir().unwrap();
        let open =
            || LsmEngine::open(directory.path(), &LsmOptions::default().with_blobs()).unwrap();
        let scrub_all = |engine: &LsmEngine| {
            engine.survey_files();
            let bytes = engine.scrub(u64::MAX);
            engine.survey_files();
            bytes
        };
        let (engine, mut batch) = (open(), WriteBatch::default());
        let value = bytes::Bytes::from(vec![7; VALUE_BYTES]);
        for number in 0..=super::SAVE_AFTER_BYTES / VALUE_BYTES as u64 {
            batch.put(bytes::Bytes::from(number.to_string()), value.clone());
        }
        engine.write(batch).unwrap();
        engine.flush().unwrap();
        assert!(scrub_all(&engine) > super::SAVE_AFTER_BYTES);
        drop(engine);
        assert_eq!(scrub_all(&open()), 0);

        let copies = tempfile::tempdir().unwrap();
        let copy = copies.path().join("copy");
        let copied = Command::new("cp").arg("-pR").args([directory.path(), &copy]).status();
        assert!(copied.unwrap().success());
        let moved = LsmEngine::open(&copy, &LsmOptions::default().with_blobs()).unwrap();
        assert!(scrub_all(&moved) > super::SAVE_AFTER_BYTES);

        // Rot changes no time, so only a reader meets it.
        let blob = fs::read_dir(directory.path().join("blobs")).unwrap().next().unwrap().unwrap();
        let file = fs::File::options().write(true).open(blob.path()).unwrap();
        let modified = file.metadata().unwrap().modified().unwrap();
        std::os::unix::fs::FileExt::write_all_at(&file, &[8], 50_000).unwrap();
        file.set_modified(modified).unwrap();
        assert!(open().view().get(b"0").is_err());
        for _ in 0..2 {
            let engine = open();
            scrub_all(&engine);
            assert!(engine.damage().is_some());
        }
    }

    #[test]
    fn files_are_read_once_in_steps_and_only_a_changed_one_is_damage() {
        let directory = tempfile::tempdir().unwrap();
        let open = || LsmEngine::open(directory.path(), &LsmOptions::default().with_blobs());
        let (engine, mut batch) = (open().unwrap(), WriteBatch::default());
        batch.put(bytes::Bytes::from("key"), bytes::Bytes::from(vec![7; 100_000]));
        engine.write(batch).unwrap();
        engine.flush().unwrap();
        assert!(scrub(&engine) > 100_000);
        assert_eq!(scrub(&engine), 0);
        assert!(engine.damage().is_none());
        drop(engine);

        let blob = fs::read_dir(directory.path().join("blobs")).unwrap().next().unwrap().unwrap();
        let mut bytes = fs::read(blob.path()).unwrap();
        bytes[50_000] ^= 1;
        fs::write(blob.path(), bytes).unwrap();
        let engine = open().unwrap();
        assert!(engine.damage().is_none());
        scrub(&engine);
        assert!(engine.damage().is_some());
    }
}
