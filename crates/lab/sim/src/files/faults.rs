//! The faults of nodes and disks. Those of messages are drawn where the messages are sent.

use super::log::Group;
use super::node::Node;
use super::operator::members_min;
use super::world::World;
use crate::time::MILLISECOND;
use std::rc::Rc;
use synod_catalog::REPLICAS;
use synod_files_rules::Leased;
use synod_mvcc::{Command, Revision};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    PowerLoss,
    PowerLossOfAll,
    Pause,
    CutOff,
    Lag,
    Compaction,
    EndHolds,
    BitRot,
    LossOfMember,
}

/// Injects faults until the fault phase ends. Each run has some of the kinds.
pub(super) async fn inject(world: Rc<World>) {
    use Fault::*;
    let mut kinds = vec![
        PowerLoss,
        PowerLoss,
        PowerLossOfAll,
        Pause,
        Pause,
        CutOff,
        Lag,
        Lag,
        Compaction,
        EndHolds,
    ];
    kinds.retain(|_| world.one_in(2));
    // Two copies survive one of these, but not both.
    if members_min(&world) >= REPLICAS && !world.scenario.destroys_members() {
        kinds.extend(world.pick([BitRot, BitRot, LossOfMember]));
    }
    world.sleep_ms(100, 500).await;
    while !world.is_calm() {
        if let (Some(kind), Some(node)) = (world.pick(kinds.clone()), world.pick(world.nodes())) {
            strike(&world, kind, &node);
        }
        world.sleep_ms(100, 900).await;
    }
}

fn strike(world: &Rc<World>, kind: Fault, node: &Node) {
    let micros = world.between(100, 2500) * MILLISECOND;
    match kind {
        Fault::PowerLoss => restart(world, node, micros / 2),
        Fault::PowerLossOfAll if world.one_in(3) => restart_all(world),
        Fault::Pause => node.pause(micros),
        Fault::CutOff => node.machine.cut_off_until.set(world.now().plus(micros)),
        Fault::Lag => node.machine.lag.set(micros),
        Fault::Compaction => {
            let revision =
                world.newest(Group::Files).revision().0 - world.between(0, 5).cast_signed();
            world.commit(Group::Files, &Command::Compact { revision: Revision(revision) }, None);
        }
        Fault::EndHolds => drop(world.commit(Group::Files, &Leased::end_all_holds(), None)),
        Fault::BitRot => rot(world, node),
        Fault::LossOfMember if world.lost.get().is_none() && world.is_member(node.id) => {
            world.lost.set(Some(node.id));
            node.lose_power();
        }
        Fault::PowerLossOfAll | Fault::LossOfMember => {}
    }
}

pub(super) fn restart_all(world: &Rc<World>) {
    for node in world.nodes() {
        restart(world, &node, world.between(10, 200) * MILLISECOND);
    }
}

fn restart(world: &Rc<World>, node: &Node, after_micros: u64) {
    node.lose_power();
    world.counters.borrow_mut().crashes += 1;
    let (later, id) = (Rc::clone(world), node.id);
    world.spawn(async move {
        later.executor.sleep(after_micros).await;
        Node::start(&later, id);
    });
}

/// Flips a bit in one copy of a chunk.
fn rot(world: &World, node: &Node) {
    let Some((name, bytes)) = world.pick(world.copies.borrow().unrotted(node.id)) else { return };
    world.copies.borrow_mut().note_rot(name);
    let disk = &node.machine.disk;
    for (path, _) in disk.files("segments") {
        let contents = disk.contents(&path).expect("the file was just listed");
        if let Some(offset) = contents.windows(bytes.len()).position(|it| *it == bytes) {
            disk.flip_bit(&path, offset as u64, 0).expect("the offset is within the file");
        }
    }
    node.observe(&[name]);
}
