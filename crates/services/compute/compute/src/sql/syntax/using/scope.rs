//! The columns of a `FROM`, in the order of `*`.

use datafusion::sql::sqlparser::ast::Expr;

use super::quoted;
use crate::error::Error;

/// The names of a table's columns. An expression without an alias has none.
#[derive(Clone)]
pub(super) struct Columns {
    pub(super) names: Vec<String>,
    /// Otherwise the table may have further names.
    pub(super) is_complete: bool,
}

impl Columns {
    pub(super) fn named(names: impl IntoIterator<Item = String>) -> Self {
        Self { names: names.into_iter().collect(), is_complete: true }
    }

    pub(super) fn unknown() -> Self {
        Self { names: Vec::new(), is_complete: false }
    }

    pub(super) fn append(&mut self, more: Self) {
        self.names.extend(more.names);
        self.is_complete &= more.is_complete;
    }

    pub(super) fn add_missing(&mut self, mut more: Self) {
        more.names.retain(|name| !self.names.contains(name));
        self.append(more);
    }
}

/// Adjacent columns of `*`.
#[derive(Clone)]
pub(super) enum Source {
    Merged { name: String, value: Box<Expr> },
    Table(Table),
}

#[derive(Clone)]
pub(super) struct Table {
    pub(super) name: Option<String>,
    pub(super) columns: Columns,
    /// The columns that joins have merged. Only a qualified name means these.
    pub(super) keys: Vec<String>,
}

impl Source {
    /// The columns that an unqualified name can mean.
    pub(super) fn columns(&self) -> Columns {
        match self {
            Self::Merged { name, .. } => Columns::named([name.clone()]),
            Self::Table(table) => {
                let mut columns = table.columns.clone();
                columns.names.retain(|name| !table.keys.contains(name));
                columns
            }
        }
    }

    fn count(&self, wanted: &String) -> usize {
        match self {
            Self::Merged { name, .. } => usize::from(name == wanted),
            Self::Table(table) if table.keys.contains(wanted) => 0,
            Self::Table(table) => table.columns.names.iter().filter(|name| *name == wanted).count(),
        }
    }

    fn may_have(&self, wanted: &String) -> bool {
        matches!(self, Self::Table(table) if !table.columns.is_complete && !table.keys.contains(wanted))
    }
}

/// What an unqualified name means in a scope.
pub(super) enum Meaning<'a> {
    Merged(&'a Expr),
    /// A column of a table, which DataFusion finds itself.
    Plain,
    Missing,
}

#[derive(Clone, Default)]
pub(super) struct Scope {
    pub(super) sources: Vec<Source>,
}

impl Scope {
    pub(super) fn of_table(name: Option<String>, columns: Columns) -> Self {
        Self { sources: vec![Source::Table(Table { name, columns, keys: Vec::new() })] }
    }

    pub(super) fn append(&mut self, more: Self) {
        self.sources.extend(more.sources);
    }

    pub(super) fn add_merged(&mut self, name: String, value: Expr) {
        self.sources.push(Source::Merged { name, value: value.into() });
    }

    pub(super) fn columns(&self) -> Columns {
        let mut all = Columns::named([]);
        for source in &self.sources {
            all.append(source.columns());
        }
        all
    }

    pub(super) fn table(&self, wanted: &str) -> Option<&Table> {
        self.sources.iter().find_map(|source| match source {
            Source::Table(table) if table.name.as_deref() == Some(wanted) => Some(table),
            _ => None,
        })
    }

    pub(super) fn count(&self, name: &String) -> usize {
        self.sources.iter().map(|source| source.count(name)).sum()
    }

    pub(super) fn meaning(&self, wanted: &String) -> Result<Meaning<'_>, Error> {
        let merged = self.sources.iter().find_map(|source| match source {
            Source::Merged { name, value } if name == wanted => Some(value),
            _ => None,
        });
        match (merged, self.count(wanted)) {
            (Some(value), 1) => Ok(Meaning::Merged(value)),
            (Some(_), _) => Err(ambiguous(wanted)),
            (None, 0) if !self.sources.iter().any(|source| source.may_have(wanted)) => {
                Ok(Meaning::Missing)
            }
            (None, _) => Ok(Meaning::Plain),
        }
    }

    /// Returns the value of a join's key on this side, whose name then no longer means it.
    pub(super) fn take_key(&mut self, key: &String) -> Result<Expr, Error> {
        if self.count(key) > 1 {
            return Err(ambiguous(key));
        }
        let missing =
            || Error::invalid(format!("No field named {key} on one side of JOIN ... USING"));
        let known = self.sources.iter().position(|source| source.count(key) == 1);
        let possible = || self.sources.iter().position(|source| source.may_have(key));
        let position = known.or_else(possible).ok_or_else(missing)?;
        match &mut self.sources[position] {
            Source::Table(table) => {
                table.keys.push(key.clone());
                let name = table.name.as_ref().ok_or_else(missing)?;
                Ok(Expr::CompoundIdentifier(vec![quoted(name), quoted(key)]))
            }
            Source::Merged { value, .. } => {
                let value = value.as_ref().clone();
                self.sources.remove(position);
                Ok(value)
            }
        }
    }
}

fn ambiguous(name: &str) -> Error {
    Error::invalid(format!("Ambiguous reference to unqualified field {name}: name its table"))
}
