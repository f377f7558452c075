//! Simulated stores of chunks. Rows move and members are replaced while writers go by old tables, and every command reaches
//! group 0 late.
//!
//! A store here sees at once what the others have. How real ones confirm copies to each other is tested where they are.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use synod_catalog::{
    GroupRecords, HandOver, Leaving, PutIfUnchanged, SlotTable, StoreNote, ask_to_leave,
    asked_to_leave, have_fetched, stay,
};
use synod_consensus::{GroupId, StoreId};
use synod_mvcc::{Command, KeyRange, KeySpace, Revision};
use synod_random::SplitMix64;
use synod_storage::MemoryEngine;

const SLOTS: usize = 64;
const STEPS: usize = 400;

/// The cluster has this many members, or up to two more.
const MEMBERS_MIN: usize = 3;

/// The copies of an acknowledged chunk: a majority of its row.
const COPIES_MIN: usize = 2;

/// Stands for the records of the members.
const MEMBERS_KEY: &str = "members";

/// What goes wrong.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    None,
    /// A member is removed although chunks are unconfirmed.
    IgnoreUnconfirmed,
    /// A member accepts chunks after it has handed over.
    AcceptWhileLeaving,
    /// A hand-over counts whatever rows and members it went by.
    TrustOldHandOver,
    /// A removal takes effect whatever has changed since it was decided.
    RemoveUnconditionally,
}

/// A chunk, and the slot that it belongs to.
type Chunk = (u64, usize);

/// A command on its way to group 0, and the member that it removes.
type Proposal = (Command, Option<StoreId>);

struct World {
    meta: KeySpace,
    /// The table after each change.
    tables: Vec<SlotTable>,
    /// The members, and what they have.
    stores: BTreeMap<StoreId, BTreeSet<Chunk>>,
    acknowledged: BTreeSet<Chunk>,
    proposals: Vec<Proposal>,
    random: SplitMix64,
    fault: Fault,
    removed: usize,
}

impl World {
    fn new(seed: u64, fault: Fault) -> Self {
        let mut world = Self {
            meta: KeySpace::open(Arc::new(MemoryEngine::new()), GroupId::META, 1).unwrap(),
            tables: Vec::new(),
            stores: (1..=4).map(|store| (StoreId(store), BTreeSet::new())).collect(),
            acknowledged: BTreeSet::new(),
            proposals: Vec::new(),
            random: SplitMix64::new(seed),
            fault,
            removed: 0,
        };
        world.apply(&SlotTable::create(&GroupRecords::default(), &world.members(), SLOTS).unwrap());
        world
    }

    fn members(&self) -> BTreeSet<StoreId> {
        self.stores.keys().copied().collect()
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.random.below(bound as u64)).unwrap()
    }

    fn table(&self) -> &SlotTable {
        self.tables.last().unwrap()
    }

    fn note(&self, store: StoreId) -> Option<(StoreNote, Revision)> {
        StoreNote::read(&self.meta.reader(), store).unwrap()
    }

    fn apply(&mut self, command: &Command) -> bool {
        let holds = crate::apply(&mut self.meta, command);
        let table = SlotTable::read(&self.meta.reader()).unwrap();
        if table.as_ref() != self.tables.last() {
            self.tables.extend(table);
        }
        holds
    }

    fn step(&mut self) -> Result<(), String> {
        let place = self.below(self.stores.len());
        let store = *self.stores.keys().nth(place).unwrap();
        match self.below(20) {
            0 => self.add_member(),
            1 => self.withdraw_request(store),
            2 | 3 => self.move_rows(),
            4..=6 => self.write(),
            7..=10 => self.remove(store),
            11..=15 => self.compare(store),
            _ => self.commit(),
        }
        let copies = |chunk: &Chunk| self.stores.values().filter(|it| it.contains(chunk)).count();
        match self.acknowledged.iter().find(|chunk| copies(chunk) < COPIES_MIN) {
            Some(chunk) => Err(format!("{chunk:?} has {} copies", copies(chunk))),
            None => Ok(()),
        }
    }

    /// Applies any of the proposals.
    fn commit(&mut self) {
        if self.proposals.is_empty() {
            return;
        }
        let place = self.below(self.proposals.len());
        let (command, removed) = self.proposals.swap_remove(place);
        if self.apply(&command) && removed.is_some_and(|it| self.stores.remove(&it).is_some()) {
            self.removed += 1;
        }
    }

    fn add_member(&mut self) {
        if self.stores.len() < MEMBERS_MIN + 2 {
            self.apply(&change_members(PutIfUnchanged::default()).command());
            self.stores.insert(StoreId(self.random.below(u64::MAX)), BTreeSet::new());
        }
    }

    /// Does what the leader of group 0 does while there is a plan.
    fn move_rows(&mut self) {
        let (table, records, members) = (self.table(), GroupRecords::default(), self.members());
        let may_move = have_fetched(&self.meta.reader(), table, &members).unwrap();
        let moves = || may_move.then(|| table.next_moves(&records, &members)).flatten();
        let next = table.next_repairs(&records, &members).or_else(moves);
        self.proposals.extend(next.map(|command| (command, None)));
    }

    /// Sends a chunk to a bare majority of its row in a table that may be old.
    fn write(&mut self) {
        let known = self.tables.len() - 1 - self.below(self.tables.len().min(3));
        let chunk = (self.random.below(u64::MAX), self.below(SLOTS));
        let mut holders = Vec::from_iter(self.tables[known].slot(chunk.1).holders.clone());
        holders.swap_remove(self.below(holders.len()));
        if holders.into_iter().filter(|store| self.accept(*store, chunk)).count() >= COPIES_MIN {
            self.acknowledged.insert(chunk);
        }
    }

    fn accept(&mut self, store: StoreId, chunk: Chunk) -> bool {
        if !self.stores.contains_key(&store) {
            return false;
        }
        let accepts = match self.note(store) {
            None => self.apply(&StoreNote::default().write(store, Revision(0))),
            Some((note, _)) => note.hand_over.is_none() || self.fault == Fault::AcceptWhileLeaving,
        };
        if accepts {
            self.stores.get_mut(&store).unwrap().insert(chunk);
        }
        accepts
    }

    /// Whether the holders of a chunk other than `store` are enough, and all have it.
    fn is_confirmed(&self, store: StoreId, chunk: Chunk) -> bool {
        let holders = self.table().slot(chunk.1).holders.iter().filter(|it| **it != store);
        let others: Vec<_> = holders.filter_map(|holder| self.stores.get(holder)).collect();
        others.len() >= COPIES_MIN && others.iter().all(|has| has.contains(&chunk))
    }

    /// A store fetches what it lacks, frees what belongs to others, and writes its note.
    fn compare(&mut self, store: StoreId) {
        for chunk in self.acknowledged.clone() {
            if self.table().slot(chunk.1).holders.contains(&store) {
                self.accept(store, chunk);
            } else if self.is_confirmed(store, chunk) {
                self.stores.get_mut(&store).unwrap().remove(&chunk);
            }
        }
        let Some((_, written)) = self.note(store) else { return };
        let held = self.stores[&store].intersection(&self.acknowledged);
        let unconfirmed = held.filter(|chunk| !self.is_confirmed(store, **chunk)).count() as u64;
        let rows = self.table().newest_version();
        let asked = asked_to_leave(&self.meta.reader(), store).unwrap();
        let hand_over = asked.map(|_| HandOver { unconfirmed, rows, members: self.members() });
        self.apply(&StoreNote { fetched_rows: rows, hand_over }.write(store, written));
    }

    fn withdraw_request(&mut self, store: StoreId) {
        self.apply(&stay(store, self.meta.reader().revision()));
    }

    /// Does what a node does when the operator removes a member.
    fn remove(&mut self, store: StoreId) {
        if self.stores.len() <= MEMBERS_MIN {
            return;
        }
        let meta = self.meta.reader();
        let hand_over = self.note(store).and_then(|(note, _)| note.hand_over);
        let has_handed_over = hand_over.is_some_and(|it| it.unconfirmed == 0);
        let removal = match (Leaving::of(&meta, store, &self.members()).unwrap(), self.fault) {
            (Leaving::Allowed(_), Fault::RemoveUnconditionally) => PutIfUnchanged::default(),
            (Leaving::Allowed(removal), _) => {
                removal.only_if_unchanged(KeyRange::single(MEMBERS_KEY.into()), meta.revision())
            }
            (Leaving::Unconfirmed(_), Fault::IgnoreUnconfirmed) => PutIfUnchanged::default(),
            (Leaving::Comparing, Fault::TrustOldHandOver) if has_handed_over => {
                PutIfUnchanged::default()
            }
            (Leaving::Comparing | Leaving::Unconfirmed(_), _) => {
                self.apply(&ask_to_leave(store));
                return;
            }
        };
        let proposal = (change_members(removal).command(), Some(store));
        if matches!(self.fault, Fault::IgnoreUnconfirmed | Fault::TrustOldHandOver) {
            // At once, so that the missing conditions are not what goes wrong.
            self.proposals = vec![proposal];
            return self.commit();
        }
        self.proposals.push(proposal);
    }
}

fn change_members(change: PutIfUnchanged) -> PutIfUnchanged {
    change.and_put(MEMBERS_KEY.into(), "changed".into())
}

/// Returns how many members were removed, and how many chunks were acknowledged.
fn run(seed: u64, fault: Fault) -> Result<(usize, usize), String> {
    let mut world = World::new(seed, fault);
    for _ in 0..STEPS {
        world.step()?;
        if world.stores.len() < MEMBERS_MIN {
            // Only removals without conditions get here.
            break;
        }
    }
    Ok((world.removed, world.acknowledged.len()))
}

#[test]
fn members_come_and_go_while_every_chunk_keeps_two_copies() {
    let (mut removed, mut written) = (0, 0);
    for seed in 0..30 {
        let done = run(seed, Fault::None).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        (removed, written) = (removed + done.0, written + done.1);
    }
    assert!(removed > 99 && written > 150, "{removed} members left, {written} chunks were written");
}

#[test]
fn injected_faults_are_found() {
    for fault in [
        Fault::IgnoreUnconfirmed,
        Fault::AcceptWhileLeaving,
        Fault::TrustOldHandOver,
        Fault::RemoveUnconditionally,
    ] {
        let found = (0..300).find_map(|seed| Some((seed, run(seed, fault).err()?)));
        println!("{fault:?}: {found:?}");
        assert!(found.is_some(), "{fault:?}");
    }
}
