//! Encodes and decodes the command that reserves timestamps.

use crate::codec::command_tag;
use crate::{Command, Timestamp};
use synod_codec::{DecodeError, Reader, Writer};

/// Writes a reservation, beginning with its tag.
pub(crate) fn write_command(writer: &mut Writer, through_ms: u64) {
    assert!(through_ms <= Timestamp::MILLIS_MAX, "no timestamp has so many milliseconds");
    writer.u8(command_tag::RESERVE_TIMESTAMPS).varint(through_ms);
}

/// Reads the fields of a reservation.
pub(crate) fn read_command(reader: &mut Reader) -> Result<Command, DecodeError> {
    Ok(Command::ReserveTimestamps { through_ms: read_millis(reader)? })
}

/// Reads milliseconds, up to the largest that a timestamp can hold: a reservation beyond it could
/// never be used up.
fn read_millis(reader: &mut Reader) -> Result<u64, DecodeError> {
    match reader.varint()? {
        ms if ms <= Timestamp::MILLIS_MAX => Ok(ms),
        _ => Err(DecodeError::Invalid("milliseconds beyond the last timestamp")),
    }
}
