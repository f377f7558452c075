//! Multipart uploads.

use crate::common::{BUCKET, Group, inline, name};
use synod_files_rules::limits::{
    ABORTED_UPLOADS_MAX, DAY_MS, ENTRY_BYTES_MAX, ENTRY_KEYS_MAX, PART_BYTES_MIN,
};
use synod_files_rules::{
    Blob, BucketChange, CompletedPart, Completion, Conditions, Decision, Digests, Entry, Error,
    Key, Lifecycle, Now, Object, Piece, PieceId, Refusal, Rule, Upload,
};

fn begin(group: &mut Group) -> Blob {
    let (blob, upload) = (group.blob(), Upload { created_ms: 1, ..Upload::default() });
    group.run(|state, _| state.create_upload(&name("key"), blob, &upload)).unwrap();
    blob
}

fn add(group: &mut Group, blob: Blob, part: u16, size: u64) -> CompletedPart {
    let piece = group.piece(size);
    group.run(|state, _| state.put_part(&name("key"), PieceId { blob, part }, &piece)).unwrap();
    CompletedPart { number: part, etag: piece.etag().to_string(), checksums: Vec::new() }
}

fn complete(group: &mut Group, blob: Blob, parts: &[&CompletedPart]) -> Result<Object, Error> {
    let completion =
        Completion { parts: parts.iter().copied().cloned().collect(), ..Completion::default() };
    group.run(|state, now| state.complete_upload(&name("key"), blob, &completion, now))
}

#[test]
fn a_completion_must_list_parts_that_form_an_object() {
    let mut group = Group::new();
    let blob = begin(&mut group);
    let replaced = add(&mut group, blob, 1, PART_BYTES_MIN);
    let [one, two, small, five] = [(1, PART_BYTES_MIN), (2, PART_BYTES_MIN), (3, 1), (5, 2)]
        .map(|(part, size)| add(&mut group, blob, part, size));
    assert_eq!(complete(&mut group, blob, &[]), Err(Refusal::NoParts.into()));
    assert_eq!(complete(&mut group, blob, &[&two, &one]), Err(Refusal::InvalidPartOrder.into()));
    assert_eq!(complete(&mut group, blob, &[&replaced]), Err(Refusal::InvalidPart(1).into()));
    assert_eq!(complete(&mut group, blob, &[&small, &five]), Err(Refusal::PartTooSmall(3).into()));
    let object = complete(&mut group, blob, &[&one, &two, &five]).unwrap();
    let ends: Vec<_> = object.pieces().map(|(id, bytes)| (id.part, bytes.end)).collect();
    assert_eq!(ends, [(1, PART_BYTES_MIN), (2, 2 * PART_BYTES_MIN), (5, 2 * PART_BYTES_MIN + 2)]);
    assert_eq!((object.runs.len(), object.etag.parts), (2, 3));
    assert_eq!(complete(&mut group, blob, &[&one, &two, &five]), Ok(object), "it can be repeated");
    assert_eq!(complete(&mut group, blob, &[&one]), Err(Refusal::NoSuchUpload.into()));
}

#[test]
fn an_upload_that_became_encrypted_stays_so_and_completes_without_plain_parts() {
    let mut group = Group::new();
    let blob = begin(&mut group);
    let listed = add(&mut group, blob, 1, 5);
    let (key, id) = (name("key"), PieceId { blob, part: 1 });
    let late =
        group.entry(|state, _| state.put_part(&key, PieceId { blob, part: 2 }, &group.piece(9)));
    let mut tally = group.state().count_tally().unwrap();
    group.put("other", &synod_files_rules::Content::Piece(group.piece(70)));
    let [first, second] = [2, 3].map(|salt| Key([1; 32]).envelope(false, [salt; 16]));
    for envelope in [first, second] {
        group.run(|state, _| state.encrypt_upload(&key, blob, envelope)).unwrap();
    }
    assert!(!group.commit(&late), "it would write the upload as it was");
    assert!(tally.follow(&group.state()).unwrap());
    assert_eq!(tally.buckets[BUCKET].upload_bytes, 5);
    assert_eq!(complete(&mut group, blob, &[&listed]), Err(Refusal::EncryptionBegan.into()));

    let plain = group.state().piece(id).unwrap().unwrap();
    let sealed =
        Piece { digests: Digests { sealed_crc64: Some(1), ..plain.digests }, ..group.piece(0) };
    group.run(|state, _| state.put_part(&key, id, &sealed)).unwrap();
    assert_eq!(complete(&mut group, blob, &[&listed]).unwrap().properties.envelope, Some(first));
}

#[test]
fn a_completion_and_its_rivals_have_one_outcome_in_every_order() {
    const RIVALS: usize = 6;
    for mut order in 0..(1..=RIVALS).product::<usize>() {
        let mut group = Group::new();
        group.put("key", &inline("old"));
        let blob = begin(&mut group);
        let (listed, id) = (add(&mut group, blob, 1, 3), PieceId { blob, part: 1 });
        let completion = Completion { parts: vec![listed.clone()], ..Completion::default() };
        let (key, other): (_, Piece) = (name("key"), group.piece(4));
        let mut rivals = vec![
            (
                "complete",
                group.entry(|state, now| state.complete_upload(&key, blob, &completion, now)),
            ),
            (
                "complete",
                group.entry(|state, now| state.complete_upload(&key, blob, &completion, now)),
            ),
            ("part", group.entry(|state, _| state.put_part(&key, id, &other))),
            ("abort", group.entry(|state, now| state.abort_upload(&key, blob, now))),
            ("put", group.put_entry("key", &inline("new"), Conditions::default())),
            ("delete", group.entry(|state, now| state.delete(&key, &Conditions::default(), now))),
        ];
        let mut done = Vec::new();
        while !rivals.is_empty() {
            let (at, rest) = (order % rivals.len(), order / rivals.len());
            let (kind, entry) = rivals.remove(at);
            order = rest;
            let took_effect = group.commit(&entry);
            assert!(!group.commit(&entry));
            assert_eq!(
                entry.took_effect(&group.state()),
                Ok(Some(took_effect)),
                "{kind} after {done:?}"
            );
            done.extend(took_effect.then_some(kind));
        }
        group.collect();
        let piece = group.state().piece(id).unwrap().map(|it| it.etag().to_string());
        if done.contains(&"complete") {
            assert_eq!((done, piece), (vec!["complete"], Some(listed.etag)));
        } else {
            assert_eq!((done.contains(&"abort"), piece), (true, None), "{done:?}");
        }
    }
}

#[test]
fn a_bucket_takes_its_uploads_along_in_entries_of_bounded_size() {
    let mut group = Group::new();
    let blob = begin(&mut group);
    for part in 1..=u16::try_from(2 * ENTRY_KEYS_MAX).unwrap() {
        add(&mut group, blob, part, 1);
    }
    while !group.run(|state, now| state.delete_bucket(BUCKET, now)).unwrap() {}
    assert_eq!(group.collect(), 3);
    assert_eq!(group.state().counts(), Ok(Default::default()));
}

#[test]
fn the_deletion_of_a_bucket_aborts_all_uploads_or_none() {
    let mut group = Group::new();
    for _ in 0..3 {
        begin(&mut group);
    }
    let uploads = |group: &Group| group.state().counts().unwrap().uploads;
    let deletion = group.entry(|state, now| state.delete_bucket(BUCKET, now));
    group.put("racing", &inline("x"));
    assert!(!group.commit(&deletion));
    assert_eq!(uploads(&group), 3);

    group.run(|state, now| state.delete(&name("racing"), &Conditions::default(), now)).unwrap();
    assert_eq!(group.run(|state, now| state.delete_bucket(BUCKET, now)), Ok(true));
    assert_eq!(uploads(&group), 0);
    group.collect();
    assert_eq!(group.state().counts(), Ok(Default::default()));
}

#[test]
fn the_deletion_of_a_bucket_is_void_once_an_upload_has_begun_or_ended() {
    for (begins, ends) in [(true, false), (false, true), (true, true)] {
        let mut group = Group::new();
        let blob = begin(&mut group);
        let deletion = group.entry(|state, now| state.delete_bucket(BUCKET, now));
        if ends {
            group.run(|state, now| state.abort_upload(&name("key"), blob, now)).unwrap();
        }
        if begins {
            begin(&mut group);
        }
        assert!(!group.commit(&deletion), "begins: {begins}, ends: {ends}");
    }
}

#[test]
fn a_bucket_with_too_many_uploads_for_one_entry_is_deleted_in_two() {
    let mut group = Group::new();
    let state = group.state();
    let creation = |_| {
        let upload = Upload::default();
        match state.create_upload(&name("key"), group.blob(), &upload).unwrap() {
            Decision::Propose(entry, ()) => entry,
            Decision::Done(()) => panic!("no entry"),
        }
    };
    let creations: Vec<_> = (0..=ABORTED_UPLOADS_MAX).map(creation).collect();
    for batch in creations.chunks(ENTRY_KEYS_MAX) {
        group.apply(&Entry::command(batch));
    }
    assert!(group.entry(|state, now| state.delete_bucket(BUCKET, now)).bytes() < ENTRY_BYTES_MAX);
    assert_eq!(group.run(|state, now| state.delete_bucket(BUCKET, now)), Ok(false));
    assert_eq!(group.state().counts().unwrap().uploads, 1);
    assert_eq!(group.run(|state, now| state.delete_bucket(BUCKET, now)), Ok(true));
    assert_eq!(group.state().counts().unwrap().deleted, creations.len() as u64);
}

/// The entries that abort the uploads which have been idle for a week.
fn abortions(group: &Group, now: Now) -> Vec<Entry> {
    let (mut all, mut after) = (Vec::new(), None);
    loop {
        let (entries, next) =
            group.state().abort_idle_uploads(after.as_deref(), 7 * DAY_MS, now).unwrap();
        all.extend(entries);
        after = next;
        if after.is_none() {
            return all;
        }
    }
}

fn add_now(group: &mut Group, blob: Blob, part: u16) {
    let piece = Piece { written_ms: group.now().time_ms, ..group.piece(1) };
    group.run(|state, _| state.put_part(&name("key"), PieceId { blob, part }, &piece)).unwrap();
}

#[test]
fn an_upload_is_aborted_only_after_it_has_stopped_making_progress() {
    let mut group = Group::new();
    let blob = begin(&mut group);
    for part in [3, 2, 1] {
        group.pass_days(6);
        assert_eq!(abortions(&group, group.now()).len(), 0);
        add_now(&mut group, blob, part);
    }
    group.pass_days(8);
    assert_eq!(abortions(&group, Now { confirmed_ms: None, ..group.now() }).len(), 0);

    let late = abortions(&group, group.now());
    add_now(&mut group, blob, 1);
    assert!(!group.commit(&late[0]), "a part has arrived since the decision");

    group.pass_days(8);
    assert!(group.commit(&abortions(&group, group.now())[0]));
    assert_eq!(group.state().upload(&name("key"), blob), Err(Refusal::NoSuchUpload.into()));
    group.collect();
    assert_eq!(group.state().parts(blob, 1).count(), 0);
}

#[test]
fn idle_uploads_are_left_to_a_lifecycle_rule_that_covers_them() {
    let mut group = Group::new();
    // More than one step aborts.
    let count = ENTRY_KEYS_MAX / 2;
    for _ in 0..count {
        begin(&mut group);
    }
    group.pass_days(8);
    for (prefix, is_enabled, expected) in
        [("k", true, 0), ("k", false, count), ("other", true, count)]
    {
        let rule = Rule {
            is_enabled,
            prefix: Some(prefix.into()),
            upload_days: Some(30),
            ..Rule::default()
        };
        group.change(&BucketChange::Lifecycle(Some(Lifecycle(vec![rule]))));
        assert_eq!(abortions(&group, group.now()).len(), expected, "{prefix}");
    }
}

#[test]
fn a_completion_must_fit_the_quota_only_if_its_parts_may_have_used_room_that_stays_taken() {
    let mut group = Group::new();
    group.change(&BucketChange::Quota(Some(100)));
    group.put("key", &synod_files_rules::Content::Piece(group.piece(90)));
    let key = name("key");
    let credit_bytes = group.state().replaced_bytes(&key).unwrap();
    let (with_credit, upload) = (group.blob(), Upload { credit_bytes, ..Upload::default() });
    group.run(|state, _| state.create_upload(&key, with_credit, &upload)).unwrap();
    assert_eq!(group.state().upload(&key, with_credit), Ok(upload));
    let without_credit = begin(&mut group);
    let credits = [with_credit, without_credit].map(|blob| {
        let id = PieceId { blob, part: 1 };
        group.entry(|state, _| state.put_part(&key, id, &group.piece(80))).credit_bytes
    });
    assert_eq!(credits, [90, 0]);

    let listed = add(&mut group, with_credit, 1, 80);
    add(&mut group, with_credit, 2, 5);
    let other = add(&mut group, without_credit, 1, 3);
    let needs = |group: &Group, blob, part: &CompletedPart| {
        let completion = Completion { parts: vec![part.clone()], ..Completion::default() };
        let entry = group.entry(|state, now| state.complete_upload(&key, blob, &completion, now));
        entry.growth.map(|(_, bytes)| (bytes, entry.credit_bytes))
    };
    assert_eq!(needs(&group, with_credit, &listed), None);
    group.change(&BucketChange::Versioning(true));
    assert_eq!(needs(&group, with_credit, &listed), Some((80, 85)));
    assert_eq!(needs(&group, without_credit, &other), None);
}
