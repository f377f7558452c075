//! Reading and writing keys.

use crate::{Client, Error, Keys, Kind};
use bytes::Bytes;
use synod_api::etcdserverpb as pb;
use synod_api::mvccpb::KeyValue;

/// A read of keys, linearizable by default.
#[derive(Clone, PartialEq, Debug)]
pub struct Get(pub(crate) pb::RangeRequest);

impl Get {
    /// Reads these keys, in the order of their names.
    pub fn new(keys: impl Into<Keys>) -> Self {
        let Keys { key, range_end } = keys.into();
        Self(pb::RangeRequest { key, range_end, ..Default::default() })
    }

    /// Reads all keys with this prefix.
    pub fn prefix(prefix: impl Into<Bytes>) -> Self {
        Self::new(Keys::prefix(prefix))
    }

    /// Returns at most `limit` keys.
    #[must_use]
    pub fn limit(mut self, limit: i64) -> Self {
        self.0.limit = limit;
        self
    }

    /// Reads the state at this revision.
    #[must_use]
    pub fn at(mut self, revision: i64) -> Self {
        self.0.revision = revision;
        self
    }

    /// Lets any member answer from its own state, which may be stale.
    #[must_use]
    pub fn serializable(mut self) -> Self {
        self.0.serializable = true;
        self
    }

    /// Returns keys without their values.
    #[must_use]
    pub fn keys_only(mut self) -> Self {
        self.0.keys_only = true;
        self
    }

    /// Returns only the number of keys.
    #[must_use]
    pub fn count_only(mut self) -> Self {
        self.0.count_only = true;
        self
    }

    /// Sets any other field of the request.
    #[must_use]
    pub fn with(mut self, set: impl FnOnce(&mut pb::RangeRequest)) -> Self {
        set(&mut self.0);
        self
    }
}

impl<K: Into<Keys>> From<K> for Get {
    fn from(keys: K) -> Self {
        Self::new(keys)
    }
}

/// The result of a [`Get`].
#[derive(Clone, PartialEq, Debug)]
pub struct GetAnswer {
    /// The keys with their values.
    pub kvs: Vec<KeyValue>,
    /// The number of selected keys, regardless of the limit.
    pub count: i64,
    /// The revision of the state that was read.
    pub revision: i64,
}

impl GetAnswer {
    /// Returns the value of the first key.
    #[must_use]
    pub fn value(&self) -> Option<&Bytes> {
        self.kvs.first().map(|kv| &kv.value)
    }
}

impl From<pb::RangeResponse> for GetAnswer {
    fn from(answer: pb::RangeResponse) -> Self {
        Self { revision: revision(answer.header), kvs: answer.kvs, count: answer.count }
    }
}

/// A write of one key.
#[derive(Clone, PartialEq, Debug)]
pub struct Put(pub(crate) pb::PutRequest);

impl Put {
    /// Writes `value` to `key`.
    pub fn new(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self(pb::PutRequest { key: key.into(), value: value.into(), ..Default::default() })
    }

    /// Attaches the key to this lease.
    #[must_use]
    pub fn lease(mut self, lease: i64) -> Self {
        self.0.lease = lease;
        self
    }

    /// Returns the previous value as well.
    #[must_use]
    pub fn previous(mut self) -> Self {
        self.0.prev_kv = true;
        self
    }
}

/// The result of a [`Put`].
#[derive(Clone, PartialEq, Debug)]
pub struct PutAnswer {
    /// The revision that the write created.
    pub revision: i64,
    /// The previous value, if requested and if there was one.
    pub previous: Option<KeyValue>,
}

impl From<pb::PutResponse> for PutAnswer {
    fn from(answer: pb::PutResponse) -> Self {
        Self { revision: revision(answer.header), previous: answer.prev_kv }
    }
}

/// A deletion of keys.
#[derive(Clone, PartialEq, Debug)]
pub struct Delete(pub(crate) pb::DeleteRangeRequest);

impl Delete {
    /// Deletes these keys.
    pub fn new(keys: impl Into<Keys>) -> Self {
        let Keys { key, range_end } = keys.into();
        Self(pb::DeleteRangeRequest { key, range_end, prev_kv: false })
    }

    /// Returns the deleted keys as well.
    #[must_use]
    pub fn previous(mut self) -> Self {
        self.0.prev_kv = true;
        self
    }
}

impl<K: Into<Keys>> From<K> for Delete {
    fn from(keys: K) -> Self {
        Self::new(keys)
    }
}

/// The result of a [`Delete`].
#[derive(Clone, PartialEq, Debug)]
pub struct DeleteAnswer {
    /// The revision that the deletion created, or the current one if no key was deleted.
    pub revision: i64,
    /// The number of deleted keys.
    pub deleted: i64,
    /// The deleted keys, if requested.
    pub previous: Vec<KeyValue>,
}

impl From<pb::DeleteRangeResponse> for DeleteAnswer {
    fn from(answer: pb::DeleteRangeResponse) -> Self {
        let revision = revision(answer.header);
        Self { revision, deleted: answer.deleted, previous: answer.prev_kvs }
    }
}

pub(crate) fn revision(header: Option<pb::ResponseHeader>) -> i64 {
    header.unwrap_or_default().revision
}

impl Client {
    /// Reads keys.
    ///
    /// # Errors
    /// Any but [`Error::Unknown`].
    pub async fn get(&self, get: impl Into<Get>) -> Result<GetAnswer, Error> {
        let get = get.into().0;
        let call = |call: crate::Call| {
            let request = call.request(get.clone());
            async move { call.kv().range(request).await }
        };
        self.call(Kind::Read, call).await.map(GetAnswer::from)
    }

    /// Writes a key at most once.
    ///
    /// # Errors
    /// [`Error::Unknown`] if the key may have been written.
    pub async fn put(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<PutAnswer, Error> {
        self.put_with(Put::new(key, value)).await
    }

    /// Like [`Client::put`], with options.
    ///
    /// # Errors
    /// [`Error::Unknown`] if the key may have been written.
    pub async fn put_with(&self, put: Put) -> Result<PutAnswer, Error> {
        let call = |call: crate::Call| {
            let request = call.request(put.0.clone());
            async move { call.kv().put(request).await }
        };
        self.call(Kind::Once, call).await.map(PutAnswer::from)
    }

    /// Deletes keys at most once.
    ///
    /// # Errors
    /// [`Error::Unknown`] if the keys may have been deleted.
    pub async fn delete(&self, delete: impl Into<Delete>) -> Result<DeleteAnswer, Error> {
        let delete = delete.into().0;
        let call = |call: crate::Call| {
            let request = call.request(delete.clone());
            async move { call.kv().delete_range(request).await }
        };
        self.call(Kind::Once, call).await.map(DeleteAnswer::from)
    }

    /// Compacts history: discards all versions superseded at or before this revision. The server
    /// refuses to compact the same revision twice.
    ///
    /// # Errors
    /// [`Error::Unknown`] if history may have been compacted.
    pub async fn compact(&self, revision: i64) -> Result<(), Error> {
        let request = pb::CompactionRequest { revision, physical: false };
        let call = |call: crate::Call| {
            let request = call.request(request);
            async move { call.kv().compact(request).await }
        };
        self.call(Kind::Once, call).await.map(|_| ())
    }
}
