//! Tables and views: who may change them, retries, races and backups.

use crate::common::Group;
use synod_files_rules::DefinitionChange::{Create, Drop, Replace};
use synod_files_rules::DefinitionDialect::{DataFusion, Postgres};
use synod_files_rules::DefinitionKind::{Table, View};
use synod_files_rules::DefinitionRefusal::{Absent, NotOwner, Taken, TooLarge};
use synod_files_rules::limits::DEFINITION_BYTES_MAX;
use synod_files_rules::{
    Definition, DefinitionChange, DefinitionDraft, DefinitionRefusal, Now, Receipt, Saved,
};

fn view(owner: &str, text: &str) -> Definition {
    Definition {
        name: "v".into(),
        kind: View,
        dialect: DataFusion,
        owner: owner.into(),
        text: text.into(),
    }
}

fn change(
    group: &mut Group,
    request: &str,
    only_of: Option<&str>,
    change: DefinitionChange,
) -> Result<(), DefinitionRefusal> {
    let receipt = Receipt::of_definition(&[request], 1);
    let edit = |draft: &mut DefinitionDraft| draft.apply(change.clone());
    group.run(|state, now| state.change_definitions(edit, only_of, receipt, now)).unwrap()
}

#[test]
fn only_the_owner_and_administrators_change_a_definition() {
    let (group, first) = (&mut Group::empty(), view("ann", "1"));
    let (ann, bob, drop) = (Some("ann"), Some("bob"), Drop("v".into(), View));
    assert_eq!(change(group, "1", ann, drop.clone()), Err(Absent));
    assert_eq!(change(group, "2", ann, Create(first.clone())), Ok(()));
    assert_eq!(change(group, "3", ann, Create(view("ann", "2"))), Err(Taken(first.clone())));
    assert_eq!(change(group, "4", ann, Drop("v".into(), Table)), Err(Taken(first.clone())));
    assert_eq!(change(group, "5", bob, Replace(view("bob", "2"))), Err(NotOwner(first.clone())));
    assert_eq!(change(group, "6", bob, drop.clone()), Err(NotOwner(first)));
    assert_eq!(change(group, "7", None, Replace(view("root", "2"))), Ok(()));
    assert_eq!(group.state().definition("v"), Ok(Some(view("ann", "2"))));
    assert_eq!(change(group, "8", ann, drop), Ok(()));
    let long = view("ann", &"x".repeat(DEFINITION_BYTES_MAX + 1));
    assert_eq!(change(group, "9", ann, Create(long)), Err(TooLarge));
    assert_eq!(group.state().definitions().count(), 0);
}

#[test]
fn a_retry_is_recognized_wherever_the_clocks_have_jumped() {
    const YEAR_MS: u64 = 365 * 24 * 3_600_000;
    let mut group = Group::empty();
    let years = [("earlier", 1), ("own", 2), ("later", 3)];
    for (request, year) in years {
        let receipt = Receipt::of_definition(&[request], 1);
        let edit = |draft: &mut DefinitionDraft| draft.apply(Replace(view("ann", request)));
        let at = |now| Now { time_ms: year * YEAR_MS, ..now };
        group
            .run(|state, now| state.change_definitions(edit, None, receipt, at(now)))
            .unwrap()
            .unwrap();
    }
    let gateway =
        |request| group.state().gateway_of(Receipt::of_definition(&[request], 2), 2 * YEAR_MS);
    assert_eq!(years.map(|(request, _)| gateway(request).unwrap()), [Some(1); 3]);
    assert_eq!(gateway("other"), Ok(None));
}

#[test]
fn a_retry_of_a_drop_without_effect_drops_nothing() {
    let drop_if_exists = |group: &mut Group| {
        let receipt = Receipt::of_definition(&["drop"], 1);
        let edit = |draft: &mut DefinitionDraft| {
            draft.require_receipt();
            _ = draft.apply(Drop("v".into(), View));
            Ok::<(), DefinitionRefusal>(())
        };
        group.run(|state, now| state.change_definitions(edit, None, receipt, now)).unwrap()
    };
    let group = &mut Group::empty();
    drop_if_exists(group).unwrap();
    change(group, "create", None, Create(view("", "1"))).unwrap();
    drop_if_exists(group).unwrap();
    assert_eq!(group.state().definition("v"), Ok(Some(view("", "1"))));
}

#[test]
fn a_retry_does_not_undo_a_later_change() {
    let group = &mut Group::empty();
    change(group, "create", None, Create(view("", "1"))).unwrap();
    change(group, "drop", None, Drop("v".into(), View)).unwrap();
    change(group, "again", None, Create(view("", "2"))).unwrap();
    assert_eq!(change(group, "drop", None, Drop("v".into(), View)), Ok(()));
    assert_eq!(group.state().definition("v"), Ok(Some(view("", "2"))));
}

#[test]
fn of_two_creations_one_takes_effect() {
    let mut group = Group::empty();
    let [first, second] = ["ann", "bob"].map(|user| {
        let (change, receipt) = (Create(view(user, "")), Receipt::of_definition(&[user], 1));
        let edit = |draft: &mut DefinitionDraft| draft.apply(change.clone());
        group.entry(|state, now| state.change_definitions(edit, Some(user), receipt, now))
    });
    assert!(group.commit(&first) && !group.commit(&second));
}

#[test]
fn a_backup_has_definitions_without_any_bucket() {
    let group = &mut Group::empty();
    assert_eq!(group.state().has_saved_records(), Ok(false));
    change(group, "", None, Create(view("ann", "text"))).unwrap();
    assert_eq!(group.state().has_saved_records(), Ok(true));
    let [saved] = &group.state().saved_after(b"").unwrap()[..] else { panic!("one record") };
    assert_eq!(
        (&saved.key()[..], &saved.value()[..]),
        (&b"tv"[..], &b"\x01\x02\x03ann\x04text"[..])
    );
    assert_eq!(Saved::decode(&saved.key(), saved.value()).as_ref(), Ok(saved));
    assert_eq!(group.state().saved_after(&saved.key()), Ok(Vec::new()));
    group.run(|state, _| state.restore_definition(&view("bob", "older"))).unwrap();
    assert_eq!(group.state().definition("v"), Ok(Some(view("ann", "text"))));
}

#[test]
fn changes_that_depend_on_all_definitions_yield_to_a_new_one() {
    let mut group = Group::empty();
    change(&mut group, "create", None, Create(view("", "1"))).unwrap();
    let edit = |draft: &mut DefinitionDraft| {
        draft.depend_on_all();
        draft.apply(Drop("v".into(), View))
    };
    let receipt = Receipt::of_definition(&["drop"], 1);
    let entry = group.entry(|state, now| state.change_definitions(edit, None, receipt, now));
    let other = Definition { name: "w".into(), ..view("", "2") };
    change(&mut group, "other", None, Create(other)).unwrap();
    assert!(!group.commit(&entry));
}

#[test]
fn the_kind_of_a_record_has_its_dialect() {
    let mut text = String::new();
    for kind in [Table, View] {
        let definition = Definition { kind, dialect: Postgres, ..view("ann", "text") };
        let saved = Saved::Definition(definition);
        assert!(saved.has_settings_of_version_6());
        assert_eq!(Saved::decode(&saved.key(), saved.value()).as_ref(), Ok(&saved));
        text += &format!("{:x} ={:x}\n", saved.key(), saved.value());
    }
    expect_test::expect_file!["../golden/definitions-6.txt"].assert_eq(&text);
}
