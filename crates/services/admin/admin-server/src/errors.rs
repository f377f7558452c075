//! The errors that only Synod's own services return. They share the others with etcd's API.

use crate::limits::{BACKUP_DIRECTORY_BYTES_MAX, BACKUP_NAME_BYTES_MAX};
use synod_access::TimeRefusal;
use synod_frontend::grpc::status;
use synod_mvcc::SequencerError;
use tonic::{Code, Status};

/// The claim to a lock, or its session, ended while the call waited. Nothing is left of the claim.
pub(crate) fn claim_lost() -> Status {
    let text = "synod: the claim ended before it was granted: it was released, or its session \
                ended; open a session if need be, and acquire again";
    status(Code::FailedPrecondition, text, true)
}

/// An acquisition names no session.
pub(crate) fn no_lease() -> Status {
    let text = "synod: a lock needs a session's lease; open one with OpenSession, or grant a lease";
    status(Code::InvalidArgument, text, true)
}

/// A semaphore has an impossible number of permits.
pub(crate) fn bad_permits() -> Status {
    let text = "synod: a semaphore has 1 to 1,000,000 permits, the same number in all its claims";
    status(Code::InvalidArgument, text, true)
}

/// A lock-delay is negative or does not fit into 32 bits. The key space refuses others that are too
/// long.
pub(crate) fn bad_lock_delay() -> Status {
    let text = "synod: a lock-delay must be 0 to 60 seconds";
    status(Code::InvalidArgument, text, true)
}

/// A text is not a sequencer.
pub(crate) fn bad_sequencer(error: &SequencerError) -> Status {
    let text = format!("synod: not a sequencer: {error}; send the text that Acquire returned");
    status(Code::InvalidArgument, &text, true)
}

/// The cluster cannot be upgraded to version `newest`, because of `obstacles`.
pub(crate) fn not_upgradable(newest: u32, obstacles: &str) -> Status {
    let text = format!("synod: the cluster cannot be upgraded to version {newest}: {obstacles}");
    status(Code::FailedPrecondition, &text, true)
}

/// A request about the cluster time is refused.
pub(crate) fn time_unchanged(refusal: TimeRefusal) -> Status {
    let text = match refusal {
        TimeRefusal::OldCluster => {
            "synod: before cluster version 4, the cluster does not wait for an operator to accept its time; \
             `synod cluster upgrade` raises the version"
        }
        TimeRefusal::NoAgreement => {
            "synod: no majority of the members responds with clocks that agree; `synod cluster health` \
             shows which members are down, and their clocks"
        }
        TimeRefusal::NotForTests => {
            "synod: only a cluster that was created with --test-cluster allows this, and no other \
             cluster can become one"
        }
        TimeRefusal::TooFar => {
            "synod: all steps of the cluster time may add up to 100 years at most"
        }
    };
    status(Code::FailedPrecondition, text, true)
}

/// The client reads its backup so slowly that the engine would keep too much history.
pub(crate) fn backup_too_slow() -> Status {
    let text = "synod: the backup is incomplete: its client read too slowly, and meanwhile this member \
                cannot free the space of compacted history; repeat it on a machine with a faster \
                connection or disk";
    status(Code::Aborted, text, true)
}

/// The client is to use the calls that export one state each.
pub(crate) fn no_cluster_export() -> Status {
    let text = "synod: only the cluster's own port exports it as a whole, from cluster version 3 on; use Export";
    status(Code::Unimplemented, text, true)
}

/// The client would store a backup that lacks a service, and not say so.
pub(crate) fn backup_client_too_old(service: &str) -> Status {
    let text =
        format!("synod: this command cannot save the {service}: use the release of the cluster");
    status(Code::FailedPrecondition, &text, true)
}

/// A backup of the cluster cannot have its files.
pub(crate) fn files_not_saved(error: synod_files_server::Error) -> Status {
    let text =
        format!("synod: the files cannot be saved: {error}; --skip-files saves everything else");
    status(crate::files::errors::status_of(error).code(), &text, true)
}

/// A znode of another tree cannot be taken over.
pub(crate) fn invalid_znode(why: &str) -> Status {
    status(Code::InvalidArgument, &format!("synod: {why}"), false)
}

/// Without authentication any client could export the master secret, and use the access keys once it is enabled.
pub(crate) fn secret_needs_authentication() -> Status {
    let text =
        "synod: the master secret is shown only to administrators: run `synod auth enable` first";
    status(Code::FailedPrecondition, text, true)
}

/// The record of a backup is incomplete or too long.
pub(crate) fn bad_backup_record() -> Status {
    let text = format!(
        "synod: the record of a backup needs a name of 1 to {BACKUP_NAME_BYTES_MAX} bytes, the origin \
         `cluster` or `key space NAME`, and a directory of at most {BACKUP_DIRECTORY_BYTES_MAX} bytes"
    );
    status(Code::InvalidArgument, &text, true)
}

/// Older releases may still reopen the data directories.
pub(crate) fn no_backup_records() -> Status {
    let text =
        "synod: the cluster records its backups from version 3 on: run `synod cluster upgrade`";
    status(Code::FailedPrecondition, text, true)
}
