//! Restores the keys with a prefix.

use super::key_space::part_of;
use super::{Counts, LocalCopy, PartRestore, counts, interrupted, unreadable};
use crate::Error;
use crate::calls::try_send;
use bytes::Bytes;
use synod_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use synod_api::etcdserverpb::kv_client::KvClient;
use synod_api::etcdserverpb::{
    Compare, PutRequest, RequestOp, ResponseOp, TxnRequest, request_op::Request,
    response_op::Response,
};
use synod_client::Kind;
use synod_mvcc::{KeyRange, KeyValue, LeaseId, Range, RangeEnd, SnapshotState, TREE_PREFIX};

/// The keys of one transaction. With their conditions, they stay within etcd's limit of 128 operations.
const KEYS_MAX: u64 = 64;

/// The size of a transaction with several keys: less than any member accepts.
const BYTES_MAX: usize = 128 << 10;

impl PartRestore<'_> {
    /// Puts the keys of a backup that have a prefix into the running cluster.
    ///
    /// They get the prefix `new` in place of `old`, and come from the saved `key_space`, or else from the cluster's own keys.
    ///
    /// # Errors
    /// The backup has no such key that can be restored, or the cluster refuses.
    pub async fn restore_keys(
        &self,
        old: &[u8],
        new: &[u8],
        key_space: Option<&str>,
    ) -> Result<Counts, Error> {
        let prefix = String::from_utf8_lossy(old);
        let backup = self
            .choose(|directory| {
                key_space.map_or_else(|| directory.newest_cluster(), |it| directory.newest_with(it))
            })
            .await?;
        let part = key_space.map_or(Ok(backup.manifest().first()), |it| part_of(&backup, it))?;
        let versions = SnapshotState::versions_below(old);
        let copy = LocalCopy::of(&backup, part, move |key| key.starts_with(&versions))?;
        let (mut range, [mut restored, mut existing, mut left_out]) = (
            Range {
                limit: KEYS_MAX,
                ..Range::of(KeyRange {
                    start: Bytes::copy_from_slice(old),
                    end: RangeEnd::Unbounded,
                })
            },
            [0; 3],
        );
        loop {
            let mut keys = copy.state.reader().page(&range, BYTES_MAX).map_err(unreadable)?.keys;
            // The key that ends a page can be as large as a whole request.
            let has_others = keys.len() > 1;
            keys.pop_if(|it| has_others && it.value.len() > BYTES_MAX);
            let Some(last) = keys.last() else { break };
            range.range.start = [&last.key[..], &[0]].concat().into();
            keys.iter_mut().for_each(|it| it.key = [new, &it.key[old.len()..]].concat().into());
            // A lock or a registration must not come back without its owner, and a znode is more than its key.
            left_out += keys
                .extract_if(.., |it| {
                    it.lease != LeaseId::NONE || it.key.starts_with(TREE_PREFIX.as_ref())
                })
                .count() as u64;
            let count = keys.len() as u64;
            let written =
                self.put_all(keys).await.map_err(|error| interrupted(error, restored, "keys"))?;
            (restored, existing) = (restored + written, existing + count - written);
        }
        if restored + existing + left_out == 0 {
            return Err(Error::Refused(format!(
                "the backup {} has no key that begins with {prefix:?}: check the prefix, or choose an older one with --at",
                backup.name()
            )));
        }
        if restored + existing == 0 {
            return Err(Error::Refused(format!(
                "all {left_out} keys that begin with {prefix:?} are znodes or had a lease. Restore znodes with --znodes PATH; \
                 a key with a lease comes back only when its owner writes it again"
            )));
        }
        if existing > 0 {
            self.reporter.note(format!("{existing} keys were skipped because they exist, whatever their values: --overwrite replaces them"));
        }
        if left_out > 0 {
            self.reporter.note(format!("{left_out} keys are left out, because they had a lease or are znodes. --znodes restores znodes"));
        }
        Ok(counts(&backup, [("restored", restored), ("skipped", existing + left_out)]))
    }

    /// Returns the number of keys that it has written.
    async fn put_all(&self, keys: Vec<KeyValue>) -> Result<u64, Error> {
        let is_absent = |key: Bytes| Compare {
            key,
            target: CompareTarget::Version.into(),
            target_union: Some(TargetUnion::Version(0)),
            ..Compare::default()
        };
        let put = |KeyValue { key, value, .. }| {
            let compare = Vec::from_iter((!self.overwrites).then(|| is_absent(key.clone())));
            let success = vec![RequestOp {
                request: Some(Request::RequestPut(PutRequest {
                    key,
                    value,
                    ..PutRequest::default()
                })),
            }];
            RequestOp {
                request: Some(Request::RequestTxn(TxnRequest {
                    compare,
                    success,
                    failure: Vec::new(),
                })),
            }
        };
        let request =
            &TxnRequest { success: keys.into_iter().map(put).collect(), ..TxnRequest::default() };
        let done = try_send(self.cluster, Kind::Once, |channel| async {
            KvClient::new(channel).txn(request.clone()).await
        })
        .await?;
        let has_written = |it: &&ResponseOp| matches!(&it.response, Some(Response::ResponseTxn(txn)) if txn.succeeded);
        Ok(done.responses.iter().filter(has_written).count() as u64)
    }
}
