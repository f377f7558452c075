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

/// A `SequenceNumber`: the series of its stream, and 20 digits for the place in it. Records have the odd places, and a shard begins at
/// an even one. So a consumer that reads *after* the beginning misses no record.
#[derive(Clone, Copy)]
pub(crate) struct SequenceNumber {
    series: u64,
    place: u64,
}

impl SequenceNumber {
    /// Clients insist on at least 21 digits.
    const PLACES: u128 = 10_u128.pow(20);

    pub(crate) fn before(stream: &Stream, offset: i64) -> Self {
        Self { series: stream.series, place: 2 * offset.unsigned_abs() }
    }

    pub(crate) fn of_record(stream: &Stream, offset: i64) -> Self {
        let before = Self::before(stream, offset);
        Self { place: before.place + 1, ..before }
    }

    /// Refuses a number of another stream, by which a consumer would skip records of this one.
    pub(crate) fn parse(stream: &Stream, text: &str) -> Result<Self, Invalid> {
        let number: u128 = text.parse().map_err(|_| Self::unknown())?;
        if number / Self::PLACES != u128::from(stream.series) {
            return Err(Self::unknown());
        }
        let place = i64::try_from(number % Self::PLACES).map_err(|_| Self::unknown())?;
        Ok(Self { series: stream.series, place: place.unsigned_abs() })
    }

    pub(crate) fn unknown() -> Invalid {
        invalid!(
            "Invalid SequenceNumber: use that of a record of this shard, or read a new stream from TRIM_HORIZON"
        )
    }

    /// The offset of the first record with this number or a greater one.
    pub(crate) fn offset_at(self) -> i64 {
        (self.place / 2).cast_signed()
    }

    /// The offset of the first record with a greater number.
    pub(crate) fn offset_after(self) -> i64 {
        self.place.div_ceil(2).cast_signed()
    }

    pub(crate) fn text(self) -> String {
        format!("{}{:020}", self.series, self.place)
    }
}
