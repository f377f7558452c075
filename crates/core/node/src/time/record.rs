//! The record of the cluster time in group 0. `docs/format/cluster-version.md` has its bytes.

use super::META;
use crate::handle::NodeHandle;
use crate::members::unreadable;
use bytes::Bytes;
use std::time::Duration;
use synod_access::{Backend, Failure};
use synod_catalog::PutIfUnchanged;
use synod_codec::{DecodeError, Reader, Writer};
use synod_group_host::read_key;
use synod_mvcc::{Command, KeyRange, Revision};

const KEY: Bytes = Bytes::from_static(b"cluster-time");

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct TimeRecord {
    /// The last trusted time without the steps, in microseconds since 1970.
    pub(super) time_us: i64,
    /// The sum of all steps.
    pub(super) stepped: Duration,
}

impl TimeRecord {
    fn encode(self) -> Bytes {
        let mut out = Writer::new();
        out.u64(self.time_us.cast_unsigned()).u64(self.stepped.as_millis() as u64);
        out.into_bytes()
    }

    /// Later releases may append fields.
    fn decode(value: Bytes) -> Result<Self, DecodeError> {
        let mut fields = Reader::new(value);
        let time_us = fields.u64()?.cast_signed();
        Ok(Self { time_us, stepped: Duration::from_millis(fields.u64()?) })
    }
}

impl NodeHandle {
    /// As this node's copy of group 0 has it.
    pub(super) fn time_record(&self) -> Result<Option<TimeRecord>, Failure> {
        Ok(self.stored_time_record()?.0)
    }

    /// With the revision of the state that it was read from.
    fn stored_time_record(&self) -> Result<(Option<TimeRecord>, Revision), Failure> {
        let meta = self.host().status().meta().reader();
        let found = read_key(&meta, KEY).map_err(unreadable)?;
        let record = found.map(|it| TimeRecord::decode(it.value)).transpose();
        let damaged = |error| Failure::Fatal(format!("the record of the cluster time: {error}"));
        Ok((record.map_err(damaged)?, meta.revision()))
    }

    /// Returns whether the record was still `old`.
    pub(super) async fn write_time_record(
        &self,
        old: Option<TimeRecord>,
        new: TimeRecord,
    ) -> Result<bool, Failure> {
        let (current, revision) = self.stored_time_record()?;
        let change = PutIfUnchanged::default().only_if_unchanged(KeyRange::single(KEY), revision);
        let command = change.and_put(KEY, new.encode()).command();
        let is_written = current == old && self.host().change_meta(&command).await?;
        if is_written && old.is_some() {
            // Group 0 would otherwise keep every version of its records. After a failure, the next write compacts.
            _ = self.propose(&META, &Command::Compact { revision }).await;
        }
        Ok(is_written)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_keeps_its_bytes() {
        let record = TimeRecord { time_us: 0x0102, stepped: Duration::from_millis(3) };
        let bytes = Bytes::from_static(b"\x02\x01\0\0\0\0\0\0\x03\0\0\0\0\0\0\0");
        assert_eq!(record.encode(), bytes);
        assert_eq!(TimeRecord::decode(bytes), Ok(record));
    }
}
