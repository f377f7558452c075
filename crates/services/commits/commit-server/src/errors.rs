//! The errors of commits and reads. Each names what it is about. Participants build theirs from the public ones.

use bytes::Bytes;
use synod_access::{Access, Failure, NoTree, Refused};
use synod_auth::{Denied, Need};
use synod_frontend::grpc::status;
use synod_mvcc::{KeyRange, Part, Refusal, UpdateRefusal};
use synod_service::errors::{failure, invalid};
use synod_transaction::{READ_BYTES_MAX, Reason, Rejection};
use tonic::{Code, Status};

/// How many characters of a name an error repeats. It travels in a header.
const SHOWN_CHARS_MAX: usize = 200;

/// A client's text, in quotes and without control characters.
#[must_use]
pub fn quoted(text: &[u8]) -> String {
    let text = String::from_utf8_lossy(text);
    let shown: String = text.chars().take(SHOWN_CHARS_MAX).collect();
    format!("{shown:?}{}", if shown.len() < text.len() { "..." } else { "" })
}

pub(crate) fn place(key_space: &str) -> String {
    match key_space {
        "" => "the default key space".to_owned(),
        name => format!("the key space {}", quoted(name.as_bytes())),
    }
}

pub(crate) fn key_in(key_space: &str, key: &[u8]) -> String {
    format!("{} in {}", quoted(key), place(key_space))
}

/// The error of a request that certainly wrote nothing.
#[must_use]
pub fn refused(code: Code, text: &str) -> Status {
    status(code, &format!("synod: {text}"), true)
}

/// The same error, of a request that certainly wrote nothing.
#[must_use]
pub fn certain(error: Status) -> Status {
    status(error.code(), error.message(), true)
}

/// Adds what an error is about.
#[must_use]
pub fn about(what: &str, error: &Status) -> Status {
    let why = error.message().trim_start_matches("synod: ").trim_start_matches("etcdserver: ");
    refused(error.code(), &format!("{what}: {why}"))
}

/// A failure from before the transaction began.
pub(crate) fn in_key_space(name: &str, failed: Failure) -> Status {
    match failed {
        // Clients recognize the errors of their own login by etcd's texts.
        _ if name.is_empty() => certain(failure(failed)),
        Failure::Refused(Refused::Denied(Denied::NoUser)) => refused(
            Code::PermissionDenied,
            &format!(
                "{} has users of its own: give credentials for it, with `synod txn` by --keyspace-user",
                place(name)
            ),
        ),
        _ => about(&place(name), &failure(failed)),
    }
}

/// Like [`in_key_space`], with the first key of `uses` to which the client lacks a right.
pub(crate) fn denied(name: &str, uses: Option<(&Access, Part)>, failed: Failure) -> Status {
    let is_denied = failed == Failure::Refused(Refused::Denied(Denied::NotPermitted));
    let Some((access, part)) = uses.filter(|_| is_denied) else {
        return in_key_space(name, failed);
    };
    let compared = part.conditions.iter().map(|condition| &condition.range.start);
    let increments = part.writes.iter().filter(|(_, write)| write.is_increment());
    let read = compared.chain(increments.map(|(key, _)| key)).map(|key| (key, true));
    let mut keys = part.writes.iter().map(|(key, write)| (key, write.is_guard())).chain(read);
    let lacking = keys.find(|(key, reads)| {
        let key = KeyRange::single((*key).clone());
        !access.allows(&if *reads { Need::Read(key) } else { Need::Write(key) })
    });
    let Some((key, reads)) = lacking else { return in_key_space(name, failed) };
    let user = quoted(access.user().unwrap_or_default().as_bytes());
    let (verb, key) = (if reads { "read" } else { "write" }, key_in(name, key));
    refused(
        Code::PermissionDenied,
        &format!("permission denied: the user {user} may not {verb} {key}"),
    )
}

pub(crate) fn acl_forbids(key: &Bytes) -> Status {
    let text = format!(
        "permission denied by an ACL for the znode {}: if the ACL names a digest, give that",
        quoted(key)
    );
    refused(Code::PermissionDenied, &text)
}

/// Why the group of `place`, such as `the default key space`, did not take `part`, or could not be read.
#[must_use]
pub fn aborted(place: &str, part: &Part, reason: Reason) -> Status {
    let (code, why) = match reason {
        Reason::Refused(Refusal::Znode { at, reason }) => return znode(&part.writes[at].0, reason),
        Reason::Refused(Refusal::ZnodeUnreadable { at }) => {
            return acl_forbids(&part.conditions[at].range.start);
        }
        Reason::Refused(Refusal::Update { at, reason }) => not_updated(&part.writes[at].0, reason),
        Reason::Refused(Refusal::KeysInTree) => {
            (Code::FailedPrecondition, NoTree::KeysInTheWay.to_string())
        }
        Reason::Refused(Refusal::NotPermitted) => (
            Code::PermissionDenied,
            "its keys below `zk:/` are znodes, which a commit cannot change there".into(),
        ),
        Reason::Refused(Refusal::LeaseNotFound) => (
            Code::Unavailable,
            "the lifetime of the id ended before the commit: give a longer one".into(),
        ),
        Reason::Refused(Refusal::Paused) => {
            (Code::Unavailable, "a backup or a read has paused its commits: retry".into())
        }
        Reason::Refused(_) | Reason::Contended => {
            (Code::Unavailable, "other clients kept holding or changing the keys: retry".into())
        }
        Reason::Unreachable => (
            Code::Unavailable,
            "no response in time: retry, and see `synod status` if this lasts".into(),
        ),
        Reason::Rejected(Rejection::NoSuchGroup) => (Code::NotFound, "it was deleted".into()),
        Reason::Rejected(Rejection::TooLarge) => (
            Code::InvalidArgument,
            format!(
                "too large: a part must fit one log entry, and a read returns at most {READ_BYTES_MAX} bytes"
            ),
        ),
        Reason::Rejected(Rejection::DiskFull) => (
            Code::ResourceExhausted,
            "a member's disk is nearly full, or its quota is used up: `synod cluster health` says which".into(),
        ),
    };
    refused(code, &format!("{place}: {why}"))
}

/// Why the group of `place` takes no new data, as far as this node can tell. `access` leads to that group, and `disk_full` is the
/// explanation for a full disk.
#[must_use]
pub fn without_space(place: &str, access: &Access, disk_full: &str) -> Status {
    let node = access.as_node();
    let has_replica = node.revision().is_ok();
    if !has_replica {
        return aborted(place, &Part::default(), Reason::Rejected(Rejection::DiskFull));
    }
    let why = if node.status().is_over_quota {
        "its quota is used up: delete keys and compact, or raise the quota"
    } else {
        disk_full
    };
    refused(Code::ResourceExhausted, &format!("{place}: {why}"))
}

/// Refuses a commit whose part for `place` has more than `limit` of `unit`, such as `operations`.
pub fn check_size(place: &str, size: usize, unit: &str, limit: usize) -> Result<(), Status> {
    if size <= limit {
        return Ok(());
    }
    Err(invalid(&format!(
        "the part for {place} has {size} {unit}, and the limit is {limit}: split the commit"
    )))
}

/// A commit names one thing in two of its operations.
#[must_use]
pub fn written_twice(what: &str) -> Status {
    invalid(&format!("the commit writes {what} twice: write it once"))
}

fn not_updated(key: &Bytes, reason: UpdateRefusal) -> (Code, String) {
    let key = quoted(key);
    match reason {
        UpdateRefusal::KeyNotFound => (
            Code::NotFound,
            format!(
                "cannot keep the lease of {key}: the key does not exist, perhaps because its lease has ended"
            ),
        ),
        UpdateRefusal::NotAnInteger => (
            Code::FailedPrecondition,
            format!(
                "cannot increment {key}: its value is no decimal integer of 64 bits. Put one, or delete the key"
            ),
        ),
        UpdateRefusal::OutOfBounds => {
            (Code::OutOfRange, format!("cannot increment {key}: the sum is out of bounds"))
        }
    }
}

fn znode(key: &Bytes, reason: synod_znodes::Refusal) -> Status {
    let (code, why) = match reason {
        synod_znodes::Refusal::NoAuth => return acl_forbids(key),
        synod_znodes::Refusal::NoNode => {
            (Code::NotFound, "it has no parent: create that first".to_owned())
        }
        synod_znodes::Refusal::BadArguments => (Code::InvalidArgument, reason.to_string()),
        _ => (Code::FailedPrecondition, reason.to_string()),
    };
    refused(code, &format!("cannot write the znode {}: {why}", quoted(key)))
}

pub(crate) fn id_taken(id: &str) -> Status {
    refused(Code::FailedPrecondition, &format!("{id} belongs to another commit: use a new id"))
}

pub(crate) fn unknown(id: &str) -> Status {
    let advice = match id {
        "" => "read the keys to find out, and give an id next time",
        _ => "retry with the same id, or ask for its outcome",
    };
    let text = format!(
        "synod: no decision was confirmed in time, so the commit may or may not take effect: {advice}"
    );
    status(Code::Unavailable, &text, false)
}
