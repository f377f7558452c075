//! The settings that topics have in Kafka 4.4, with its defaults and ranges.

use super::{Setting, Values};
use crate::limits::BATCH_BYTES_MAX;

const fn setting(
    name: &'static str,
    default: &'static str,
    values: Values,
    synonym: &'static str,
) -> Setting {
    Setting { name, default, values, synonym }
}

const fn int(least: i32) -> Values {
    Values::Int(least, i32::MAX)
}

const NEVER: &str = "9223372036854775807";
const CODECS: Values = Values::Word(&["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]);
const TIMES: Values = Values::Word(&["CreateTime", "LogAppendTime"]);

pub(super) const CLEANUP_POLICY: Setting =
    setting("cleanup.policy", "delete", Values::Policies, "log.cleanup.policy");
pub(super) const GZIP_LEVEL: Setting =
    setting("compression.gzip.level", "-1", Values::Int(-1, 9), "compression.gzip.level");
pub(super) const CODEC: Setting =
    setting("compression.type", "producer", CODECS, "compression.type");
pub(super) const TOMBSTONE_MS: Setting =
    setting("delete.retention.ms", "86400000", Values::Long(0), "log.cleaner.delete.retention.ms");
pub(super) const DIRTY_RATIO: Setting =
    setting("min.cleanable.dirty.ratio", "0.5", Values::Ratio, "log.cleaner.min.cleanable.ratio");
pub(super) const SEGMENT_MS: Setting = setting("segment.ms", "604800000", Values::Long(1), "");
pub(super) const COMPACTION_LAG_MAX: Setting =
    setting("max.compaction.lag.ms", NEVER, Values::Long(1), "log.cleaner.max.compaction.lag.ms");
pub(super) const RECORD_BYTES: Setting = setting(
    "max.decompressed.message.bytes",
    "2147483639",
    Values::Int(1, 2_147_483_639),
    "max.decompressed.message.bytes",
);
pub(super) const BATCH_BYTES: Setting = setting(
    "max.message.bytes",
    "1048588",
    Values::Int(0, BATCH_BYTES_MAX as i32),
    "message.max.bytes",
);
pub(super) const AHEAD_MS: Setting = setting(
    "message.timestamp.after.max.ms",
    "3600000",
    Values::Long(0),
    "log.message.timestamp.after.max.ms",
);
pub(super) const BEHIND_MS: Setting = setting(
    "message.timestamp.before.max.ms",
    NEVER,
    Values::Long(0),
    "log.message.timestamp.before.max.ms",
);
pub(super) const TIMESTAMP_TYPE: Setting =
    setting("message.timestamp.type", "CreateTime", TIMES, "log.message.timestamp.type");
pub(super) const COMPACTION_LAG_MIN: Setting =
    setting("min.compaction.lag.ms", "0", Values::Long(0), "log.cleaner.min.compaction.lag.ms");
pub(super) const REPLICAS_MIN: Setting =
    setting("min.insync.replicas", "1", int(1), "min.insync.replicas");
pub(super) const REMOTE_STORAGE: Setting =
    setting("remote.storage.enable", "false", Values::Boolean, "");
pub(super) const RETENTION_BYTES: Setting =
    setting("retention.bytes", "-1", Values::Long(i64::MIN), "log.retention.bytes");
pub(super) const RETENTION_MS: Setting = setting("retention.ms", "604800000", Values::Long(-1), "");

/// All settings, by name. Those without a constant of their own have no effect: they concern Kafka's files, replication and
/// features that cannot be switched on here, and programs set them when they create or mirror topics.
pub const SETTINGS: [Setting; 37] = [
    CLEANUP_POLICY,
    GZIP_LEVEL,
    setting("compression.lz4.level", "9", Values::Int(1, 17), "compression.lz4.level"),
    CODEC,
    setting("compression.zstd.level", "3", Values::Int(-131_072, 22), "compression.zstd.level"),
    TOMBSTONE_MS,
    setting("errors.deadletterqueue.group.enable", "false", Values::Boolean, ""),
    setting("file.delete.delay.ms", "60000", Values::Long(0), "log.segment.delete.delay.ms"),
    setting("flush.messages", NEVER, Values::Long(1), "log.flush.interval.messages"),
    setting("flush.ms", NEVER, Values::Long(0), ""),
    setting("follower.replication.throttled.replicas", "", Values::Replicas, ""),
    setting("index.interval.bytes", "4096", int(0), "log.index.interval.bytes"),
    setting("leader.replication.throttled.replicas", "", Values::Replicas, ""),
    setting("local.retention.bytes", "-2", Values::Long(-2), "log.local.retention.bytes"),
    setting("local.retention.ms", "-2", Values::Long(-2), "log.local.retention.ms"),
    COMPACTION_LAG_MAX,
    RECORD_BYTES,
    BATCH_BYTES,
    AHEAD_MS,
    BEHIND_MS,
    TIMESTAMP_TYPE,
    DIRTY_RATIO,
    COMPACTION_LAG_MIN,
    REPLICAS_MIN,
    setting("preallocate", "false", Values::Boolean, "log.preallocate"),
    setting("remote.copy.lag.bytes", "-1", Values::Long(-1), "log.remote.copy.lag.bytes"),
    setting("remote.copy.lag.ms", "0", Values::Long(-1), "log.remote.copy.lag.ms"),
    setting("remote.log.copy.disable", "false", Values::Boolean, ""),
    setting("remote.log.delete.on.disable", "false", Values::Boolean, ""),
    REMOTE_STORAGE,
    RETENTION_BYTES,
    RETENTION_MS,
    setting("segment.bytes", "1073741824", int(1 << 20), "log.segment.bytes"),
    setting("segment.index.bytes", "10485760", int(4), "log.index.size.max.bytes"),
    setting("segment.jitter.ms", "0", Values::Long(0), ""),
    SEGMENT_MS,
    setting(
        "unclean.leader.election.enable",
        "false",
        Values::Boolean,
        "unclean.leader.election.enable",
    ),
];
