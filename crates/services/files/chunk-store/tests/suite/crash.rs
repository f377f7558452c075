//! Interrupts random workloads at every operation of the disk, and compares the recovered store with
//! a reference model.

use crate::support::{Machine, chunk, contents, name};
use std::collections::BTreeSet;
use synod_chunk_store::{Chunk, ChunkStore, StoreError, StoreFault};
use synod_random::SplitMix64;
use synod_storage::{CrashPolicy, MemoryEngine};
use synod_testkit::budget;

/// Few names, so that freed chunks are stored again.
const NAMES: u16 = 10;
const STEPS: usize = 30;
const SEGMENT_PAGES: u64 = 5;

/// Most chunks fill few sectors, so that a power loss leaves some complete and tears others.
fn chunk_of(id: u16) -> Chunk {
    chunk(id, [1, 500, 700, 1100, 4100][usize::from(id) % 5])
}

#[derive(Clone, Debug)]
enum Step {
    Append(u16),
    /// Appends while the disk has only this many free bytes.
    AppendWithSpace(u16, u64),
    Sync,
    Free(Vec<u16>),
    Restart,
}

fn workload(seed: u64) -> Vec<Step> {
    let mut random = SplitMix64::new(seed);
    let id = |random: &mut SplitMix64| random.below(NAMES.into()) as u16;
    let step = |_| match random.below(20) {
        0..10 => Step::Append(id(&mut random)),
        10..12 => Step::AppendWithSpace(id(&mut random), random.below(6000)),
        12..15 => Step::Sync,
        15..19 => Step::Free((0..=random.below(5)).map(|_| id(&mut random)).collect()),
        _ => Step::Restart,
    };
    (0..STEPS).map(step).chain([Step::Append(NAMES), Step::Sync]).collect()
}

/// What the store's callers know.
#[derive(Default, Debug)]
struct Model {
    /// Synced or seen, and not freed since.
    certain: BTreeSet<u16>,
    /// Appended, and not certainly freed or refused.
    possible: BTreeSet<u16>,
    unsynced: BTreeSet<u16>,
    /// The chunks of an interrupted free.
    freeing: Vec<u16>,
}

impl Model {
    fn append(&mut self, store: &mut ChunkStore, id: u16) -> Result<(), StoreError> {
        let is_new = self.possible.insert(id);
        match store.append(&chunk_of(id)) {
            Ok(()) => self.unsynced.extend([id]),
            Err(StoreError::Full) => self.possible.retain(|other| !is_new || *other != id),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn sync(&mut self, store: &mut ChunkStore) -> Result<(), StoreError> {
        store.sync()?;
        self.certain.append(&mut self.unsynced);
        Ok(())
    }

    fn free(&mut self, store: &mut ChunkStore, ids: Vec<u16>) -> Result<(), StoreError> {
        self.certain.retain(|id| !ids.contains(id));
        self.unsynced.retain(|id| !ids.contains(id));
        let names: Vec<_> = ids.iter().copied().map(name).collect();
        self.freeing = ids;
        store.free(&names)?;
        self.possible.retain(|id| !self.freeing.contains(id));
        self.freeing.clear();
        Ok(())
    }

    /// Compares the store with the model. What is visible must stay from now on.
    fn observe(&mut self, store: &ChunkStore) -> Result<(), String> {
        let found = contents(&store.reader())?;
        let allowed = self.possible.iter().copied();
        let visible: BTreeSet<_> = allowed.filter(|id| found.contains(&chunk_of(*id))).collect();
        if visible.len() < found.len() {
            return Err(format!("a chunk is wrong, or has returned: {visible:?} of {self:?}"));
        }
        if !self.certain.is_subset(&visible) {
            return Err(format!("a chunk is lost: {visible:?} of {self:?}"));
        }
        self.certain = visible;
        Ok(())
    }

    /// Like [`Model::observe`], after a start: what is absent must not appear later.
    fn settle(&mut self, store: &ChunkStore) -> Result<(), String> {
        self.observe(store)?;
        self.possible.clone_from(&self.certain);
        self.unsynced.clear();
        Ok(())
    }
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Interruption {
    PowerLoss(CrashPolicy),
    PowerAndIndexLoss,
    Kill,
    /// The first sync from some step on fails, and the process ends.
    FailedSync,
}

const INTERRUPTIONS: [Interruption; 6] = [
    Interruption::PowerLoss(CrashPolicy::LoseAll),
    Interruption::PowerLoss(CrashPolicy::KeepAll),
    Interruption::PowerLoss(CrashPolicy::Random),
    Interruption::PowerAndIndexLoss,
    Interruption::Kill,
    Interruption::FailedSync,
];

struct Run {
    machine: Machine,
    model: Model,
}

impl Run {
    fn new(seed: u64, fault: Option<StoreFault>) -> Self {
        let mut machine = Machine::new(seed, SEGMENT_PAGES);
        machine.options.fault = fault;
        machine.probe().cannot_punch = seed.is_multiple_of(3);
        Self { machine, model: Model::default() }
    }

    /// Runs the steps until the store fails, and returns whether it did.
    fn work(&mut self, steps: &[Step], failing_step: Option<usize>) -> Result<bool, String> {
        let Ok(mut store) = self.machine.open() else { return Ok(true) };
        for (number, step) in steps.iter().enumerate() {
            if failing_step == Some(number) {
                self.machine.disk.fail_next_sync();
            }
            match self.step(store, step) {
                Ok(next) => store = next,
                Err(_) => return Ok(true),
            }
            if !self.machine.disk.is_down() {
                self.model.observe(&store)?;
            }
        }
        Ok(false)
    }

    fn step(&mut self, mut store: ChunkStore, step: &Step) -> Result<ChunkStore, StoreError> {
        let disk = &self.machine.disk;
        match step {
            Step::Append(id) => self.model.append(&mut store, *id)?,
            Step::AppendWithSpace(id, space) => {
                disk.set_capacity_bytes(Some(disk.used_bytes() + space));
                let appended = self.model.append(&mut store, *id);
                disk.set_capacity_bytes(None);
                appended?;
            }
            Step::Sync => self.model.sync(&mut store)?,
            Step::Free(ids) => self.model.free(&mut store, ids.clone())?,
            Step::Restart => {
                store.close()?;
                self.stop(Interruption::Kill);
                return self.machine.open();
            }
        }
        Ok(store)
    }

    fn stop(&mut self, interruption: Interruption) {
        match interruption {
            Interruption::PowerLoss(policy) => self.machine.lose_power(policy),
            Interruption::PowerAndIndexLoss => {
                self.machine.lose_power(CrashPolicy::Random);
                self.machine.index = MemoryEngine::new();
            }
            Interruption::Kill | Interruption::FailedSync => {
                self.machine.disk.kill();
                self.machine.index.crash();
            }
        }
    }

    /// Interrupts a recovery at its `nth` operation, if it has that many.
    fn interrupt_recovery(&mut self, nth: u64, interruption: Interruption) {
        self.machine.disk.crash_at_operation(nth);
        drop(self.machine.open());
        self.stop(interruption);
    }

    fn open(&self) -> Result<ChunkStore, String> {
        self.machine.open().map_err(|error| error.to_string())
    }

    /// Checks the recovered store, that its state is durable, that its segments alone give the same
    /// state, and that freeing everything leaves no file.
    fn check_recovery(&mut self, has_lost_marks: bool) -> Result<(), String> {
        let mut store = self.open()?;
        if has_lost_marks {
            // These records may be half erased.
            let freeing = self.model.freeing.clone();
            self.model.free(&mut store, freeing).unwrap();
        }
        self.model.settle(&store)?;
        self.model.append(&mut store, NAMES + 1).unwrap();
        self.model.sync(&mut store).unwrap();
        self.machine.lose_power(CrashPolicy::LoseAll);
        self.model.settle(&self.machine.without_index().open().unwrap())?;
        let mut store = self.open()?;
        self.model.settle(&store)?;
        self.model.free(&mut store, (0..=NAMES + 1).collect()).unwrap();
        self.machine.lose_power(CrashPolicy::LoseAll);
        match &self.machine.segments()[..] {
            [] => self.model.settle(&self.open()?),
            left => Err(format!("{left:?} remain")),
        }
    }
}

/// Interrupts a workload at its `nth` operation or step. Returns whether it has that many.
fn check(
    seed: u64,
    nth: u64,
    interruption: Interruption,
    fault: Option<StoreFault>,
) -> Result<bool, String> {
    let mut random = SplitMix64::new(seed << 32 | nth);
    let mut run = Run::new(random.draw(), fault);
    let failing_step = (interruption == Interruption::FailedSync).then_some(nth as usize - 1);
    if failing_step.is_none() {
        run.machine.disk.crash_at_operation(nth);
    }
    let steps = workload(seed);
    let was_interrupted = run.work(&steps, failing_step)?;
    let has_cause =
        run.machine.disk.is_down() || failing_step.is_some_and(|step| step < steps.len());
    assert!(has_cause || !was_interrupted, "seed {seed}: the store fails on a disk that works");
    run.stop(interruption);
    while random.one_in(2) {
        let again = [Interruption::Kill, Interruption::PowerLoss(CrashPolicy::Random)];
        run.interrupt_recovery(1 + random.below(10), again[random.below(2) as usize]);
    }
    run.check_recovery(interruption == Interruption::PowerAndIndexLoss)?;
    Ok(was_interrupted)
}

/// Returns how many runs were interrupted, or the first violation.
fn search(seeds: u64, fault: Option<StoreFault>) -> Result<u64, String> {
    let mut runs = 0;
    for (seed, interruption) in (0..seeds).flat_map(|seed| INTERRUPTIONS.map(|it| (seed, it))) {
        let mut nth = 1;
        while check(seed, nth, interruption, fault)
            .map_err(|error| format!("seed {seed}, {interruption:?} at {nth}: {error}"))?
        {
            nth += 1;
        }
        runs += nth - 1;
    }
    Ok(runs)
}

#[test]
fn the_store_recovers_from_an_interruption_at_every_operation() {
    let seeds = budget(6, 300);
    assert!(search(seeds, None).unwrap() > 200 * seeds, "the workloads do something");
}

#[test]
fn the_search_finds_every_injected_fault() {
    for fault in [
        StoreFault::VisibleBeforeSync,
        StoreFault::PunchBeforeMark,
        StoreFault::PunchNotSynced,
        StoreFault::TailNotVerified,
        StoreFault::TailNotRewritten,
        StoreFault::TornRecordKept,
    ] {
        let violation = search(20, Some(fault)).expect_err(&format!("{fault:?} is not found"));
        println!("{fault:?}: {violation}");
    }
}
