//! Limits and intervals of jobs, each with its reason.

use std::time::Duration;

/// The maximum size of a recorded request, in bytes. The longest SQL text and the scripts that
/// travel in a request fit, and group 0 stays small.
pub(super) const REQUEST_BYTES_MAX: usize = 2 << 20;

/// The maximum length of a job's id, in bytes. It is a part of file names.
pub(super) const ID_BYTES_MAX: usize = 128;

/// The maximum size of a description, in bytes. It is enough to recognize a query, and a list of
/// [`ENDED_JOBS_MAX`] jobs stays below gRPC's default limit of 4 MiB.
pub(super) const DESCRIPTION_BYTES_MAX: usize = 1 << 10;

/// The maximum size of a job's error, in bytes. The end of a program's stderr fits.
pub(super) const ERROR_BYTES_MAX: usize = 8 << 10;

/// The maximum size of all notices that a job keeps, in bytes: about a hundred lines.
pub(super) const NOTICES_BYTES_MAX: usize = 16 << 10;

/// The maximum size of a job's result, in bytes. It is far above Hadoop's limit of 120 counters.
pub(super) const RESULT_BYTES_MAX: usize = 64 << 10;

/// The maximum number of ended jobs that are kept. It covers a week of a job every ten minutes.
pub(super) const ENDED_JOBS_MAX: usize = 1024;

/// How long an ended job is kept. A job of Friday evening is still there after a long weekend.
pub(super) const ENDED_JOB_RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);

/// The interval at which old records are deleted, and the history of group 0 is compacted.
pub(super) const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// The maximum number of attempts of a recorded job. The nodes of a cluster of seven can restart
/// one after the other, and a job that crashes its leader does not do so for ever.
pub(super) const ATTEMPTS_MAX: u32 = 12;

/// The backoff after the first attempt. It doubles up to [`BACKOFF_MAX`], so that the attempts
/// outlast the restart of a cluster.
pub(super) const BACKOFF_MIN: Duration = Duration::from_millis(250);
/// See [`BACKOFF_MIN`].
pub(super) const BACKOFF_MAX: Duration = Duration::from_secs(30);

/// The delay before the leader asks an unavailable group again. An election takes about as long.
pub(super) const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The interval of the entries that show a hung disk while a job runs. Most queries end before the first.
pub(super) const DISK_PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// How long a cancel waits for the end of its job. Removing staged files usually takes milliseconds,
/// and clients wait five seconds for a response.
pub(super) const CANCEL_TIMEOUT: Duration = Duration::from_secs(2);

/// The longest silence towards a waiting client, which can thus detect that its node has vanished.
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
