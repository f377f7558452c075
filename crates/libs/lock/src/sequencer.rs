//! Sequencers. A sequencer names a grant by mode, generation and claim: the holder passes it on,
//! and a resource checks it (Burrows 2006, "The Chubby lock service", section 2.4).
//!
//! # Invariants
//! Each sequencer has exactly one text, and each text stands for at most one sequencer.

use crate::mode::{is_lease, mode_of_text};
use crate::{Claim, LockName, Mode, percent};
use crate::{KEY_BYTES_MAX, Revision};
use bytes::Bytes;
use std::fmt;
use std::str::FromStr;

/// The mode, the generation and the key of a claim. As text: `exclusive@1234:jobs/4d`.
///
/// A well-formed sequencer need not have been granted: check it as `docs/guides/locks.md` describes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Sequencer {
    mode: Mode,
    generation: Revision,
    claim: Bytes,
}

/// Why a text or a claim is not a sequencer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, thiserror::Error)]
pub enum SequencerError {
    /// The text has no `@` with a `:` after it.
    #[error("it is not of the form MODE@GENERATION:CLAIM")]
    NotASequencer,
    /// The part before the `@` is not a mode.
    #[error("its mode is not exclusive, shared or one-of-N")]
    UnknownMode,
    /// The generation is not a decimal number above 0 without leading zeros.
    #[error("its generation is not a decimal number above 0")]
    BadGeneration,
    /// The claim is not percent-encoded in canonical form.
    #[error("its claim is not percent-encoded in uppercase (%, the space and unprintable bytes)")]
    BadEncoding,
    /// The claim is not a lock's name and a lease in the form of the mode, or it is longer than
    /// [`KEY_BYTES_MAX`].
    #[error("its claim is not a lock's name, a slash and a lease in the form of its mode")]
    BadClaim,
}

impl Sequencer {
    /// The sequencer of a claim.
    ///
    /// # Errors
    /// If its key is not one that [`LockName::claim_key`] makes, or its generation is below 1.
    pub fn of(claim: &Claim) -> Result<Self, SequencerError> {
        Self::new(claim.mode, claim.generation, claim.key.clone())
    }

    fn new(mode: Mode, generation: Revision, claim: Bytes) -> Result<Self, SequencerError> {
        if generation.0 < 1 {
            return Err(SequencerError::BadGeneration);
        }
        let end = name_bytes(&claim, mode).map(|name| claim.get(name + 1..).unwrap_or_default());
        let is_claim = end.is_some_and(|end| {
            is_lease(end.split(|byte| *byte == b'/').next().unwrap_or_default())
                && Mode::of_key_end(end) == mode
        });
        match is_claim && claim.len() <= KEY_BYTES_MAX {
            true => Ok(Self { mode, generation, claim }),
            false => Err(SequencerError::BadClaim),
        }
    }

    /// Which other claims may hold at the same time.
    #[must_use]
    pub fn mode(&self) -> Mode {
        self.mode
    }

    /// The claim's generation. It is greater than that of every claim of the lock that held before
    /// and no longer does, except among shared claims and among permits.
    #[must_use]
    pub fn generation(&self) -> Revision {
        self.generation
    }

    /// The claim's key.
    #[must_use]
    pub fn claim(&self) -> &Bytes {
        &self.claim
    }

    /// The lock. A resource that one lock guards must also check that it is this one.
    #[must_use]
    pub fn lock(&self) -> LockName {
        let name = name_bytes(&self.claim, self.mode).expect("the constructor has checked it");
        LockName::new(&self.claim[..name])
    }
}

/// The length of the lock's name in a claim's key, in bytes.
fn name_bytes(claim: &[u8], mode: Mode) -> Option<usize> {
    let slashes = claim.iter().enumerate().rev().filter(|(_, byte)| **byte == b'/');
    slashes.map(|(index, _)| index).nth(mode.segments() - 1)
}

impl fmt::Display for Sequencer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}:{}", self.mode, self.generation, percent::encode(&self.claim))
    }
}

impl FromStr for Sequencer {
    type Err = SequencerError;

    fn from_str(text: &str) -> Result<Self, SequencerError> {
        let (mode, rest) = text.split_once('@').ok_or(SequencerError::NotASequencer)?;
        let (generation, claim) = rest.split_once(':').ok_or(SequencerError::NotASequencer)?;
        let mode = mode_of_text(mode).ok_or(SequencerError::UnknownMode)?;
        let number: i64 = generation.parse().map_err(|_| SequencerError::BadGeneration)?;
        if number.to_string() != generation {
            return Err(SequencerError::BadGeneration);
        }
        let claim = percent::decode(claim).ok_or(SequencerError::BadEncoding)?;
        Self::new(mode, Revision(number), claim.into())
    }
}
