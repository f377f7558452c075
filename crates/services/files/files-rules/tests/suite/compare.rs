//! What a store finds when it compares its chunks with the pieces.

use crate::common::{Group, WRITER};
use std::collections::{BTreeMap, BTreeSet};
use synod_catalog::{Copies, GroupRecords, SlotTable};
use synod_chunk_store::IndexEntry;
use synod_consensus::StoreId;
use synod_files_rules::limits::COMPARED_CHUNKS_MAX;
use synod_files_rules::{Content, Finding, Piece, PieceId, Placement, Span};

fn placement(members: u64) -> Placement {
    let (mut meta, members): (_, BTreeSet<_>) =
        (Group::empty(), (1..=members).map(StoreId).collect());
    meta.apply(&SlotTable::create(&GroupRecords::default(), &members, 64).unwrap());
    Placement::new(&SlotTable::read(&meta.state().0).unwrap().unwrap(), members, Copies::Three)
}

fn chunks(id: PieceId, piece: &Piece) -> impl Iterator<Item = IndexEntry> {
    (0..).map_while(move |at| piece.chunk(id, at)).map(|(id, length)| IndexEntry {
        name: id.into(),
        slot: 0,
        length,
    })
}

/// Walks as a store does, and counts each finding.
fn walk(
    group: &Group,
    store: (StoreId, &Placement),
    held: &[IndexEntry],
) -> BTreeMap<String, usize> {
    let (mut rest, mut counts, mut seen) = (Some(Span::ALL), BTreeMap::new(), BTreeSet::new());
    while let Some(span) = rest {
        let page: Vec<_> = held
            .iter()
            .copied()
            .filter(|it| it.name >= span.first)
            .take(COMPARED_CHUNKS_MAX)
            .collect();
        let comparison = group.state().compare(store, span, &page).unwrap();
        assert!(comparison.findings.len() <= 2 * COMPARED_CHUNKS_MAX);
        for (chunk, finding) in comparison.findings {
            assert!(seen.insert(chunk.name));
            *counts.entry(format!("{finding:?}")).or_default() += 1;
        }
        rest = comparison.rest;
    }
    counts
}

#[test]
fn a_walk_judges_every_chunk_once() {
    let (mut group, placement, many) = (Group::new(), placement(4), COMPARED_CHUNKS_MAX * 3 / 2);
    let mut held = Vec::new();
    for (key, kept) in [("whole", many), ("absent", 0), ("half", many / 2)] {
        let piece = group.piece(many as u64);
        let id = PieceId { blob: group.put(key, &Content::Piece(piece.clone())).blob, part: 1 };
        held.extend(chunks(id, &piece).take(kept));
        // Another attempt to write the same piece.
        held.extend(chunks(id, &group.piece(many as u64)));
    }
    let counts = |found: &[(Finding, usize)]| {
        found.iter().map(|(it, count)| (format!("{it:?}"), *count)).collect()
    };
    let holder = (placement.holders(0)[0], &placement);
    let (in_place, missing) = ((Finding::InPlace, many * 3 / 2), (Finding::Missing, many * 3 / 2));
    assert_eq!(
        walk(&group, holder, &held),
        counts(&[in_place, missing, (Finding::Uncommitted, 3 * many)])
    );
    group.apply(&WRITER.end());
    assert_eq!(
        walk(&group, holder, &held),
        counts(&[in_place, missing, (Finding::Garbage, 3 * many)])
    );
    let other = *placement.members().iter().find(|it| !placement.holders(0).contains(it)).unwrap();
    let expected = counts(&[(Finding::Misplaced, many * 3 / 2), (Finding::Garbage, 3 * many)]);
    assert_eq!(walk(&group, (other, &placement), &held), expected);
}

#[test]
fn a_writer_prefers_rows_whose_holders_all_accept() {
    let placement = placement(5);
    let accepting = |count| (1..=count).map(StoreId).collect::<BTreeSet<_>>();
    let accept = |count, random| {
        let slot = placement.choose(random, &accepting(count))?;
        Some(placement.holders(slot).iter().filter(|it| it.0 <= count).count())
    };
    for random in 0..64 {
        assert_eq!([4, 2, 1].map(|count| accept(count, random)), [Some(3), Some(2), None]);
    }
}

#[test]
fn only_a_member_outside_the_row_frees_and_only_holders_confirm() {
    let placement = placement(4);
    let (holders, version) = (placement.holders(0), placement.row_version(0));
    let other = *placement.members().iter().find(|it| !holders.contains(it)).unwrap();
    assert!(
        placement.may_free(other, 0, version, holders)
            && placement.may_confirm(holders[0], 0, version)
    );
    assert!(!placement.may_free(other, 0, version, &holders[1..]));
    assert!(!placement.may_free(other, 0, version.next(), holders));
    assert!(!placement.may_free(holders[0], 0, version, holders));
    assert!(
        !placement.may_confirm(other, 0, version)
            && !placement.may_confirm(holders[0], 0, version.next())
    );
}
