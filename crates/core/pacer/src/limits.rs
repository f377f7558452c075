//! The limits of pacing, with their reasons.

use std::time::Duration;

/// A command or chunk of this many bytes is bulk data: from here on its size decides how long a sync takes.
pub const BULK_BYTES: usize = 64 << 10;

/// The share of the time that bulk work keeps by default, in percent, however small writes fare. A piece of it delays the small
/// writes that it meets, and with this share they meet few.
pub const SHARE_PERCENT_MIN_DEFAULT: u8 = 5;

/// How long a small write may take by default, from the log's queue to the end of its sync. A put also waits for messages, for CPU time
/// and for being applied. Under load that triples its latency, which should stay below 50 ms.
pub const LATENCY_TARGET_DEFAULT: Duration = Duration::from_millis(15);

/// The share shrinks if more than one of so many small writes is late: it is their 99th percentile that counts.
pub(crate) const LATE_ONE_IN: u32 = 100;

/// The share shrinks at most once in this time, and does not grow meanwhile. Work that was admitted before has ended by then.
pub(crate) const WINDOW: Duration = Duration::from_millis(250);

/// Late writes take the share from the whole to a twentieth in two seconds.
pub(crate) const SHARE_SHRINK_FACTOR: f64 = 0.7;

/// Without late writes the share is whole again in five seconds, however few small writes there are.
pub(crate) const SHARE_GROWTH_PER_SECOND: f64 = 0.2;

/// Small writes count as present for so long after the last one, and so does bulk work.
pub(crate) const PRESENT_FOR: Duration = Duration::from_millis(250);

/// A request waits at most so long for its turn: well within the timeouts of clients, which must not fail because of pacing.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(1);

/// A request counts as taking at most so long. A longer one has waited for something else than bulk work, such as an election.
pub(crate) const REQUEST_TIME_MAX: Duration = Duration::from_millis(250);

/// A thread pauses after it has worked on this many bytes, which takes it about a millisecond.
pub(crate) const SLICE_BYTES: usize = 256 << 10;
