//! Matches the columns of files with each other, and with those of their table.

use datafusion::arrow::datatypes::{DataType, Field, Fields};

use super::inspect::{Column, Form, Inspected};
use super::read::Place;
use super::shape::{Members, Shape};
use crate::error::Error;
use crate::tables::format::Format;
use crate::tables::notices::{Notices, listed, missing_columns, unsampled_columns};
use crate::tables::request::{Request, find_name};

/// Finds each column of the table in a CSV file. JSON needs no places: each record has its keys.
pub(super) fn places(
    request: &Request,
    columns: &Fields,
    file: &mut Inspected,
    notices: &mut Notices,
) -> Result<Vec<Option<Place>>, Error> {
    let (url, is_declared) = (&file.file.url, request.columns.is_some());
    let wanted: Vec<_> = columns.iter().map(|field| field.name()).collect();
    let names: Vec<_> = file.columns.iter().map(|column| &column.name).collect();
    let Form::Csv(dialect) = &mut file.layout.form else { return Ok(Vec::new()) };
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let mut fields = match_names(&wanted, &names);
    if is_declared && (!dialect.has_header || fields.contains(&None)) {
        let moved = fields.iter().enumerate().find(|(at, it)| it.is_some_and(|it| it != *at));
        if let Some((at, _)) = moved.filter(|_| dialect.has_header) {
            let name = wanted[at];
            notices.add(
                url,
                format!(
                    "columns are matched by position, though the header has \"{name}\" elsewhere"
                ),
            );
        }
        let is_padded = request.options.null_padding;
        let is_unused = |it: &Column| !dialect.has_header && it.shape.is_empty();
        if wanted.len() > dialect.fields && !is_padded
            || !file.columns.iter().skip(wanted.len()).all(is_unused)
        {
            return Err(Error::invalid(format!(
                "{url}: the file has {} columns ({}), but {} are declared: declare each, or \
                     set the option delimiter or null_padding",
                names.len(),
                listed(names),
                wanted.len()
            )));
        }
        (dialect.columns, dialect.fields) = (wanted.len(), dialect.fields.max(wanted.len()));
        fields = (0..wanted.len()).map(Some).collect();
    } else if !is_declared {
        report_differences(url, &wanted, &names, &fields, notices)?;
    }
    let place = |field: usize| Place {
        field,
        notation: file.columns.get(field).map(|it| it.notation).unwrap_or_default(),
    };
    Ok(fields.into_iter().map(|field| field.map(place)).collect())
}

/// Returns the position in `names` of each wanted name. One in another case is taken if nothing else wants it.
fn match_names(wanted: &[&String], names: &[&String]) -> Vec<Option<usize>> {
    let find = |(at, name): (usize, &&String)| {
        if names.get(at) == Some(name) {
            return Some(at);
        }
        let found = find_name(names.iter().copied(), name)?;
        (names[found] == *name || !wanted.contains(&names[found])).then_some(found)
    };
    wanted.iter().enumerate().map(find).collect()
}

fn report_differences(
    url: &str,
    wanted: &[&String],
    names: &[&String],
    fields: &[Option<usize>],
    notices: &mut Notices,
) -> Result<(), Error> {
    let missing = wanted.iter().zip(fields).filter(|(_, field)| field.is_none()).map(|it| *it.0);
    let missing: Vec<_> = missing.collect();
    if missing.len() == wanted.len() {
        return Err(unrelated(url, names, "the sampled files", wanted));
    }
    if !missing.is_empty() {
        notices.add(url, missing_columns(missing.iter().copied()));
    }
    if names.len() > wanted.len() - missing.len() {
        let more = names.iter().enumerate().filter(|(at, _)| !fields.contains(&Some(*at)));
        notices.add(url, unsampled_columns(more.map(|(_, name)| *name)));
    }
    Ok(())
}

fn unrelated(url: &str, names: &[&String], other: &str, other_names: &[&String]) -> Error {
    Error::invalid(format!(
        "{url}: none of its columns ({}) is among those of {other} ({}): choose files with a \
         pattern, or set the option header or columns in read_csv",
        listed(names.iter().copied()),
        listed(other_names.iter().copied())
    ))
}

/// Returns the columns of all sampled files, matched by name.
pub(super) fn infer(
    format: Format,
    request: &Request,
    sampled: &[Inspected],
) -> Result<Fields, Error> {
    let mut all = Members::default();
    let mut files = sampled.iter().filter(|file| !file.columns.is_empty()).peekable();
    let first_url = files.peek().map_or("", |first| &first.file.url);
    for file in files {
        let names: Vec<_> = file.columns.iter().map(|column| &column.name).collect();
        let known: Vec<_> = all.iter().map(|(name, _)| name).collect();
        let mut spelled = names.clone();
        if format == Format::Csv && !known.is_empty() {
            let matches = match_names(&names, &known);
            if matches.iter().all(Option::is_none) {
                return Err(unrelated(&file.file.url, &names, first_url, &known));
            }
            spelled =
                matches.iter().zip(names).map(|(at, own)| at.map_or(own, |at| known[at])).collect();
        }
        let spelled: Vec<String> = spelled.into_iter().cloned().collect();
        for (name, column) in spelled.iter().zip(&file.columns) {
            all.entry(name).join(&column.shape);
        }
    }
    let field = |(name, shape): &(String, Shape)| {
        let inferred = if request.options.all_varchar { DataType::Utf8 } else { shape.data_type() };
        Field::new(name, request.declared_type(name).cloned().unwrap_or(inferred), true)
    };
    Ok(all.iter().map(field).collect())
}
