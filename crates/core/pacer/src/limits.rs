//! The limits of pacing, with their reasons.

use std::time::Duration;

/// A command or chunk of this many bytes is bulk data: from here on its size decides how long a sync takes.
pub const BULK_BYTES: usize = 64 << 10;

/// The share of the time that bulk work keeps by default, in percent, however small writes fare. A piece of it delays the small
/// writes that it meets, and with this share they meet few.
pub const SHARE_PERCENT_MIN_DEFAULT: u8 = 5;

/// The share of bulk work beside small writes that it does not delay. A disk that is never idle would hide that it does.
pub(crate) const SHARE_MAX: f64 = 0.8;

/// Bulk work is paced for so long after a small write. Ten small writes a second keep it paced, and a rare one costs it little.
pub(crate) const PACED_FOR: Duration = Duration::from_millis(100);

/// A request waits at most so long for its turn: well within the timeouts of clients, which must not fail because of pacing.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(1);

/// A write of more bytes counts more, up to twice its duration at twice the size. It cannot be interrupted, and takes longer than
/// a small write does, so each one that meets it is among the slowest.
pub(crate) const LONG_WRITE_BYTES: usize = 512 << 10;

/// A thread pauses after it has worked on this many bytes, which takes it about a millisecond.
pub(crate) const SLICE_BYTES: usize = 256 << 10;

/// A small write counts as delayed if it takes this many times the median. Few do on an idle disk.
pub(crate) const DELAYED_FACTOR: f64 = 4.0;

/// The share stays as it is if one of so many small writes is delayed: it is their 99th percentile that counts.
pub(crate) const DELAYED_ONE_IN: f64 = 100.0;
