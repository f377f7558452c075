//! Tells a title, the names of columns and data apart.

use std::borrow::Cow;
use std::collections::HashSet;

use crate::tables::limits::TITLE_ROWS_MAX;
use crate::tables::notices::excerpt;
use crate::tables::options::Options;
use crate::tables::request::{Request, find_name};
use crate::tables::text::values::{Kind, Spelling, local_date_format};

pub(super) struct Row<'t> {
    pub(super) start: usize,
    pub(super) end: usize,
    /// Whether an empty line or row is above it.
    pub(super) is_after_gap: bool,
    pub(super) cells: Vec<Cow<'t, str>>,
}

impl Row<'_> {
    /// The fields up to the last that has a value.
    pub(super) fn used(&self) -> usize {
        self.cells.iter().rposition(|cell| !cell.trim().is_empty()).map_or(0, |last| last + 1)
    }

    fn filled(&self) -> usize {
        self.cells.iter().filter(|cell| !cell.trim().is_empty()).count()
    }

    fn class(&self, column: usize, spelling: &Spelling) -> Option<Class> {
        Class::of(self.cells.get(column)?, spelling)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Number,
    Time,
    Boolean,
    Text,
}

impl Class {
    fn of(cell: &str, spelling: &Spelling) -> Option<Self> {
        let cell = Some(cell.trim()).filter(|cell| !spelling.is_null(cell))?;
        Some(match spelling.kinds(cell).into_iter().flatten().next() {
            Some(Kind::Boolean) => Self::Boolean,
            Some(Kind::Date | Kind::Timestamp { .. }) => Self::Time,
            Some(_) => Self::Number,
            None if local_date_format(cell).is_some() => Self::Time,
            None => Self::Text,
        })
    }

    /// The class of most values of a column, unless that is text.
    fn of_column(rows: &[Row<'_>], column: usize, spelling: &Spelling) -> Option<Self> {
        let classes: Vec<_> = rows.iter().filter_map(|row| row.class(column, spelling)).collect();
        let is_usual = |class: &Self| {
            classes.iter().filter(|it| *it == class).count() * 2 >= classes.len().max(1)
        };
        [Self::Number, Self::Time, Self::Boolean].into_iter().find(is_usual)
    }
}

/// Whether a field is a number, a date or a boolean.
pub(super) fn is_value(cell: &str, spelling: &Spelling) -> bool {
    Class::of(cell, spelling).is_some_and(|class| class != Class::Text)
}

/// Counts the fields of the first row that differ from the typed column below them, and those that are like it.
fn names_and_values(rows: &[Row<'_>], spelling: &Spelling) -> (usize, usize) {
    let (first, below) = (&rows[0], &rows[1..]);
    let is_year = |row: &Row<'_>, column: usize| {
        row.cells.get(column).is_some_and(|it| matches!(it.trim().parse(), Ok(1900..=2100)))
    };
    let has_years = (0..first.cells.len()).filter(|&column| is_year(first, column)).count() > 1;
    let (mut names, mut values) = (0, 0);
    for column in 0..first.cells.len() {
        let Some(class) = first.class(column, spelling) else { continue };
        let usual = Class::of_column(if below.is_empty() { rows } else { below }, column, spelling);
        let names_a_year =
            has_years && is_year(first, column) && !below.iter().any(|row| is_year(row, column));
        match usual {
            Some(usual) if usual != class || names_a_year => names += 1,
            Some(_) => values += 1,
            None => {}
        }
    }
    (names, values)
}

/// Returns whether the first row has the names of the columns, and whether that is certain.
pub(super) fn has_header(rows: &[Row<'_>], request: &Request, spelling: &Spelling) -> (bool, bool) {
    if let Some(declared) = &request.columns {
        let is_declared = |cell: &Cow<'_, str>| {
            find_name(declared.iter().map(|it| it.name()), cell.trim()).is_some()
        };
        if rows[0].cells.iter().filter(|cell| is_declared(cell)).count() * 2 > declared.len() {
            return (true, true);
        }
    }
    // pandas leaves the name of its index empty, and numbers columns that have none.
    let mut cells = rows[0].cells.iter().enumerate();
    if cells.all(|(at, cell)| *cell == at.checked_sub(1).map_or(String::new(), |it| it.to_string()))
    {
        return (true, false);
    }
    let (names, values) = names_and_values(rows, spelling);
    (names >= values, names > 0 && values == 0)
}

/// Returns the number of rows above the header: a title, details of an export, or the names of groups of columns.
pub(super) fn title_rows(rows: &[Row<'_>], options: &Options, spelling: &Spelling) -> usize {
    let is_header = |&at: &usize| {
        let (above, row, below) = (&rows[..at], &rows[at], &rows[at + 1..]);
        let is_as_wide =
            below.iter().filter(|it| it.cells.len() >= row.used()).count() * 2 > below.len();
        let is_comment = |it: &Row<'_>| it.cells[0].starts_with('#');
        if !is_as_wide || above.iter().any(|it| it.filled() >= row.filled() && !is_comment(it)) {
            return false;
        }
        // Above nothing but text, a title is phrases in the first field. Two fields below it may be one with a comma.
        let has_phrases =
            above.iter().all(|it| it.used() <= 1 && !is_value(&it.cells[0], spelling));
        match names_and_values(&rows[at..], spelling) {
            (0, 0) => has_phrases && (row.is_after_gap || row.filled() > 2),
            (_, values) => values == 0,
        }
    };
    let candidates = 1..rows.len().min(TITLE_ROWS_MAX + 1);
    candidates.rev().filter(|_| options.header != Some(false)).find(is_header).unwrap_or(0)
}

/// Returns a distinct name for each column. `header` may be shorter.
pub(super) fn names(
    header: &[Cow<'_, str>],
    columns: usize,
    assumptions: &mut Vec<String>,
) -> Vec<String> {
    let given: HashSet<_> = header.iter().map(|name| name.trim()).collect();
    let mut taken = HashSet::new();
    let name = |column: usize| {
        let own = header.get(column).map(|name| name.trim()).filter(|name| !name.is_empty());
        if let Some(own) = own.filter(|own| taken.insert((*own).to_owned())) {
            return own.to_owned();
        }
        let mut name = format!("{}_{}", own.unwrap_or("column"), column + 1);
        while given.contains(name.as_str()) || !taken.insert(name.clone()) {
            name.push('_');
        }
        if let Some(own) = own {
            let (own, name) = (excerpt(own), excerpt(&name));
            assumptions
                .push(format!("the header repeats \"{own}\": column {} is \"{name}\"", column + 1));
        }
        name
    };
    (0..columns).map(name).collect()
}
