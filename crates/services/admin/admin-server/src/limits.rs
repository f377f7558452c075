//! The limits of Synod's own services for administration, each with its reason.

use std::time::Duration;

/// How long a member may take to send a report. One that is silent for so long counts as down, and the others are shown.
pub(crate) const REPORT_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a member may lack what the others serve before its readiness probe fails: longer than an election.
pub(crate) const UNREADY_AFTER: Duration = Duration::from_secs(3);

/// How often a member is asked again while one of its replicas lacks what another had committed at the first question, and the
/// pause before each time. Under load, a follower is some milliseconds behind.
pub(crate) const CATCH_UP_ROUNDS_MAX: usize = 3;
pub(crate) const CATCH_UP_PAUSE: Duration = Duration::from_millis(100);

/// How long callers share the members' states and slow requests. Any number of consoles costs each member two reports a second.
pub(crate) const REPORTS_SHARED_FOR: Duration = Duration::from_millis(500);

/// How long a member reuses the size of its log, so that reports rarely wait for the file system.
pub(crate) const LOG_SIZE_SHARED_FOR: Duration = Duration::from_secs(10);

/// How long callers share the members' traffic, whose reports are larger and gain a step every 10 s.
pub(crate) const TRAFFIC_SHARED_FOR: Duration = Duration::from_secs(2);

/// The longest time between two collections in which a finding is assumed to have lasted, or a new one to have just begun.
pub(crate) const OBSERVATION_GAP_MAX: Duration = Duration::from_secs(60);

/// How many slow requests a response has: what a person looks through.
pub(crate) const SLOW_REQUESTS_MAX: usize = 100;

/// How long the members measure for a diagnosis, unless the caller says otherwise: a hundred round trips on each link.
pub(crate) const DIAGNOSIS_SECONDS_DEFAULT: u8 = 10;

/// What a caller may say. A link is pinged at least once in each half, and nobody waits for much more than a minute.
pub(crate) const DIAGNOSIS_SECONDS: std::ops::RangeInclusive<u8> = 2..=60;

/// How much longer than that a member may take. One that pauses for seconds is to be diagnosed, not taken for dead.
pub(crate) const MEASUREMENT_GRACE: Duration = Duration::from_secs(5);

/// How long a diagnosis waits for a member's state: four round trips of a slow link. Half of it is the error of a clock's offset,
/// which must stay below the threshold of that finding.
pub(crate) const DOCTOR_REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// How many diagnoses a member measures for at once: a console at each of five members, and some operators. Each takes a thread.
pub(crate) const MEASUREMENTS_MAX: usize = 8;

/// How long the console's diagnosis is shown. An open page gets a new one long before.
pub(crate) const LATEST_DIAGNOSIS_AGE_MAX: Duration = Duration::from_secs(60);

/// The leases and keys that a member looks at to find the queues of locks, in all its key spaces: about 0.1 s of work.
pub(crate) const LOCK_SCAN_KEYS_MAX: usize = 50_000;

/// How many locks and how many lagging clients a member reports. A diagnosis shows only the worst few.
pub(crate) const MEASURED_ENTRIES_MAX: usize = 64;

/// How much of a member's metrics a description has, in bytes. It fits into a report.
pub(crate) const DESCRIBED_METRICS_BYTES_MAX: usize = 3 << 20;

/// How often a member notes its free space, and how many samples it keeps: ten minutes, because the log, the engines and the
/// files free space in bursts that are minutes apart.
pub(crate) const FREE_SPACE_INTERVAL: Duration = Duration::from_secs(2);
pub(crate) const FREE_SPACE_SAMPLES_MAX: usize = 300;

/// How often a member tries the ports and the links of the others, and how soon again after a failure.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_secs(20);
pub(crate) const PROBE_RETRY_DELAY: Duration = Duration::from_secs(3);

/// How long one attempt may take: enough for a lost packet on a link between continents.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// So many failures in a row count. A member that stops has closed its ports for less time.
pub(crate) const PROBE_FAILURES_MIN: u32 = 3;

/// After so many, a member returns to the usual interval: the address may be one that only clients can reach.
pub(crate) const PROBE_RETRIES_MAX: u32 = 10;

/// The bytes that a large probe sends each way: more than a jumbo frame.
pub(crate) const LARGE_PROBE_BYTES: u16 = 16 << 10;

/// How often one member collects the cluster's health for alerts and the history.
pub(crate) const WATCH_INTERVAL: Duration = Duration::from_secs(15);

/// How long a member runs before its silence about an earlier finding counts. Its probes need a minute to find a cause again, and
/// its forecasts two.
pub(crate) const SETTLING_TIME: Duration = Duration::from_mins(3);

/// How often that member also takes a sample of the figures, and makes a diagnosis.
pub(crate) const SAMPLE_INTERVAL: Duration = Duration::from_mins(5);

/// How long samples and findings that have ended are kept.
pub(crate) const HISTORY_SECONDS: u32 = 7 * 86_400;

/// How many findings a member keeps, and how many of them may be open. With the samples, that is about 1 MiB.
pub(crate) const PAST_FINDINGS_MAX: usize = 1000;
pub(crate) const OPEN_FINDINGS_MAX: usize = 200;

/// How many notifications wait for a webhook that is down. The oldest ones are dropped.
pub(crate) const NOTIFICATIONS_WAITING_MAX: usize = 2 * OPEN_FINDINGS_MAX;

/// The pause between two of them: Slack takes one a second.
pub(crate) const NOTIFICATION_PAUSE: Duration = Duration::from_secs(1);

/// How long a webhook or the receiver of heartbeats may take.
pub(crate) const OUTSIDE_CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// How often the heartbeat URL is called at most. The services that watch such calls take one a minute.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(55);

/// The longest value of a setting, in bytes: a hundred host names.
pub(crate) const SETTING_BYTES_MAX: usize = 8 << 10;
