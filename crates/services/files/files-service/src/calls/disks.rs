//! Converts the messages about disks.

use crate::errors::status_of;
use synod_api::synod::files::v1 as pb;
use synod_api::synod::files::v1::disk::State;
use synod_files_server::{DiskError, DiskState, DiskStatus, MemberDisks};
use synod_frontend::grpc::status;
use tonic::{Code, Status};

pub(super) fn member(MemberDisks { id, name, disks }: MemberDisks) -> pb::MemberDisks {
    let is_silent = disks.is_none();
    pb::MemberDisks {
        member: id,
        name,
        is_silent,
        disks: disks.into_iter().flatten().map(disk).collect(),
    }
}

fn disk(DiskStatus { path, state, cause, chunks, bytes, room }: DiskStatus) -> pb::Disk {
    let state = match state {
        DiskState::InUse => State::InUse,
        DiskState::Full => State::Full,
        DiskState::ReadOnly => State::ReadOnly,
        DiskState::Removing => State::Removing,
        DiskState::Opening => State::Opening,
        DiskState::Stalled => State::Stalled,
        DiskState::Failed => State::Failed,
        DiskState::Refused => State::Refused,
    };
    pb::Disk {
        path,
        state: state.into(),
        cause,
        chunks,
        bytes,
        free_bytes: room.free_bytes,
        total_bytes: room.total_bytes,
        reserve_bytes: room.reserve_bytes,
    }
}

pub(super) fn failure(error: DiskError) -> Status {
    let text = format!("synod: {error}");
    match error {
        DiskError::Refused(_) => status(Code::FailedPrecondition, &text, true),
        DiskError::Silent => status(Code::Unavailable, &text, false),
        DiskError::Failed(error) => status_of(error),
    }
}
