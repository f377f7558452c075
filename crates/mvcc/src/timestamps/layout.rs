//! The record of reserved timestamps in the engine.

use crate::Fatal;
use crate::layout::{Kind, Layout, check_form};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};

/// The kinds of records that the service stores, in key order.
pub(crate) const KINDS: &[Kind] = &[Kind::Timestamps];

const TIMESTAMPS_FORM: u8 = 1;

impl Layout {
    /// The key of the record of reserved timestamps.
    pub(crate) fn timestamps(&self) -> Bytes {
        self.start(Kind::Timestamps, 0).into()
    }
}

/// Encodes the record of the last reserved millisecond.
pub(super) fn encode_timestamps(through_ms: u64) -> Bytes {
    let mut writer = Writer::with_capacity(11);
    writer.u8(TIMESTAMPS_FORM).varint(through_ms);
    writer.into_bytes()
}

/// Decodes the last reserved millisecond.
pub(super) fn read_timestamps(raw: Bytes) -> Result<u64, Fatal> {
    let read = || -> Result<u64, DecodeError> {
        let mut reader = Reader::new(raw);
        check_form(&mut reader, TIMESTAMPS_FORM, "timestamps record")?;
        let through_ms = reader.varint()?;
        reader.finish()?;
        Ok(through_ms)
    };
    read().map_err(|error| Fatal::corrupt(format!("the reserved timestamps: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_record_is_written_as_documented() {
        assert_eq!(encode_timestamps(300).as_ref(), b"\x01\xac\x02");
    }

    proptest! {
        #[test]
        fn the_record_survives_a_round_trip(through_ms: u64) {
            prop_assert_eq!(read_timestamps(encode_timestamps(through_ms)), Ok(through_ms));
        }

        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = read_timestamps([&[TIMESTAMPS_FORM][..], &raw].concat().into());
            let _ = read_timestamps(raw.into());
        }
    }
}
