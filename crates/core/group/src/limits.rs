//! Size limits and timeouts of a group, with their reasons.

use std::time::Duration;

/// Numbers of proposals and reads between two departures of a store from a group: enough for 89 years at 100,000 per second.
pub(crate) const NUMBERS_PER_STAY: u64 = 1 << 48;

/// Local proposals without an outcome. Each takes about 200 bytes beside its payload. At 50,000
/// proposals per second this is more than a second of work; a longer queue only adds latency.
pub const PROPOSALS_MAX: usize = 65_536;

/// Bytes of local proposals that wait for a leader, or were forwarded to one and may have to go to
/// another. Enough for what a busy node accepts during an election; above it, proposals are refused
/// as overload.
pub const HELD_BYTES_MAX: usize = 64 << 20;

/// Local reads without an outcome, and local questions without one, each.
pub const REQUESTS_MAX: usize = 65_536;

/// Leadership transfers without an outcome. Operators request one at a time.
pub const TRANSFERS_MAX: usize = 16;

/// The largest payload of an ordinary command: etcd's 1.5 MiB for a request, plus its encoding.
pub const PAYLOAD_BYTES_MAX: usize = 2 << 20;

/// The largest payload of any entry: a batch of messages of 8 MiB, plus its encoding. It must fit into a frame beside other entries.
pub const LARGE_PAYLOAD_BYTES_MAX: usize = (8 << 20) + (64 << 10);

/// Approximate size limit of a message with forwarded proposals.
pub const FORWARD_BYTES_MAX: usize = 1 << 20;

/// Rounds of forwarded reads under way: one is confirmed while the next gathers, and a third
/// replaces one that was lost.
pub const READ_ROUNDS_MAX: usize = 3;

/// Questions per forwarded message. Each takes a few bytes, so the message stays far below the size
/// limit of a frame.
pub const QUESTIONS_MAX: usize = 4_096;

/// A forwarded read or question without an answer is repeated after this many heartbeat intervals.
pub const RETRY_HEARTBEATS: u32 = 3;

/// A snapshot session ends after this many election timeouts without a message from the other side.
pub const SNAPSHOT_IDLE_ELECTION_TIMEOUTS: u32 = 10;

/// A chunk that has not arrived is requested again after this long.
pub const CHUNK_RETRY: Duration = Duration::from_millis(500);

/// The receiver gives a session up after a chunk has failed its checksum this many times.
pub const CHUNK_ATTEMPTS_MAX: u32 = 3;

/// A member's report of damage counts for this many election timeouts, and a damaged member waits as long for a newer snapshot.
/// Reports come once in each timeout, and may be lost.
pub const DAMAGE_ELECTION_TIMEOUTS: u32 = 3;

/// A damaged leader's pause between attempts to hand over doubles this often. A failed attempt holds proposals for one election
/// timeout in 32.
pub const HAND_OVER_DOUBLINGS_MAX: u32 = 5;

/// A member that pauses because of damage accepts this many bytes of entries, which stay in memory. Then it lags like a slow
/// follower.
pub const PAUSED_APPEND_BYTES_MAX: usize = 64 << 20;

/// The log keeps entries for a follower until that has been silent for this many election timeouts. Its replies may queue
/// behind the chunks of snapshots.
pub const FOLLOWER_SILENCE_ELECTION_TIMEOUTS: u32 = 4;

/// A receiver that writes a chunk, or makes a snapshot durable, reminds the sender of it after this many election timeouts. A leader waits for four.
pub const SNAPSHOT_REMINDER_ELECTION_TIMEOUTS: u32 = 3;

/// It does so at most this often: for five minutes with the default timeouts. Its disk may hang, and the sender frees no space
/// that the snapshot reads.
pub const SNAPSHOT_REMINDERS_MAX: u32 = 200;

/// A sender that is still reading a chunk says so to this many repeated requests: also for five minutes. Reading takes seconds
/// where the engine has to skip millions of deleted records.
pub const SLOW_READ_NOTICES_MAX: u32 = 600;

/// How long the work for a commit is deferred. At 100 writes a second, most writes are followed by another one
/// within this time.
pub const DEFERRAL: Duration = Duration::from_millis(20);

/// A follower's consent to deferred commit messages lasts this long, because its withdrawal may be lost. Hosts repeat it every second.
pub const DEFERRAL_CONSENT: Duration = Duration::from_millis(2_500);

/// The most committed entries that are deferred. The first read on the store, or its next proposal, waits while they are applied.
pub const DEFERRED_ENTRIES_MAX: u64 = 16;

/// Larger entries are not deferred: applying one takes longer than waking a thread.
pub const DEFERRED_PAYLOAD_BYTES_MAX: usize = 4 << 10;
