//! Columns that have one value for each file: those of Hive's directories (`day=2024-05-01/`), and `filename`.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Fields};
use datafusion::catalog::Session;
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::utils::conjunction;
use percent_encoding::percent_decode_str;

use super::notices::excerpt;
use super::request::{Request, find_name};
use super::text::Kind;
use crate::error::Error;
use crate::storage::InputFile;

/// How Hive and DuckDB write NULL.
const NULLS: [&str; 2] = ["__HIVE_DEFAULT_PARTITION__", "NULL"];

const FILENAME: &str = "filename";

/// Returns the columns with a row for each file. A column that the files themselves have is not taken from their paths.
pub(super) fn columns(
    request: &Request,
    files: &[InputFile],
    in_files: &Fields,
) -> Result<Vec<(String, ArrayRef)>, Error> {
    let is_in_files = |name: &str| find_name(in_files.iter().map(|it| it.name()), name).is_some();
    let mut columns = Vec::new();
    for name in names(request, files).into_iter().filter(|name| !is_in_files(name)) {
        let values = column(request, files, &name)?;
        columns.push((name, values));
    }
    if request.options.filename {
        if is_in_files(FILENAME) || columns.iter().any(|(name, _)| name == FILENAME) {
            return Err(Error::invalid("the table has a column \"filename\": remove that option"));
        }
        let urls = StringArray::from_iter_values(files.iter().map(|file| &file.url));
        columns.push((FILENAME.to_owned(), Arc::new(urls)));
    }
    Ok(columns)
}

/// The directories of the form `name=value` in a path.
fn directories(url: &str) -> impl DoubleEndedIterator<Item = (&str, &str)> {
    let directories = url.rsplit_once('/').map_or("", |(directories, _)| directories);
    directories.split('/').filter_map(|it| it.split_once('=')).filter(|(name, _)| !name.is_empty())
}

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8().map_or_else(|_| text.to_owned(), String::from)
}

fn names(request: &Request, files: &[InputFile]) -> Vec<String> {
    let is_declared = !request.partitioned_by.is_empty() || request.columns.is_some();
    let spelled_out = match (request.options.hive_partitioning, request.locations.as_slice()) {
        _ if is_declared => return request.partitioned_by.clone(),
        (Some(false), _) => return Vec::new(),
        // The directories that lead to a table are not part of it.
        (None, [location]) => {
            let location = format!("{location}/");
            directories(location.split(['*', '?', '[', '{']).next().unwrap_or_default()).count()
        }
        _ => 0,
    };
    let mut names = Vec::new();
    for (name, _) in files.iter().flat_map(|file| directories(&file.url).skip(spelled_out)) {
        let name = decoded(name);
        if find_name(names.iter(), &name).is_none() {
            names.push(name);
        }
    }
    names
}

fn column(request: &Request, files: &[InputFile], name: &str) -> Result<ArrayRef, Error> {
    let value = |file: &InputFile| {
        let found = directories(&file.url).rfind(|it| decoded(it.0).eq_ignore_ascii_case(name));
        found.map(|(_, value)| (!NULLS.contains(&value)).then(|| decoded(value)))
    };
    if let Some(file) = files.first().filter(|_| files.iter().all(|file| value(file).is_none())) {
        let text = format!("its path has no directory {name}=VALUE, which PARTITIONED BY needs");
        return Err(Error::invalid(text).about(&file.url));
    }
    let texts: StringArray = files.iter().map(|file| value(file).flatten()).collect();
    let data_type = match request.declared_type(name) {
        Some(declared) => declared.clone(),
        None if request.has_text_partitions || request.options.all_varchar => DataType::Utf8,
        None => inferred_type(&texts),
    };
    let values = cast(&texts, &data_type).map_err(|error| Error::invalid(error.to_string()))?;
    for (row, text) in texts.iter().enumerate() {
        if let Some(text) = text.filter(|text| !text.is_empty() && values.is_null(row)) {
            let text =
                format!("'{}' in its path does not fit the type of \"{name}\"", excerpt(text));
            return Err(Error::invalid(text).about(&files[row].url));
        }
    }
    Ok(values)
}

/// Only integers and dates: `version=1.10` is not `version=1.1`.
fn inferred_type(texts: &StringArray) -> DataType {
    let kinds = texts.iter().flatten().map(|text| Kind::of(text).unwrap_or(Kind::Text));
    match kinds.fold(Kind::Empty, Kind::join) {
        kind @ (Kind::Integer | Kind::Long | Kind::Date) => kind.data_type(),
        _ => DataType::Utf8,
    }
}

/// Returns the rows of `columns`, and so the files, that pass all filters.
pub(super) fn select(
    session: &dyn Session,
    columns: &RecordBatch,
    filters: impl Iterator<Item = Expr>,
) -> Result<Vec<usize>> {
    let Some(filter) = conjunction(filters) else { return Ok((0..columns.num_rows()).collect()) };
    let filter = session.create_physical_expr(filter, &DFSchema::try_from(columns.schema())?)?;
    let passes = filter.evaluate(columns)?.into_array(columns.num_rows())?;
    let passes = cast(&passes, &DataType::Boolean)?;
    let rows = passes.as_boolean().iter().enumerate();
    Ok(rows.filter_map(|(row, passes)| (passes == Some(true)).then_some(row)).collect())
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::util::display::array_value_to_string;

    use super::*;

    fn shown(location: &str, urls: &[&str]) -> Vec<String> {
        let file = |url: &&str| InputFile {
            url: (*url).to_owned(),
            size: 1,
            version: String::new(),
            modified_ms: 0,
        };
        let files: Vec<_> = urls.iter().map(file).collect();
        let request = Request { locations: vec![location.to_owned()], ..Request::default() };
        let columns = columns(&request, &files, &Fields::empty()).unwrap();
        let show = |(name, values): (String, ArrayRef)| {
            let rows = (0..values.len()).map(|row| array_value_to_string(&values, row).unwrap());
            format!("{name} {} {}", values.data_type(), rows.collect::<Vec<_>>().join("|"))
        };
        columns.into_iter().map(show).collect()
    }

    #[test]
    fn directories_below_the_location_are_columns() {
        let urls = ["/v=1/day=2024-05-01/m=01/a=b", "/v=1/day=NULL/m=a%2Fb+c/x", "/v=1/y"];
        assert_eq!(shown("/v=1", &urls), ["day Date32 2024-05-01||", "m Utf8 01|a/b+c|"]);
        assert_eq!(shown("/v=*", &urls)[0], "v Int64 1|1|1");
        assert!(shown(urls[0], &urls[..1]).is_empty());
    }
}
