//! The limits and intervals of feeds.

use std::time::Duration;
use synod_backoff::Backoff;

/// For how long a feed may hold back the compaction of its source, unless its creator says otherwise: an operator can repair a data
/// group within a day.
pub(crate) const KEEP_HISTORY_DEFAULT: Duration = Duration::from_hours(24);

/// The most that a creator may ask for. The history counts for the source's quota.
pub(crate) const KEEP_HISTORY_MAX: Duration = Duration::from_hours(7 * 24);

/// How long a compaction waits for feeds. etcd's clients give up after 5 s.
pub(crate) const COMPACTION_WAIT: Duration = Duration::from_secs(3);

/// How long it waits for the service group before and after that. A team's key space can work while that group has no majority.
pub(crate) const SERVICE_WAIT: Duration = Duration::from_millis(700);

/// How often a node looks for changes of feeds, and of the groups that have a part of their tables. It adds to the start of a feed.
pub(crate) const LIST_INTERVAL: Duration = Duration::from_millis(200);

/// How often it looks while there are no feeds, and the service group does not change. A recovery may replace that group.
pub(crate) const IDLE_LIST_INTERVAL: Duration = Duration::from_secs(5);

/// How often an idle feed checks its rights, and the leader of the service group reports on all feeds.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a problem stays in the node's health: it outlasts a check that is late.
pub(crate) const PROBLEM_KEPT: Duration = CHECK_INTERVAL.saturating_mul(3);

/// A feed with less lag may have caught up. An idle runner notes that it has only once in each check interval.
pub(crate) const CAUGHT_UP_LAG_MAX: Duration = CHECK_INTERVAL.saturating_mul(2);

/// How often a feed stores a position that only other keys have moved. Its next runner reads their changes again.
pub(crate) const SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// The pause after a step that has failed.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The pause between two runners of a lane. It grows while they fail at once, as on a full disk.
pub(crate) const RESTART_BACKOFF: Backoff =
    Backoff { min: RETRY_DELAY, max: Duration::from_secs(3) };

/// A runner that is at most so many revisions behind finds them in memory, and needs no thread for the disk.
pub(crate) const RECENT_REVISIONS_MAX: u64 = 256;

/// Every change of a source wakes all its runners. One that finds nothing pauses this long for each runner of the node, so that together
/// they take a few percent of a core.
pub(crate) const PAUSE_PER_RUNNER: Duration = Duration::from_micros(125);

/// A runner skips a shorter pause: timers cannot wait for less.
pub(crate) const PAUSE_MIN: Duration = Duration::from_millis(1);

/// A runner that falls behind during its own entry has a busy source. It then lingers for at most this long, so that its entries leave
/// the disks to the source's clients.
pub(crate) const LINGER_MAX: Duration = Duration::from_millis(10);

/// A runner that is at most so many revisions behind after its entry does not linger: its source is not busy.
pub(crate) const LINGER_FREE_REVISIONS: u64 = 2;

/// For each further revision, it lingers for the duration of its entry divided by this.
pub(crate) const LINGER_SHARE: u32 = 3;

/// Health warns of a feed that has not been up to date for this long.
pub(crate) const LAG_WARNING: Duration = Duration::from_secs(60);

/// How often the positions of deleted feeds, and expired streams, are removed.
pub(crate) const SWEEP_INTERVAL: Duration = Duration::from_hours(1);

/// How long the feed of a deleted table goes on, so that it publishes the last changes.
pub(crate) const LAST_CHANGES_WAIT: Duration = Duration::from_secs(10);

/// For how long the stream of a table keeps a record, as in DynamoDB.
pub(crate) const STREAM_RETENTION: Duration = Duration::from_hours(24);

/// How much of a table's name the topic of its stream has. The rest of the topic's name needs up to 49 bytes, of 249.
pub(crate) const STREAM_TABLE_BYTES_MAX: usize = 150;

/// How long a read of a stream waits for acknowledged changes. It outlasts the start of a new feed on a busy machine.
pub(crate) const READ_WAIT: Duration = Duration::from_secs(2);

/// How often it looks for them: about once for each entry of a runner.
pub(crate) const READ_POLL_INTERVAL: Duration = LINGER_MAX;

/// How long disabling a stream waits for its last changes. An idle runner may take a whole interval to store its position.
pub(crate) const DRAIN_WAIT: Duration = SAVE_INTERVAL.saturating_mul(2);
