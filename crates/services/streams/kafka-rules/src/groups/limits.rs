//! Limits of consumer groups.

use std::ops::RangeInclusive;

/// The longest name of a group, an instance or a protocol. A group's name is part of the key of each of its offsets; generated
/// names, such as Spark's, have about 100 bytes.
pub const NAME_BYTES_MAX: usize = 2048;

/// The longest text beside an offset, as in Kafka.
pub const OFFSET_METADATA_BYTES_MAX: usize = 4096;

/// The session timeouts that members may ask for, as in Kafka. The shortest one outlasts a failover.
pub(super) const SESSION_TIMEOUTS_MS: RangeInclusive<u64> = 6_000..=1_800_000;

/// The most protocols of one member. Clients offer up to four assignors.
pub(super) const PROTOCOLS_MAX: usize = 64;

/// The most members of one group, including those that have only received their id. A join takes time in proportion to it.
pub(super) const MEMBERS_MAX: usize = 10_000;

/// The largest record of a group's members, with subscriptions and assignments. It must fit into a log entry of 2 MiB;
/// Kafka's limit is 1 MiB.
pub(super) const RECORD_BYTES_MAX: usize = (2 << 20) - (64 << 10);

/// The memory of all groups from which on the coordinator admits no new members: about 100,000 ordinary ones.
pub(super) const MEMORY_BYTES_MAX: usize = 256 << 20;

/// The values that are set for the groups of a cluster. As in Kafka, they outlive their groups.
pub(super) const SETTINGS_MAX: u64 = 20_000;

/// The size of a compiled pattern: some thousand characters of text.
pub(super) const PATTERN_BYTES_MAX: usize = 1 << 20;

/// The states of one search for a pattern's topics, which holds up the searches of other consumers. A pattern that lists topics
/// needs one state, of up to about 600 bytes, for each of its characters.
pub(super) const PATTERN_CACHE_BYTES_MAX: usize = 8 << 20;

/// The size at which a commit of many offsets continues in another command, well below that of a log entry.
pub(super) const COMMAND_BYTES_MAX: usize = 1 << 20;

/// Whether a group may have this name. The empty name is for offsets only: old clients commit under it by default.
#[must_use]
pub fn is_valid_name(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX
}
