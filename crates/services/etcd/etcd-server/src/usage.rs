//! Reports large reads, failed conditions and the progress of watches to [`synod_frontend::usage`], and accounts requests within streams.

use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use synod_frontend::GRPC_PROTOCOL;
use synod_frontend::accounting::{Entry, Object, RequestError};
use synod_frontend::usage::{Backlog, Followed, Lag, Unit, client_name};
use synod_mvcc::{
    KeyRange, Range, RangeEnd, RangeReply, Revision, Txn, TxnOperation, TxnOperationReply,
    TxnReply, WatchStream,
};
use synod_service::Call;
use tokio::sync::watch;
use tonic::Status;

fn client(call: &Call) -> String {
    client_name(call.access.address(), call.access.user())
}

/// Accounts a request that is a message of a stream. Its bytes count for the stream.
pub(crate) fn account(
    call: &Call,
    name: &'static str,
    object: Object,
    error: Option<RequestError>,
) {
    let mut entry = Entry::new(GRPC_PROTOCOL, name, call.access.address());
    entry.set_user(&call.access);
    (entry.whole.object, entry.whole.error) = (object, error);
    call.accounting.add(entry, Duration::ZERO);
}

pub(crate) fn record_range(call: &Call, range: &Range, reply: &RangeReply) {
    if range.range.end == RangeEnd::Single {
        return;
    }
    let visited = if range.needs_everything() { reply.count } else { reply.keys.len() as u64 };
    let bytes = reply.keys.iter().map(|it| (it.key.len() + it.value.len()) as u64).sum();
    call.usage.range_read(&client(call), range.range.common_prefix(), visited, bytes);
}

/// A reply does not say which condition has failed, so it counts for the keys of all.
pub(crate) fn record_txn(call: &Call, txn: &Txn, reply: &TxnReply) {
    if txn.success.iter().any(|operation| !matches!(operation, TxnOperation::Range(_))) {
        let mut keys: Vec<_> = txn.compares.iter().map(|compare| &compare.range.start).collect();
        keys.sort_unstable();
        keys.dedup();
        keys.into_iter().for_each(|key| call.usage.conditional_write(key, reply.succeeded));
    }
    let operations = if reply.succeeded { &txn.success } else { &txn.failure };
    for pair in operations.iter().zip(&reply.replies) {
        match pair {
            (TxnOperation::Range(range), TxnOperationReply::Range(reply)) => {
                record_range(call, range, reply);
            }
            (TxnOperation::Txn(txn), TxnOperationReply::Txn(reply)) => record_txn(call, txn, reply),
            _ => {}
        }
    }
}

/// How far a stream of watches has come. The stream does not run while its client reads nothing, so others must be able to look.
pub(crate) struct WatchProgress {
    followed: Followed<Sent>,
    /// The watch that had the last events.
    last_id: Option<i64>,
}

#[derive(Debug)]
struct Sent {
    client: String,
    newest: watch::Receiver<u64>,
    revision: AtomicU64,
    is_behind: AtomicBool,
    /// Of the watch that had the last events.
    range: Mutex<Option<KeyRange>>,
}

impl WatchProgress {
    pub(crate) fn follow(call: &Call) -> Result<Self, Status> {
        let sent = Sent {
            client: client(call),
            newest: call.revision_changed()?,
            revision: AtomicU64::new(0),
            is_behind: AtomicBool::new(false),
            range: Mutex::default(),
        };
        Ok(Self { followed: call.usage.follow(Arc::new(sent)), last_id: None })
    }

    /// A watch is sent its events up to `revision`.
    pub(crate) fn events(&mut self, id: i64, stream: &WatchStream, revision: Revision) {
        let sent = &self.followed.backlog;
        if self.last_id.replace(id) != Some(id) {
            *sent.range() = stream.range_of(id).cloned();
        }
        sent.advance(revision, true);
    }

    /// Nothing is left to send up to `revision`.
    pub(crate) fn everything(&self, revision: Revision) {
        self.followed.backlog.advance(revision, false);
    }
}

impl Sent {
    /// Only the stream's task calls it.
    fn advance(&self, revision: Revision, is_behind: bool) {
        let revision = revision.0.unsigned_abs().max(self.revision.load(Ordering::Relaxed));
        self.revision.store(revision, Ordering::Relaxed);
        self.is_behind.store(is_behind, Ordering::Relaxed);
    }

    fn range(&self) -> MutexGuard<'_, Option<KeyRange>> {
        self.range.lock()
    }
}

impl Backlog for Sent {
    fn lag(&self) -> Option<Lag> {
        self.is_behind.load(Ordering::Relaxed).then(|| Lag {
            client: self.client.clone(),
            prefix: self.range().as_ref().map(|it| it.common_prefix().to_vec()).unwrap_or_default(),
            unit: Unit::Revisions,
            sent: self.revision.load(Ordering::Relaxed),
            newest: *self.newest.borrow(),
        })
    }
}
