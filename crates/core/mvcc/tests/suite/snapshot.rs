//! An import refuses every chunk but the next one, resumes anywhere, and leaves nothing unfinished
//! that could be opened as a key space.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use crate::common;
use crate::common::rig::{GROUP, Rig};
use bytes::Bytes;
use std::sync::Arc;
use synod_consensus::GroupId;
use synod_mvcc::{
    Command, Delete, Dropped, Exported, Fatal, ImportError, Importer, KeyRange, KeySpace,
    KeySpaceFault, KeySpaceOptions, Put, Reader, Removal,
};
use synod_storage::{Engine, MemoryEngine};

const CHUNK_BYTES: usize = 100;

fn filled() -> Rig {
    let mut rig = Rig::new(KeySpaceOptions::default());
    for number in 0..20u8 {
        let put = Put { key: Bytes::from(vec![number]), ..Put::default() };
        rig.apply(&Command::Put(put)).unwrap();
    }
    rig
}

fn chunks(reader: &Reader) -> Vec<Exported> {
    let mut chunks = vec![reader.export_chunk(None, CHUNK_BYTES).unwrap()];
    while let Some(after) = chunks.last().and_then(|chunk| chunk.resume_after.clone()) {
        chunks.push(reader.export_chunk(Some(&after), CHUNK_BYTES).unwrap());
    }
    assert!(chunks.len() > 3);
    chunks
}

fn importer(engine: &MemoryEngine) -> Importer {
    Importer::new(Arc::new(engine.clone()), GROUP, 2).unwrap()
}

fn open(engine: &MemoryEngine) -> Result<KeySpace, Fatal> {
    KeySpace::open(Arc::new(engine.clone()), GROUP, 2)
}

#[test]
fn a_chunk_that_is_not_the_next_one_is_refused_and_the_import_goes_on() {
    let chunks = chunks(&filled().reader());
    let engine = MemoryEngine::new();
    let mut importer = importer(&engine);
    assert_eq!(importer.add_chunk(chunks[1].bytes.clone()), Err(ImportError::OutOfOrder));
    for chunk in &chunks {
        let mut damaged = chunk.bytes.to_vec();
        damaged[chunk.bytes.len() / 2] ^= 1;
        let refused = importer.add_chunk(damaged.into());
        assert!(matches!(refused, Err(ImportError::Damaged(_))), "{refused:?}");
        importer.add_chunk(chunk.bytes.clone()).unwrap();
        assert_eq!(importer.add_chunk(chunk.bytes.clone()), Err(ImportError::OutOfOrder));
        assert!(importer.resume_after().is_some());
    }
    importer.finish().unwrap();
    open(&engine).unwrap();
}

#[test]
fn a_chunk_of_another_state_or_group_is_refused() {
    let mut rig = filled();
    let first = rig.reader().export_chunk(None, CHUNK_BYTES).unwrap();
    rig.apply(&Command::Put(Put::default())).unwrap();
    let later = rig.reader().export_chunk(first.resume_after.as_ref(), CHUNK_BYTES).unwrap();
    let engine = MemoryEngine::new();
    let mut same_group = importer(&engine);
    same_group.add_chunk(first.bytes.clone()).unwrap();
    assert_eq!(same_group.add_chunk(later.bytes), Err(ImportError::AnotherSource));
    let mut other_group = Importer::new(Arc::new(engine), GroupId(9), 2).unwrap();
    assert_eq!(other_group.add_chunk(first.bytes), Err(ImportError::AnotherSource));
}

#[test]
fn an_import_that_stopped_cannot_be_opened_and_can_be_dropped() {
    let chunks = chunks(&filled().reader());
    for stop in 1..=chunks.len() {
        let engine = MemoryEngine::new();
        let mut importer = importer(&engine);
        for chunk in &chunks[..stop] {
            importer.add_chunk(chunk.bytes.clone()).unwrap();
        }
        if stop < chunks.len() {
            assert_eq!(importer.finish(), Err(ImportError::Incomplete));
        }
        let refused = open(&engine).unwrap_err();
        assert_eq!(refused, Fatal::IncompleteGeneration { group: GROUP, generation: 2 });
        let again = Importer::new(Arc::new(engine.clone()), GROUP, 2);
        assert_eq!(again.unwrap_err(), ImportError::NotEmpty);
        Removal::new(GROUP, 2).finish(&engine, 3).unwrap();
        assert!(open(&engine).unwrap().reader().leases().unwrap().is_empty());
    }
}

#[test]
fn dropping_a_generation_leaves_its_neighbours_alone() {
    let rig = filled();
    let hash = rig.reader().hash_everything().unwrap();
    common::rig::copy(&rig.reader(), &rig.engine, 2, CHUNK_BYTES);
    let mut removal = Removal::new(GROUP, 2);
    assert_eq!(removal.step(&rig.engine, 5).unwrap(), Dropped::More);
    assert!(matches!(open(&rig.engine), Err(Fatal::IncompleteGeneration { .. })), "at any moment");
    removal.finish(&rig.engine, 5).unwrap();
    assert_eq!(rig.reader().hash_everything().unwrap(), hash);
}

/// Every step walked over what all steps before it had removed, which an engine on a disk forgets only later.
#[test]
fn dropping_a_generation_never_looks_back() {
    let engine = filled().engine;
    let first = {
        let view = engine.view();
        let everything = (std::ops::Bound::Unbounded, std::ops::Bound::Unbounded);
        view.scan(everything).next().unwrap().unwrap()
    };
    let mut removal = Removal::new(GROUP, 1);
    assert_eq!(removal.step(&engine, 5).unwrap(), Dropped::More);
    let mut batch = synod_storage::WriteBatch::default();
    batch.put(first.0.clone(), first.1.clone());
    engine.write(batch).unwrap();
    removal.finish(&engine, 5).unwrap();
    assert_eq!(engine.view().get(&first.0).unwrap(), Some(first.1));
}

#[test]
fn a_state_of_a_later_format_is_refused() {
    let engine = MemoryEngine::new();
    drop(open(&engine).unwrap());
    let (key, state) = {
        let view = engine.view();
        let everything = (std::ops::Bound::Unbounded, std::ops::Bound::Unbounded);
        view.scan(everything).next().unwrap().unwrap()
    };
    let reopen_with = |change: &dyn Fn(&mut [u8])| {
        let mut changed = state.to_vec();
        change(&mut changed);
        let mut batch = synod_storage::WriteBatch::default();
        batch.put(key.clone(), changed);
        engine.write(batch).unwrap();
        open(&engine).unwrap_err()
    };
    assert_eq!(reopen_with(&|raw| raw[0] = 4), Fatal::UnknownFormat { found: 4 });
}

#[test]
fn a_restored_state_goes_on_from_the_revision_it_was_taken_at() {
    let mut rig = filled();
    let before = rig.reader().revision();
    let range = KeyRange::single(Bytes::from(vec![19]));
    rig.apply(&Command::Delete(Delete { range, want_previous: false })).unwrap();
    let chunks = chunks(&rig.reader());
    for (fault, revision) in
        [(None, before.next()), (Some(KeySpaceFault::ImportRevisionOfKeys), before)]
    {
        let engine = MemoryEngine::new();
        let mut importer = importer(&engine).with_fault(fault);
        chunks.iter().for_each(|chunk| importer.add_chunk(chunk.bytes.clone()).unwrap());
        importer.finish().unwrap();
        let space = KeySpace::open(Arc::new(engine), GROUP, 2).unwrap();
        assert_eq!(space.reader().revision(), revision, "the injected fault repeats one");
    }
}
