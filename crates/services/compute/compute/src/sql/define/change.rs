//! What a statement does to the stored definitions. It plans nothing, so a transaction can repeat it when it commits.

use std::collections::BTreeSet;

use synod_files_server::{
    Definition, DefinitionChange, DefinitionDraft, DefinitionKind, DefinitionRefusal,
};

use super::dependents::{Dependents, follows, in_quotes, with_name, with_reference};
use crate::error::Error;
use crate::sql::definition::{Create, noun};

pub(super) enum Change {
    Create { name: String, create: Box<Create> },
    Drop { names: Vec<String>, kind: DefinitionKind, if_exists: bool, behavior: DropBehavior },
    Rename { name: String, new_name: String, only_view: bool, if_exists: bool },
}

/// What `DROP` does about the views that use a definition.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DropBehavior {
    Leave,
    Restrict,
    Cascade,
}

pub(super) enum Refusal {
    /// About the definition with this name.
    Stored(String, Box<DefinitionRefusal>),
    Other(Error),
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Self::Other(error)
    }
}

fn about<E: Into<DefinitionRefusal>>(name: &str) -> impl Fn(E) -> Refusal {
    move |refusal| Refusal::Stored(name.to_owned(), Box::new(refusal.into()))
}

/// Lines for the user.
pub(super) type Notices = Vec<String>;

impl Change {
    /// The statement for it. The one that was typed may also name temporary definitions.
    pub(super) fn text(&self) -> String {
        let condition = |if_exists: bool| if if_exists { " IF EXISTS" } else { "" };
        match self {
            Self::Create { create, .. } => create.text.clone(),
            Self::Drop { names, kind, if_exists, behavior } => {
                let names = Vec::from_iter(names.iter().map(|name| in_quotes(name))).join(", ");
                let behavior = match behavior {
                    DropBehavior::Leave => "",
                    DropBehavior::Restrict => " RESTRICT",
                    DropBehavior::Cascade => " CASCADE",
                };
                format!("DROP {}{} {names}{behavior}", noun(*kind), condition(*if_exists))
            }
            Self::Rename { name, new_name, only_view, if_exists } => format!(
                "ALTER {}{} {} RENAME TO {}",
                if *only_view { "VIEW" } else { "TABLE" },
                condition(*if_exists),
                in_quotes(name),
                in_quotes(new_name),
            ),
        }
    }

    /// After a refusal, the draft may have a part of the change.
    pub(super) fn apply(
        &self,
        draft: &mut DefinitionDraft,
        user: &str,
    ) -> Result<Notices, Refusal> {
        if !matches!(self, Self::Create { .. }) {
            draft.require_receipt();
        }
        match self {
            Self::Create { name, create } => store(draft, name, create, user).map(|()| Vec::new()),
            Self::Drop { names, kind, if_exists, behavior } => {
                let dropped = drop_named(draft, names, *kind, *if_exists)?;
                drop_dependents(draft, dropped, *behavior, user)
            }
            Self::Rename { name, new_name, only_view, if_exists } => {
                match draft.get(name).map_err(about(name))? {
                    None if *if_exists => Ok(Vec::new()),
                    None => Err(about(name)(DefinitionRefusal::Absent)),
                    Some(old) if *only_view && old.kind != DefinitionKind::View => {
                        let text = format!("{name} is a table: use ALTER TABLE in `synod sql`");
                        Err(Error::invalid(text).into())
                    }
                    Some(old) => rename(draft, &old, new_name, user),
                }
            }
        }
    }
}

fn store(
    draft: &mut DefinitionDraft,
    name: &str,
    create: &Create,
    user: &str,
) -> Result<(), Refusal> {
    let definition = Definition {
        name: name.to_owned(),
        kind: create.kind,
        dialect: create.dialect,
        owner: user.to_owned(),
        text: create.text.clone(),
    };
    let change =
        if create.or_replace { DefinitionChange::Replace } else { DefinitionChange::Create };
    match draft.apply(change(definition)) {
        Err(DefinitionRefusal::Taken(old) | DefinitionRefusal::NotOwner(old))
            if Create::of_stored(&old).is_ok_and(|old| old.is_same_as(create)) =>
        {
            Ok(())
        }
        Err(DefinitionRefusal::Taken(_)) if create.if_not_exists => Ok(()),
        stored => stored.map_err(about(name)),
    }
}

/// Returns what it has dropped.
fn drop_named(
    draft: &mut DefinitionDraft,
    names: &[String],
    kind: DefinitionKind,
    if_exists: bool,
) -> Result<Vec<Definition>, Refusal> {
    let mut dropped = Vec::new();
    for name in BTreeSet::from_iter(names) {
        match draft.get(name).map_err(about(name))? {
            None if if_exists => {}
            Some(old) if old.kind != kind => return Err(other_kind(name, old.kind).into()),
            old => {
                draft.apply(DefinitionChange::Drop(name.clone(), kind)).map_err(about(name))?;
                dropped.extend(old);
            }
        }
    }
    Ok(dropped)
}

fn drop_dependents(
    draft: &mut DefinitionDraft,
    mut dropped: Vec<Definition>,
    behavior: DropBehavior,
    user: &str,
) -> Result<Notices, Refusal> {
    let Some(first) = dropped.first().filter(|_| behavior != DropBehavior::Leave) else {
        return Ok(Vec::new());
    };
    draft.depend_on_all();
    let needs_no_others = behavior == DropBehavior::Restrict && dropped.len() == 1;
    let only = needs_no_others.then_some(&*first.name);
    let dependents = Dependents::of(draft, only).map_err(about(&first.name))?;
    let mut notices = Vec::new();
    while let Some(used) = dropped.pop() {
        for view in dependents.on(&used.name) {
            let name = &view.name;
            if behavior == DropBehavior::Restrict {
                return Err(Error::invalid(format!(
                    "cannot drop {}, because the view {name} depends on it: drop that first, or use CASCADE",
                    used.name
                ))
                .into());
            }
            if draft.get(name).map_err(about(name))?.is_none() {
                continue;
            }
            if !follows(view, &used, user) || !draft.may_change(view) {
                notices.push(left_behind(view, &used.name));
                continue;
            }
            draft.apply(DefinitionChange::Drop(name.clone(), view.kind)).map_err(about(name))?;
            notices.push(format!("drop cascades to view {name}"));
            dropped.push(view.clone());
        }
    }
    Ok(notices)
}

fn rename(
    draft: &mut DefinitionDraft,
    old: &Definition,
    new_name: &str,
    user: &str,
) -> Result<Notices, Refusal> {
    let name = &old.name;
    if !draft.may_change(old) {
        return Err(about(name)(DefinitionRefusal::NotOwner(old.clone())));
    }
    if draft.get(new_name).map_err(about(new_name))?.is_some() {
        let text = format!("a table or view {new_name} exists already: drop or rename it first");
        return Err(Error::invalid(text).into());
    }
    let text = with_name(old, new_name)?;
    let renamed = Definition { name: new_name.to_owned(), text, ..old.clone() };
    draft.apply(DefinitionChange::Drop(name.clone(), old.kind)).map_err(about(name))?;
    draft.apply(DefinitionChange::Create(renamed)).map_err(about(new_name))?;

    draft.depend_on_all();
    let mut notices = Vec::new();
    for view in Dependents::of(draft, Some(name)).map_err(about(name))?.on(name) {
        if !follows(view, old, user) || !draft.may_change(view) {
            notices.push(left_behind(view, name));
            continue;
        }
        let view = draft.get(&view.name).map_err(about(name))?.expect("the draft has listed it");
        let text = with_reference(&view, name, new_name)?;
        let following = Definition { text, ..view.clone() };
        draft.apply(DefinitionChange::Replace(following)).map_err(about(&view.name))?;
    }
    Ok(notices)
}

fn left_behind(view: &Definition, used: &str) -> String {
    format!(
        "the view {} has another owner, so it stays, and uses whatever has the name {used}",
        view.name
    )
}

pub(super) fn other_kind(name: &str, kind: DefinitionKind) -> Error {
    Error::invalid(format!("{name} is a {}: use DROP {}", noun(kind), noun(kind).to_uppercase()))
}
