//! Recognizes the calls that give up a lock, a lease or another thing that others may wait for. No limit of a user refuses them.

use prost::Message;
use synod_api::etcdserverpb::request_op::Request;
use synod_api::etcdserverpb::{DeleteRangeRequest, TxnRequest};

/// The calls that do nothing else.
const RELEASES: [&str; 7] = [
    "/etcdserverpb.Lease/LeaseRevoke",
    "/v3lockpb.Lock/Unlock",
    "/v3electionpb.Election/Resign",
    "/synod.lock.v1.Locks/Release",
    "/synod.files.v1.Files/AbortUpload",
    "/synod.streams.v1.Streams/AbortTransaction",
    "/synod.compute.v1.Jobs/Cancel",
];

/// etcd's libraries have locks and elections of their own, which they release with one of these two calls.
const DELETE_RANGE: &str = "/etcdserverpb.KV/DeleteRange";
const TXN: &str = "/etcdserverpb.KV/Txn";

/// Whether the call at `path` is a release. `message` is its request, if that is short.
pub(super) fn is_release(path: &str, message: Option<&[u8]>) -> bool {
    match (path, message) {
        (TXN, Some(message)) => {
            TxnRequest::decode(message).is_ok_and(|txn| only_deletes_one_key(&txn))
        }
        (DELETE_RANGE, Some(message)) => {
            DeleteRangeRequest::decode(message).is_ok_and(|deletion| deletion.range_end.is_empty())
        }
        _ => RELEASES.contains(&path),
    }
}

/// Whether a transaction deletes one key if its comparisons hold, and otherwise at most reads one.
fn only_deletes_one_key(txn: &TxnRequest) -> bool {
    let deletes_one = match txn.success.as_slice() {
        [only] => {
            matches!(&only.request, Some(Request::RequestDeleteRange(deletion)) if deletion.range_end.is_empty())
        }
        _ => false,
    };
    let reads_at_most_one = match txn.failure.as_slice() {
        [] => true,
        [only] => {
            matches!(&only.request, Some(Request::RequestRange(range)) if range.range_end.is_empty())
        }
        _ => false,
    };
    deletes_one && reads_at_most_one
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_api::etcdserverpb::{PutRequest, RangeRequest, RequestOp};

    fn judge(path: &str, message: &impl Message) -> bool {
        is_release(path, Some(&message.encode_to_vec()))
    }

    fn deletion(key: &str, range_end: &'static str) -> DeleteRangeRequest {
        let key = key.to_owned().into();
        DeleteRangeRequest { key, range_end: range_end.into(), prev_kv: false }
    }

    fn txn(success: &[Request], failure: &[Request]) -> TxnRequest {
        let operations = |requests: &[Request]| {
            requests.iter().map(|request| RequestOp { request: Some(request.clone()) }).collect()
        };
        TxnRequest { compare: vec![], success: operations(success), failure: operations(failure) }
    }

    #[test]
    fn the_deletion_of_one_key_is_a_release() {
        assert!(judge(DELETE_RANGE, &deletion("lock", "")));
        assert!(!judge(DELETE_RANGE, &deletion("lock/", "lock0")));
        assert!(!is_release(DELETE_RANGE, None));
        assert!(!judge("/etcdserverpb.KV/Put", &deletion("lock", "")));
    }

    #[test]
    fn a_transaction_is_a_release_unless_it_does_more() {
        let delete = || Request::RequestDeleteRange(deletion("lock", ""));
        let put = || Request::RequestPut(PutRequest::default());
        let read = Request::RequestRange(RangeRequest::default());
        assert!(judge(TXN, &txn(&[delete()], &[])));
        assert!(judge(TXN, &txn(&[delete()], &[read])));
        assert!(!judge(TXN, &txn(&[delete(), put()], &[])));
        assert!(!judge(TXN, &txn(&[delete()], &[put()])));
        assert!(!judge(TXN, &txn(&[], &[])));
    }
}
