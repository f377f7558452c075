//! The settings of a topic, under Kafka's names.

use crate::Error;
use crate::limits::{BATCH_BYTES_MAX, SETTING_BYTES_MAX};
use std::collections::BTreeMap;
use std::fmt::Write;
use synod_kafka_wire::ErrorCode;

/// The values that a setting takes.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Values {
    /// A whole number between these two.
    Number(i64, i64),
    /// One of these words.
    Word(&'static [&'static str]),
    /// A number from 0 to 1.
    Ratio,
}

/// The type of a setting, with Kafka's number for it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Type {
    /// `true` or `false`.
    Boolean = 1,
    /// A word.
    String = 2,
    /// A whole number of 32 bits.
    Int = 3,
    /// A whole number of 64 bits.
    Long = 5,
    /// A fraction.
    Double = 6,
    /// Words that are separated by commas.
    List = 7,
}

/// A setting that topics have.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Setting {
    /// Its name.
    pub name: &'static str,
    /// Its value unless it is set.
    pub default: &'static str,
    /// What it can be set to.
    pub values: Values,
    /// The name of the broker's setting that is its default in Kafka; tools print it. Empty if there is none.
    pub synonym: &'static str,
}

const fn setting(
    name: &'static str,
    default: &'static str,
    values: Values,
    synonym: &'static str,
) -> Setting {
    Setting { name, default, values, synonym }
}

const NEVER: &str = "9223372036854775807";
const FROM_ZERO: Values = Values::Number(0, i64::MAX);
const OR_UNLIMITED: Values = Values::Number(-1, i64::MAX);
const BOOLEAN: Values = Values::Word(&["true", "false"]);
const CODECS: Values = Values::Word(&["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]);
const TIMES: Values = Values::Word(&["CreateTime", "LogAppendTime"]);

const RETENTION_MS: Setting = setting("retention.ms", "604800000", OR_UNLIMITED, "");
const RETENTION_BYTES: Setting =
    setting("retention.bytes", "-1", OR_UNLIMITED, "log.retention.bytes");
const BATCH_BYTES: Setting = setting(
    "max.message.bytes",
    "1048588",
    Values::Number(0, BATCH_BYTES_MAX as i64),
    "message.max.bytes",
);
const TIMESTAMP_TYPE: Setting =
    setting("message.timestamp.type", "CreateTime", TIMES, "log.message.timestamp.type");
const AHEAD_MS: Setting = setting(
    "message.timestamp.after.max.ms",
    "3600000",
    FROM_ZERO,
    "log.message.timestamp.after.max.ms",
);
const BEHIND_MS: Setting = setting(
    "message.timestamp.before.max.ms",
    NEVER,
    FROM_ZERO,
    "log.message.timestamp.before.max.ms",
);

/// All settings. Those without a constant of their own have no effect: they concern Kafka's files and replication, and
/// programs set them when they create topics.
pub const SETTINGS: [Setting; 22] = [
    setting("cleanup.policy", "delete", Values::Word(&["delete"]), "log.cleanup.policy"),
    setting("compression.type", "producer", CODECS, "compression.type"),
    setting("delete.retention.ms", "86400000", FROM_ZERO, "log.cleaner.delete.retention.ms"),
    setting("file.delete.delay.ms", "60000", FROM_ZERO, "log.segment.delete.delay.ms"),
    setting("flush.messages", "1", FROM_ZERO, ""),
    setting("flush.ms", "0", FROM_ZERO, ""),
    setting("index.interval.bytes", "4096", FROM_ZERO, "log.index.interval.bytes"),
    setting("max.compaction.lag.ms", NEVER, FROM_ZERO, "log.cleaner.max.compaction.lag.ms"),
    BATCH_BYTES,
    AHEAD_MS,
    BEHIND_MS,
    TIMESTAMP_TYPE,
    setting("min.cleanable.dirty.ratio", "0.5", Values::Ratio, "log.cleaner.min.cleanable.ratio"),
    setting("min.compaction.lag.ms", "0", FROM_ZERO, "log.cleaner.min.compaction.lag.ms"),
    setting("min.insync.replicas", "1", Values::Number(1, i64::MAX), "min.insync.replicas"),
    setting("preallocate", "false", BOOLEAN, "log.preallocate"),
    RETENTION_BYTES,
    RETENTION_MS,
    setting("segment.bytes", "1073741824", FROM_ZERO, "log.segment.bytes"),
    setting("segment.jitter.ms", "0", FROM_ZERO, ""),
    setting("segment.ms", "604800000", FROM_ZERO, ""),
    setting("unclean.leader.election.enable", "false", BOOLEAN, "unclean.leader.election.enable"),
];

/// The settings of a topic that differ from their defaults, or were set to them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Settings(pub(crate) BTreeMap<String, String>);

impl Settings {
    /// Checks names and values.
    ///
    /// # Errors
    /// As [`Settings::set`].
    pub fn parse<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Self, Error> {
        let mut settings = Self::default();
        pairs.into_iter().try_for_each(|(name, value)| settings.set(name, Some(value)))?;
        Ok(settings)
    }

    /// Sets a value, or with `None` returns to the default.
    ///
    /// # Errors
    /// The name is unknown, or the value is not allowed. The text says what is.
    pub fn set(&mut self, name: &str, value: Option<&str>) -> Result<(), Error> {
        let setting = SETTINGS.iter().find(|it| it.name == name).ok_or_else(|| unknown(name))?;
        match value.map(str::trim) {
            Some(value) if setting.allows(value) => {
                self.0.insert(name.to_owned(), value.to_owned())
            }
            Some(value) => return Err(setting.refusal(value)),
            None => self.0.remove(name),
        };
        Ok(())
    }

    /// Every setting with its value, and whether that is the default.
    pub fn iter(&self) -> impl Iterator<Item = (&'static Setting, &str, bool)> {
        SETTINGS.iter().map(|it| (it, self.value(it), !self.0.contains_key(it.name)))
    }

    fn value(&self, setting: &Setting) -> &str {
        self.0.get(setting.name).map_or(setting.default, String::as_str)
    }

    /// `None` for -1.
    fn number(&self, setting: &Setting) -> Option<u64> {
        self.value(setting).parse().ok()
    }

    /// How long a batch is kept after it has arrived; `None` for ever.
    #[must_use]
    pub fn retention_ms(&self) -> Option<u64> {
        self.number(&RETENTION_MS)
    }

    /// How much of a partition is kept; `None` for all.
    #[must_use]
    pub fn retention_bytes(&self) -> Option<u64> {
        self.number(&RETENTION_BYTES)
    }

    pub(crate) fn batch_bytes_max(&self) -> u64 {
        self.number(&BATCH_BYTES).unwrap_or(0)
    }

    /// How far a timestamp may be behind and ahead of the node's clock.
    pub(crate) fn timestamp_range_ms(&self) -> (u64, u64) {
        (self.number(&BEHIND_MS).unwrap_or(0), self.number(&AHEAD_MS).unwrap_or(0))
    }

    /// Whether the time of arrival replaces the producer's timestamps.
    #[must_use]
    pub fn has_append_time(&self) -> bool {
        self.value(&TIMESTAMP_TYPE) != TIMESTAMP_TYPE.default
    }
}

impl Setting {
    fn allows(&self, value: &str) -> bool {
        value.len() <= SETTING_BYTES_MAX
            && match self.values {
                Values::Number(least, most) => {
                    value != "-0" && value.parse().is_ok_and(|it| (least..=most).contains(&it))
                }
                Values::Word(words) => words.contains(&value),
                Values::Ratio => value.parse().is_ok_and(|it| (0.0..=1.0).contains(&it)),
            }
    }

    fn refusal(&self, value: &str) -> Error {
        let allowed = match self.values {
            Values::Number(least, i64::MAX) => format!("a whole number from {least}"),
            Values::Number(least, most) => format!("a whole number from {least} to {most}"),
            Values::Word(words) => words.join(" or "),
            Values::Ratio => "a number from 0 to 1".to_owned(),
        };
        let mut text = format!("{} cannot be '{value:.64}': it must be {allowed}", self.name);
        if value.contains("compact") {
            _ = write!(text, "; Synod does not compact topics by key");
        }
        Error::new(ErrorCode::INVALID_CONFIG, text)
    }
}

fn unknown(name: &str) -> Error {
    let names = SETTINGS.map(|setting| setting.name).join(", ");
    Error::new(
        ErrorCode::INVALID_CONFIG,
        format!("topics have no setting '{name:.64}'; they have {names}"),
    )
}
