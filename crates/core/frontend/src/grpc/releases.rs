//! Recognizes the calls that give up a lock, a lease or another thing that others may wait for. No limit of a user refuses them.

use crate::limits::BODY_TIMEOUT;
use bytes::Bytes;
use futures::{StreamExt, stream};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use prost::Message;
use synod_api::etcdserverpb::request_op::Request;
use synod_api::etcdserverpb::{DeleteRangeRequest, TxnRequest};
use tokio::time::timeout;
use tonic::body::Body;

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

/// A release names one key a few times, so a longer request is none.
const REQUEST_BYTES_MAX: usize = 8 << 10;

/// What gRPC puts before a message: whether it is compressed, and its length.
const PREFIX_BYTES: usize = 5;

/// Whether the call at `path` is a release. It may read the beginning of `body`, and puts that back.
pub(super) async fn is_release(path: &str, body: &mut Body) -> bool {
    if path != DELETE_RANGE && path != TXN {
        return RELEASES.contains(&path);
    }
    let Some(request) = peek(body).await else { return false };
    let Some(([0, ..], message)) = request.split_first_chunk::<PREFIX_BYTES>() else {
        return false;
    };
    if path == TXN {
        TxnRequest::decode(message).is_ok_and(|txn| only_deletes_one_key(&txn))
    } else {
        DeleteRangeRequest::decode(message).is_ok_and(|deletion| deletion.range_end.is_empty())
    }
}

/// A copy of a body; `None` if it is long, slow or broken.
async fn peek(body: &mut Body) -> Option<Vec<u8>> {
    let (mut frames, mut bytes) = (Vec::new(), Vec::new());
    let read = async {
        while let Some(frame) = body.frame().await {
            let data = frame.as_ref().ok().and_then(|frame| frame.data_ref()).cloned();
            // Empty frames must not pile up.
            if data.as_ref().is_some_and(Bytes::is_empty) {
                continue;
            }
            frames.push(frame);
            let data = data?;
            if bytes.len() + data.len() > REQUEST_BYTES_MAX {
                return None;
            }
            bytes.extend_from_slice(&data);
        }
        Some(())
    };
    let is_whole = timeout(BODY_TIMEOUT, read).await == Ok(Some(()));
    let rest = if is_whole { Body::empty() } else { std::mem::take(body) };
    *body = Body::new(StreamBody::new(stream::iter(frames).chain(BodyStream::new(rest))));
    is_whole.then_some(bytes)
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
    use http_body::Frame;
    use synod_api::etcdserverpb::{PutRequest, RangeRequest, RequestOp};
    use tonic::Status;

    /// Sends the message in pieces, and checks that the service still gets all of it.
    async fn judge(path: &str, message: impl Message) -> bool {
        let length = u32::try_from(message.encoded_len()).unwrap().to_be_bytes();
        let sent = [&[0], &length[..], &message.encode_to_vec()].concat();
        let pieces = sent.chunks(3).map(Bytes::copy_from_slice).chain([Bytes::new()]);
        let frames: Vec<Result<_, Status>> = pieces.map(|piece| Ok(Frame::data(piece))).collect();
        let mut body = Body::new(StreamBody::new(stream::iter(frames)));
        let is_release = is_release(path, &mut body).await;
        assert_eq!(body.collect().await.unwrap().to_bytes(), sent);
        is_release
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

    #[tokio::test]
    async fn the_deletion_of_one_key_is_a_release() {
        assert!(judge(DELETE_RANGE, deletion("lock", "")).await);
        assert!(!judge(DELETE_RANGE, deletion("lock/", "lock0")).await);
        assert!(!judge(DELETE_RANGE, deletion(&"k".repeat(2 * REQUEST_BYTES_MAX), "")).await);
        assert!(!judge("/etcdserverpb.KV/Put", deletion("lock", "")).await);
    }

    #[tokio::test]
    async fn a_transaction_is_a_release_unless_it_does_more() {
        let delete = || Request::RequestDeleteRange(deletion("lock", ""));
        let put = || Request::RequestPut(PutRequest::default());
        let read = Request::RequestRange(RangeRequest::default());
        assert!(judge(TXN, txn(&[delete()], &[])).await);
        assert!(judge(TXN, txn(&[delete()], &[read])).await);
        assert!(!judge(TXN, txn(&[delete(), put()], &[])).await);
        assert!(!judge(TXN, txn(&[delete()], &[put()])).await);
        assert!(!judge(TXN, txn(&[], &[])).await);
    }
}
