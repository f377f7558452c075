//! `RangeStream`: a list in chunks, all of one revision.
//!
//! A chunk is read when there is room to send it, and nothing is held between two chunks: no view
//! of the engine, and no permit for scans. So a slow client costs two chunks, one of which is being
//! sent, however long the list is. A compaction that passes the revision ends the stream.

use crate::limits::FIRST_CHUNK_KEYS;
use crate::proto::etcdserverpb as pb;
use crate::{convert, usage};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{BoxStream, once, try_unfold};
use prost::Message;
use std::future::ready;
use synod_mvcc::{KeyRange, Range, RangeEnd, RangeReply, ReadError, Reader, Revision};
use synod_service::{Call, header};
use tonic::Status;

/// The responses of one call.
pub(crate) type Chunks = BoxStream<'static, Result<pb::RangeStreamResponse, Status>>;

/// An answer that is one chunk.
pub(crate) fn whole(answer: pb::RangeResponse) -> Chunks {
    once(ready(Ok(chunk(answer)))).boxed()
}

/// Reads the first chunk, which decides the revision. The stream reads the others.
pub(crate) async fn open(base: Call, request: pb::RangeRequest) -> Result<Chunks, Status> {
    let list = List::new(request, base.limits().request_bytes_max);
    let (first, rest) = list.next(&base).await?;
    let others = try_unfold((base, rest), |(base, rest)| async move {
        let Some(list) = rest else { return Ok(None) };
        let (next, rest) = list.next(&base).await?;
        Ok(Some((next, (base, rest))))
    });
    Ok(once(ready(Ok(first))).chain(others).boxed())
}

fn chunk(answer: pb::RangeResponse) -> pb::RangeStreamResponse {
    pb::RangeStreamResponse { range_response: Some(answer) }
}

/// What is left of a list.
#[derive(Clone)]
struct List {
    /// The keys that are left, and the limit that is left (0 for none).
    rest: Range,
    /// Whether the local state is recent enough.
    serializable: bool,
    /// How many keys the next chunk has, unless they are large.
    chunk_keys: u64,
    /// The intended size of a chunk.
    chunk_bytes: usize,
    /// How many keys were sent.
    sent: u64,
    /// The newest revision when the first chunk was read.
    newest: Option<Revision>,
}

impl List {
    fn new(request: pb::RangeRequest, chunk_bytes: usize) -> Self {
        let serializable = request.serializable;
        let mut rest = convert::range(request);
        rest.revision = rest.revision.filter(|asked| asked.0 > 0);
        Self {
            rest,
            serializable,
            chunk_keys: FIRST_CHUNK_KEYS,
            chunk_bytes,
            sent: 0,
            newest: None,
        }
    }

    /// Reads the next chunk, and returns it with the list that follows it.
    async fn next(
        mut self,
        base: &Call,
    ) -> Result<(pb::RangeStreamResponse, Option<Self>), Status> {
        // The port counts the chunk once it is encoded.
        let _reserved = base.responses().reserve(2 * self.chunk_bytes).await;
        let confirmed = !self.serializable && self.newest.is_none();
        let small = self.rest.range.end == RangeEnd::Single;
        let ((mut reply, is_last), revision) = base
            .read_unblocked(confirmed, small, self.clone(), |reader, list| list.read(reader))
            .await?;
        if base.usage.is_recorded() {
            usage::record_range(base, &self.rest, &reply);
        }
        let newest = *self.newest.get_or_insert(revision);
        if is_last {
            reply.count += self.sent;
            return Ok((chunk(convert::range_reply(reply, header::at(base, newest))), None));
        }
        self.skip(&reply);
        self.rest.revision.get_or_insert(newest);
        let kvs = reply.keys.into_iter().map(convert::key_value).collect();
        let answer = pb::RangeResponse { kvs, ..Default::default() };
        self.chunk_keys = adjusted(self.chunk_keys, answer.encoded_len(), self.chunk_bytes);
        Ok((chunk(answer), Some(self)))
    }

    /// Reads a chunk, and whether it is the last one. That one also counts the keys that the limit
    /// leaves out.
    fn read(&self, reader: &Reader) -> Result<(RangeReply, bool), ReadError> {
        let mut range = self.rest.clone();
        if self.serializable {
            // A revision that is given by its number is read whatever is prepared.
            range.revision.get_or_insert(reader.revision());
        }
        range.limit = match self.rest.limit {
            0 => self.chunk_keys,
            limit => limit.min(self.chunk_keys),
        };
        let mut reply = reader.page(&range, self.chunk_bytes.saturating_mul(2))?;
        let is_last = !reply.more || reply.count == self.rest.limit;
        if reply.more && is_last {
            range.range = rest_after(&self.rest.range, &reply);
            range.count_only = true;
            reply.count += reader.range_stale(&range)?.count;
        }
        Ok((reply, is_last))
    }

    /// Continues after a chunk that is not the last one.
    fn skip(&mut self, sent: &RangeReply) {
        // A limit that reached 0 would mean that there is none.
        let is_within_limit = self.rest.limit == 0 || sent.count < self.rest.limit;
        assert!(is_within_limit, "the chunk that reaches the limit is the last one");
        self.sent += sent.count;
        self.rest.range = rest_after(&self.rest.range, sent);
        self.rest.limit = self.rest.limit.saturating_sub(sent.count);
    }
}

/// The part of a range that begins after the keys that were read.
pub(crate) fn rest_after(range: &KeyRange, read: &RangeReply) -> KeyRange {
    let last = read.keys.last().expect("a chunk before others has a key");
    let start = Bytes::from([&last.key[..], &[0]].concat());
    KeyRange { start, end: range.end.clone() }
}

/// The number of keys of the next chunk, as in etcd: it doubles while chunks are below half of the
/// intended size, and halves above twice that size.
fn adjusted(chunk_keys: u64, bytes: usize, target_bytes: usize) -> u64 {
    if bytes < target_bytes / 2 {
        chunk_keys.saturating_mul(2)
    } else if bytes > target_bytes.saturating_mul(2) {
        (chunk_keys / 2).max(1)
    } else {
        chunk_keys
    }
}
