//! The limits of Synod's own services, each with its reason.

use std::time::Duration;

/// How fast a client must read a backup on average, in bytes per second. Until it has ended, the engine
/// cannot free the space of compacted history. At this speed, 8 GB take two hours.
pub(crate) const BACKUP_BYTES_PER_SECOND_MIN: f64 = 1_048_576.0;

/// How often a member that waits for others sends a keep-alive in a backup: well within any client's timeout.
pub(crate) const BACKUP_KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(250);

/// How long a client may take between the keys and the files of a backup. It reads the index of its last backup then, which
/// has gigabytes for tens of millions of objects.
pub(crate) const BACKUP_INDEX_TIMEOUT: Duration = Duration::from_secs(900);

/// How long a list of key spaces waits for the newest state of group 0, before it shows what the member knows.
pub(crate) const LIST_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest record of a restored key space, in bytes: more than any entry of a log can write.
pub(crate) const RESTORED_RECORD_BYTES_MAX: usize = 8 << 20;

/// The length of all users and roles of a restored key space, in bytes: hundreds of thousands of them.
pub(crate) const RESTORED_ACCOUNTS_BYTES_MAX: usize = 64 << 20;

/// How long a client may send or take no message of a file. Its transfer holds memory that others may wait for.
pub(crate) const TRANSFER_STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// How many parts of the largest size a commit may have together. A node holds the whole request in memory.
pub(crate) const TRANSACTION_PARTS_OF_FULL_SIZE: usize = 4;

/// How many key spaces a commit or read may name. Each is a request to a group, and all wait for the slowest.
pub(crate) const TRANSACTION_KEY_SPACES_MAX: usize = 64;

/// How many keys a read may name in one key space. If they are contended, one entry guards them all.
pub(crate) const READ_KEYS_MAX: usize = 4096;

/// The maximum length of a commit's id, in bytes: room for a UUID and a long name.
pub(crate) const COMMIT_ID_BYTES_MAX: usize = 256;

/// How many logins for the ACLs of znodes a request may have, and how long each may be, in bytes. They are part of its entry.
pub(crate) const ZNODE_DIGESTS_MAX: (usize, usize) = (16, 1024);

/// How often a commit decides on its files, if other clients change them in between.
pub(crate) const FILE_DECISIONS_MAX: usize = 16;

/// For how long it decides on its items again. Many commits may update one counter, and clients give up after 5 s.
pub(crate) const ITEM_DECISIONS_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a member may take to send a report. One that is silent for so long counts as down, and the others are shown.
pub(crate) const REPORT_TIMEOUT: Duration = Duration::from_millis(500);

/// How often a member is asked again while one of its replicas lacks what another had committed at the first question, and the
/// pause before each time. Under load, a follower is some milliseconds behind.
pub(crate) const CATCH_UP_ROUNDS_MAX: usize = 3;
pub(crate) const CATCH_UP_PAUSE: Duration = Duration::from_millis(100);

/// The longest report, in bytes: an hour of traffic takes less than 200 kB, and so do the replicas of 1,024 groups.
pub(crate) const REPORT_BYTES_MAX: u64 = 4 << 20;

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

/// The longest name in the record of a backup, in bytes: that of a file.
pub(crate) const BACKUP_NAME_BYTES_MAX: usize = 255;

/// The longest directory in the record of a backup, in bytes: Linux's `PATH_MAX`.
pub(crate) const BACKUP_DIRECTORY_BYTES_MAX: usize = 4096;

/// The topics or consumer groups of one page: as many as the console shows at a time.
pub(crate) const STREAMS_PAGE_MAX: usize = 100;

/// How long one host may take to report the offsets of its partitions. It outlasts an election, and leaves time to ask a
/// second host before the console or a command gives up.
pub(crate) const EXTENTS_TIMEOUT: Duration = Duration::from_millis(1800);

/// The partitions in one question to a host, which takes some tens of milliseconds to read them.
pub(crate) const EXTENTS_ASKED_MAX: usize = 10_000;

/// The messages of one page: what a person looks through. With the three limits below, a page has less than 3 MiB.
pub(crate) const MESSAGE_PAGE_MAX: u32 = 50;

/// The bytes that a page has of a message's value: as much as the console shows of any value.
pub(crate) const MESSAGE_VALUE_BYTES_MAX: usize = 16 << 10;

/// The bytes that a page has of a message's key, and of each name and value of its headers: enough to recognize them.
pub(crate) const MESSAGE_KEY_BYTES_MAX: usize = 512;

/// The headers that a page has of one message. Tracing and serialization add about a dozen.
pub(crate) const MESSAGE_HEADERS_MAX: usize = 32;

/// A page ends early after this many batches, so that a long run of markers and aborted messages does not make it expensive.
pub(crate) const MESSAGE_PAGE_BATCHES_MAX: usize = 1_000;

/// A page ends early once it has read and decompressed this many bytes, which takes some tens of milliseconds.
pub(crate) const MESSAGE_PAGE_WORK_BYTES_MAX: usize = 16 << 20;

/// The pages of messages that a member decodes at a time. Each takes a core, and up to 128 MiB for a decompressed batch.
pub(crate) const MESSAGE_PAGE_READERS_MAX: usize = 1;

/// The longest question for a page of messages, in bytes. Its fields take less than 50, and later releases may add others.
pub(crate) const MESSAGE_QUESTION_BYTES_MAX: u64 = 1024;

/// The partitions in which a reset of offsets searches for a time at once. Each search takes a stream to another member.
pub(crate) const TIME_SEARCHES_MAX: usize = 8;

/// The series of topics and consumer groups on `/metrics`: about 10 MB of text. That is enough for every series of 10,000
/// partitions, each with a consumer group.
pub(crate) const STREAM_SERIES_MAX: usize = 100_000;

/// How long those series are reused, so that frequent requests, which need no login, cost little.
pub(crate) const STREAM_SERIES_SHARED_FOR: Duration = Duration::from_secs(1);

/// After so many offsets of consumer groups, one request reads no further group. Each makes two series.
pub(crate) const POSITIONS_READ_MAX: usize = STREAM_SERIES_MAX / 2;

/// How far the history of topics and consumer groups reaches back. Prometheus keeps a longer one.
pub(crate) const HISTORY_SECONDS: u64 = 3600;

/// The time between two samples of that history. A sample costs about as much as a scrape of `/metrics`, which is as frequent.
pub(crate) const HISTORY_STEP_SECONDS: u32 = 15;

/// The points of one series of that history.
pub(crate) const HISTORY_POINTS_MAX: usize =
    HISTORY_SECONDS as usize / HISTORY_STEP_SECONDS as usize;

/// The series of that history: one for each topic, up to half of them, and one for each consumer group in each of its topics.
/// A series takes about 10 kB.
pub(crate) const HISTORY_SERIES_MAX: usize = 1000;

/// The backlogs of consumer groups whose age and size one sample reads, the largest first. Each takes one seek.
pub(crate) const UNREAD_ASKED_MAX: usize = 2000;

/// How much longer than the period of a diagnosis a service may take. It is less than [`MEASUREMENT_GRACE`], which callers allow for.
pub(crate) const EXAMINATION_GRACE: Duration = Duration::from_secs(3);

/// The buckets whose lifecycle rules and uploads a diagnosis reads: four times as many as it shows. Each takes two confirmed reads.
pub(crate) const EXAMINED_BUCKETS_MAX: usize = 20;

/// The tables with a time to live of which a diagnosis reads a page, and the items of that page. Hashes put them in a random order.
pub(crate) const EXAMINED_TABLES_MAX: usize = 20;
pub(crate) const SAMPLED_ITEMS_MAX: usize = 50;

/// The uploads that it reads of each: one page of a listing.
pub(crate) const EXAMINED_UPLOADS_MAX: usize = 1000;

/// How often a member notes its free space, and how many samples it keeps: ten minutes, because the log, the engines and the
/// files free space in bursts that are minutes apart.
pub(crate) const FREE_SPACE_INTERVAL: Duration = Duration::from_secs(2);
pub(crate) const FREE_SPACE_SAMPLES_MAX: usize = 300;

/// How many open sagas a diagnosis reads, and how many ended ones: enough to see a trouble that affects 1% of them.
pub(crate) const EXAMINED_SAGAS_MAX: u64 = 2000;

/// The ended ones come from this many slices of the time, so that those of a busy cluster are not all from one second.
pub(crate) const EXAMINED_SAGAS_SLICES: u64 = 10;

/// For how long it reads each of the two kinds. A single saga may have a megabyte.
pub(crate) const SAGA_SCAN_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of buckets in the metrics: those with a quota, and then the largest. Each has five series on every member.
pub(crate) const BUCKETS_IN_METRICS_MAX: usize = 500;

/// The messages of one commit: twice what a poll of Java's consumer returns. Each may lock a partition.
pub(crate) const COMMIT_MESSAGES_MAX: usize = 1000;

/// The settings of a restored table, in bytes: twice what the longest tags take as JSON.
pub(crate) const RESTORED_SETTINGS_BYTES_MAX: usize = 256 << 10;

/// The items of one request of a restore. Clients' writes wait behind their entry.
pub(crate) const RESTORED_ITEMS_MAX: usize = 1000;

/// The size from which on an entry takes no further restored znodes. It also has the data of existing ones, so it can be larger
/// than its request.
pub(crate) const RESTORED_ZNODES_BYTES_MAX: usize = 512 << 10;
