//! Pauses: no commit is half done while they last, and they end by themselves.

use crate::world::*;
use synod_consensus::GroupId;
use synod_transaction::{Outcome, PAUSE_LEASE, Pause, SWEEP_INTERVAL, pause, resume};

fn paused(world: &mut World) -> Pause {
    let paused = world.start(|config, seed, now| pause(config, seed, now, vec![LEFT, RIGHT]));
    world.run_until_done();
    paused.outcome()
}

fn resumed(world: &mut World, pause: Pause) -> Vec<GroupId> {
    let lasted = world.start(|config, seed, now| resume(config, seed, now, pause));
    world.run_until_done();
    lasted.outcome()
}

#[test]
fn a_pause_completes_open_commits_and_holds_up_new_ones_over_several_groups() {
    let (mut world, all) = (World::new(), [DEFAULT, LEFT, RIGHT]);
    world.abandon(blind_in(&all, "open"), "resolve");
    let pause = paused(&mut world);
    assert_eq!(pause.drained, [LEFT, RIGHT]);
    let commit = world.commit(blind_in(&all, "new"));
    world.run_for(SWEEP_INTERVAL);
    assert_eq!(all.map(|group| world.groups.peek(group, "k").unwrap()), ["open"; 3]);
    let single = world.commit(blind_in(&[LEFT], "single"));
    world.run_for(SWEEP_INTERVAL);
    assert!(matches!(single.outcome(), Outcome::Committed { .. }));
    assert_eq!(commit.told(), None);
    assert_eq!(resumed(&mut world, pause), [LEFT, RIGHT]);
    assert_eq!(checks::is_atomic(&world.groups, (&all, "new"), &[commit.told()]), Ok(true));
}

#[test]
fn a_commit_outwaits_the_pause_of_a_node_that_died_and_that_node_learns_that_it_has_ended() {
    let mut world = World::new();
    let pause = paused(&mut world);
    let commit = world.commit(blind("v"));
    world.sweep_for(PAUSE_LEASE);
    assert_eq!(commit.told(), None);
    world.sweep_for(2 * SWEEP_INTERVAL);
    assert!(matches!(commit.outcome(), Outcome::Committed { .. }));
    assert_eq!(resumed(&mut world, pause), []);
}

#[test]
fn a_group_that_is_away_or_cannot_be_drained_does_not_count_as_paused() {
    for away in [DEFAULT, RIGHT] {
        let mut world = World::new();
        world.abandon(blind_in(&[DEFAULT, RIGHT], "v"), "commit");
        world.down.insert(away);
        let pause = paused(&mut world);
        assert_eq!(pause.drained, [LEFT]);
        world.down.clear();
        assert_eq!(resumed(&mut world, pause), [LEFT]);
        assert_eq!(world.groups.reader(RIGHT).ledger().unwrap().pauses, []);
    }
}
