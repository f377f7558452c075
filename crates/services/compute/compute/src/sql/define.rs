//! Runs `CREATE`, `ALTER`, `DROP` and `SET`, and the transactions around them.
//!
//! # Invariants
//! - A request that runs again with its id changes no stored definition twice.
//! - A query reads the tables that its own request defines, whatever the cluster has stored under their names.
//! - A statement or a transaction stores all of its changes, or none.
//! - No statement changes a view of another owner unless it names that view.

mod change;
pub(super) mod dependents;
mod transaction;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    AlterTable, AlterTableOperation, ObjectType, RenameTableNameKind, SchemaName,
    Statement as Standard,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use synod_files_rules::limits::{
    CHANGED_DEFINITIONS_MAX, DEFINITION_BYTES_MAX, DEFINITION_NAME_BYTES_MAX, DEFINITIONS_MAX,
    ENTRY_BYTES_MAX,
};
use synod_files_server::{Definition, DefinitionDialect, DefinitionKind, DefinitionRefusal};

use self::change::{Change, DropBehavior, Refusal, other_kind};
use super::definition::{Create, noun};
use super::script::{Parsed, keyword, parse, tokens_of};
use super::session::{Names, Session, unsupported};
use super::syntax::parts_of;
use crate::error::Error;

const NO_FILES: &str = "this node does not serve stored files";

/// The place of a statement in its request.
pub(super) struct Place {
    /// The same for the same statement in every run of the request.
    id: String,
    /// That of the `COMMIT` which ends the statement's transaction, if the request has it.
    commit_id: Option<String>,
    /// Whether the request ends with a query or `COPY`.
    precedes_query: bool,
    /// Whether a later statement of the request may remove or replace a definition.
    precedes_removal: bool,
}

impl Session {
    /// Runs the statements of the request with this id that precede its query, if it has one.
    pub(super) async fn define_all(
        &mut self,
        statements: Vec<Parsed<'_>>,
        request: &str,
        precedes_query: bool,
    ) -> Result<(), Error> {
        let mut places = Vec::new();
        let mut commit_id = None;
        let mut precedes_removal = false;
        for (position, parsed) in statements.iter().enumerate().rev() {
            let id = format!("{request} {position} {}", parsed.text);
            match standard_of(parsed) {
                Some(Standard::Commit { .. }) => commit_id = Some(id.clone()),
                Some(Standard::Rollback { .. }) => commit_id = None,
                _ => {}
            }
            places.push(Place {
                id,
                commit_id: commit_id.clone(),
                precedes_query,
                precedes_removal,
            });
            precedes_removal |= may_remove(parsed);
        }
        for (parsed, place) in statements.into_iter().zip(places.iter().rev()) {
            self.define(parsed, place).await?;
        }
        Ok(())
    }

    async fn define(&mut self, parsed: Parsed<'_>, place: &Place) -> Result<(), Error> {
        match standard_of(&parsed) {
            Some(Standard::StartTransaction { modes, statements, .. })
                if modes.is_empty() && statements.is_empty() =>
            {
                self.begin()
            }
            Some(Standard::Commit { chain: false, .. }) => self.commit(place).await,
            Some(Standard::Rollback { chain: false, savepoint: None }) => self.end_transaction(),
            Some(Standard::CreateSchema { schema_name, if_not_exists, .. }) => {
                create_schema(schema_name, *if_not_exists)
            }
            Some(&Standard::Drop { temporary, .. }) => {
                let change = self.change_of(parsed)?;
                self.drop(change, temporary, place).await
            }
            Some(Standard::AlterTable(_)) => {
                let change = self.change_of(parsed)?;
                self.rename(&change, place).await
            }
            _ => {
                let text = parsed.text;
                match Create::of(parsed) {
                    Ok(create) => self.create(create, place).await,
                    Err(statement) => self.set(text, *statement).await,
                }
            }
        }
    }

    /// Reads a statement that changes stored definitions. PostgreSQL's clients change only views, by PostgreSQL's rules.
    fn change_of(&self, parsed: Parsed<'_>) -> Result<Change, Error> {
        let is_connection = self.connection.is_some();
        match standard_of(&parsed) {
            Some(Standard::Drop { object_type, if_exists, names, cascade, restrict, .. }) => {
                let kind = match object_type {
                    ObjectType::Table => DefinitionKind::Table,
                    ObjectType::View => DefinitionKind::View,
                    _ => return Err(unsupported()),
                };
                let behavior = match (*cascade, *restrict || is_connection) {
                    (true, _) => DropBehavior::Cascade,
                    (false, true) => DropBehavior::Restrict,
                    (false, false) => DropBehavior::Leave,
                };
                let names = names.iter().map(|name| self.name(name)).collect::<Result<_, _>>()?;
                Ok(Change::Drop { names, kind, if_exists: *if_exists, behavior })
            }
            Some(Standard::AlterTable(AlterTable { name, if_exists, operations, .. })) => {
                let [AlterTableOperation::RenameTable { table_name: RenameTableNameKind::To(new) }] =
                    &operations[..]
                else {
                    return Err(Error::invalid(
                        "ALTER is not supported, except with RENAME TO: use CREATE OR REPLACE",
                    ));
                };
                let new_name = self.storable(self.name(new)?)?;
                let object = tokens_of(parsed.text)?.get(1).map(keyword);
                let only_view = is_connection || object == Some(Keyword::VIEW);
                let name = self.name(name)?;
                Ok(Change::Rename { name, new_name, only_view, if_exists: *if_exists })
            }
            _ => {
                let create = Create::of(parsed).map_err(|_| unsupported())?;
                let name = self.storable(self.name(&create.name)?)?;
                Ok(Change::Create { name, create: create.into() })
            }
        }
    }

    fn storable(&self, name: String) -> Result<String, Error> {
        if self.is_storable(&name) {
            return Ok(name);
        }
        Err(Error::invalid(format!(
            "{name:?} could be taken for a file or a function: choose another name"
        )))
    }

    async fn create(&mut self, create: Create, place: &Place) -> Result<(), Error> {
        let name = self.name(&create.name)?;
        let created = self.created.get(&name).filter(|_| !create.is_temporary);
        if let Some(own) = self.temporary.get(&name).or(created).filter(|_| !create.or_replace) {
            if !create.if_not_exists && !own.is_same_as(&create) {
                return Err(taken(&name, own.kind));
            }
            let is_stored = !self.temporary.contains_key(&name);
            return if is_stored { self.leave_receipt(place).await } else { Ok(()) };
        }
        if create.is_temporary || self.temporary.contains_key(&name) {
            self.build(&name, &create).await?;
            if !create.is_temporary {
                self.notice_temporary(&name, &Error::invalid(format!("{name} is temporary")));
            }
        } else {
            let Err(obstacle) = self.store(&name, &create, place).await? else { return Ok(()) };
            if !place.precedes_query {
                return Err(obstacle);
            }
            self.notice_temporary(&name, &obstacle);
        }
        self.temporary.insert(name, create);
        Ok(())
    }

    fn notice_temporary(&self, name: &str, obstacle: &Error) {
        self.scope
            .notice(format!("this definition of {name} holds for this session only: {obstacle}"));
    }

    /// The inner error says why the definition cannot be stored, although a session could have it.
    async fn store(
        &mut self,
        name: &str,
        create: &Create,
        place: &Place,
    ) -> Result<Result<(), Error>, Error> {
        if self.has_run(place).await? {
            return self.unload(name).map(Ok);
        }
        if self.is_settled(name, create, place).await? {
            self.leave_receipt(place).await?;
            return self.unload(name).map(Ok);
        }
        let storable =
            if self.is_upgraded() { Some(create.clone()) } else { create.as_legacy(&self.context) };
        let used = self.build(name, storable.as_ref().unwrap_or(create)).await?;
        if let Err(obstacle) = self.check_obstacles(name, &used, place) {
            return Ok(Err(obstacle));
        }
        let Some(mut storable) = storable else { return Ok(Err(misread(name))) };
        // The query must read this definition, and not another one of its name.
        storable.if_not_exists &= !place.precedes_query;
        let change = Change::Create { name: name.to_owned(), create: storable.into() };
        match self.change(&change, place).await? {
            Ok(()) => {
                self.leave_receipt(place).await?;
                self.created.insert(name.to_owned(), create.clone());
                Ok(Ok(()))
            }
            Err(refusal) => match self.explain(refusal) {
                obstacle if obstacle.is_invalid() => Ok(Err(obstacle)),
                error => Err(error),
            },
        }
    }

    /// Whether the stored definition stays without the new one being planned.
    async fn is_settled(
        &mut self,
        name: &str,
        create: &Create,
        place: &Place,
    ) -> Result<bool, Error> {
        if self.files().is_none_or(|files| files.ready().is_err()) {
            return Ok(false);
        }
        let Some(old) = self.stored(name).await? else { return Ok(false) };
        if create.if_not_exists && !place.precedes_query {
            return Ok(true);
        }
        let may_replace = self.draft().await?.is_some_and(|draft| draft.may_change(&old));
        if old.dialect == DefinitionDialect::Postgres || create.or_replace && may_replace {
            return Ok(false);
        }
        // The text that made it, or the one that `SHOW CREATE` prints.
        let repeated = Create::of_stored(&Definition { text: create.text.clone(), ..old.clone() });
        let stored = Create::of_stored(&old)?;
        if repeated.is_ok_and(|repeated| repeated.is_same_as(&stored)) {
            return Ok(true);
        }
        let shown = self.current_text(&old).await?;
        let shown = parse(&shown).ok().and_then(|mut all| Create::of(all.pop()?).ok());
        Ok(shown.is_some_and(|shown| shown.is_same_as(create)))
    }

    fn check_obstacles(&self, name: &str, used: &Names, place: &Place) -> Result<(), Error> {
        let files = self.files().ok_or_else(|| Error::invalid(NO_FILES))?;
        self.storable(name.to_owned())?;
        if used.contains(name) {
            return Err(Error::invalid(format!("the view {name} would use itself")));
        }
        if let Some(other) = used.iter().find(|other| self.temporary.contains_key(*other)) {
            return Err(Error::invalid(format!(
                "the view {name} uses {other}, which is temporary: use CREATE TEMPORARY VIEW"
            )));
        }
        // A cluster that has no place for files still answers queries.
        match files.ready() {
            Err(error) if place.precedes_query => Err(Error::invalid(error.to_string())),
            _ => Ok(()),
        }
    }

    /// Drops the temporary definitions among the names, and then the others.
    async fn drop(
        &mut self,
        mut change: Change,
        only_temporary: bool,
        place: &Place,
    ) -> Result<(), Error> {
        let Change::Drop { names, kind, if_exists, .. } = &mut change else {
            return Err(unsupported());
        };
        let mut stored = Vec::new();
        for name in names.drain(..) {
            match self.temporary.remove(&name) {
                Some(own) if own.kind != *kind => return Err(other_kind(&name, own.kind)),
                Some(_) => {}
                None if !only_temporary && self.files().is_some() => stored.push(name),
                None if *if_exists => {}
                None => return Err(absent(&name)),
            }
        }
        *names = stored;
        if !names.is_empty() && !self.has_run(place).await? {
            self.change(&change, place).await?.map_err(|refusal| self.explain(refusal))?;
        }
        self.forget_definitions()
    }

    async fn rename(&mut self, change: &Change, place: &Place) -> Result<(), Error> {
        if matches!(change, Change::Rename { name, .. } if self.temporary.contains_key(name)) {
            return Err(Error::invalid(
                "renaming a temporary table or view is not supported: create it under the new name",
            ));
        }
        if !self.has_run(place).await? {
            self.change(change, place).await?.map_err(|refusal| self.explain(refusal))?;
        }
        self.forget_definitions()
    }

    /// Also writes a denial to the audit log.
    fn explain(&self, refusal: Refusal) -> Error {
        let (name, refusal) = match refusal {
            Refusal::Stored(name, refusal) => (name, *refusal),
            Refusal::Other(error) => return error,
        };
        match refusal {
            DefinitionRefusal::Taken(old) => taken(&name, old.kind),
            DefinitionRefusal::Absent => absent(&name),
            DefinitionRefusal::NotOwner(Definition { kind, owner, .. }) => {
                let subject = format!("{} {name}", noun(kind));
                self.scope.access.about(subject.clone()).refuse();
                let owner =
                    if owner.is_empty() { owner } else { format!("its owner {owner} and ") };
                Error::denied(format!(
                    "permission denied: only {owner}administrators may replace or drop the {subject}"
                ))
            }
            DefinitionRefusal::TooLarge => Error::invalid(format!(
                "a stored definition has a name of 1 to {DEFINITION_NAME_BYTES_MAX} bytes, and at most {DEFINITION_BYTES_MAX} bytes \
                 of text: shorten it, or make it TEMPORARY"
            )),
            DefinitionRefusal::TooMany => Error::invalid(format!(
                "the cluster has {DEFINITIONS_MAX} tables and views, which is the limit: drop some"
            )),
            DefinitionRefusal::TooManyChanges => Error::invalid(format!(
                "a statement or transaction changes at most {CHANGED_DEFINITIONS_MAX} tables and views with {ENTRY_BYTES_MAX} \
                 bytes, which is the limit: change fewer at a time"
            )),
            DefinitionRefusal::Unreadable(error) => synod_files_server::Error::from(error).into(),
        }
    }
}

fn standard_of<'a>(parsed: &'a Parsed<'_>) -> Option<&'a Standard> {
    match &parsed.statement {
        Statement::Statement(standard) => Some(standard),
        _ => None,
    }
}

fn may_remove(parsed: &Parsed<'_>) -> bool {
    match (&parsed.statement, standard_of(parsed)) {
        (Statement::CreateExternalTable(table), _) => table.or_replace,
        (_, Some(Standard::CreateView(view))) => view.or_replace,
        (_, other) => matches!(other, Some(Standard::Drop { .. } | Standard::AlterTable(_))),
    }
}

fn create_schema(name: &SchemaName, if_not_exists: bool) -> Result<(), Error> {
    match name {
        SchemaName::Simple(name) if parts_of(name) == ["public"] && if_not_exists => Ok(()),
        SchemaName::Simple(name) if parts_of(name) == ["public"] => {
            Err(Error::invalid("the schema public exists already: write IF NOT EXISTS"))
        }
        _ => Err(Error::invalid(format!("the schema {name} is not supported: use public"))),
    }
}

fn taken(name: &str, kind: DefinitionKind) -> Error {
    let kind = noun(kind);
    Error::invalid(format!(
        "a different {kind} {name} exists already: use CREATE OR REPLACE, or drop that {kind} first"
    ))
}

fn misread(name: &str) -> Error {
    Error::invalid(format!(
        "this definition of {name} is not supported before cluster version 6, because release 0.5 would read it differently: \
         finish the upgrade, or write power() for ^, DOUBLE PRECISION for FLOAT, and parentheses around operators"
    ))
}

pub(super) fn absent(name: &str) -> Error {
    Error::invalid(format!("there is no table or view {name}: SHOW TABLES lists them"))
}
