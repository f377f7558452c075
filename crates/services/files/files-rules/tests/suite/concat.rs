//! A concatenation extends its target and deletes its sources, or does neither.

use crate::common::{Group, inline, name};
use synod_files_rules::{
    BucketChange, Concatenation, Content, Entry, Error, Key, Properties, Receipt, Refusal,
};

fn request(sources: &[&str]) -> Concatenation {
    let sources = sources.iter().map(|key| name(key)).collect();
    Concatenation { target: name("d/target"), sources, receipt: Receipt::new(&["concat"], 1) }
}

fn with_files(has_versions: bool) -> Group {
    let mut group = Group::new();
    if has_versions {
        group.change(&BucketChange::Versioning(true));
    }
    group.put("d/target", &Content::Piece(group.piece(100)));
    group.put("d/large", &Content::Piece(group.piece(20)));
    group.put("d/small", &inline("abc"));
    group
}

fn entry(group: &Group) -> Entry {
    let request = request(&["d/large", "d/small"]);
    let (sources, _) = group.state().concat_sources(&request, group.now()).unwrap();
    let begun = group.object("d/target").unwrap();
    let contents = [Content::Piece(group.piece(23))];
    group.entry(|state, now| {
        state.concat(&request, (&begun, &sources), (begun.blob, &contents), now)
    })
}

#[test]
fn it_needs_room_only_if_the_sources_stay_as_versions() {
    for (has_versions, added_bytes) in [(false, 0), (true, 23)] {
        let mut group = with_files(has_versions);
        let entry = entry(&group);
        assert_eq!(entry.growth.as_ref().unwrap().1, added_bytes);
        assert!(group.commit(&entry) && !group.commit(&entry));
        assert_eq!(group.object("d/target").unwrap().size, 123);
        assert_eq!([group.object("d/large"), group.object("d/small")], [None, None]);
        assert_eq!(group.total_bytes(), 123 + added_bytes);
        assert_eq!(
            group.state().gateway_of(request(&[]).receipt, group.now().time_ms),
            Ok(Some(1))
        );
        group.collect();
    }
}

#[test]
fn a_file_that_is_replaced_meanwhile_is_not_lost() {
    for replaced in ["d/target", "d/small"] {
        let mut group = with_files(false);
        let request = request(&["d/large", "d/small"]);
        let (copied, _) = group.state().concat_sources(&request, group.now()).unwrap();
        let begun = group.object("d/target").unwrap();
        let late = entry(&group);
        group.put(replaced, &inline("new"));
        assert!(!group.commit(&late));
        let contents = [Content::Piece(group.piece(23))];
        let again =
            group.state().concat(&request, (&begun, &copied), (begun.blob, &contents), group.now());
        assert_eq!(again.err(), Some(Refusal::ChangedDuringAppend.into()));
    }
}

#[test]
fn sources_that_do_not_fit_are_refused() {
    let mut group = with_files(false);
    group.put("d/empty", &inline(""));
    group.put("d/below/file", &inline("x"));
    let envelope = Some(Key([1; 32]).envelope(false, [2; 16]));
    group.put_with("d/sealed", Properties { envelope, ..Properties::default() }).unwrap();
    let refusal =
        |sources: &[&str]| group.state().concat_sources(&request(sources), group.now()).err();
    for source in ["d/target", "d/small", "d/empty", "d/below/file", "d/sealed"] {
        let found = refusal(&["d/small", source]);
        assert!(
            matches!(found, Some(Error::Refused(Refusal::InvalidSources(_)))),
            "{source}: {found:?}"
        );
    }
    assert_eq!(refusal(&["d/below"]), Some(Refusal::NoSuchKey.into()));
    assert_eq!(refusal(&["d/small"; 1001]), Some(Refusal::TooManySources.into()));
}
