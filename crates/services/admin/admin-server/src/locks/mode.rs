//! Converts the modes of locks between messages and the key space.

use crate::errors::bad_permits;
use pb::mode::Kind;
use synod_api::synod::lock::v1 as pb;
use synod_mvcc::Mode;
use tonic::Status;

/// The mode that a request names; exclusive if it names none.
pub(super) fn of_message(mode: Option<pb::Mode>) -> Result<Mode, Status> {
    match mode.and_then(|mode| mode.kind) {
        None | Some(Kind::Exclusive(_)) => Ok(Mode::Exclusive),
        Some(Kind::Shared(_)) => Ok(Mode::Shared),
        Some(Kind::Permits(count)) => Mode::permits(count).ok_or_else(bad_permits),
    }
}

/// The message for a mode.
pub(super) fn message(mode: Mode) -> pb::Mode {
    let kind = match mode {
        Mode::Exclusive => Kind::Exclusive(pb::Exclusive {}),
        Mode::Shared => Kind::Shared(pb::Shared {}),
        Mode::Permits(count) => Kind::Permits(count.get()),
    };
    pb::Mode { kind: Some(kind) }
}
