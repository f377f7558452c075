//! Errors that only one place returns, or whose text depends on the request.

use super::{Error, status};
use std::io;
use std::path::Path;
use std::time::Duration;
use synod_backend::{AlarmRefusal, BroadcastRefusal, KeySpaceRefusal, PlanRefusal};
use synod_mvcc::SequencerError;
use tonic::{Code, Status};

/// The claim to a lock, or its session, ended while the call waited. Nothing is left of the claim.
#[must_use]
pub fn lock_lost() -> Status {
    status(Code::Unknown, "mutex: session is expired", true)
}

/// Like [`lock_lost`], in an election. There, etcd reports a victory.
#[must_use]
pub fn campaign_lost() -> Status {
    status(Code::Unknown, "election: session is expired", true)
}

/// The key spaces of teams cannot be changed so.
#[must_use]
pub fn key_space_refused(reason: KeySpaceRefusal) -> Status {
    let code = match reason {
        KeySpaceRefusal::BadName | KeySpaceRefusal::BadPort | KeySpaceRefusal::BadBackup => {
            Code::InvalidArgument
        }
        KeySpaceRefusal::Exists | KeySpaceRefusal::PortTaken | KeySpaceRefusal::PortInUse(_) => {
            Code::AlreadyExists
        }
        KeySpaceRefusal::NotFound => Code::NotFound,
        KeySpaceRefusal::NoGroup(_)
        | KeySpaceRefusal::MemberSilent
        | KeySpaceRefusal::OldClusterForRestore
        | KeySpaceRefusal::TooManyRestores
        | KeySpaceRefusal::RestoreGivenUp
        | KeySpaceRefusal::RestoreLostHost(_)
        | KeySpaceRefusal::Unavailable
        | KeySpaceRefusal::OldHosts
        | KeySpaceRefusal::OldCluster => Code::FailedPrecondition,
    };
    status(code, &format!("synod: {reason}"), true)
}

/// The alarm is not raised.
#[must_use]
pub fn alarm_refused(reason: AlarmRefusal) -> Status {
    status(Code::FailedPrecondition, &format!("synod: {reason}"), true)
}

/// A request names an action or a kind of alarm that the protocol does not define.
#[must_use]
pub fn unknown_alarm() -> Status {
    let text = "synod: the action must be GET, ACTIVATE or DEACTIVATE, and the alarm NONE, NOSPACE or CORRUPT";
    status(Code::InvalidArgument, text, true)
}

/// Nothing can be planned.
#[must_use]
pub fn plan_refused(reason: PlanRefusal) -> Status {
    let code = match reason {
        PlanRefusal::NoMember => Code::NotFound,
        PlanRefusal::OldCluster | PlanRefusal::NoPlan(_) => Code::FailedPrecondition,
    };
    status(code, &format!("synod: {reason}"), true)
}

/// The message is not sent.
#[must_use]
pub fn broadcast_refused(reason: BroadcastRefusal) -> Status {
    let code = match reason {
        BroadcastRefusal::OldCluster => Code::FailedPrecondition,
        BroadcastRefusal::TooLarge => Code::InvalidArgument,
        BroadcastRefusal::TooMany => Code::ResourceExhausted,
    };
    status(code, &format!("synod: {reason}"), true)
}

/// The election has no leader.
#[must_use]
pub fn no_leader_elected() -> Status {
    status(Code::Unknown, "election: no leader", true)
}

/// The caller of a proclamation no longer leads.
#[must_use]
pub fn not_leading() -> Status {
    status(Code::Unknown, "election: not leader", true)
}

/// A proclamation or resignation names no leader.
#[must_use]
pub fn no_leader_key() -> Status {
    status(Code::Unknown, "\"leader\" field must be provided", true)
}

/// Like [`lock_lost`], in Synod's own service.
#[must_use]
pub fn claim_lost() -> Status {
    let text = "synod: the claim ended before it was granted: it was released, or its session \
                ended; open a session if need be, and acquire again";
    status(Code::FailedPrecondition, text, true)
}

/// An acquisition names no session.
#[must_use]
pub fn no_lease() -> Status {
    let text = "synod: a lock needs a session's lease; open one with OpenSession, or grant a lease";
    status(Code::InvalidArgument, text, true)
}

/// A semaphore has an impossible number of permits.
#[must_use]
pub fn bad_permits() -> Status {
    let text = "synod: a semaphore has 1 to 1,000,000 permits, the same number in all its claims";
    status(Code::InvalidArgument, text, true)
}

/// A lock-delay is negative or does not fit into 32 bits. The key space refuses others that are too
/// long.
#[must_use]
pub fn bad_lock_delay() -> Status {
    let text = "synod: a lock-delay must be 0 to 60 seconds";
    status(Code::InvalidArgument, text, true)
}

/// A text is not a sequencer.
#[must_use]
pub fn bad_sequencer(error: &SequencerError) -> Status {
    let text = format!("synod: not a sequencer: {error}; send the text that Acquire returned");
    status(Code::InvalidArgument, &text, true)
}

/// The cluster cannot be upgraded to version `newest`, because of `obstacles`.
#[must_use]
pub fn not_upgradable(newest: u32, obstacles: &str) -> Status {
    let text = format!("synod: the cluster cannot be upgraded to version {newest}: {obstacles}");
    status(Code::FailedPrecondition, &text, true)
}

/// The server stops while a claim waits. `withdrawn` states whether the claim was certainly
/// withdrawn.
#[must_use]
pub fn stopped_in_wait(withdrawn: bool) -> Status {
    let (code, text) = Error::Stopped.parts();
    status(code, text, withdrawn)
}

/// A feature that Synod does not have. The text names it, and what to use instead.
#[must_use]
pub fn unimplemented(what_and_instead: &str) -> Status {
    status(Code::Unimplemented, what_and_instead, true)
}

/// As many snapshots are being sent as may be at a time.
#[must_use]
pub fn too_many_snapshots(limit: usize) -> Status {
    let text = format!(
        "synod: this member already sends {limit} snapshots; wait for one to end, or ask another \
         member"
    );
    status(Code::ResourceExhausted, &text, true)
}

/// The temporary files of a snapshot cannot be written or read.
#[must_use]
pub fn snapshot_failed(directory: &Path, error: &io::Error) -> Status {
    let text = format!(
        "synod: cannot write the snapshot to {}: {error}; it needs twice the size of all keys and \
         values there; free some space, set TMPDIR of this member to another directory, or ask \
         another member",
        directory.display()
    );
    status(Code::ResourceExhausted, &text, true)
}

/// The client has read nothing of its snapshot for `limit`.
#[must_use]
pub fn snapshot_stalled(limit: Duration) -> Status {
    let text = format!(
        "synod: the snapshot is incomplete: its client read nothing for {limit:?}, and others may \
         wait for its place; request it again, and write it to a faster disk"
    );
    status(Code::Aborted, &text, true)
}

/// The client reads its backup so slowly that the engine would keep too much history.
#[must_use]
pub fn backup_too_slow() -> Status {
    let text = "synod: the backup is incomplete: its client read too slowly, and meanwhile this member \
                cannot free the space of compacted history; repeat it on a machine with a faster \
                connection or disk";
    status(Code::Aborted, text, true)
}

/// A request over the size limit, in bytes. The text is that of gRPC for Go.
#[must_use]
pub fn oversized(found: u64, limit: u64) -> Status {
    let text = format!("grpc: received message larger than max ({found} vs. {limit})");
    status(Code::ResourceExhausted, &text, true)
}

/// A response that is too large to be sent, in bytes. The text is that of gRPC for Go. The request
/// may have been carried out.
#[must_use]
pub fn unsendable(found: u64, limit: u64) -> Status {
    let text = format!("grpc: trying to send message larger than max ({found} vs. {limit})");
    status(Code::ResourceExhausted, &text, false)
}

/// The client's deadline is over. Only a client whose clock is slow receives this.
#[must_use]
pub fn deadline_exceeded() -> Status {
    status(Code::DeadlineExceeded, "context deadline exceeded", false)
}

/// The request panicked in this member. It may have been carried out.
#[must_use]
pub fn panicked() -> Status {
    let text = "synod: the request panicked, which is a bug; see the log of this member";
    status(Code::Internal, text, false)
}

/// A znode of another tree cannot be taken over.
#[must_use]
pub fn invalid_znode(why: &str) -> Status {
    status(Code::InvalidArgument, &format!("synod: {why}"), false)
}

/// A password is longer than bcrypt can read. The text and the code are etcd's.
#[must_use]
pub fn password_too_long() -> Status {
    status(Code::Unknown, "bcrypt: password length exceeds 72 bytes", true)
}
