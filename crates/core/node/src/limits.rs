//! The node's limits, with their reasons.

pub use synod_group_host::limits::*;

use std::time::Duration;

/// The maximum number of members that vote: more cost every write a message and a sync, and the
/// cluster already survives the loss of three. Further members follow without a vote.
pub const VOTERS_MAX: usize = 7;

/// The file in the data directory of a cluster's first node that has the number of machines which will found the cluster.
pub const FOUNDING_SIZE_FILE: &str = "founding-size";

/// The maximum number of members without a vote. The leader sends the whole log to each.
pub const LEARNERS_MAX: usize = 32;

/// How often a node checks whom it dials, and what group 0 asks of it, if nothing tells it that this has changed.
pub const MEMBERS_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The same while a group is on its way from or to the node: its clients go elsewhere as soon as it has moved.
pub const MOVING_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The pause between two steps of a change of members, or two attempts.
pub const MEMBERS_STEP_INTERVAL: Duration = Duration::from_millis(50);

/// When the replicas of a member that is away are recreated elsewhere: after most restarts of a machine, and before a second
/// one is likely to fail.
pub const REPAIR_AFTER_DEFAULT: Duration = Duration::from_secs(600);

/// How often a node compares the members' clocks. The cluster time runs on the monotonic clock in between.
pub const CLOCK_SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

/// The same while it reaches no majority. After a start, writes wait for the first samples.
pub const CLOCK_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The longest round trip of a sample. Its error is at most half of this, well below what counts as agreement.
pub const CLOCK_SAMPLE_TIMEOUT: Duration = Duration::from_secs(2);

/// The sum of all steps of the cluster time: a century, so that no date overflows.
pub const CLOCK_STEPS_MAX: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// How long a member goes on leading a group that another one should lead. An operator who moved the leadership may be about to
/// stop the other one.
pub const LEADER_RETURN_DELAY: Duration = Duration::from_secs(300);

/// How often the leadership is offered to the member that should lead, before a move ends without it. A new host may be busy
/// with the data that it has just received, but each attempt can hold back writes for an election timeout.
pub const MOVE_TRANSFERS_MAX: usize = 3;

/// How often the leader of a group that has the wanted members checks that, if neither group 0 nor the leader has changed:
/// what is left is that a member can be reached again. There can be many groups.
pub const SETTLED_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How often a node compares the rights that a group requires with those that group 0 has. They differ only
/// after the loss of a majority, and requests wait for 5 s.
pub const RIGHTS_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a member answers a node that wants to join. Every step waits for the cluster at most as
/// long as a client's request.
pub const JOIN_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a member that may be lost has to accept a connection: some round trips around the world.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The pause before a node asks again to join.
pub const JOIN_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The maximum length of the messages by which a node joins: a record of 64 founders, each with a
/// name and a URL.
pub const JOIN_MESSAGE_BYTES_MAX: usize = 64 << 10;

/// How long the founders of a new group have to confirm it: a few syncs of a busy disk.
pub const FOUNDING_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum number of byte streams that wait for a service to take them: what a service takes in
/// a moment. Peers that open further ones are told to try again.
pub const STREAMS_WAITING_MAX: usize = 64;

/// The longest introduction of a client that another node passes on, in bytes: the longest common name that
/// certificates have, and an address.
pub const INTRODUCTION_BYTES_MAX: usize = 4 << 10;

/// Packets of gossip that wait for being read: far more than come in a second. Others are dropped, as by a network.
pub const GOSSIP_PACKETS_MAX: usize = 4096;

/// Clients' messages to all members that wait for being sent: more than a member passes on in a second.
pub const BROADCASTS_WAITING_MAX: usize = 1024;

/// Messages that have arrived and that a slow listener may not have read yet. Then it learns that it has missed some.
pub const BROADCASTS_HEARD_MAX: usize = 4096;

/// The proxies that a node remembers: more than the services of a team need. Each takes a kilobyte.
pub const PROXIES_MAX: usize = 1000;

/// The events that a node remembers: those of some hours in which nodes fail again and again.
pub const EVENTS_MAX: usize = 500;

/// How long a member may take to send its events. Those that do not answer are left out.
pub const EVENTS_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a restored node waits for listed peers before it first serves alone. Nodes that are started together open
/// their ports within this time.
pub const OTHER_RESTORES_TIMEOUT: Duration = Duration::from_secs(3);

/// How often a node without a leader of group 0 asks the others where their logs end. An election rarely takes as long.
pub const SURVIVORS_INTERVAL: Duration = Duration::from_secs(3);

/// How long a member may take to report on its replicas. One that is silent for so long counts as down.
pub const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// How long the members' reports are reused, so that frequent requests for metrics cost the others little.
pub const REPORTS_VALID_FOR: Duration = Duration::from_millis(250);

/// The maximum length of a message about replicas, in bytes: a chunk of a state with one record of the largest size, or
/// a report on every key space.
pub const REPLICAS_MESSAGE_BYTES_MAX: usize = 16 << 20;

/// How long a port may stay in use before a new key space is refused: the port of one that was just deleted closes sooner.
pub const PORT_RELEASE_TIMEOUT: Duration = Duration::from_millis(1500);

/// How long a chunk of a backup may take between two members. Longer than a client may pause, which is judged by the
/// member that it asked.
pub const EXPORT_STALL_TIMEOUT: Duration = Duration::from_secs(120);

/// The maximum length of a question about replicas, in bytes: the ids of all groups, and room for later fields.
pub const QUESTION_BYTES_MAX: usize = 8 * synod_catalog::GROUPS_MAX + 256;

/// How long a backup waits for a replica to confirm its state while commits are paused. It can try its own and then
/// another member's within the 5 s that a pause may last.
pub const PIN_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a backup waits for this node's replica before it asks other members. Commits pause meanwhile.
pub const PIN_OWN_TIMEOUT: Duration = Duration::from_millis(400);

/// How often a backup pauses commits before it goes on without the key spaces that it could not pin. An election spoils
/// one or two attempts.
pub const PIN_ATTEMPTS_MAX: u32 = 4;

/// How long members hold their proposals back for a backup at first, unless it ends the wait. It usually does within
/// milliseconds. Each further attempt may take twice as long.
pub const BARRIER_TIME_MIN: Duration = Duration::from_millis(100);

/// The limit of that time, also between distant zones: well below the timeouts of clients.
pub const BARRIER_TIME_MAX: Duration = Duration::from_secs(1);

/// The rounds of pins that fit into a barrier: two for the entries on their way, two equal ones, and one to spare.
pub const BARRIER_ROUNDS: u32 = 5;

/// The barriers after which a backup goes on without being one moment.
pub const BARRIER_ATTEMPTS_MAX: u32 = 3;

/// The time between two barriers, in which the proposals that have waited are committed.
pub const BARRIER_GAP: Duration = Duration::from_millis(100);

/// How long a barrier waits for a member to accept its stream. A paused member proposes nothing anyway.
pub const BARRIER_SETUP_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a backup searches for one moment. Commits pause meanwhile, which they do for 5 s at most.
pub const MOMENT_TIMEOUT: Duration = Duration::from_millis(3500);

/// How long a service holds its changes back for a backup whose node has failed. It exceeds two [`PIN_TIMEOUT`]s.
pub const SERVICE_PAUSE_SECONDS: i64 = 5;

/// The time between two such pauses, in which the commits that waited can finish.
pub const PIN_RETRY_DELAY: Duration = Duration::from_millis(500);

/// How often a member tells another that it still needs pinned states. That one drops them after [`EXPORT_STALL_TIMEOUT`].
pub const PIN_KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// How long a member may take to send the next chunk of a pinned state: it only has to read it from a busy disk.
pub const PINNED_CHUNK_TIMEOUT: Duration = Duration::from_secs(30);

/// The key spaces that a node restores at a time. Each takes a thread, and the memory of an engine.
pub const RESTORES_MAX: usize = 4;

/// How much of its disk a node keeps free of messages by default, in bytes: what the engines have yet to flush, what arrives until
/// the leaders know, and room for merges and for keys.
pub const STREAMS_RESERVE_BYTES_DEFAULT: u64 = 1 << 30;

/// How often a node with streams looks at its free space. A fast disk fills a tenth of the reserve meanwhile.
pub const SPACE_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// How long the creation of the groups of streams waits for their intended leaders, so that the first client need not follow a
/// change of leaders: an election and a transfer.
pub const FIRST_LEADERS_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a node believes what a host said of a group's leader, while that leader is connected. Each question costs a connection.
pub const LEADER_VALID_FOR: Duration = Duration::from_millis(250);

/// The same while the group has no leader that is connected, and clients wait for the next one.
pub const NO_LEADER_VALID_FOR: Duration = Duration::from_millis(40);

/// How long a request waits for a host to confirm a leader that is still connected: a new connection within a region.
pub const NEWER_LEADER_TIMEOUT: Duration = Duration::from_millis(20);

/// How long a host may take to name the leaders before the next one is asked: a few round trips between regions.
pub const LEADERS_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a request to remove a member waits for the member's chunks to be handed over: half of the 5 s after which
/// `etcdctl` and `synod` give up, so that they get the refusal that says how much is left.
pub const HAND_OVER_TIMEOUT: Duration = Duration::from_millis(2500);

/// The pause between two comparisons of a group's contents. Each reads all of them on every replica.
pub const COMPARE_INTERVAL: Duration = Duration::from_secs(24 * 3600);
