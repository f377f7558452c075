//! The names that clients use for streams, and for places in them.

use synod_items::{Invalid, invalid};
use synod_table_rules::{Stream, check_name};

/// The ARN of a stream, without the region and the account. Streams are listed in this order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StreamName {
    pub(crate) table: String,
    /// The time of its creation.
    pub(crate) label: String,
}

impl StreamName {
    pub(crate) fn of(stream: &Stream) -> Self {
        Self { table: stream.table.clone(), label: stream.label.clone() }
    }

    pub(crate) fn parse(arn: &str) -> Result<Self, Invalid> {
        let resource = arn.strip_prefix("arn:").and_then(|rest| rest.split_once(":table/"));
        let parts = resource.and_then(|(_, resource)| resource.split_once("/stream/"));
        let (table, label) = parts.ok_or_else(|| {
            invalid!(
                "Invalid StreamArn: use the LatestStreamArn of DescribeTable, or one of ListStreams"
            )
        })?;
        check_name("The table of a StreamArn", table)?;
        Ok(Self { table: table.to_owned(), label: label.to_owned() })
    }

    pub(crate) fn arn(&self, region: &str) -> String {
        format!("{}/stream/{}", crate::description::table_arn(region, &self.table), self.label)
    }
}

/// The id of a stream's only shard. It differs between streams, because consumers store their checkpoints under it.
pub(crate) fn shard_id(stream: &Stream) -> String {
    format!("shardId-{:020}-{:08x}", stream.created_ms, stream.table_id as u32)
}

/// A `ShardIterator`. It holds no state of a node, so every member accepts it, and it never expires.
pub(crate) struct ShardIterator {
    pub(crate) stream: StreamName,
    /// The offset of the next record.
    pub(crate) offset: i64,
}

impl ShardIterator {
    pub(crate) fn parse(text: &str) -> Result<Self, Invalid> {
        let parsed = text.rsplit_once('|').and_then(|(arn, offset)| {
            let offset = offset.parse().ok().filter(|offset| *offset >= 0)?;
            Some(Self { stream: StreamName::parse(arn).ok()?, offset })
        });
        parsed.ok_or_else(|| {
            invalid!("Invalid ShardIterator: use one of GetShardIterator or GetRecords as it is")
        })
    }

    pub(crate) fn text(&self, region: &str) -> String {
        format!("{}|{}", self.stream.arn(region), self.offset)
    }
}

/// A `SequenceNumber`. Records have the odd ones, and a shard begins at an even one. So a consumer that reads *after* the beginning
/// misses no record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SequenceNumber(u64);

impl SequenceNumber {
    /// Added to each, because clients insist on at least 21 digits.
    const BASE: u128 = 10_u128.pow(20);

    pub(crate) fn before(offset: i64) -> Self {
        Self(2 * offset.unsigned_abs())
    }

    pub(crate) fn of_record(offset: i64) -> Self {
        Self(Self::before(offset).0 + 1)
    }

    pub(crate) fn parse(text: &str) -> Result<Self, Invalid> {
        let number = text.parse::<u128>().ok().and_then(|number| number.checked_sub(Self::BASE));
        let number = number.and_then(|number| i64::try_from(number).ok());
        number.map(|number| Self(number.unsigned_abs())).ok_or_else(Self::unknown)
    }

    pub(crate) fn unknown() -> Invalid {
        invalid!("Invalid SequenceNumber: use that of a record of this shard")
    }

    /// The offset of the first record with this number or a greater one.
    pub(crate) fn offset_at(self) -> i64 {
        (self.0 / 2).cast_signed()
    }

    /// The offset of the first record with a greater number.
    pub(crate) fn offset_after(self) -> i64 {
        self.0.div_ceil(2).cast_signed()
    }

    pub(crate) fn text(self) -> String {
        (Self::BASE + u128::from(self.0)).to_string()
    }
}
