//! Limits and intervals.

use std::time::Duration;

/// The shortest interval of backups. Each pauses writes for some milliseconds.
pub(crate) const EVERY_MS_MIN: u64 = 1000;

/// The longest of any duration in a schedule: a century, far from an overflow.
pub(crate) const DURATION_MS_MAX: u64 = 100 * 366 * 24 * 3600 * 1000;

/// The most points that a schedule keeps in a row. A runner's first maintenance reads them all.
pub(crate) const POINTS_MAX: u64 = 200_000;

/// The size of a schedule, which every member reads often. A machine's whole bundle of CAs has about half of it.
pub(crate) const SCHEDULE_BYTES_MAX: usize = 512 << 10;

/// How often members look whether the runner is alive, and the leader how old the newest point is.
pub(crate) const SUPERVISION_INTERVAL: Duration = Duration::from_millis(500);

/// The wait after an attempt that has failed. It grows with each further one, up to the maximum.
pub(crate) const RETRY_DELAY_MS: u64 = 2000;
pub(crate) const RETRY_DELAY_MS_MAX: u64 = 30_000;

/// How much longer than two intervals another copy of the cluster must have been silent before this one takes its folder over.
pub(crate) const FOREIGN_SILENCE_MARGIN: Duration = Duration::from_secs(30);

/// After so many failures in a row, health warns. A single one is usual during an election.
pub(crate) const FAILURES_TO_WARN: u32 = 3;

/// After so many failures that may be due to this machine's network or key file, another member tries.
pub(crate) const FAILURES_TO_HAND_OVER: u32 = 4;

/// How long a runner may fail to confirm its own replicas before another member tries. An election takes less.
pub(crate) const BEHIND_TO_HAND_OVER: Duration = Duration::from_secs(10);

/// How long a group may be down before points go on without it. Such points can have half a commit, so machines that fail
/// one after another should leave none.
pub(crate) const INCOMPLETE_AFTER: Duration = Duration::from_secs(60);

/// Maintenance runs so many times within the time for which all points stay, so the store has at most an eighth too many.
pub(crate) const MAINTENANCES_PER_RETENTION: u64 = 8;

/// The longest interval of maintenance, and so the longest time for which a missing chunk goes unnoticed.
pub(crate) const MAINTENANCE_INTERVAL_MS_MAX: u64 = 6 * 3600 * 1000;

/// The wait after a maintenance that has failed. It may have read much.
pub(crate) const MAINTENANCE_RETRY_DELAY_MS: u64 = 10 * 60 * 1000;

/// How much higher the nice value of a backup's threads is. Beside a busy thread, each still gets a quarter of a core.
pub(crate) const NICENESS: i32 = 5;

/// How long the very first point copies files before it is written without the rest. Until then, not even the keys have a backup.
pub(crate) const FIRST_FILES_SLICE: Duration = Duration::from_secs(10);

/// How long each of the next points copies files, until one has all files. Each reads the names of all files that were copied.
pub(crate) const FILES_SLICE: Duration = Duration::from_secs(5 * 60);

/// A slice copies at least so many times as long as it reads those names, so that the first copy takes at most a quarter longer.
pub(crate) const COPYING_PER_READING: u32 = 4;

/// How long after a point the groups of services keep their history for the next one.
pub(crate) const HISTORY_WAIT_MS_MAX: u64 = 2 * 3600 * 1000;

/// For how long points may not be one moment before health warns. Single ones are usual while a member fails.
pub(crate) const NOT_ONE_MOMENT_MS_TO_WARN: u64 = 10 * 60 * 1000;

/// The length of the texts of a rehearsal, in characters. Every point rewrites their record.
pub(crate) const REHEARSAL_CHARACTERS_MAX: usize = 500;

/// How often a member sends a keep-alive while it has no request for the directory of a backup: well within any client's timeout.
pub(crate) const BACKUP_KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(250);

/// The most chunks of earlier backups in a directory that a new one uses again: at least 4 TB, or 60 TB of large objects. The
/// member needs about 100 bytes for each.
pub(crate) const SURVEYED_CHUNKS_MAX: u64 = 8 << 20;

/// The same for a backup of one key space, which a team may ask for: about 250 GB.
pub(crate) const KEY_SPACE_CHUNKS_MAX: u64 = 512 << 10;

/// The longest response of a directory, in bytes: a survey of all those chunks.
pub(crate) const RESPONSE_BYTES_MAX: usize = 33 * SURVEYED_CHUNKS_MAX as usize;

/// The same for a backup of one key space: the list of the chunks of about a terabyte.
pub(crate) const KEY_SPACE_RESPONSE_BYTES_MAX: usize = 128 << 20;

/// How fast a long response must arrive. Until the backup has ended, the engines cannot free the space of compacted history.
pub(crate) const RESPONSE_BYTES_PER_SECOND_MIN: f64 = 262_144.0;

/// The memory for the records of renamed objects in a backup to a directory, in bytes: about 200,000 of them.
pub(crate) const MOVED_OBJECTS_MEMORY_BYTES_MAX: usize = 64 << 20;

/// The longest record of a restored key space, in bytes: more than any entry of a log can write.
pub(crate) const RESTORED_RECORD_BYTES_MAX: usize = 8 << 20;

/// The length of all users and roles of a restored key space, in bytes: hundreds of thousands of them.
pub(crate) const RESTORED_ACCOUNTS_BYTES_MAX: usize = 64 << 20;

/// The longest name in the record of a backup, in bytes: that of a file.
pub(crate) const BACKUP_NAME_BYTES_MAX: usize = 255;

/// The longest directory in the record of a backup, in bytes: Linux's `PATH_MAX`.
pub(crate) const BACKUP_DIRECTORY_BYTES_MAX: usize = 4096;
