//! What the scrub has verified, in a note beside the engine's files. Without it, each start would read them all again.

use super::{Known, SCRUB_INTERVAL, Scrub};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};
use synod_codec::{DecodeError, Reader, Writer, checksum};

const VERSION: u8 = 1;

/// What an earlier process knew. Times are what was left until each check, so no clock must be trusted.
#[derive(Default)]
pub(super) struct Saved {
    /// By the [identity](identity_of) of each file.
    files: BTreeMap<Bytes, Duration>,
    pub(super) verified: Bytes,
    pub(super) next_pass: Option<Duration>,
}

impl Saved {
    /// Nothing if the note is damaged.
    pub(super) fn decode(mut note: Bytes) -> Self {
        let sum = note.split_off(note.len().saturating_sub(size_of::<u32>()));
        if Reader::new(sum).u32().ok() != Some(checksum(&note)) {
            return Self::default();
        }
        Self::read(&mut Reader::new(note)).unwrap_or_default()
    }

    fn read(fields: &mut Reader) -> Result<Self, DecodeError> {
        let mut saved = Self::default();
        if fields.u8()? != VERSION {
            return Ok(saved);
        }
        saved.verified = fields.bytes()?;
        saved.next_pass = Some(time_left(fields)?).filter(|left| !left.is_zero());
        for _ in 0..fields.count("files")? {
            saved.files.insert(fields.bytes()?, time_left(fields)?);
        }
        Ok(saved)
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
    pub(super) fn encode(&self) -> Vec<u8> {
        let now = Instant::now();
        let seconds_until = |due_at: Instant| due_at.saturating_duration_since(now).as_secs();
        let mut out = Writer::new();
        out.u8(VERSION).bytes(&self.verified).varint(self.next_pass.map_or(0, seconds_until));
        out.varint(self.files.len() as u64);
        for (path, known) in &self.files {
            out.bytes(&identity_of(path, known)).varint(seconds_until(known.due_at));
        }
        let sum = checksum(out.as_slice());
        out.u32(sum);
        out.into_vec()
    }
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
