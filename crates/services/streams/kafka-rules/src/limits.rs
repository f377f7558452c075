//! The limits of topics.

/// Kafka's limit, on which tools rely.
pub const TOPIC_NAME_BYTES_MAX: usize = 249;

/// The partitions of all topics. A response that lists them all stays below 2 MiB, and so does a snapshot's request that names
/// those that a replica has.
pub const PARTITIONS_MAX: usize = 30_000;

/// The largest batch: with the fields around it, it must fit into one log entry.
pub const BATCH_BYTES_MAX: usize = 8 << 20;

/// The largest batch below cluster version 4, whose log entries have at most 2 MiB.
pub const VERSION_3_BATCH_BYTES_MAX: usize = 2_000_000;

/// The records of a compressed batch: checking them takes CPU time. Real ones shrink to a twentieth at best.
pub const DECOMPRESSED_BYTES_MAX: usize = 128 << 20;

/// The longest value of a setting: a list of some hundred throttled replicas. Every node has all topics in memory.
pub const SETTING_BYTES_MAX: usize = 4096;
