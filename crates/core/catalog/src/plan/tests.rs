use super::*;
use crate::records::tests::{Meta, members};
use crate::{Copies, PlaceSettings, Replicas, set_draining};
use proptest::prelude::*;

fn records(meta: &Meta) -> GroupRecords {
    GroupRecords::read(&meta.reader()).unwrap()
}

/// Creates groups on these members, all of which run and have reached their hosts.
fn create(meta: &mut Meta, groups: usize, on: &BTreeSet<StoreId>) {
    for _ in 0..groups {
        let new = records(meta).create(Replicas::Few, on.len(), on).unwrap();
        assert!(meta.apply(&new.change.command()));
        let record = records(meta).get(new.group).unwrap().clone();
        let running = GroupRecord { state: GroupState::Running, settled: LogIndex(1), ..record };
        assert!(meta.apply(&records(meta).replace(new.group, &running)));
    }
}

fn publish(meta: &mut Meta, store: u64, zone: &str, capacity: u32) {
    let settings = PlaceSettings { zone: zone.into(), capacity };
    let change =
        PutIfUnchanged::default().and_put(PlaceSettings::key(StoreId(store)), settings.encode());
    assert!(meta.apply(&change.command()));
}

fn counts(records: &GroupRecords, members: &BTreeSet<StoreId>) -> Vec<(usize, usize)> {
    let count = |store: &StoreId| {
        let running = || records.iter().filter(|(_, it)| it.state == GroupState::Running);
        let held =
            running().filter(|(_, it)| it.hosts.as_ref().is_some_and(|it| it.contains(store)));
        (held.count(), running().filter(|(_, it)| it.leader == Some(*store)).count())
    };
    members.iter().map(count).collect()
}

fn begin(meta: &mut Meta, members: &BTreeSet<StoreId>) -> RunningPlan {
    let before = records(meta);
    assert!(meta.apply(&before.plan(members).unwrap().begin(&before)));
    RunningPlan::read(&meta.reader()).unwrap().unwrap()
}

/// Carries out the stored plan. Groups reach their hosts at once. Returns how many moved at a time.
fn carry_out(meta: &mut Meta, members: &BTreeSet<StoreId>) -> usize {
    let mut most = 0;
    while let Some(plan) = RunningPlan::read(&meta.reader()).unwrap() {
        while let Some(step) = plan.next_step(&records(meta), members) {
            assert!(meta.apply(&step));
            if RunningPlan::read(&meta.reader()).unwrap().is_none() {
                return most;
            }
        }
        let now = records(meta);
        let moving: Vec<_> = now.iter().filter(|(_, record)| record.is_moving()).collect();
        assert!(!moving.is_empty(), "it waits for nothing");
        most = most.max(moving.len());
        let (group, record) = moving[0];
        let moved = GroupRecord { settled: LogIndex(9), ..record.clone() };
        assert!(meta.apply(&now.replace(group, &moved)));
    }
    most
}

#[test]
fn new_members_get_their_share_a_few_groups_at_a_time() {
    let mut meta = Meta::new();
    create(&mut meta, 20, &members(3));
    assert_eq!(records(&meta).plan(&members(3)), Ok(Plan::default()));
    let plan = records(&meta).plan(&members(6)).unwrap();
    let moved: usize = plan.0.values().map(|it| it.hosts.difference(&members(3)).count()).sum();
    assert_eq!(moved, 30, "half of the copies");
    assert!(meta.apply(&plan.begin(&records(&meta))));
    assert_eq!(carry_out(&mut meta, &members(6)), MOVES_MAX);
    for (held, led) in counts(&records(&meta), &members(6)) {
        assert_eq!(held, 10);
        assert!((3..=4).contains(&led), "{led}");
    }
    assert_eq!(records(&meta).plan(&members(6)), Ok(Plan::default()));
}

#[test]
fn a_member_that_drains_keeps_nothing_unless_a_copy_would_be_lost() {
    let mut meta = Meta::new();
    create(&mut meta, 8, &members(4));
    assert!(meta.apply(&set_draining(StoreId(2), true)));
    let refused = records(&meta).plan(&members(3));
    assert_eq!(refused, Err(NoPlan::TooFewMembers { needed: 3, open: 2 }));
    let plan = records(&meta).plan(&members(4)).unwrap();
    assert!(meta.apply(&plan.begin(&records(&meta))));
    carry_out(&mut meta, &members(4));
    assert_eq!(counts(&records(&meta), &members(4))[1], (0, 0));
}

#[test]
fn copies_are_in_different_zones_and_follow_capacities() {
    let mut meta = Meta::new();
    create(&mut meta, 30, &members(3));
    for (store, zone, capacity) in [(1, "a", 2), (2, "a", 1), (3, "b", 3), (4, "c", 2), (5, "c", 1)]
    {
        publish(&mut meta, store, zone, capacity);
    }
    let plan = records(&meta).plan(&members(5)).unwrap();
    assert!(meta.apply(&plan.begin(&records(&meta))));
    carry_out(&mut meta, &members(5));
    let held: Vec<usize> = counts(&records(&meta), &members(5)).iter().map(|it| it.0).collect();
    assert_eq!(held, [20, 10, 30, 20, 10]);
}

#[test]
fn a_plan_is_void_if_a_group_has_changed_and_leaves_out_what_became_impossible() {
    let mut meta = Meta::new();
    create(&mut meta, 6, &members(3));
    let old = records(&meta);
    let plan = old.plan(&members(4)).unwrap();
    create(&mut meta, 1, &members(3));
    assert!(!meta.apply(&plan.begin(&old)));
    assert!(meta.apply(&plan.begin(&records(&meta))));
    assert!(meta.apply(&set_draining(StoreId(4), true)));
    carry_out(&mut meta, &members(4));
    assert_eq!(counts(&records(&meta), &members(4))[3].0, 0);
}

#[test]
fn a_plan_for_two_members_takes_no_copy_once_there_are_three() {
    let mut meta = Meta::new();
    create(&mut meta, 1, &members(3));
    let (group, _) = records(&meta).iter().next().unwrap();
    let plan = records(&meta).plan(&members(2)).unwrap();
    assert_eq!(plan.0[&group].hosts, members(2));
    assert!(meta.apply(&plan.begin(&records(&meta))));
    carry_out(&mut meta, &members(3));
    assert_eq!(records(&meta).get(group).unwrap().hosts, Some(members(3)));
}

/// The bytes of the format's description.
#[test]
fn a_plan_keeps_its_format() {
    let placement = Placement { hosts: members(1), leader: StoreId(1) };
    let plan = Plan(BTreeMap::from([(GroupId(17), placement)]));
    let bytes = b"\x01\x01\x11\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x01\x01\0\0\0\0\0\0\0";
    assert_eq!(plan.encode(), bytes.as_slice());
    assert_eq!(Plan::decode(Bytes::from_static(bytes)), Ok(plan));
}

proptest! {
    #[test]
    fn leaders_are_as_even_as_the_hosts_allow(
        hosts in prop::collection::vec(prop::collection::btree_set(1u64..6, 3), 1..40),
    ) {
        let groups = hosts.iter().enumerate();
        let hosts: BTreeMap<GroupId, BTreeSet<StoreId>> = groups
            .map(|(group, it)| (GroupId(group as u64), it.iter().copied().map(StoreId).collect()))
            .collect();
        let leaders = leaders::balance(&GroupRecords::default(), &hosts);
        prop_assert!(leaders.iter().all(|(group, leader)| hosts[group].contains(leader)));
        let led = |store: StoreId| leaders.values().filter(|it| **it == store).count();
        // A member that leads two groups more than another one shares no group with it.
        for (group, leader) in &leaders {
            prop_assert!(hosts[group].iter().all(|host| led(*leader) <= led(*host) + 1));
        }
    }

    #[test]
    fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
        let _ = Plan::decode(Bytes::from(raw));
    }
}

/// Changes the setting, and lets the groups follow. Each either only gains or only loses hosts.
fn resize(
    meta: &mut Meta,
    copies: Copies,
    members: &BTreeSet<StoreId>,
    usable: &BTreeSet<StoreId>,
) {
    assert!(meta.apply(&copies.command()));
    let before = records(meta);
    loop {
        while let Some(step) = records(meta).next_resize(members, usable) {
            assert!(meta.apply(&step));
        }
        let now = records(meta);
        let moving: Vec<_> = now.iter().filter(|(_, record)| record.is_moving()).collect();
        assert!(moving.len() <= MOVES_MAX);
        let Some(&(group, record)) = moving.first() else { return };
        let [old, new] = [before.get(group).unwrap(), record].map(|it| it.hosts.clone().unwrap());
        assert!(old.is_subset(&new) || new.is_subset(&old));
        assert!(
            meta.apply(
                &now.replace(group, &GroupRecord { settled: LogIndex(9), ..record.clone() })
            )
        );
    }
}

#[test]
fn a_member_that_is_down_gets_no_copy_and_loses_its_own_first() {
    let (mut meta, all) = (Meta::new(), members(5));
    let held = |meta: &Meta| Vec::from_iter(counts(&records(meta), &all).iter().map(|it| it.0));
    create(&mut meta, 4, &members(3));
    resize(&mut meta, Copies::Five, &all, &members(4));
    assert_eq!(held(&meta), [4, 4, 4, 4, 0]);
    assert!(!records(&meta).are_resized(&all));
    resize(&mut meta, Copies::Three, &all, &(&all - &members(1)));
    assert_eq!(held(&meta), [0, 4, 4, 4, 0]);
}

#[test]
fn a_plan_for_another_number_of_copies_is_given_up() {
    for (old, new) in [(Copies::Three, Copies::Five), (Copies::Five, Copies::Three)] {
        let mut meta = Meta::new();
        assert!(meta.apply(&old.command()));
        create(&mut meta, 4, &members(5));
        let plan = begin(&mut meta, &members(8));
        assert_ne!(plan.next_step(&records(&meta), &members(8)), Some(plan.end()));
        assert!(meta.apply(&new.command()));
        assert_eq!(plan.next_step(&records(&meta), &members(8)), Some(plan.end()));
    }
}

#[test]
fn late_steps_of_a_replaced_plan_have_no_effect() {
    let mut meta = Meta::new();
    create(&mut meta, 8, &members(3));
    let replaced = begin(&mut meta, &members(5));
    let late_move = replaced.next_step(&records(&meta), &members(5)).unwrap();
    let current = begin(&mut meta, &members(4));
    assert!(!meta.apply(&late_move));
    assert!(!meta.apply(&replaced.end()));
    assert_eq!(RunningPlan::read(&meta.reader()).unwrap(), Some(current));
    carry_out(&mut meta, &members(4));
    assert_eq!(counts(&records(&meta), &members(4)), [(6, 2); 4]);
}

proptest! {
    #[test]
    fn groups_follow_the_copies_and_survive_the_loss_of_a_zone(
        count in 5u64..12,
        zones in 3u64..6,
        groups in 1usize..12,
    ) {
        let (mut meta, all) = (Meta::new(), members(count));
        (1..=count).for_each(|store| publish(&mut meta, store, &(store % zones).to_string(), 1));
        create(&mut meta, groups, &all);
        for copies in [Copies::Five, Copies::Three] {
            resize(&mut meta, copies, &all, &all);
            create(&mut meta, 1, &all);
            let now = records(&meta);
            prop_assert!(now.are_resized(&all));
            let planned = now.plan(&all).unwrap().0.into_values().map(|it| it.hosts);
            for hosts in now.on_few().map(|(_, hosts)| hosts.clone()).chain(planned) {
                prop_assert_eq!(hosts.len(), copies.count());
                let outside = |zone| hosts.iter().filter(|it| it.0 % zones != zone).count();
                prop_assert!((0..zones).all(|zone| outside(zone) >= copies.majority()));
            }
        }
    }
}
