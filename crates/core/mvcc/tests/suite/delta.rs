//! Deltas, laid over each other, are the state: with every command, and through crashes, snapshots and garbage collection.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use crate::common::rig::{GROUP, Rig, Step, step};
use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_mvcc::{
    DeltaPiece, DeltaRequest, Fatal, Importer, KeySpace, KeySpaceOptions, Reader, SavedBatches,
    SnapshotChunk, SnapshotState,
};
use synod_storage::MemoryEngine;

#[derive(Default)]
struct Saved {
    request: DeltaRequest,
    sections: [BTreeMap<Bytes, Bytes>; 4],
    current: usize,
}

impl Saved {
    fn take(&mut self, piece: &DeltaPiece) -> Result<(), Fatal> {
        match DeltaPiece::decode(&piece.encode()).unwrap() {
            DeltaPiece::Begin { section, is_whole } => {
                self.current = section as usize;
                self.sections[self.current].retain(|_, _| !is_whole);
            }
            DeltaPiece::Changes(changes) => {
                assert!(changes.is_sorted_by(|a, b| a.0 < b.0));
                for (key, value) in changes {
                    let had = self.sections[self.current].remove(&key).is_some();
                    if let Some((id, offsets)) = SavedBatches::offsets_in(&key) {
                        assert!(!had, "a batch is sent once");
                        self.request.batches.add(id, offsets);
                    }
                    self.sections[self.current].extend(value.map(|value| (key, value)));
                }
            }
            DeltaPiece::Inventory(_) => unreachable!("none was asked for"),
            DeltaPiece::End(state) => {
                (self.request.revision, self.request.applied) =
                    (Some(state.revision()), Some(state.applied()));
                self.sections[0] = [state.record()].into();
            }
        }
        Ok(())
    }

    /// The hash of its records, with those of `state` that no backup has.
    fn hash(&self, state: &Reader) -> u32 {
        let mut chunk =
            SnapshotChunk::decode(state.export_chunk(None, usize::MAX).unwrap().bytes).unwrap();
        chunk.records.retain(|(key, _)| SnapshotState::leaves_out(key));
        chunk.records.extend(self.sections.clone().into_iter().flatten());
        chunk.records.sort();
        let engine = Arc::new(MemoryEngine::new());
        let mut importer = Importer::new(engine.clone(), GROUP, 1).unwrap();
        importer.add(SnapshotChunk { last: true, ..chunk }).unwrap();
        importer.finish().unwrap();
        let mut space = KeySpace::open(engine, GROUP, 1).unwrap();
        space.collect_garbage(usize::MAX).unwrap();
        space.reader().hash_everything().unwrap()
    }
}

fn any_step() -> impl Strategy<Value = Step> {
    prop_oneof![3 => step(), 1 => crate::partitions::command().prop_map(|it| Step::Apply(it.into()))]
}

proptest! {
    #![proptest_config(crate::common::config(300))]

    #[test]
    fn deltas_add_up_to_the_state(rounds in vec((vec(any_step(), 0..10), vec(any_step(), 0..3)), 1..12)) {
        let (mut rig, mut saved) = (Rig::new(KeySpaceOptions::default()), Saved::default());
        for (before, meanwhile) in rounds {
            before.iter().for_each(|step| rig.take(step).unwrap());
            let pinned = rig.reader();
            meanwhile.iter().filter(|it| !matches!(it, Step::Crash)).for_each(|step| rig.take(step).unwrap());
            pinned.export_delta(&saved.request.clone(), &mut |piece| saved.take(&piece)).unwrap();
            prop_assert_eq!(saved.hash(&pinned), pinned.hash_everything().unwrap());
        }
    }

    #[test]
    fn arbitrary_messages_never_panic(raw: Vec<u8>) {
        let _ = DeltaRequest::decode(raw.clone().into());
        let _ = DeltaPiece::decode(&[&raw[..], &synod_codec::checksum(&raw).to_le_bytes()].concat().into());
    }
}
