//! Commands that were checked with old rights are refused, and a reader shows what it may.

use crate::common::store::{Store, put};
use bytes::Bytes;
use std::sync::Arc;
use synod_mvcc::{
    CachedQueue, CancelReason, Command, KeyRange, KeySet, LeaseId, LockName, Put, Range, RangeEnd,
    ReadError, Refusal, RejectReason, Revision, RightsCheck, Txn, TxnOperation, WatchLimits,
    WatchMessage, WatchPoll, WatchRequest, WatchStream,
};
use synod_storage::MemoryEngine;

const LEASE: LeaseId = LeaseId(7);

fn store() -> Store {
    Store::on(Arc::new(MemoryEngine::new()))
}

fn attached(key: &'static str) -> Command {
    Command::Put(Put { lease: LEASE, ..put(key, "") })
}

/// The keys that start with `a`.
fn under_a() -> KeyRange {
    KeyRange::from(Bytes::from_static(b"a")..Bytes::from_static(b"b"))
}

fn keys(ranges: &[KeyRange]) -> Arc<KeySet> {
    Arc::new(ranges.iter().collect())
}

#[test]
fn old_rights_are_refused_for_good_and_by_every_replica() {
    let mut store = store();
    store.put("a", "before");
    store.apply(&Command::RequireRights { version: 5 });
    store.apply(&Command::RequireRights { version: 3 });
    assert_eq!(store.reader().required_rights(), 5);
    let mut store = store.restart();
    let old = Err(Refusal::OldRights { required: 5 });
    assert_eq!(store.put("a", "unchecked").result, old);
    let put = Command::Put(put("a", "after"));
    assert_eq!(store.apply_checked(&put, RightsCheck::at(4)).result, old);
    assert!(store.apply_checked(&put, RightsCheck::at(5)).result.is_ok());
    assert!(store.apply_checked(&put, RightsCheck::BY_NODE).result.is_ok());
    let epoch = Command::LessorEpoch { claimant: synod_consensus::Origin::default() };
    assert!(store.apply(&epoch).result.is_ok(), "no client proposes it");
}

#[test]
fn a_lease_does_not_end_with_a_key_that_nobody_checked() {
    let mut store = store();
    store.apply(&Command::LeaseGrant { lease: LEASE, ttl_seconds: 60, linger_seconds: 0 });
    let seen = store.apply(&attached("a")).revision;
    store.apply(&attached("secret"));
    let revoke = Command::LeaseRevoke { lease: LEASE };
    let check = |through| RightsCheck { attached_through: Some(through), ..RightsCheck::at(1) };
    let refused = Err(Refusal::OldRights { required: 0 });
    assert_eq!(store.apply_checked(&revoke, check(seen)).result, refused);
    assert!(store.apply_checked(&revoke, check(seen.next())).result.is_ok());
}

#[test]
fn a_reader_refuses_what_it_does_not_show() {
    let mut store = store();
    store.apply(&Command::LeaseGrant { lease: LEASE, ttl_seconds: 60, linger_seconds: 0 });
    store.apply(&attached("a1"));
    let refused = |error| assert_eq!(error, ReadError::Refused(Refusal::NotPermitted));
    let reader = || store.space.reader().showing(keys(&[under_a()]));
    assert_eq!(reader().range(&Range::of(under_a())).unwrap().count, 1);
    assert_eq!(reader().lease_keys(LEASE).unwrap().len(), 1);
    assert!(reader().shows_all_attached().unwrap());

    let all = Range::of(KeyRange::all());
    refused(reader().range(&all).unwrap_err());
    refused(reader().range_stale(&all).unwrap_err());
    refused(reader().page(&all, 1).unwrap_err());
    refused(reader().hash(None).unwrap_err());
    refused(reader().events(Revision(1), Revision(9)).unwrap_err());
    let hidden = Txn { failure: vec![TxnOperation::Range(all)], ..Txn::default() };
    refused(reader().read_only_txn(&hidden).unwrap_err());
    refused(reader().read_only_txn_stale(&hidden).unwrap_err());
    let lock = LockName::new(b"secret");
    refused(reader().queue(&lock).unwrap_err());
    let mut queue = CachedQueue::read(&store.reader(), lock).unwrap();
    refused(queue.follow(&reader()).unwrap_err());

    store.apply(&attached("secret"));
    let reader = store.reader().showing(keys(&[under_a()]));
    refused(reader.lease_keys(LEASE).unwrap_err());
    assert!(!reader.shows_all_attached().unwrap());
}

#[test]
#[should_panic(expected = "may export")]
fn a_reader_of_some_keys_exports_nothing() {
    let _ = store().reader().showing(keys(&[KeyRange::all()])).export_chunk(None, 1);
}

#[test]
fn a_watch_ends_before_the_first_event_that_it_may_no_longer_see() {
    let mut store = store();
    let before = |end: &'static [u8]| KeyRange {
        start: Bytes::from_static(b"a"),
        end: RangeEnd::Before(Bytes::from_static(end)),
    };
    let (wide, narrow) = (keys(&[before(b"z")]), keys(&[under_a()]));
    let mut stream = WatchStream::new(WatchLimits::default());
    let reader = store.reader().showing(Arc::clone(&wide));
    for range in [under_a(), before(b"z"), KeyRange::all()] {
        stream.create(WatchRequest::new(range), &reader);
    }
    let poll = |stream: &mut WatchStream, reader| match stream.poll(&reader).unwrap() {
        WatchPoll::Message(message) => Some(message),
        WatchPoll::Busy | WatchPoll::Idle => None,
    };
    let revision = reader.revision();
    for id in [0, 1] {
        let created = WatchMessage::Created { id, revision };
        assert_eq!(poll(&mut stream, reader.clone()), Some(created));
    }
    let rejected = WatchMessage::Rejected { reason: RejectReason::NotPermitted };
    assert_eq!(poll(&mut stream, reader.clone()), Some(rejected));
    assert_eq!(poll(&mut stream, reader), None);

    // Both watches want this event, and the first one has taken it when the right is withdrawn.
    store.put("a", "1");
    let event = poll(&mut stream, store.reader().showing(wide));
    assert!(matches!(event, Some(WatchMessage::Events { id: 0, .. })), "{event:?}");
    let reader = store.reader().showing(narrow);
    let ended = WatchMessage::Canceled { id: 1, reason: CancelReason::NotPermitted };
    assert_eq!(poll(&mut stream, reader.clone()), Some(ended));
    assert_eq!(poll(&mut stream, reader), None);
}
