//! The statements that create tables and views.

use datafusion::prelude::SessionContext;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Ident, ObjectName, Query, Statement as Standard, ViewColumnDef,
};
use synod_files_server::{Definition, DefinitionDialect, DefinitionKind};

use super::postgres::dialect;
use super::script::{Parsed, legacy, parse};
use super::syntax::standard;
use crate::error::Error;

/// `CREATE EXTERNAL TABLE` or `CREATE VIEW`.
#[derive(Clone, Debug)]
pub(super) struct Create {
    pub(super) name: ObjectName,
    pub(super) kind: DefinitionKind,
    pub(super) text: String,
    /// That of the text. The body is always in today's.
    pub(super) dialect: DefinitionDialect,
    pub(super) or_replace: bool,
    pub(super) if_not_exists: bool,
    pub(super) is_temporary: bool,
    /// The statement without the name and the flags above.
    body: Statement,
}

impl Create {
    /// Gives any other statement back.
    pub(super) fn of(Parsed { text, mut statement }: Parsed<'_>) -> Result<Self, Box<Statement>> {
        let Some((kind, name, flags)) = head(&mut statement) else {
            return Err(Box::new(statement));
        };
        let name = std::mem::replace(name, ObjectName(Vec::new()));
        let [or_replace, if_not_exists, is_temporary] = flags.map(std::mem::take);
        Ok(Self {
            name,
            kind,
            text: text.to_owned(),
            dialect: DefinitionDialect::Postgres,
            or_replace,
            if_not_exists,
            is_temporary,
            body: statement,
        })
    }

    pub(super) fn parse(text: &str) -> Result<Self, Error> {
        let create = parse(text)?.pop().and_then(|parsed| Self::of(parsed).ok());
        create.ok_or_else(defines_nothing)
    }

    pub(super) fn of_stored(stored: &Definition) -> Result<Self, Error> {
        match stored.dialect {
            DefinitionDialect::Postgres => Self::parse(&stored.text),
            DefinitionDialect::DataFusion => Self::parse_legacy(&stored.text),
        }
    }

    fn parse_legacy(text: &str) -> Result<Self, Error> {
        let create = Self::of(legacy::parse(text)?).map_err(|_| defines_nothing())?;
        Ok(Self { dialect: DefinitionDialect::DataFusion, ..create })
    }

    /// The same definition for members of release 0.5; `None` if they would read its text differently.
    pub(super) fn as_legacy(&self, context: &SessionContext) -> Option<Self> {
        let mut rewritten = self.body.clone();
        if let Some(view) = standard(&mut rewritten) {
            dialect::rewrite(view, context).ok()?;
        }
        let statement = parse(&self.text).ok()?.pop()?.statement;
        if rewritten != self.body || !legacy::agrees(&self.text, &statement) {
            return None;
        }
        Self::parse_legacy(&self.text).ok()
    }

    /// A text that has the same meaning in today's dialect. A view gets these names for its columns, if there are any.
    pub(super) fn current_text(&self, columns: Vec<String>) -> Result<String, Error> {
        if self.kind == DefinitionKind::Table {
            return legacy::table_with_reals(&self.text);
        }
        if columns.is_empty() && Self::parse(&self.text).is_ok_and(|read| read.is_same_as(self)) {
            return Ok(self.text.clone());
        }
        let mut statement = self.printable();
        if let Some(Standard::CreateView(view)) = standard(&mut statement) {
            view.name = self.name.clone();
            view.or_replace = self.or_replace;
            view.columns.extend(columns.into_iter().map(|name| ViewColumnDef {
                name: Ident::with_quote('"', name),
                data_type: None,
                options: None,
            }));
        }
        Ok(statement.to_string())
    }

    /// The query of a view.
    pub(super) fn query(&self) -> Option<&Query> {
        query_of(&self.body)
    }

    /// The text of that query in today's dialect.
    pub(super) fn query_text(&self) -> Option<String> {
        query_of(&self.printable()).map(Query::to_string)
    }

    fn printable(&self) -> Statement {
        let mut statement = self.body.clone();
        if let Some(view) = standard(&mut statement) {
            legacy::make_printable(view);
        }
        statement
    }

    /// Whether it is a view with a list of names for its columns.
    pub(super) fn lists_columns(&self) -> bool {
        let Statement::Statement(statement) = &self.body else { return false };
        matches!(&**statement, Standard::CreateView(view) if !view.columns.is_empty())
    }

    /// Whether both define the same, whatever their spacing, comments and flags.
    pub(super) fn is_same_as(&self, other: &Self) -> bool {
        self.body == other.body
    }

    /// The statement that creates it under exactly this name.
    pub(super) fn statement(&self, name: &str) -> Statement {
        let mut statement = self.body.clone();
        let (_, unnamed, _) = head(&mut statement).expect("it was checked");
        *unnamed = quoted(name);
        statement
    }
}

fn defines_nothing() -> Error {
    Error::failed("the stored statement defines nothing: drop it")
}

fn query_of(statement: &Statement) -> Option<&Query> {
    let Statement::Statement(statement) = statement else { return None };
    let Standard::CreateView(view) = &**statement else { return None };
    Some(&view.query)
}

/// The kind, the name, and the flags `OR REPLACE`, `IF NOT EXISTS` and `TEMPORARY`.
fn head(statement: &mut Statement) -> Option<(DefinitionKind, &mut ObjectName, [&mut bool; 3])> {
    match statement {
        Statement::CreateExternalTable(it) => Some((
            DefinitionKind::Table,
            &mut it.name,
            [&mut it.or_replace, &mut it.if_not_exists, &mut it.temporary],
        )),
        Statement::Statement(standard) => match &mut **standard {
            Standard::CreateView(it) => Some((
                DefinitionKind::View,
                &mut it.name,
                [&mut it.or_replace, &mut it.if_not_exists, &mut it.temporary],
            )),
            _ => None,
        },
        _ => None,
    }
}

/// A name that is not folded to lower case.
pub(super) fn quoted(name: &str) -> ObjectName {
    ObjectName::from(vec![Ident::with_quote('"', name)])
}

/// The word for a kind in messages.
pub(super) fn noun(kind: DefinitionKind) -> &'static str {
    match kind {
        DefinitionKind::Table => "table",
        DefinitionKind::View => "view",
    }
}
