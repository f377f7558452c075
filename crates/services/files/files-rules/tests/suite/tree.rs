//! The tree of files and directories: against a reference model, with entries that race, and at its limits.

mod model;

use crate::common::{BUCKET, Group, inline};
use model::{Model, Request};
use synod_files_rules::limits::RENAMED_OBJECTS_MAX;
use synod_files_rules::{
    Attributes, Content, Decision, Entry, Error, IfExists, Item, NewFile, Path, Receipt, Refusal,
    Removal, State, Summary, Unlink,
};
use synod_mvcc::{Command, Compare, CompareTarget, Put, Txn, TxnOperation};
use synod_random::SplitMix64;

fn path(text: &str) -> Path {
    let (bucket, key) = text.split_once('/').unwrap_or((text, ""));
    Path::new(bucket, key).unwrap()
}

fn unlink(text: &str) -> Unlink {
    Unlink { path: path(text), keeps_parent: true, receipt: Receipt::new(&[text], 7) }
}

fn new_file(text: &str, overwrites: bool) -> NewFile {
    NewFile { path: path(text), overwrites, attributes: Attributes::default(), within: None }
}

/// The entry of a request's next step, if it needs one, and whether that is the last step. `None` if the request fails.
fn decide(group: &Group, request: &Request) -> Option<(Option<Entry>, bool)> {
    fn last<T>(decision: Decision<T>) -> (Option<Entry>, bool) {
        (if let Decision::Propose(entry, _) = decision { Some(entry) } else { None }, true)
    }
    let (state, now) = (group.state(), group.now());
    match request {
        Request::MakeDirectory(it) => {
            state.make_directory(&path(it), &Attributes::default(), now).ok().map(last)
        }
        Request::Create(it, text, overwrites) => state
            .create_file(&new_file(it, *overwrites), (group.blob(), &[inline(text)]), None, now)
            .ok()
            .map(last),
        Request::Rename(from, to, if_exists) => {
            state.rename_path(&unlink(from), &path(to), *if_exists, now).ok().map(last)
        }
        Request::Remove(it, is_recursive) => match state
            .remove(&unlink(it), *is_recursive, now)
            .ok()?
        {
            Decision::Propose(entry, removal) => Some((Some(entry), removal == Removal::Complete)),
            Decision::Done(_) => None,
        },
    }
}

fn run(group: &mut Group, request: &Request) -> bool {
    while let Some((entry, is_last)) = decide(group, request) {
        assert!(entry.is_none_or(|entry| group.commit(&entry)), "{request:?}");
        if is_last {
            return true;
        }
    }
    false
}

/// Reads directories in the smallest pages.
fn walk(state: &State, directory: &str, found: &mut Model) {
    found.0.insert(directory.to_owned(), None);
    let mut after = Some(String::new());
    while let Some(last) = after {
        let page = state.children_up_to(&path(directory), &last, 1).unwrap();
        after = page.items.keys().next_back().filter(|_| page.is_truncated).cloned();
        for (name, item) in page.items {
            let child = format!("{directory}/{name}");
            assert!(
                name > last && state.item(&path(&child)).unwrap().as_ref() == Some(&item),
                "{child}"
            );
            match item {
                Item::Directory(_) => walk(state, &child, found),
                Item::File(object) => {
                    let bytes = state.inline_bytes(&object).unwrap().unwrap();
                    found.0.insert(child, Some(String::from_utf8(bytes.into()).unwrap()));
                }
            }
        }
    }
}

fn contents(state: &State) -> Model {
    let mut found = Model::default();
    state.buckets().unwrap().iter().for_each(|bucket| walk(state, &bucket.name, &mut found));
    found
}

/// Names sort differently as files and as directories.
fn draw_request(random: &mut SplitMix64) -> Request {
    let mut below = |count: usize| random.draw() as usize % count;
    let [one, other] = [(); 2].map(|()| {
        let top = ["A", "A", "A", "b"][below(4)].to_owned();
        (0..[0, 1, 1, 1, 2, 2, 3][below(7)])
            .fold(top, |path, _| path + ["/a", "/a.b", "/a.b-c"][below(3)])
    });
    match below(8) {
        0 => Request::MakeDirectory(one),
        1..=3 => Request::Create(one, below(1000).to_string(), below(2) == 0),
        4..=6 => Request::Rename(
            one,
            other,
            [IfExists::Refuse, IfExists::MoveInto, IfExists::Replace][below(3)],
        ),
        _ => Request::Remove(one, below(2) == 0),
    }
}

#[test]
fn requests_do_what_the_reference_model_does() {
    for seed in 0..40 {
        let (mut random, mut group, mut model) =
            (SplitMix64::new(seed), Group::empty(), Model::default());
        for _ in 0..100 {
            let request = draw_request(&mut random);
            assert_eq!(
                run(&mut group, &request),
                model.run(&request),
                "seed {seed}: {request:?} in {model:?}"
            );
            assert_eq!(contents(&group.state()), model, "seed {seed}: {request:?}");
        }
        let summary = |bucket: &synod_files_rules::Bucket| {
            group.state().summary(&path(&bucket.name)).unwrap()
        };
        let counted: u64 = group
            .state()
            .buckets()
            .unwrap()
            .iter()
            .map(summary)
            .map(|it| it.files + it.directories)
            .sum();
        assert_eq!(counted, model.0.len() as u64);
        group.collect();
    }
}

/// Decides several requests on one state, and applies their entries in any order and repeatedly. Returns the first one that
/// differs from the model, in which the requests that took effect run one after another.
fn first_anomaly(fault: impl Fn(&mut Txn)) -> Option<String> {
    for seed in 0..40 {
        let (mut random, mut group, mut model) =
            (SplitMix64::new(seed), Group::empty(), Model::default());
        for _ in 0..25 {
            let mut racing = Vec::new();
            for request in (0..12).map(|_| draw_request(&mut random)) {
                // A recursive deletion leaves what is created meanwhile, as if that had come later.
                if let (Some((Some(mut entry), _)), false) =
                    (decide(&group, &request), matches!(request, Request::Remove(_, true)))
                {
                    fault(&mut entry.txn);
                    racing.push((request, entry, false));
                }
            }
            for _ in 0..2 * racing.len() {
                let at = random.draw() as usize % racing.len();
                let (request, entry, was_applied) = &mut racing[at];
                let is_done = group.commit(entry);
                let is_wrong = is_done
                    && (*was_applied || !model.run(request) || contents(&group.state()) != model);
                if is_wrong {
                    return Some(format!(
                        "seed {seed}: {request:?} gives {:?}, not {model:?}",
                        contents(&group.state())
                    ));
                }
                assert!(
                    *was_applied
                        || entry
                            .took_effect(&group.state())
                            .unwrap()
                            .is_none_or(|it| it == is_done)
                );
                *was_applied = true;
            }
        }
        group.collect();
    }
    None
}

#[test]
fn entries_that_race_take_effect_once_and_one_after_another() {
    assert_eq!(first_anomaly(|_| {}), None);
}

#[test]
fn the_races_detect_a_missing_condition() {
    let without =
        |is_it: fn(&Compare) -> bool| first_anomaly(|txn| txn.compares.retain(|it| !is_it(it)));
    assert!(without(|it| it.target == CompareTarget::Version(0)).is_some());
    assert!(without(|it| it.target == CompareTarget::Count(0)).is_some());
}

#[test]
fn only_its_fence_keeps_a_refused_rename_from_taking_effect_later() {
    for is_fenced in [true, false] {
        let mut group = Group::new();
        group.put("a/file", &inline(""));
        let mut entry = renaming(&group, "a", "b").unwrap();
        entry.txn.failure.retain(|_| is_fenced);
        group.put("b/other", &inline(""));
        assert!(!group.commit(&entry));
        group.delete("b/other");
        assert_eq!(group.commit(&entry), !is_fenced);
    }
}

/// Empty objects, written without their checks.
fn fill(group: &mut Group, keys: impl Iterator<Item = String>) {
    let value = group.put("sample", &inline("")).encode();
    let put = |key| {
        TxnOperation::Put(Put {
            key: format!("o{BUCKET}\0{key}").into(),
            value: value.clone(),
            ..Put::default()
        })
    };
    assert!(
        group
            .apply(&Command::Txn(Txn { success: keys.map(put).collect(), ..Txn::default() }))
            .result
            .is_ok()
    );
}

fn renaming(group: &Group, from: &str, to: &str) -> Result<Entry, Error> {
    let [from, to] = [from, to].map(|it| format!("{BUCKET}/{it}"));
    let Decision::Propose(entry, ()) =
        group.state().rename_path(&unlink(&from), &path(&to), IfExists::Refuse, group.now())?
    else {
        panic!("no entry")
    };
    Ok(entry)
}

#[test]
fn a_small_entry_moves_a_directory_with_what_is_added_meanwhile_up_to_the_limit() {
    let mut group = Group::new();
    fill(&mut group, (1..RENAMED_OBJECTS_MAX).map(|it| format!("a/{it}")));
    let entry = renaming(&group, "a", "b").unwrap();
    assert!(Entry::command(std::slice::from_ref(&entry)).encode().len() < 1000);
    group.put("a/late", &inline("late"));
    assert!(group.commit(&entry) && group.object("b/late").is_some());
    let moved = Summary { files: RENAMED_OBJECTS_MAX, directories: 1, bytes: 4 };
    assert_eq!(group.state().summary(&path("bucket/b")), Ok(moved));

    let entry = renaming(&group, "b", "c").unwrap();
    group.put("b/one more", &inline(""));
    assert!(!group.commit(&entry));
    assert_eq!(renaming(&group, "b", "c"), Err(Refusal::TooManyObjects.into()));
    assert_eq!(group.state().item(&path("bucket/c")), Ok(None));
}

#[test]
fn an_output_appears_only_if_it_is_complete_and_its_name_is_free() {
    let (staged, output) = (path("bucket/staged"), path("bucket/out"));
    let meanwhile: [fn(&mut Group); 6] = [
        |_| {},
        |group| group.delete("staged/1"),
        |group| drop(group.put("staged/3", &inline("late"))),
        |group| drop(group.put("out", &inline("file"))),
        |group| drop(group.put("out/", &inline(""))),
        |group| drop(group.put("out/other", &inline("part"))),
    ];
    for (number, change) in meanwhile.into_iter().enumerate() {
        let mut group = Group::new();
        fill(&mut group, (0..3).map(|it| format!("staged/{it}")));
        let entry = group.entry(|state, now| state.rename_complete(&staged, 3, &output, now));
        change(&mut group);
        assert_eq!(group.commit(&entry), number == 0, "change {number}");
        assert_eq!(group.object("out/0").is_some(), number == 0, "change {number}");
        assert!(group.state().rename_complete(&staged, 3, &output, group.now()).is_err());
    }
}

#[test]
fn a_directory_that_is_replaced_leaves_no_attributes_behind() {
    let (mut group, target) = (Group::new(), path("bucket/b"));
    let attributes = Attributes { permission: Some(0o555), ..Attributes::default() };
    group.run(|state, now| state.make_directory(&target, &attributes, now)).unwrap();
    group.put("a/file", &inline(""));
    assert!(run(
        &mut group,
        &Request::Rename("bucket/a".into(), "bucket/b".into(), IfExists::Replace)
    ));
    assert_eq!(group.state().directory(&target).unwrap().unwrap().attributes.permission, None);
}

#[test]
fn a_rename_makes_no_key_too_long() {
    let mut group = Group::new();
    group.put(&format!("a/{}", "x".repeat(1021)), &inline(""));
    let entry = renaming(&group, "a", "bb").unwrap();
    group.put(&format!("a/{}", "x".repeat(1022)), &inline(""));
    assert!(!group.commit(&entry));
    assert_eq!(renaming(&group, "a", "bb"), Err(Refusal::KeyTooLong.into()));
    assert!(group.commit(&renaming(&group, "a", "b").unwrap()));
}

#[test]
fn a_deletion_in_steps_begins_with_the_mark_of_success() {
    let mut group = Group::new();
    fill(
        &mut group,
        (0..600).map(|it| format!("out/Year={it}/part")).chain(["out/_SUCCESS".into()]),
    );
    let mut step = || {
        let removal =
            group.run(|state, now| state.remove(&unlink("bucket/out"), true, now)).unwrap();
        (removal, group.object("out/_SUCCESS"))
    };
    let expected = [Removal::Partial, Removal::Partial, Removal::Complete, Removal::Absent];
    assert_eq!([step(), step(), step(), step()], expected.map(|it| (it, None)));
}

#[test]
fn a_receipt_is_found_for_a_minute_and_then_collected() {
    let mut group = Group::new();
    group.put("a", &inline("a"));
    assert!(group.commit(&renaming(&group, "a", "b").unwrap()));
    let time_ms = group.now().time_ms;
    let found = |group: &Group, text, later_ms| {
        group.state().gateway_of(unlink(text).receipt, time_ms + later_ms).unwrap()
    };
    assert_eq!([found(&group, "bucket/a", 60_000), found(&group, "bucket/b", 0)], [Some(7), None]);
    assert_eq!(group.state().collect_receipts(time_ms + 60_000), Ok(None));
    group.apply(&group.state().collect_receipts(time_ms + 121_000).unwrap().unwrap());
    assert_eq!(found(&group, "bucket/a", 0), None);
}

#[test]
fn the_pieces_of_a_stream_appear_together_while_their_writer_lives() {
    let mut group = Group::new();
    let pieces = [6 << 20, 6 << 20, 1].map(|size| Content::Piece(group.piece(size)));
    let entry = |group: &Group, text| {
        group.entry(|state, now| {
            state.create_file(&new_file(text, false), (group.blob(), &pieces), None, now)
        })
    };
    let (first, second) = (entry(&group, "bucket/a"), entry(&group, "bucket/b"));
    assert!(group.commit(&first));
    group.apply(&crate::common::WRITER.end());
    assert!(!group.commit(&second));
    assert_eq!(group.object("a").unwrap().pieces().last().unwrap().1, 12 << 20..(12 << 20) + 1);
    group.collect();
}

#[test]
fn keys_that_no_path_names_are_hidden_and_deleted_with_their_directory() {
    let mut group = Group::new();
    fill(&mut group, ["d//a", "d/../b", "d/.", "d/c", "d/c/hidden"].into_iter().map(Into::into));
    let children = group.state().children(&path("bucket/d"), "").unwrap().items;
    assert!(children.len() == 1 && matches!(children["c"], Item::File(_)), "{children:?}");
    assert!(run(&mut group, &Request::Remove("bucket/d".into(), true)));
    assert_eq!(group.state().counts().unwrap().objects, 1);
}
