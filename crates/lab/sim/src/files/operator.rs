//! Adds and removes members, and moves rows, as operators and the leader of group 0 do.

use super::log::Group;
use super::model::BUCKET;
use super::node::{Error, Node};
use super::replace::replace_members;
use super::world::{Machine, World};
use crate::time::{MILLISECOND, SECOND};
use bytes::Bytes;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use synod_catalog::{
    Copies, GroupRecords, Leaving, PutIfUnchanged, SlotTable, ask_to_leave, forget_store,
    have_fetched, set_away, set_draining,
};
use synod_consensus::StoreId;
use synod_files_rules::{BucketChange, Decision, Entry, Now, State};
use synod_mvcc::{Command, KeyRange, Range, Reader};
use synod_storage::{MemoryEngine, SimDisk};

/// Two pages, so that rows have different versions.
const SLOTS: usize = 128;
/// Members are added until this many can be outside a row.
const SPARE_MEMBERS: usize = 2;
/// Stands for the records of the members. Its value has a byte for each.
const MEMBERS_KEY: Bytes = Bytes::from_static(b"members");

/// The number of members below which none is removed.
pub(super) fn members_min(world: &World) -> usize {
    world.scenario.copies().among(world.scenario.stores)
}

pub(super) fn members_in(meta: &Reader) -> BTreeSet<StoreId> {
    let found =
        meta.range(&Range::of(KeyRange::single(MEMBERS_KEY))).expect("the state is readable");
    found.keys.iter().flat_map(|it| &it.value).map(|id| StoreId((*id).into())).collect()
}

/// Completes a change so that it adds or removes a member, unless the members have changed since `meta`.
pub(super) fn toggling(change: PutIfUnchanged, meta: &Reader, store: StoreId) -> Command {
    let members = &members_in(meta) ^ &BTreeSet::from([store]);
    let value = members.iter().map(|it| u8::try_from(it.0).expect("a run has few members"));
    let change = change.only_if_unchanged(KeyRange::single(MEMBERS_KEY), meta.revision());
    change.and_put(MEMBERS_KEY, value.collect()).command()
}

/// Creates the table, the bucket and the first members, and begins to operate them.
pub(super) fn bootstrap(world: &Rc<World>) {
    let members = (1..=world.scenario.stores as u64).map(StoreId).collect();
    let table = SlotTable::create(&GroupRecords::default(), &members, SLOTS);
    world.commit(Group::Meta, &table.expect("all members are open"), None);
    if world.scenario.copies() == Copies::Five {
        world.commit(Group::Meta, &Copies::Five.command(), None);
    }
    let now = Now { time_ms: 0, write_id: 0, confirmed_ms: None, indexes_sharing: true };
    let commit = |decision| {
        let Ok(Decision::Propose(entry, ())) = decision else { panic!("no entry: {decision:?}") };
        world.commit(Group::Files, &Entry::command(&[entry]), None);
    };
    let state = || State(world.newest(Group::Files));
    commit(state().create_bucket(BUCKET, now));
    if world.scenario.keeps_versions() {
        commit(state().change_bucket(BUCKET, &BucketChange::Versioning(true), now));
    }
    members.iter().for_each(|_| add_member(world));
    if world.scenario.destroys_members() {
        world.spawn(replace_members(Rc::clone(world)));
    } else {
        world.spawn(change_members(Rc::clone(world)));
    }
    world.spawn(move_rows(Rc::clone(world)));
}

pub(super) fn add_member(world: &Rc<World>) {
    let id = StoreId(world.machines.borrow().len() as u64 + 1);
    let machine = Machine {
        disk: SimDisk::new(world.draw()),
        index: MemoryEngine::new(),
        lag: Cell::new(world.between(1, 100) * MILLISECOND),
        cut_off_until: Cell::default(),
        node: RefCell::default(),
    };
    world.machines.borrow_mut().insert(id, Rc::new(machine));
    let addition = toggling(PutIfUnchanged::default(), &world.newest(Group::Meta), id);
    world.commit(Group::Meta, &addition, None);
    Node::start(world, id);
}

async fn change_members(world: Rc<World>) {
    loop {
        world.sleep_ms(100, 900).await;
        let members = world.newest_placement().members().clone();
        if let Some(lost) = world.lost.get().filter(|it| members.contains(it) && world.one_in(2)) {
            add_member(&world);
            let removal = forget_store(PutIfUnchanged::default(), lost);
            world.commit(Group::Meta, &toggling(removal, &world.newest(Group::Meta), lost), None);
        } else if world.is_calm() || !world.settings.changes_members {
            continue;
        } else if members.len() < world.scenario.copies().count() + SPARE_MEMBERS
            && !world.one_in(3)
        {
            add_member(&world);
        } else if let (Some(node), Some(member)) = (world.pick(world.nodes()), world.pick(members))
            && world.one_in(2)
        {
            // The operator may give up.
            Rc::clone(&node).spawn(async move { remove(&node, member).await.unwrap_or_default() });
        }
    }
}

/// Removes a member once it has handed over, as `members/hand_over.rs` of `synod-node` does.
async fn remove(node: &Node, member: StoreId) -> Result<(), Error> {
    let (deadline, mut is_asked) = (node.world.now().plus(2 * SECOND), false);
    while node.world.now() < deadline {
        node.confirm(Group::Meta).await?;
        let meta = node.local(Group::Meta);
        let members = members_in(&meta);
        if members.len() <= members_min(&node.world) || !members.contains(&member) {
            break;
        }
        match Leaving::of(&meta, member, &members).expect("the records are valid") {
            Leaving::Allowed(removal) => {
                node.propose(Group::Meta, toggling(removal, &meta, member), None).await?;
            }
            _ if is_asked => node.world.sleep_ms(20, 100).await,
            _ => is_asked = node.propose(Group::Meta, ask_to_leave(member), None).await.is_ok(),
        }
    }
    Ok(())
}

/// A removed node runs for a moment longer.
pub(super) async fn stop_removed(world: Rc<World>, member: StoreId) {
    world.count(|it| it.removed += 1);
    world.sleep_ms(0, 1000).await;
    world.node(member).inspect(|node| node.lose_power());
}

/// Closes some members to chunks, and then others, so that rows move away from them and back.
async fn move_rows(world: Rc<World>) {
    let mut reopenings = Vec::new();
    loop {
        world.sleep_ms(100, 500).await;
        if world.one_in(3) {
            for command in std::mem::take(&mut reopenings) {
                world.commit(Group::Meta, &command, None);
            }
            let members = world.newest_placement().members().clone();
            let closed =
                members.into_iter().filter(|_| world.settings.moves_rows && world.fails(3));
            for member in closed {
                let set = if world.one_in(3) { set_draining } else { set_away };
                world.commit(Group::Meta, &set(member, true), None);
                reopenings.push(set(member, false));
            }
        }
        if world.scenario.changes_copies() && world.fails(3) {
            let copies = if world.one_in(2) { Copies::Three } else { Copies::Five };
            world.commit(Group::Meta, &copies.command(), None);
        }
        if let Some(command) = next_rows(&world) {
            world.delay().await;
            world.commit(Group::Meta, &command, None);
        }
    }
}

/// The next change of rows. Moves wait for the members that the leader reaches, which may be few.
pub(super) fn next_rows(world: &World) -> Option<Command> {
    let meta = world.newest(Group::Meta);
    let table = SlotTable::read(&meta).expect("the table is valid")?;
    let (records, members) =
        (GroupRecords::read(&meta).expect("the records are valid"), members_in(&meta));
    let is_hasty = world.fails(2);
    let is_reached = |member: &StoreId| world.node(*member).is_some() && !is_hasty;
    let reached = members.iter().copied().filter(is_reached).collect();
    let may_move = || have_fetched(&meta, &table, &reached).expect("the notes are valid");
    let moves = || may_move().then(|| table.next_moves(&records, &members)).flatten();
    table.next_repairs(&records, &members).or_else(moves)
}
