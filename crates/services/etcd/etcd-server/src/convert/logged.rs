//! Converts the writes in an etcd's log.

use super::{delete, put, txn};
use crate::validate;
use synod_etcd_file::Write;
use synod_mvcc::{Command, LeaseId, Revision};

/// The command that does what a logged write did; `None` for a lease that no etcd grants.
#[must_use]
pub fn logged_write(write: Write) -> Option<Command> {
    Some(match write {
        Write::Put(request) => Command::Put(put(request)),
        Write::Delete(request) => Command::Delete(delete(request)),
        Write::Txn(request) => Command::Txn(txn(request)),
        Write::Compact(request) => Command::Compact { revision: Revision(request.revision) },
        Write::Grant(request) => {
            let lease = LeaseId(request.id);
            if lease == LeaseId::NONE || validate::lease_grant(&request).is_err() {
                return None;
            }
            Command::LeaseGrant { lease, ttl_seconds: request.ttl, linger_seconds: 0 }
        }
        Write::Revoke(request) => Command::LeaseRevoke { lease: LeaseId(request.id) },
    })
}
