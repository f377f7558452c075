//! Scans: all pages are of one revision, which has every acknowledged commit.

use crate::world::*;
use synod_mvcc::{KeyRange, Refusal};
use synod_transaction::{Page, Reason, SCAN_PAGE_BYTES_MAX, Scan};

fn all() -> Scan {
    Scan { range: KeyRange::all(), revision: None }
}

fn page(world: &mut World, scan: Scan) -> Result<Page, Reason> {
    let page =
        world.start(|config, seed, now| synod_transaction::scan(config, seed, now, LEFT, scan));
    world.run_until_done();
    page.outcome()
}

#[test]
fn a_scan_sees_a_commit_whose_intents_are_not_resolved() {
    for (before, keys) in [("commit", 0), ("resolve", 1)] {
        let mut world = World::new();
        world.abandon(blind("v"), before);
        assert_eq!(page(&mut world, all()).unwrap().keys.len(), keys);
    }
}

#[test]
fn later_pages_have_the_revision_of_the_first_or_fail() {
    let mut world = World::new();
    world.groups.put(LEFT, "a", &"x".repeat(SCAN_PAGE_BYTES_MAX)).unwrap();
    world.groups.put(LEFT, "b", "old").unwrap();
    let rest = all().after(&page(&mut world, all()).unwrap()).unwrap();
    world.groups.put(LEFT, "b", "new").unwrap();
    let second = page(&mut world, rest.clone()).unwrap();
    assert_eq!(second.keys.iter().map(|it| &it.value).collect::<Vec<_>>(), ["old"]);
    assert_eq!(rest.clone().after(&second), None);
    world.groups.compact(LEFT);
    assert!(matches!(page(&mut world, rest), Err(Reason::Refused(Refusal::Compacted { .. }))));
}
