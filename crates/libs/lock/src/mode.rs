//! Lock modes, and the key suffixes that encode them.
//!
//! # Invariants
//! A suffix that a reader does not know means exclusive: it waits longer than needed, never
//! shorter.

use crate::LeaseId;
use std::fmt;
use std::num::NonZeroU32;

/// The largest number of permits of a semaphore. It is bounded because a waiter counts the claims
/// before its own.
pub const PERMITS_MAX: u32 = 1_000_000;

/// Which other claims may hold at the same time as a claim.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Mode {
    /// None.
    Exclusive,
    /// Other shared claims.
    Shared,
    /// Other claims with the same number of permits, up to that number in total; at most
    /// [`PERMITS_MAX`].
    Permits(NonZeroU32),
}

impl Mode {
    /// One of `count` permits; `None` if `count` is 0 or above [`PERMITS_MAX`].
    #[must_use]
    pub fn permits(count: u32) -> Option<Self> {
        NonZeroU32::new(count).filter(|count| count.get() <= PERMITS_MAX).map(Self::Permits)
    }

    /// The suffix of a claim's key, after the lock's name and the slash.
    pub(crate) fn key_end(self, lease: LeaseId) -> String {
        let lease = lease_text(lease);
        match self {
            Self::Exclusive => lease,
            Self::Shared => format!("{lease}/shared"),
            Self::Permits(count) => format!("{lease}/of/{count}"),
        }
    }

    /// The mode of a claim whose key has this suffix after the lock's name and the slash.
    pub(crate) fn of_key_end(end: &[u8]) -> Self {
        let mut segments = end.split(|byte| *byte == b'/');
        let lease = segments.next().unwrap_or_default();
        if !is_lease(lease) {
            return Self::Exclusive;
        }
        match (segments.next(), segments.next(), segments.next()) {
            (Some(b"shared"), None, _) => Self::Shared,
            (Some(b"of"), Some(count), None) => permits_of(count).unwrap_or(Self::Exclusive),
            _ => Self::Exclusive,
        }
    }

    /// The number of segments after the lock's name in a claim's key.
    pub(crate) const fn segments(self) -> usize {
        match self {
            Self::Exclusive => 1,
            Self::Shared => 2,
            Self::Permits(_) => 3,
        }
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exclusive => f.write_str("exclusive"),
            Self::Shared => f.write_str("shared"),
            Self::Permits(count) => write!(f, "one-of-{count}"),
        }
    }
}

/// Parses what `Display` writes; `None` for any other text.
pub(crate) fn mode_of_text(text: &str) -> Option<Mode> {
    match text {
        "exclusive" => Some(Mode::Exclusive),
        "shared" => Some(Mode::Shared),
        _ => permits_of(text.strip_prefix("one-of-")?.as_bytes()),
    }
}

/// A lease as etcd's clients write it into keys: lowercase hexadecimal, with a sign if negative.
fn lease_text(lease: LeaseId) -> String {
    let sign = if lease.0 < 0 { "-" } else { "" };
    format!("{sign}{:x}", lease.0.unsigned_abs())
}

/// Whether `text` is a lease, exactly as `lease_text` writes it.
pub(crate) fn is_lease(text: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(text) else { return false };
    i64::from_str_radix(text, 16).is_ok_and(|lease| lease_text(LeaseId(lease)) == text)
}

/// Parses a number of permits; `None` unless it is in canonical form.
fn permits_of(text: &[u8]) -> Option<Mode> {
    let text = std::str::from_utf8(text).ok()?;
    let mode = Mode::permits(text.parse().ok()?)?;
    matches!(mode, Mode::Permits(count) if count.to_string() == text).then_some(mode)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn permits(count: u32) -> Mode {
        Mode::permits(count).unwrap()
    }

    #[test]
    fn what_a_key_end_says_is_what_was_written() {
        for mode in [Mode::Exclusive, Mode::Shared, permits(1), permits(PERMITS_MAX)] {
            for lease in [1, 77, i64::MAX, -1, i64::MIN] {
                assert_eq!(Mode::of_key_end(mode.key_end(LeaseId(lease)).as_bytes()), mode);
            }
            assert_eq!(mode_of_text(&mode.to_string()), Some(mode));
        }
        assert_eq!(Mode::Shared.key_end(LeaseId(77)), "4d/shared");
        assert_eq!(permits(3).key_end(LeaseId(-77)), "-4d/of/3");
    }

    #[test]
    fn every_end_that_is_not_just_so_is_exclusive() {
        let ends: [&[u8]; 14] = [
            b"",
            b"shared",
            b"x/shared",
            b"4D/shared",
            b"04d/shared",
            b"4d/shared/",
            b"4d/Shared",
            b"4d/of/0",
            b"4d/of/03",
            b"4d/of/+3",
            b"4d/of/1000001",
            b"4d/of/3/",
            b"4d/of",
            b"\xff/shared",
        ];
        for end in ends {
            assert_eq!(Mode::of_key_end(end), Mode::Exclusive, "{end:?}");
        }
        assert_eq!(Mode::permits(0), None);
        assert_eq!(mode_of_text("one-of-03"), None);
    }
}
