//! Simulated stores found, delete and leave groups, while they crash and see old states of group 0.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use synod_catalog::{Duty, GroupRecord, GroupRecords, GroupState, Holding, Replicas};
use synod_consensus::{GroupId, LogIndex, StoreId};
use synod_mvcc::{Command, KeySpace};
use synod_random::SplitMix64;
use synod_storage::MemoryEngine;

const STORES: u64 = 5;
const STEPS: usize = 600;

/// What a host does wrong.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    None,
    /// The log forgets the groups that the store has left.
    ForgetLeft,
    /// A founder confirms before its first record is durable.
    ConfirmTooEarly,
    /// A store that left a group because it was deleted believes that it may return.
    ReturnToDeleted,
}

/// What the log of a store has of a group.
#[derive(Clone, Copy, Debug)]
struct Held {
    /// How often it has promised something.
    promises: u64,
    holding: Holding,
}

#[derive(Default)]
struct Store {
    log: BTreeMap<GroupId, Held>,
    /// Groups whose first record would not survive a crash.
    unsynced: BTreeSet<GroupId>,
    /// How much of the history of group 0 it has applied.
    seen: usize,
}

struct World {
    meta: KeySpace,
    /// The records after each change.
    history: Vec<GroupRecords>,
    stores: BTreeMap<StoreId, Store>,
    /// What each store has ever promised in each group.
    promised: BTreeMap<(StoreId, GroupId), u64>,
    random: SplitMix64,
    fault: Fault,
}

impl World {
    fn new(seed: u64, fault: Fault) -> Self {
        let engine = Arc::new(MemoryEngine::new());
        let meta = KeySpace::open(engine, GroupId::META, 1).unwrap();
        let history = vec![GroupRecords::default()];
        let stores = (1..=STORES).map(|store| (StoreId(store), Store::default())).collect();
        let random = SplitMix64::new(seed);
        Self { meta, history, stores, promised: BTreeMap::new(), random, fault }
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.random.below(bound as u64)).unwrap()
    }

    fn apply(&mut self, command: &Command) {
        if crate::apply(&mut self.meta, command) {
            self.history.push(GroupRecords::read(&self.meta.reader()).unwrap());
        }
    }

    /// Lets one store do something.
    fn step(&mut self) -> Result<(), String> {
        let id = StoreId(1 + self.random.below(STORES));
        match self.below(12) {
            0 => self.crash(id),
            1 | 2 => self.operate(id),
            3 | 4 => self.promise(id),
            _ => self.follow(id)?,
        }
        self.check()
    }

    /// The store starts again, perhaps from an old snapshot of group 0.
    fn crash(&mut self, id: StoreId) {
        let seen = self.stores[&id].seen;
        let seen = self.below(seen + 1);
        let store = self.stores.get_mut(&id).unwrap();
        for group in std::mem::take(&mut store.unsynced) {
            store.log.remove(&group);
        }
        store.seen = seen;
    }

    /// An operator creates or deletes a group through this store.
    fn operate(&mut self, id: StoreId) {
        let view = self.history[self.stores[&id].seen].clone();
        let members: BTreeSet<StoreId> = self.stores.keys().copied().collect();
        let groups: Vec<GroupId> = view.iter().map(|(group, _)| group).collect();
        let command = if groups.is_empty() || self.random.one_in(2) {
            view.create(Replicas::Few, members.len(), &members).map(|new| new.change.command()).ok()
        } else {
            let group = groups[self.below(groups.len())];
            if self.random.one_in(3) { view.delete(group) } else { self.move_group(&view, group) }
        };
        if let Some(command) = command {
            self.apply(&command);
        }
    }

    /// Gives a group other hosts, or notes that it has reached them.
    fn move_group(&mut self, view: &GroupRecords, group: GroupId) -> Option<Command> {
        let record = view.get(group).filter(|record| record.state == GroupState::Running)?;
        let first = 1 + self.random.below(STORES);
        let hosts = (first..first + 3).map(|store| StoreId(1 + store % STORES)).collect();
        let moved = GroupRecord { settled: LogIndex(1), ..record.clone() };
        Some(
            view.replace(group, &if record.is_moving() { moved } else { record.with_hosts(hosts) }),
        )
    }

    /// The store's replicas promise something to others, which they sync first.
    fn promise(&mut self, id: StoreId) {
        let store = self.stores.get_mut(&id).unwrap();
        for (group, held) in store.log.iter_mut().filter(|it| it.1.holding == Holding::Replica) {
            held.promises += 1;
            store.unsynced.remove(group);
            self.promised.insert((id, *group), held.promises);
        }
    }

    /// The store learns more of group 0, and does what that asks for.
    fn follow(&mut self, id: StoreId) -> Result<(), String> {
        let news = self.history.len() - self.stores[&id].seen;
        let news = self.below(news);
        let store = self.stores.get_mut(&id).unwrap();
        store.seen += news;
        let view = self.history[store.seen].clone();
        for (group, record) in view.iter() {
            let held = store.log.get(&group).map_or(Holding::Nothing, |held| held.holding);
            let returns = self.fault == Fault::ReturnToDeleted && held == Holding::LeftForGood;
            match record.duty(id, if returns { Holding::Left } else { held }) {
                Duty::Nothing => {}
                Duty::Begin if held == Holding::LeftForGood => {
                    return Err(format!("{id} returns to group {group}, which was deleted"));
                }
                Duty::Begin => {
                    let promised = self.promised.get(&(id, group)).copied().unwrap_or_default();
                    let kept = store.log.get(&group).map_or(0, |held| held.promises);
                    if promised > kept {
                        return Err(format!("{id} forgets what it promised in group {group}"));
                    }
                    store.log.insert(group, Held { promises: kept, holding: Holding::Replica });
                    if self.fault == Fault::ConfirmTooEarly {
                        store.unsynced.insert(group);
                    }
                }
                Duty::Confirm => {
                    let confirmed = record.confirmed_by(id).unwrap();
                    let command = view.replace(group, &confirmed);
                    self.apply(&command);
                    return Ok(());
                }
                Duty::Leave(_) if self.fault == Fault::ForgetLeft => drop(store.log.remove(&group)),
                Duty::Leave(removed) => {
                    let left = removed.map_or(Holding::LeftForGood, |_| Holding::Left);
                    store.log.get_mut(&group).unwrap().holding = left;
                }
                Duty::Stop => return Err(format!("{id} has lost group {group}")),
            }
        }
        Ok(())
    }

    /// A group that runs has all its founders.
    fn check(&self) -> Result<(), String> {
        let newest = self.history.last().unwrap();
        for (group, record) in newest.iter().filter(|(_, it)| it.state == GroupState::Running) {
            let has_it = |founder| self.stores[founder].log.contains_key(&group);
            if !record.founders.iter().all(has_it) {
                return Err(format!("group {group} runs without a founder"));
            }
        }
        Ok(())
    }
}

fn run(seed: u64, fault: Fault) -> Result<usize, String> {
    let mut world = World::new(seed, fault);
    for _ in 0..STEPS {
        world.step()?;
    }
    let ran = |records: &GroupRecords| {
        records.iter().filter(|(_, it)| it.state == GroupState::Running).count()
    };
    Ok(world.history.iter().map(ran).max().unwrap_or_default())
}

#[test]
fn groups_are_founded_once_and_no_store_forgets_its_promises() {
    let mut running = 0;
    for seed in 0..200 {
        running += run(seed, Fault::None).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    }
    assert!(running > 200, "only {running} groups have run");
}

#[test]
fn injected_faults_are_found() {
    for fault in [Fault::ForgetLeft, Fault::ConfirmTooEarly, Fault::ReturnToDeleted] {
        let found = (0..200).filter_map(|seed| run(seed, fault).err()).next();
        println!("{fault:?}: {found:?}");
        assert!(found.is_some(), "{fault:?}");
    }
}
