//! The limits of Synod's own services, each with its reason.

use std::time::Duration;

/// How fast a client must read a backup on average, in bytes per second. Until it has ended, the engine
/// cannot free the space of compacted history. At this speed, 8 GB take two hours.
pub(crate) const BACKUP_BYTES_PER_SECOND_MIN: f64 = 1_048_576.0;

/// How long a list of key spaces waits for the newest state of group 0, before it shows what the member knows.
pub(crate) const LIST_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest record of a restored key space, in bytes: more than any entry of a log can write.
pub(crate) const RESTORED_RECORD_BYTES_MAX: usize = 8 << 20;

/// The length of all users and roles of a restored key space, in bytes: hundreds of thousands of them.
pub(crate) const RESTORED_ACCOUNTS_BYTES_MAX: usize = 64 << 20;

/// How long a client may send or take no message of a file. Its transfer holds memory that others may wait for.
pub(crate) const TRANSFER_STALL_TIMEOUT: Duration = Duration::from_secs(60);
