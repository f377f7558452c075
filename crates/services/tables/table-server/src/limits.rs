//! The limits and intervals of a node's tables.

use std::time::Duration;

/// The size in each group from which on a table is spread over more. Smaller tables keep transactions of one entry.
pub const GROUP_BYTES_DEFAULT: u64 = 256 << 20;

/// The entries of clients' writes that one group has in progress. With more, each has fewer writes and costs as much.
pub(crate) const BATCHES_MAX: usize = 2;

/// The same for the commits over one set of groups. Each takes three entries in a row.
pub(crate) const BATCHES_ACROSS_MAX: usize = 6;

/// How long a batch may keep its turn on items. Its node may have died; an intent has the same lease.
pub(crate) const TURN_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the end of a turn leaves the intents to their coordinator, before it resolves them itself.
pub(crate) const RESOLVE_GRACE: Duration = Duration::from_millis(50);

/// The transactions of one entry. Deciding on them takes a thread about a millisecond.
pub(crate) const BATCH_TRANSACTIONS_MAX: usize = 256;

/// A batch takes no further transaction once it has so many items. Even with the longest keys, it then asks another group for
/// their values in one call.
pub(crate) const BATCH_ITEMS_MAX: usize = 1024;

/// The transactions that wait for one group: about a second of work.
pub(crate) const QUEUED_MAX: usize = 16_384;

/// The threads that read ranges at one time. More would only queue at the disk.
pub(crate) const READERS_MAX: usize = 16;

/// A read goes to the leader if the local replica does not have all writes by then. It may be catching up for minutes.
pub(crate) const LOCAL_READ_TIMEOUT: Duration = Duration::from_millis(250);

/// How long a node waits for a host, which may have to outwait the lease of an intent and an election.
pub(crate) const HOST_TIMEOUT: Duration = Duration::from_secs(8);

/// How often a leader without work looks for some.
pub(crate) const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// The pause after a change of the catalog, in which the table groups resolve it, and after a step that has failed.
pub(crate) const SHORT_PAUSE: Duration = Duration::from_millis(30);

/// The pause between the steps of a sweeper that has more work. Clients' writes get their turn in it.
pub(crate) const SWEEP_PAUSE: Duration = Duration::from_millis(1);

/// How often the tables are measured, if that is quick.
pub(crate) const SURVEY_INTERVAL: Duration = Duration::from_secs(10);

/// After a slow survey, the interval is so many times its duration: surveys take 2% of the time.
pub(crate) const SURVEY_INTERVAL_FACTOR: u32 = 50;

/// The longest interval between complete surveys, so that a growing table is spread in time.
pub(crate) const SURVEY_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// An incomplete survey is retried after so many times its duration, plus [`IDLE_INTERVAL`]. A repair may be waiting for it.
pub(crate) const SURVEY_RETRY_FACTOR: u32 = 5;

/// A table is skewed if one group has so many times as much of it as the others. The finding's text repeats the number.
pub(crate) const SKEW_FACTOR: u64 = 4;

/// How long the finding of a skewed table lasts: until the next survey, even if that is late.
pub(crate) const SKEW_FINDING_DURATION: Duration =
    SURVEY_INTERVAL_MAX.saturating_add(SURVEY_INTERVAL);

/// Health reports background work that has failed for this long.
pub(crate) const STALL_WARNING: Duration = Duration::from_secs(30);

/// How long the finding of a stalled table lasts: until the next step has failed, even by [`HOST_TIMEOUT`].
pub(crate) const STALL_FINDING_DURATION: Duration = Duration::from_secs(10);

/// How long a host keeps a snapshot's revision after it has last heard of it.
pub(crate) const HOLD_LEASE: Duration = Duration::from_secs(30);

/// How often a snapshot renews its holds. Several renewals in a row may be lost within [`HOLD_LEASE`].
pub(crate) const HOLD_INTERVAL: Duration = Duration::from_secs(5);
