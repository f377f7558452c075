//! Sizes of values.

use crate::random::Random;
use serde::Deserialize;

/// A fixed size, or a range from which sizes are drawn uniformly.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(untagged, expecting = "write a number of bytes, or { min = 100, max = 4000 }")]
pub enum Sizes {
    /// A fixed size, in bytes.
    Fixed(usize),
    /// A range of sizes.
    Range(SizeRange),
}

/// A range of sizes. Both ends are included.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SizeRange {
    /// The smallest size, in bytes.
    pub min: usize,
    /// The largest size, in bytes.
    pub max: usize,
}

impl Sizes {
    /// Returns the largest size, in bytes.
    #[must_use]
    pub fn longest(self) -> usize {
        match self {
            Self::Fixed(bytes) => bytes,
            Self::Range(SizeRange { max, .. }) => max,
        }
    }

    /// Returns whether a size can be drawn.
    #[must_use]
    pub fn contains(self, bytes: usize) -> bool {
        match self {
            Self::Fixed(fixed) => bytes == fixed,
            Self::Range(SizeRange { min, max }) => (min..=max).contains(&bytes),
        }
    }

    pub(crate) fn is_empty(self) -> bool {
        matches!(self, Self::Range(SizeRange { min, max }) if min > max)
    }

    /// Draws a size, in bytes.
    pub fn draw(self, random: &mut Random) -> usize {
        match self {
            Self::Fixed(bytes) => bytes,
            Self::Range(SizeRange { min, max }) => {
                min + random.below((max - min + 1) as u64) as usize
            }
        }
    }
}
