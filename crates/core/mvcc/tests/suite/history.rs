//! A key space that is built from the events of another one has the same records.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use crate::common::generate::command;
use crate::common::rig::{GROUP, Rig};
use bytes::Bytes;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_mvcc::{
    Command, Event, HistoryError, HistoryWriter, KeySpace, KeySpaceOptions, KeyValue, LeaseId,
    Reader, Revision, SnapshotChunk,
};
use synod_storage::MemoryEngine;

/// Versions, events, and keys of leases. Grants are numbered anew.
fn records(reader: &Reader) -> BTreeMap<Bytes, Bytes> {
    let exported = reader.export_chunk(None, usize::MAX).unwrap();
    let records = SnapshotChunk::decode(exported.bytes).unwrap().records;
    records.into_iter().filter(|(key, _)| [0x11, 0x20, 0x30].contains(&key[0])).collect()
}

fn writer(engine: &MemoryEngine) -> HistoryWriter {
    HistoryWriter::new(Arc::new(engine.clone()), GROUP, 1).unwrap()
}

fn is_of_etcd(command: &Command) -> bool {
    matches!(
        command,
        Command::Put(_)
            | Command::Delete(_)
            | Command::Txn(_)
            | Command::LeaseGrant { .. }
            | Command::LeaseRevoke { .. }
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(50))]
    #[test]
    fn the_records_are_those_of_the_original(
        commands in proptest::collection::vec(command().prop_filter("", is_of_etcd), 1..60),
    ) {
        let mut rig = Rig::new(KeySpaceOptions::default());
        for command in &commands {
            rig.apply(command).unwrap();
        }
        let original = rig.reader();
        let engine = MemoryEngine::new();
        let mut writer = writer(&engine);
        for lease in original.leases_from(LeaseId(i64::MIN), usize::MAX).unwrap() {
            writer.grant(lease.lease, lease.ttl_seconds).unwrap();
        }
        for (event, _) in original.events(Revision::FIRST, original.revision()).unwrap() {
            writer.add(event).unwrap();
        }
        writer.finish(None).unwrap();
        let copy = KeySpace::open(Arc::new(engine), GROUP, 1).unwrap();
        prop_assert_eq!(copy.reader().revision(), original.revision());
        prop_assert_eq!(records(&copy.reader()), records(&original));
    }
}

#[test]
fn a_key_changes_once_in_a_revision_and_revisions_ascend() {
    let put = |key: &'static str, revision| {
        let mod_revision = Revision(revision);
        Event::Put(KeyValue { key: key.into(), mod_revision, ..KeyValue::default() })
    };
    let mut writer = writer(&MemoryEngine::new());
    writer.add(put("a", 5)).unwrap();
    assert_eq!(writer.add(put("a", 5)), Err(HistoryError::Revision(Revision(5))));
    assert_eq!(writer.add(put("b", 4)), Err(HistoryError::Revision(Revision(4))));
    writer.add(put("b", 5)).unwrap();
    writer.add(put("a", 6)).unwrap();
}
