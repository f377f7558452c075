//! Decides what a `COPY` writes, by its URL and its clauses.

use std::collections::{BTreeMap, BTreeSet};

use datafusion::arrow::datatypes::Schema;
use datafusion::config::ConfigOptions;
use datafusion::sql::parser::CopyToStatement;
use datafusion::sql::sqlparser::ast::Value;

use super::format::{Format, Kind, compression_name};
use super::overwrite;
use super::sink::{Sink, escape};
use crate::error::Error;
use crate::storage::{Compression, Extent, OutputKind, is_stored};

#[derive(Debug)]
pub(super) struct Target {
    pub(super) kind: OutputKind,
    pub(super) format: Format,
    /// `None` if the output must not exist.
    pub(super) overwrite: Option<Extent>,
    partitioned_by: Vec<String>,
    pub(super) keeps_partition_columns: bool,
}

impl Target {
    pub(super) fn of(copy: &CopyToStatement, settings: &ConfigOptions) -> Result<Self, Error> {
        if !is_stored(&copy.target) {
            return Err(Error::invalid(
                "COPY writes only stored files: name the output as s3://BUCKET/KEY",
            ));
        }
        let mut options = options_of(copy);
        let keeps = take_flag(&mut options, "execution.keep_partition_by_columns")?;
        let overwrite = match options.remove("format.overwrite") {
            Some(value) => overwrite::extent(&value, !copy.partitioned_by.is_empty())?,
            None => None,
        };
        let (extension, compression) = extensions_of(&copy.target);
        let looks_like_file = Kind::named(&extension).is_some() || compression.is_some();
        let is_file = take_flag(&mut options, "format.single_file_output")?
            .unwrap_or(looks_like_file && copy.partitioned_by.is_empty());
        if is_file && (!copy.partitioned_by.is_empty() || copy.target.ends_with('/')) {
            return Err(Error::invalid(
                "a single file has neither PARTITIONED BY nor a slash at its end",
            ));
        }
        let stored_as = copy.stored_as.as_deref().map(str::to_lowercase);
        let kind = kind_of(stored_as.as_deref(), &extension)?;
        if kind == Kind::Csv && (extension == "tsv" || stored_as.as_deref() == Some("tsv")) {
            options.entry("format.delimiter".to_owned()).or_insert_with(|| "\t".to_owned());
        }
        if let Some(compression) = compression.filter(|_| kind != Kind::Parquet) {
            options
                .entry("format.compression".to_owned())
                .or_insert_with(|| compression_name(compression).to_owned());
        }
        let is_for_spreadsheet =
            kind == Kind::Csv && take_flag(&mut options, "format.spreadsheet")? == Some(true);
        let mut format = Format::new(kind, options)?;
        format.is_for_spreadsheet = is_for_spreadsheet;
        if (is_file || compression.is_some()) && format.compression() != compression {
            let extension = format.extension();
            return Err(Error::invalid(format!(
                "readers take the compression from the name: let it end in .{extension}"
            )));
        }
        Ok(Self {
            kind: if is_file { OutputKind::File } else { OutputKind::Directory },
            format,
            overwrite,
            partitioned_by: copy.partitioned_by.clone(),
            keeps_partition_columns: keeps.unwrap_or(settings.execution.keep_partition_by_columns),
        })
    }

    /// The sink for rows with this schema, without a staging directory.
    pub(super) fn sink(&self, schema: &Schema) -> Result<Sink, Error> {
        let mut names = BTreeSet::new();
        if let Some(name) = schema.fields().iter().map(|it| it.name()).find(|it| !names.insert(*it))
        {
            return Err(Error::invalid(format!(
                "two columns are named {name}: rename one with AS"
            )));
        }
        let partition_columns =
            self.partitioned_by.iter().map(|name| partition_column(schema, name));
        let partition_columns = partition_columns.collect::<Result<Vec<_>, _>>()?;
        if partition_columns.iter().collect::<BTreeSet<_>>().len() < partition_columns.len() {
            return Err(Error::invalid("PARTITIONED BY names a column twice"));
        }
        let is_written =
            |at: &usize| self.keeps_partition_columns || !partition_columns.contains(at);
        let file_columns: Vec<_> = (0..schema.fields().len()).filter(is_written).collect();
        if file_columns.is_empty() {
            return Err(Error::invalid(
                "the files would have no column: select one that is not in PARTITIONED BY",
            ));
        }
        Ok(Sink {
            staging_url: String::new(),
            format: self.format.clone(),
            partition_columns,
            file_columns,
        })
    }
}

fn partition_column(schema: &Schema, written: &str) -> Result<usize, Error> {
    let name = written.trim_matches('"');
    let at = schema.index_of(name).or_else(|_| schema.index_of(&written.to_lowercase()));
    let at = at.map_err(|_| {
        Error::invalid(format!("PARTITIONED BY names {written}, which the query does not return"))
    })?;
    if schema.field(at).data_type().is_nested()
        || escape(name) != name
        || name.starts_with(['_', '.'])
    {
        return Err(Error::invalid(format!(
            "the column {name} cannot name directories: it needs single values, and a name of letters, digits and _ that begins with a letter"
        )));
    }
    Ok(at)
}

/// The options by their full names, as in DataFusion.
fn options_of(copy: &CopyToStatement) -> BTreeMap<String, String> {
    let option = |(name, value): &(String, Value)| {
        // What follows `::` is the name of a column.
        let (name, column) = name.split_at(name.find("::").unwrap_or(name.len()));
        let namespace = if name.contains('.') { "" } else { "format." };
        (
            format!("{namespace}{}{column}", name.to_lowercase()),
            value.clone().into_string().unwrap_or_else(|| value.to_string()),
        )
    };
    copy.options.iter().map(option).collect()
}

fn take_flag(options: &mut BTreeMap<String, String>, name: &str) -> Result<Option<bool>, Error> {
    let flag = options.remove(name).map(|value| value.to_lowercase().parse()).transpose();
    flag.map_err(|_| Error::invalid(format!("the option {name} is true or false")))
}

/// The extension of the format in lower case, and the compression behind it.
fn extensions_of(url: &str) -> (String, Option<Compression>) {
    let name = url.rsplit('/').next().unwrap_or_default();
    let compression = Compression::of(name);
    let extensions = name.split('.').skip(1).collect::<Vec<_>>();
    let extension = extensions.iter().rev().nth(usize::from(compression.is_some()));
    (extension.map(|it| it.to_lowercase()).unwrap_or_default(), compression)
}

fn kind_of(stored_as: Option<&str>, extension: &str) -> Result<Kind, Error> {
    let by_name = Kind::named(extension);
    let Some(stored_as) = stored_as else { return Ok(by_name.unwrap_or(Kind::Parquet)) };
    match Kind::named(stored_as) {
        None => Err(Error::invalid(format!(
            "COPY writes PARQUET, CSV and JSON, not {}",
            stored_as.to_uppercase()
        ))),
        Some(kind) if by_name.is_some_and(|it| it != kind) => Err(Error::invalid(format!(
            "the name ends in .{extension}, but the format is {stored_as}: change one of them"
        ))),
        Some(kind) => Ok(kind),
    }
}

#[cfg(test)]
mod tests {
    use datafusion::sql::parser::Statement;

    use super::*;
    use crate::sql::script::parse;

    fn target(rest: &str) -> Option<(OutputKind, String)> {
        let text = format!("COPY t TO {rest}");
        let Statement::CopyTo(copy) = parse(&text).unwrap().remove(0).statement else {
            panic!("a COPY")
        };
        Target::of(&copy, &ConfigOptions::new()).ok().map(|it| (it.kind, it.format.extension()))
    }

    #[test]
    fn the_name_decides_unless_a_clause_does() {
        use OutputKind::{Directory, File};
        for (rest, kind, extension) in [
            ("'s3://b/x.PARQUET'", File, "parquet"),
            ("'s3://b/x.csv.gz'", File, "csv.gz"),
            ("'s3://b.csv/2026.01'", Directory, "parquet"),
            ("'s3://b/x.csv/' STORED AS JSON OPTIONS (compression zstd)", Directory, "json.zst"),
            ("'s3://b/x.csv' PARTITIONED BY (a)", Directory, "csv"),
            ("'s3://b/x.txt' STORED AS CSV OPTIONS (single_file_output true)", File, "csv"),
        ] {
            assert_eq!(target(rest), Some((kind, extension.to_owned())), "{rest}");
        }
    }

    #[test]
    fn what_readers_would_misread_or_the_writer_cannot_take_is_refused() {
        for rest in [
            "'/tmp/x.csv'",
            "'s3://b/x.csv' STORED AS JSON",
            "'s3://b/x.csv' OPTIONS (compression gzip)",
            "'s3://b/x.parquet.gz'",
            "'s3://b/x.csv.xz' OPTIONS (compression_level 9)",
            "'s3://b/x' OPTIONS (max_row_group_size 0)",
            "'s3://b/x' OPTIONS ('bloom_filter_fpp::a' 1)",
            "'s3://b/x' OPTIONS (delimiter ';')",
            "'s3://b/x' OPTIONS ('execution.other' 1)",
        ] {
            assert_eq!(target(rest), None, "{rest}");
        }
    }
}
