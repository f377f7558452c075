//! What the scrub has verified, in a note beside the engine's files. Without it, each start would read them all again.

use super::{Known, SCRUB_INTERVAL, Scrub};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};
use synod_codec::{DecodeError, Reader, Writer, checksum};

const VERSION: u8 = 1;

/// What an earlier process knew. Times are what was left until each check, so no clock must be trusted.
pub(super) struct Saved {
    /// By the [identity](identity_of) of each file.
    files: BTreeMap<Bytes, Duration>,
    pub(super) verified: Bytes,
    pub(super) next_pass: Option<Duration>,
}

impl Saved {
    /// Nothing if the note is damaged, or was copied from another directory: a copy can damage what was verified.
    pub(super) fn decode(mut note: Bytes, directory: &Path) -> Option<Self> {
        let sum = note.split_off(note.len().saturating_sub(size_of::<u32>()));
        if Reader::new(sum).u32().ok() != Some(checksum(&note)) {
            return None;
        }
        let mut fields = Reader::new(note);
        if fields.u8().ok()? != VERSION || fields.bytes().ok()? != identity_of_directory(directory)
        {
            return None;
        }
        Self::read(&mut fields).ok()
    }

    fn read(fields: &mut Reader) -> Result<Self, DecodeError> {
        let verified = fields.bytes()?;
        let next_pass = Some(time_left(fields)?).filter(|left| !left.is_zero());
        let mut files = BTreeMap::new();
        for _ in 0..fields.count("files")? {
            files.insert(fields.bytes()?, time_left(fields)?);
        }
        Ok(Self { files, verified, next_pass })
    }

    /// How long a file need not be read; zero if it is new, or has changed in any way.
    pub(super) fn time_left(&self, path: &Path, known: &Known) -> Duration {
        self.files.get(&identity_of(path, known)).copied().unwrap_or_default()
    }
}

fn time_left(fields: &mut Reader) -> Result<Duration, DecodeError> {
    Ok(Duration::from_secs(fields.varint()?).min(SCRUB_INTERVAL))
}

impl Scrub {
    pub(super) fn encode(&self, directory: &Path) -> Vec<u8> {
        let now = Instant::now();
        let seconds_until = |due_at: Instant| due_at.saturating_duration_since(now).as_secs();
        let mut out = Writer::new();
        out.u8(VERSION).bytes(&identity_of_directory(directory));
        out.bytes(&self.verified).varint(self.next_pass.map_or(0, seconds_until));
        out.varint(self.files.len() as u64);
        for (path, known) in &self.files {
            out.bytes(&identity_of(path, known)).varint(seconds_until(known.due_at));
        }
        let sum = checksum(out.as_slice());
        out.u32(sum);
        out.into_vec()
    }
}

/// Its inode and its time of creation, which no copy keeps.
fn identity_of_directory(directory: &Path) -> Bytes {
    let mut out = Writer::new();
    if let Ok(found) = fs::metadata(directory) {
        let created = found.created().ok();
        let age = created.and_then(|at| at.duration_since(SystemTime::UNIX_EPOCH).ok());
        out.varint(found.ino()).varint(age.unwrap_or_default().as_secs());
    }
    out.into_bytes()
}

/// Its name, checksum, length and modification time.
fn identity_of(path: &Path, known: &Known) -> Bytes {
    let modified = known.modified.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let mut out = Writer::new();
    out.bytes(path.file_name().unwrap_or_default().as_encoded_bytes());
    out.raw(&known.checksum.into_u128().to_le_bytes()).varint(known.length);
    out.varint(modified.as_secs()).varint(modified.subsec_nanos().into());
    out.into_bytes()
}
