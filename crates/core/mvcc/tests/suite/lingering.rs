//! Lingering leases: what makes a lease linger, what it then refuses, and what ends it.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use crate::common::rig::Rig;
use bytes::Bytes;
use synod_mvcc::{
    Applied, Command, EXPIRE_KEYS_MAX, KeySpaceFault, KeySpaceOptions, LeaseEnd, LeaseId, Put,
    Refusal, Reply, Revision,
};

const LEASE: LeaseId = LeaseId(7);

fn do_it(rig: &mut Rig, command: Command) -> Applied {
    rig.apply(&command).unwrap();
    rig.last_applied().unwrap().1.clone()
}

fn grant(lease: LeaseId, linger_seconds: u32) -> Command {
    Command::LeaseGrant { lease, ttl_seconds: 9, linger_seconds }
}

fn put(key: &str, lease: LeaseId) -> Command {
    Command::Put(Put { key: Bytes::from(key.to_owned()), lease, ..Put::default() })
}

fn expire(leases: &[LeaseId], lingered: &[LeaseId]) -> Command {
    let (leases, lingered) = (leases.to_vec(), lingered.to_vec());
    Command::LeaseExpire { epoch: 0, granted_through: 9, leases, lingered }
}

fn began(lease: LeaseId) -> Result<Reply, Refusal> {
    Ok(Reply::LeaseEnd(LeaseEnd { lingering: vec![lease], ..LeaseEnd::default() }))
}

fn ended(lease: LeaseId) -> Result<Reply, Refusal> {
    Ok(Reply::LeaseEnd(LeaseEnd { ended: vec![lease], ..LeaseEnd::default() }))
}

fn nothing() -> Result<Reply, Refusal> {
    Ok(Reply::LeaseEnd(LeaseEnd::default()))
}

/// A lease that may linger, with two keys, whose expiry was applied.
fn lingering() -> Rig {
    let mut rig = Rig::new(KeySpaceOptions::default());
    do_it(&mut rig, grant(LEASE, 30));
    do_it(&mut rig, put("a", LEASE));
    do_it(&mut rig, put("b", LEASE));
    assert_eq!(do_it(&mut rig, expire(&[LEASE], &[])).result, began(LEASE));
    rig
}

#[test]
fn its_keys_stay_until_a_second_expiry() {
    let mut rig = lingering();
    assert_eq!(rig.reader().revision(), Revision(3), "beginning to linger changes no key");
    assert_eq!(rig.reader().lease_keys(LEASE).unwrap(), ["a", "b"]);
    assert!(rig.reader().lease(LEASE).unwrap().unwrap().lingering);
    let end = do_it(&mut rig, expire(&[], &[LEASE]));
    assert_eq!((end.result, end.revision), (ended(LEASE), Revision(4)), "both keys at once");
    assert_eq!(rig.reader().lease(LEASE).unwrap(), None);
    rig.compare().unwrap();
}

#[test]
fn the_expiry_that_began_it_does_not_end_it_when_it_comes_again() {
    let mut rig = lingering();
    assert_eq!(do_it(&mut rig, expire(&[LEASE], &[])).result, nothing());
    assert!(rig.reader().lease(LEASE).unwrap().is_some());
}

#[test]
fn an_end_of_lingering_means_no_lease_that_lives() {
    let mut rig = Rig::new(KeySpaceOptions::default());
    do_it(&mut rig, grant(LEASE, 30));
    do_it(&mut rig, put("a", LEASE));
    assert_eq!(do_it(&mut rig, expire(&[], &[LEASE])).result, nothing());
    assert_eq!(do_it(&mut rig, expire(&[LEASE], &[LEASE])).result, began(LEASE), "not both");
    assert!(rig.reader().lease(LEASE).unwrap().is_some());
}

#[test]
fn nothing_can_be_attached_to_it_and_its_name_is_taken() {
    let mut rig = lingering();
    assert_eq!(do_it(&mut rig, put("c", LEASE)).result, Err(Refusal::LeaseNotFound));
    assert_eq!(do_it(&mut rig, put("a", LEASE)).result, Err(Refusal::LeaseNotFound));
    assert_eq!(do_it(&mut rig, grant(LEASE, 0)).result, Err(Refusal::LeaseExists));
    let kept = Put { key: Bytes::from_static(b"a"), keep_lease: true, ..Put::default() };
    assert!(do_it(&mut rig, Command::Put(kept)).result.is_ok(), "it is attached already");
    assert_eq!(rig.reader().lease_keys(LEASE).unwrap(), ["a", "b"]);
}

#[test]
fn a_revocation_ends_it_at_once() {
    let mut rig = lingering();
    assert_eq!(do_it(&mut rig, Command::LeaseRevoke { lease: LEASE }).result, ended(LEASE));
    assert_eq!(do_it(&mut rig, expire(&[], &[LEASE])).result, nothing());
    // Granted again under its name, it owes nothing to the one before.
    do_it(&mut rig, grant(LEASE, 30));
    do_it(&mut rig, put("a", LEASE));
    let of_the_first = Command::LeaseExpire {
        epoch: 0,
        granted_through: 1,
        leases: vec![LEASE],
        lingered: vec![LEASE],
    };
    assert_eq!(do_it(&mut rig, of_the_first).result, nothing());
}

#[test]
fn a_revocation_of_one_that_lives_leaves_nothing() {
    let mut rig = Rig::new(KeySpaceOptions::default());
    do_it(&mut rig, grant(LEASE, 30));
    do_it(&mut rig, put("a", LEASE));
    assert_eq!(do_it(&mut rig, Command::LeaseRevoke { lease: LEASE }).result, ended(LEASE));
}

#[test]
fn a_lease_without_keys_has_nothing_to_linger_for() {
    let mut rig = Rig::new(KeySpaceOptions::default());
    do_it(&mut rig, grant(LEASE, 30));
    assert_eq!(do_it(&mut rig, expire(&[LEASE], &[])).result, ended(LEASE));
}

#[test]
fn a_delay_beyond_the_bound_is_refused() {
    let mut rig = Rig::new(KeySpaceOptions::default());
    assert_eq!(do_it(&mut rig, grant(LEASE, 61)).result, Err(Refusal::LingerTooLong));
    assert!(do_it(&mut rig, grant(LEASE, 60)).result.is_ok());
}

#[test]
fn an_expiry_stops_when_it_has_deleted_enough_and_the_next_goes_on() {
    let mut rig = Rig::new(KeySpaceOptions::default());
    let leases = [LeaseId(1), LeaseId(2)];
    let space = &mut rig.space;
    let mut apply = |command: &Command| {
        let entry = synod_consensus::Entry {
            index: space.applied().next(),
            ballot: synod_consensus::Ballot::ZERO,
            origin: synod_consensus::Origin::default(),
            kind: synod_consensus::EntryKind::Command,
            payload: command.encode(),
        };
        space.apply(&entry).unwrap().unwrap().result
    };
    // The model is left out here: it clones itself with every command.
    for lease in leases {
        apply(&grant(lease, 0)).unwrap();
    }
    for number in 0..EXPIRE_KEYS_MAX {
        apply(&put(&format!("many/{number}"), leases[0])).unwrap();
    }
    apply(&put("one", leases[1])).unwrap();
    let first = LeaseEnd { ended: vec![leases[0]], postponed: true, ..LeaseEnd::default() };
    assert_eq!(apply(&expire(&leases, &[])), Ok(Reply::LeaseEnd(first)));
    assert_eq!(apply(&expire(&leases, &[])), ended(leases[1]));
}

#[test]
fn the_model_sees_a_delay_that_is_forgotten() {
    let mut rig = Rig::with_fault(KeySpaceFault::ForgetLinger);
    do_it(&mut rig, grant(LEASE, 30));
    do_it(&mut rig, put("a", LEASE));
    assert!(rig.apply(&expire(&[LEASE], &[])).is_err());
}
