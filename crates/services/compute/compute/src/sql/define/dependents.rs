//! Finds the views that use a table or view, and renames it in their texts.

use std::collections::BTreeMap;
use std::ops::ControlFlow::{self, Continue};

use datafusion::sql::sqlparser::ast::{Ident, ObjectName, Query, TableFactor, Visit, Visitor};
use datafusion::sql::sqlparser::tokenizer::Span;
use synod_files_server::{Definition, DefinitionDraft, DefinitionKind};

use crate::error::Error;
use crate::sql::definition::Create;
use crate::sql::postgres::catalog;
use crate::sql::script::replaced;
use crate::sql::syntax::{folded, parts_of};

/// The views that use each name, without their texts.
pub(in crate::sql) struct Dependents(BTreeMap<String, Vec<Definition>>);

impl Dependents {
    /// With `only`, it may lack the users of other names.
    pub(in crate::sql) fn of(
        draft: &DefinitionDraft,
        only: Option<&str>,
    ) -> Result<Self, synod_files_rules::Error> {
        // A quote within a name is doubled in the text.
        let only = only.filter(|name| !name.contains(['"', '\'', '`'])).map(str::to_lowercase);
        let mut users = BTreeMap::<_, Vec<_>>::new();
        for view in draft.all() {
            let view = view?;
            let may_use = only.as_ref().is_none_or(|name| view.text.to_lowercase().contains(name));
            if view.kind != DefinitionKind::View || !may_use {
                continue;
            }
            // A view that cannot be parsed returns no rows in any case.
            let Ok(create) = Create::of_stored(&view) else { continue };
            let mut used = Vec::from_iter(references(&create).into_iter().map(|found| found.name));
            used.sort();
            used.dedup();
            let view = Definition { text: String::new(), ..view };
            for name in used {
                users.entry(name).or_default().push(view.clone());
            }
        }
        Ok(Self(users))
    }

    pub(in crate::sql) fn on(&self, name: &str) -> &[Definition] {
        self.0.get(name).map_or(&[], Vec::as_slice)
    }
}

/// Whether a view follows the rename of a definition that it uses, and is dropped with it. Those of other owners are never changed.
pub(in crate::sql) fn follows(view: &Definition, used: &Definition, user: &str) -> bool {
    [&*used.owner, user, ""].contains(&&*view.owner)
}

/// The text of a definition under another name.
pub(super) fn with_name(definition: &Definition, name: &str) -> Result<String, Error> {
    let create = Create::of_stored(definition)?;
    edited(definition, vec![(span_of(&create.name), in_quotes(name))])
}

/// The text of a view that uses `new_name` in place of `name`. The old name becomes an alias, so the view's columns stay.
pub(super) fn with_reference(
    view: &Definition,
    name: &str,
    new_name: &str,
) -> Result<String, Error> {
    let found = references(&Create::of_stored(view)?).into_iter();
    let edits = found.filter(|reference| reference.name == name).map(|reference| {
        // The schema tells it from a `WITH` query of the new name.
        let mut text = format!("public.{}", in_quotes(new_name));
        if !reference.has_alias {
            text += &format!(" AS {}", in_quotes(name));
        }
        (reference.span, text)
    });
    edited(view, edits.collect())
}

fn edited(definition: &Definition, edits: Vec<(Span, String)>) -> Result<String, Error> {
    // The parser does not record the place of a name in single quotes.
    if edits.iter().any(|(place, _)| *place == Span::empty()) {
        return Err(Error::invalid(format!(
            "this rename is not supported with the text of {}: replace that definition first, with its names in double quotes",
            definition.name
        )));
    }
    Ok(replaced(&definition.text, edits))
}

pub(super) fn in_quotes(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

fn span_of(name: &ObjectName) -> Span {
    Span::union_iter(name.0.iter().filter_map(|part| part.as_ident()).map(|part: &Ident| part.span))
}

/// A place at which a view names a table or view.
struct Reference {
    name: String,
    span: Span,
    has_alias: bool,
}

fn references(create: &Create) -> Vec<Reference> {
    let mut search = Search::default();
    if let Some(query) = create.query() {
        _ = query.visit(&mut search);
    }
    search.found
}

#[derive(Default)]
struct Search {
    /// One for each query around what is visited.
    scopes: Vec<WithQueries>,
    found: Vec<Reference>,
}

struct WithQueries {
    names: Vec<String>,
    /// Each is visible after its own query. Those are the first subqueries that are visited.
    visible: usize,
}

impl Visitor for Search {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        let tables = query.with.iter().flat_map(|with| &with.cte_tables);
        let names = Vec::from_iter(tables.map(|table| folded(&table.alias.name)));
        let is_recursive = query.with.as_ref().is_some_and(|with| with.recursive);
        self.scopes.push(WithQueries { names, visible: usize::from(is_recursive) });
        Continue(())
    }

    fn post_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
        self.scopes.pop();
        if let Some(outer) = self.scopes.last_mut() {
            outer.visible += 1;
        }
        Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        let TableFactor::Table { name, alias, args: None, .. } = factor else {
            return Continue(());
        };
        let mut hidden = self.scopes.iter().flat_map(|with| with.names.iter().take(with.visible));
        let table = match &parts_of(name)[..] {
            [table] if hidden.any(|with| with == table) || catalog::table_named(name).is_some() => {
                return Continue(());
            }
            [table] => table.clone(),
            [.., schema, table] if schema == "public" => table.clone(),
            _ => return Continue(()),
        };
        self.found.push(Reference { name: table, span: span_of(name), has_alias: alias.is_some() });
        Continue(())
    }
}
