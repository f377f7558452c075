//! The statements that create tables and views.

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{Ident, ObjectName, Statement as Standard};
use synod_files_server::DefinitionKind;

use super::script::{Parsed, parse};
use crate::error::Error;

/// `CREATE EXTERNAL TABLE` or `CREATE VIEW`.
#[derive(Clone, Debug)]
pub(super) struct Create {
    pub(super) name: ObjectName,
    pub(super) kind: DefinitionKind,
    pub(super) text: String,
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
            or_replace,
            if_not_exists,
            is_temporary,
            body: statement,
        })
    }

    /// Parses a stored definition.
    pub(super) fn parse(text: &str) -> Result<Self, Error> {
        let create = parse(text)?.pop().and_then(|parsed| Self::of(parsed).ok());
        create.ok_or_else(|| Error::failed("the stored statement defines nothing: drop it"))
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
