//! One test for each guarantee of the lessor.

use super::*;
use crate::Revision;

const SECOND: u64 = 1_000_000;

fn at(seconds: u64) -> Instant {
    Instant(seconds * SECOND)
}

fn info(lease: i64, ttl_seconds: i64) -> LeaseInfo {
    LeaseInfo { lease: LeaseId(lease), ttl_seconds, linger_seconds: 0, grant: 1, lingering: false }
}

fn reigning(leases: &[LeaseInfo]) -> Lessor {
    let mut lessor = Lessor::new();
    lessor.become_lessor(at(100), 7, 3, leases);
    lessor
}

fn applied(reply: Reply) -> Applied {
    Applied { revision: Revision(1), result: Ok(reply) }
}

fn ended(ended: Vec<LeaseId>) -> Applied {
    applied(Reply::LeaseEnd(LeaseEnd { ended, ..LeaseEnd::default() }))
}

fn expiry(leases: &[i64]) -> Option<Command> {
    let leases = leases.iter().copied().map(LeaseId).collect();
    Some(Command::LeaseExpire { epoch: 7, granted_through: 3, leases, lingered: Vec::new() })
}

#[test]
fn a_new_lessor_gives_every_lease_its_full_time() {
    let mut lessor = reigning(&[info(1, 10), info(2, 20)]);
    assert_eq!(lessor.next_timeout(), at(110));
    assert_eq!(lessor.poll(Instant(at(110).0 - 1)), None);
    assert_eq!(lessor.poll(at(110)), expiry(&[1]));
    assert_eq!(lessor.poll(at(200)), None, "one expiry at a time");
    assert_eq!(lessor.next_timeout(), Instant::NEVER);
}

#[test]
fn a_renewal_counts_from_when_leadership_was_confirmed_and_never_shortens() {
    let mut lessor = reigning(&[info(1, 10)]);
    assert_eq!(lessor.renew(at(105), LeaseId(1)), Renewal::Renewed { ttl_seconds: 10 });
    assert_eq!(lessor.renew(at(102), LeaseId(1)), Renewal::Renewed { ttl_seconds: 10 });
    assert_eq!(lessor.next_timeout(), at(115));
    let left = lessor.remaining(Instant(at(106).0 + 1), LeaseId(1)).unwrap();
    assert_eq!((left.ttl_seconds, left.granted_seconds), (8, 10), "whole seconds, rounded down");
}

#[test]
fn a_lease_is_never_renewed_after_its_expiry_was_proposed() {
    let mut lessor = reigning(&[info(1, 10)]);
    assert!(lessor.poll(at(110)).is_some());
    assert_eq!(lessor.renew(at(110), LeaseId(1)), Renewal::ExpiryProposed);
    lessor.expiry_done(at(111));
    assert_eq!(lessor.renew(at(111), LeaseId(1)), Renewal::ExpiryProposed);
    assert_eq!(lessor.remaining(at(111), LeaseId(1)).unwrap().ttl_seconds, 0);
}

#[test]
fn a_failed_expiry_is_proposed_again_after_a_pause() {
    let mut lessor = reigning(&[info(1, 10)]);
    assert!(lessor.poll(at(110)).is_some());
    lessor.expiry_done(at(110));
    assert_eq!(lessor.poll(at(110)), None);
    let later = at(110).after(Duration::from_millis(RETRY_DELAY_MS));
    assert_eq!(lessor.next_timeout(), later);
    assert_eq!(lessor.poll(later), expiry(&[1]));
}

#[test]
fn an_applied_expiry_forgets_the_leases() {
    let mut lessor = reigning(&[info(1, 10), info(2, 30)]);
    assert!(lessor.poll(at(110)).is_some());
    lessor.observe(at(111), &ended(vec![LeaseId(1)]));
    lessor.expiry_done(at(111));
    assert_eq!(lessor.renew(at(111), LeaseId(1)), Renewal::NotFound);
    assert_eq!(lessor.next_timeout(), at(130));
}

#[test]
fn a_lease_granted_again_does_not_inherit_the_expiry() {
    let mut lessor = reigning(&[info(1, 10)]);
    assert!(lessor.poll(at(110)).is_some());
    lessor.observe(at(111), &ended(vec![LeaseId(1)]));
    let grant =
        Reply::LeaseGrant { lease: LeaseId(1), ttl_seconds: 10, linger_seconds: 0, grant: 4 };
    lessor.observe(at(111), &applied(grant));
    lessor.expiry_done(at(112));
    assert_eq!(lessor.next_timeout(), at(121));
    assert!(matches!(lessor.renew(at(112), LeaseId(1)), Renewal::Renewed { .. }));
}

#[test]
fn another_epoch_ends_the_reign() {
    let mut lessor = reigning(&[info(1, 10)]);
    lessor.observe(at(101), &applied(Reply::LessorEpoch { epoch: 7 }));
    assert_eq!(lessor.epoch(), Some(7));
    lessor.observe(at(101), &applied(Reply::LessorEpoch { epoch: 8 }));
    assert_eq!(lessor.epoch(), None);
    assert_eq!(lessor.renew(at(101), LeaseId(1)), Renewal::NotLessor);
    assert_eq!(lessor.poll(at(500)), None);
}

#[test]
fn expiries_come_in_bounded_batches_with_pauses() {
    let count = EXPIRE_BATCH_MAX as i64 + 5;
    let leases: Vec<_> = (1..=count).map(|lease| info(lease, 10)).collect();
    let mut lessor = reigning(&leases);
    let (mut now, mut seen) = (at(200), 0);
    while let Some(Command::LeaseExpire { leases, .. }) = lessor.poll(now) {
        assert!(leases.len() <= EXPIRE_BATCH_MAX && leases.is_sorted());
        seen += leases.len() as i64;
        lessor.observe(now, &ended(leases));
        lessor.expiry_done(now);
        if seen < count {
            assert_eq!(lessor.poll(now), None, "others have their turn");
            now = lessor.next_timeout();
        }
    }
    assert_eq!(seen, count);
}

fn lingers(lease: i64, ttl_seconds: i64, linger_seconds: u32) -> LeaseInfo {
    LeaseInfo { linger_seconds, ..info(lease, ttl_seconds) }
}

fn began_to_linger(lease: i64) -> Applied {
    applied(Reply::LeaseEnd(LeaseEnd { lingering: vec![LeaseId(lease)], ..LeaseEnd::default() }))
}

fn end_of_lingering(leases: &[i64]) -> Option<Command> {
    let lingered = leases.iter().copied().map(LeaseId).collect();
    Some(Command::LeaseExpire { epoch: 7, granted_through: 3, leases: Vec::new(), lingered })
}

#[test]
fn a_lease_that_lingers_is_as_good_as_gone_and_ends_after_its_delay() {
    let mut lessor = reigning(&[lingers(1, 10, 20)]);
    assert_eq!(lessor.poll(at(110)), expiry(&[1]));
    lessor.observe(at(111), &began_to_linger(1));
    lessor.expiry_done(at(111));
    assert_eq!(lessor.renew(at(112), LeaseId(1)), Renewal::NotFound);
    assert_eq!(lessor.remaining(at(112), LeaseId(1)), None);
    assert_eq!(lessor.next_timeout(), at(131), "from when it was seen to begin");
    assert_eq!(lessor.poll(Instant(at(131).0 - 1)), None);
    assert_eq!(lessor.poll(at(131)), end_of_lingering(&[1]));
    assert_eq!(lessor.renew(at(131), LeaseId(1)), Renewal::NotFound);
    lessor.expiry_done(at(131));
    assert_eq!(lessor.poll(at(132)), end_of_lingering(&[1]), "again, since it failed");
    lessor.observe(at(132), &ended(vec![LeaseId(1)]));
    lessor.expiry_done(at(132));
    assert_eq!(lessor.next_timeout(), Instant::NEVER);
}

#[test]
fn a_new_lessor_gives_a_lingering_lease_its_full_delay() {
    let mut lessor = reigning(&[LeaseInfo { lingering: true, ..lingers(1, 10, 20) }, info(2, 20)]);
    assert_eq!(lessor.renew(at(101), LeaseId(1)), Renewal::NotFound);
    assert_eq!(lessor.poll(Instant(at(120).0 - 1)), None);
    let both = Command::LeaseExpire {
        epoch: 7,
        granted_through: 3,
        leases: vec![LeaseId(2)],
        lingered: vec![LeaseId(1)],
    };
    assert_eq!(lessor.poll(at(120)), Some(both));
}

#[test]
fn an_expiry_that_was_lost_from_sight_does_not_end_the_lingering() {
    let mut lessor = reigning(&[lingers(1, 10, 20)]);
    assert!(lessor.poll(at(110)).is_some());
    lessor.expiry_done(at(110));
    assert_eq!(lessor.poll(at(111)), expiry(&[1]), "still to begin to linger");
    lessor.observe(at(111), &began_to_linger(1));
    assert_eq!(lessor.next_timeout(), Instant::NEVER, "the second one is under way");
    lessor.expiry_done(at(112));
    assert_eq!(lessor.next_timeout(), at(131), "and meant nothing any more");
}

#[test]
fn what_an_expiry_postponed_is_proposed_at_once() {
    let mut lessor = reigning(&[info(1, 10), info(2, 10)]);
    assert_eq!(lessor.poll(at(110)), expiry(&[1, 2]));
    let end = LeaseEnd { ended: vec![LeaseId(1)], postponed: true, ..LeaseEnd::default() };
    lessor.observe(at(110), &applied(Reply::LeaseEnd(end)));
    lessor.expiry_done(at(110));
    assert_eq!(lessor.next_timeout(), at(100), "now");
    assert_eq!(lessor.poll(at(110)), expiry(&[2]));
}

#[test]
fn the_injected_fault_renews_what_lingers() {
    let mut lessor = Lessor::with_fault(Some(KeySpaceFault::RenewLingering));
    lessor.become_lessor(at(100), 7, 3, &[LeaseInfo { lingering: true, ..lingers(1, 10, 20) }]);
    assert_eq!(lessor.renew(at(101), LeaseId(1)), Renewal::Renewed { ttl_seconds: 10 });
}
