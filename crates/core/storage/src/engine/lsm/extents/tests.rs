//! An engine with extents agrees with a map, through discards, old views and a power loss at every operation of their disk.

use super::Fault;
use super::format::{FOLDER, SERIES_BYTES};
use crate::engine::lsm::{LsmEngine, LsmOptions};
use crate::{CrashPolicy, Disk, Engine, EngineError, KeyBounds, SimDisk, View, WriteBatch};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::path::Path;
use std::sync::Arc;
use synod_random::SplitMix64;

const SERIES: u8 = 3;
const ALL: KeyBounds = (Bound::Unbounded, Bound::Unbounded);

fn key(series: u8, number: u64) -> Bytes {
    [&[0; 8][..], &[0xff; 8], &[series; SERIES_BYTES - 16], &number.to_be_bytes()].concat().into()
}

/// Of 100 bytes to 40 KB, so that some go to blob files.
fn value(number: u64) -> Bytes {
    number.to_le_bytes().repeat([13, 400, 1500, 5000][number as usize % 4]).into()
}

fn keys(series: u8, numbers: Range<u64>) -> KeyBounds {
    (Bound::Included(key(series, numbers.start)), Bound::Excluded(key(series, numbers.end)))
}

fn options(disk: &SimDisk, fault: Option<Fault>) -> LsmOptions {
    LsmOptions {
        extents: (Some(Arc::new(disk.clone())), fault),
        ..LsmOptions::default().with_blobs().with_small_blobs()
    }
}

fn open(directory: &Path, disk: &SimDisk, fault: Option<Fault>) -> Result<LsmEngine, EngineError> {
    let options = options(disk, fault);
    options.allow_extents();
    let engine = LsmEngine::open(directory, &options)?;
    engine.shared.sealer().segment_bytes = 400_000;
    // Its thread would make the order of operations vary.
    engine.shared.is_converted.store(true, std::sync::atomic::Ordering::Relaxed);
    Ok(engine)
}

/// The live numbers of each series. The engine has them under the key `state`, as a key space has its partitions.
type State = [Range<u64>; SERIES as usize];

fn state_in(view: &dyn View) -> Result<State, EngineError> {
    let stored = view.get(b"state")?.unwrap_or(vec![0; 48].into());
    let number = |at: usize| u64::from_le_bytes(stored.as_chunks().0[at]);
    Ok(std::array::from_fn(|at| number(2 * at)..number(2 * at + 1)))
}

/// Writes these numbers, and makes `live` the series' range.
fn change(
    engine: &dyn Engine,
    series: u8,
    written: Range<u64>,
    live: Range<u64>,
) -> Result<(), EngineError> {
    let (mut batch, mut state) = (WriteBatch::default(), state_in(&*engine.view())?);
    written.for_each(|number| batch.put(key(series, number), value(number)));
    state[series as usize] = live.clone();
    batch.put(
        "state",
        Vec::from_iter(state.iter().flat_map(|it| [it.start, it.end]).flat_map(u64::to_le_bytes)),
    );
    for key in engine.view().scan_removable_keys(keys(series, 0..live.start)) {
        batch.remove(key?);
    }
    engine.write(batch)?;
    engine.discard(keys(series, 0..live.start));
    Ok(())
}

fn check(view: &dyn View) -> Result<(), EngineError> {
    for (series, live) in (0..).zip(state_in(view)?) {
        let middle = live.start.midpoint(live.end);
        for numbers in [live.clone(), middle..live.end, live.start..middle] {
            let found = view.scan(keys(series, numbers.clone())).collect::<Result<Vec<_>, _>>()?;
            if found != Vec::from_iter(numbers.clone().map(|it| (key(series, it), value(it)))) {
                return Err(EngineError(format!(
                    "series {series} has {} of {numbers:?}",
                    found.len()
                )));
            }
        }
    }
    Ok(())
}

/// Appends, writes keys again or ahead as an interrupted snapshot does, trims and flushes. A view from before is checked, too.
fn work(engine: &dyn Engine, seed: u64, steps: usize) -> Result<(), EngineError> {
    let (mut random, mut old) = (SplitMix64::new(seed), engine.view());
    for _ in 0..steps {
        let series = random.below(SERIES.into()) as u8;
        let Range { start, end } = state_in(&*engine.view())?[series as usize];
        let count = random.below([3, 12, 70][series as usize]);
        match random.below(8) {
            0 => change(engine, series, end + count..end + 2 * count, start..end)?,
            1 | 2 => change(engine, series, 0..0, (start + 2 * count).min(end)..end)?,
            _ => change(engine, series, end..end + count, start..end + count)?,
        }
        if random.one_in(3) {
            engine.flush()?;
            check(&*old)?;
            old = engine.view();
        }
    }
    Ok(())
}

/// Returns what is wrong after a power loss at this operation; `Ok(false)` if the work has fewer.
fn survives(operation: u64, fault: Option<Fault>) -> Result<bool, EngineError> {
    let (directory, disk) = (tempfile::tempdir().unwrap(), SimDisk::new(operation));
    disk.crash_at_operation(operation);
    let worked = open(directory.path(), &disk, fault).and_then(|engine| work(&engine, 1, 40));
    let has_crashed = disk.is_down();
    worked.or_else(|error| if has_crashed { Ok(()) } else { Err(error) })?;
    disk.crash(
        [CrashPolicy::LoseAll, CrashPolicy::KeepAll, CrashPolicy::Random][operation as usize % 3],
    );
    let engine = open(directory.path(), &disk, fault)?;
    check(&*engine.view())?;
    (0..SERIES).try_for_each(|series| change(&engine, series, 0..0, 9_999..9_999))?;
    engine.flush()?;
    // The engine's thread may be the one that frees them.
    drop(engine);
    match disk.files(FOLDER) {
        left if left.is_empty() => Ok(has_crashed),
        left => Err(EngineError(format!("{left:?} are left of nothing"))),
    }
}

fn first_problem(fault: Option<Fault>) -> Option<(u64, EngineError)> {
    (1..)
        .map(|it| survives(it, fault).map_err(|error| (it, error)))
        .find(|it| !matches!(it, Ok(true)))?
        .err()
}

#[test]
fn a_power_loss_at_any_operation_loses_nothing_that_was_flushed_and_leaks_nothing() {
    assert!(survives(40, None).unwrap(), "the work has many operations");
    assert_eq!(first_problem(None).map(|it| format!("{it:?}")), None);
}

#[test]
fn each_injected_fault_is_caught() {
    for fault in
        [Fault::EntryBeforeSync, Fault::FreeBeforeFlush, Fault::FreeUnderView, Fault::KeepOrphans]
    {
        assert!(first_problem(Some(fault)).is_some(), "{fault:?}");
    }
}

#[test]
fn long_runs_agree_with_their_state_and_free_what_they_discard() {
    for seed in 0..4 {
        let (directory, disk) = (tempfile::tempdir().unwrap(), SimDisk::new(seed));
        for round in 0..3 {
            let engine = open(directory.path(), &disk, None).unwrap();
            work(&engine, seed * 3 + round, 100).and_then(|()| engine.flush()).unwrap();
            let view = engine.view();
            let all = view.scan(ALL).collect::<Result<Vec<_>, _>>().unwrap();
            assert!(
                all.is_sorted_by(|one, other| one.0 < other.0) && all.last().unwrap().0 == "state"
            );
            assert!(view.scan_back(ALL).map(Result::unwrap).eq(all.iter().rev().cloned()));
            assert!(
                all.iter()
                    .step_by(7)
                    .all(|(key, value)| view.get(key).unwrap().as_ref() == Some(value))
            );
            let live_bytes: u64 = all.iter().map(|(_, value)| value.len() as u64).sum();
            drop((view, engine));
            // The simulated disk counts deleted files until it restarts.
            disk.sync_directory(FOLDER).unwrap();
            disk.crash(CrashPolicy::LoseAll);
            assert!(
                disk.used_bytes() < live_bytes + live_bytes / 8,
                "{} for {live_bytes}",
                disk.used_bytes()
            );
        }
    }
}

#[test]
fn the_end_of_a_series_is_cut_within_an_extent() {
    let (directory, disk) = (tempfile::tempdir().unwrap(), SimDisk::new(0));
    let engine = open(directory.path(), &disk, None).unwrap();
    (0..2).for_each(|series| {
        change(&engine, series, 0..100, 0..100).and_then(|()| engine.flush()).unwrap()
    });
    change(&engine, 0, 0..0, 0..50)
        .and_then(|()| engine.discard_end(keys(0, 50..u64::MAX)))
        .unwrap();
    check(&*engine.view()).unwrap();
    assert_eq!(engine.view().scan_keys(ALL).count(), 50 + 100 + 1);
}

#[test]
fn keys_from_before_are_converted_and_leave_the_tree() {
    let (directory, disk) = (tempfile::tempdir().unwrap(), SimDisk::new(0));
    let options = LsmOptions { space: |_| SimDisk::new(0).space(), ..options(&disk, None) };
    let engine = LsmEngine::open(directory.path(), &options).unwrap();
    for end in [1000, 2000] {
        (0..2).for_each(|series| change(&engine, series, end - 1000..end, 0..end).unwrap());
        engine.flush().unwrap();
    }
    assert_eq!(disk.used_bytes(), 0);
    let before = engine.view();
    options.allow_extents();
    change(&engine, 0, 2000..2100, 0..2100).and_then(|()| engine.flush()).unwrap();
    while engine.shared.may_convert() {
        check(&*engine.view()).unwrap();
    }
    check(&*before).and_then(|()| check(&*engine.view())).unwrap();
    assert_eq!(engine.view().scan_removable_keys(keys(0, 0..u64::MAX)).count(), 0);
    let tree_bytes = engine.disk_bytes() - engine.shared.segments.bytes();
    assert!(tree_bytes < 1 << 20, "{tree_bytes}");
}

#[test]
fn a_changed_short_or_missing_segment_is_damage() {
    let path = format!("{FOLDER}/0");
    let harms: [&dyn Fn(&SimDisk) -> _; 4] = [
        &|disk| disk.flip_bit(&path, 5, 0),
        &|disk| disk.flip_bit(&path, 100_000, 0),
        &|disk| disk.cut_file(&path, 4096),
        &|disk| disk.lose_file(&path),
    ];
    for harm in harms {
        let (directory, disk) = (tempfile::tempdir().unwrap(), SimDisk::new(0));
        let engine = open(directory.path(), &disk, None).unwrap();
        change(&engine, 0, 0..20, 0..20).and_then(|()| engine.flush()).unwrap();
        harm(&disk).unwrap();
        engine.survey_files();
        while engine.scrub(1000) > 0 {}
        assert!(engine.damage().is_some() && check(&*engine.view()).is_err());
    }
}

#[test]
fn extents_keep_their_format() {
    let items = BTreeMap::from([(key(1, 2), Bytes::from("ab")), (key(1, 3), Bytes::from("c"))]);
    let (extent, bytes) = super::format::Extent::pack(&Vec::from_iter(&items), 5, 4096);
    let sample = format!("{}\n{}", bytes[..32].escape_ascii(), extent.entry().1.escape_ascii());
    assert_eq!(
        (bytes.len(), extent.entry().0),
        (4096, [&[0xff; 8][..], &[1], &key(1, 3)].concat().into())
    );
    let extent = r"\x08\x00\x00\x00\x00\x00\x00\x00\x02\x026)\xa2\xe2\x08\x00\x00\x00\x00\x00\x00\x00\x03\x01\xc73\xeb abc\x00";
    let entry = r"\x05\x80 \x80 \x1ch\xe0$\xae\x00\x00\x00\x00\x00\x00\x00\x02";
    assert_eq!(sample, format!("{extent}\n{entry}"));
}
