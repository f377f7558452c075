//! The options of `read_csv(…)` and its siblings, and of CREATE EXTERNAL TABLE. They also have the names of DuckDB and DataFusion.

use std::collections::HashMap;

use encoding_rs::Encoding;
use serde::{Deserialize, Serialize};

use super::format::Format;
use super::notices::excerpt;
use crate::error::Error;

/// Options of DataFusion that concern only writing, or what is always detected.
const WITHOUT_EFFECT: [&str; 10] = [
    "compression",
    "compression_level",
    "datetime_format",
    "double_quote",
    "ignore_leading_whitespace",
    "ignore_trailing_whitespace",
    "newline_delimited",
    "quote_style",
    "time_format",
    "timestamp_tz_format",
];

const OF_ALL: &str = "columns, types, sample_size, hive_partitioning, filename";
const OF_TEXT: &str =
    "encoding, all_varchar, date_format, timestamp_format, ignore_errors, parallel";
const OF_CSV: &str = "header, delimiter, quote, escape, comment, skip, decimal_separator, nullstr, \
                      null_padding, trim, skip_empty_rows";

/// How much of a table decides its columns.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) enum Sample {
    #[default]
    Usual,
    /// At least so many rows of each sampled file.
    Rows(u64),
    Everything,
}

/// What the user has decided. `None` leaves a matter to detection, and `Some(None)` turns a character off.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Options {
    /// All columns, as in CREATE TABLE.
    pub(super) columns: Option<String>,
    /// Some columns, as in CREATE TABLE.
    pub(super) types: Option<String>,
    pub(super) sample: Sample,
    pub(super) hive_partitioning: Option<bool>,
    pub(super) filename: bool,
    /// The name of an [`Encoding`].
    pub(super) encoding: Option<String>,
    pub(super) all_varchar: bool,
    pub(super) date_format: Option<String>,
    pub(super) timestamp_format: Option<String>,
    pub(super) ignore_errors: bool,
    /// Whether each file is read by one task.
    pub(super) whole_files: bool,
    pub(super) ignore_unknown_keys: bool,
    pub(super) header: Option<bool>,
    pub(super) delimiter: Option<Option<u8>>,
    pub(super) quote: Option<Option<u8>>,
    pub(super) escape: Option<Option<u8>>,
    pub(super) comment: Option<u8>,
    pub(super) terminator: Option<u8>,
    pub(super) skip: Option<usize>,
    pub(super) decimal_comma: Option<bool>,
    pub(super) nulls: Vec<String>,
    pub(super) null_regex: Option<String>,
    pub(super) null_padding: bool,
    pub(super) trim: Option<bool>,
    pub(super) skip_empty_rows: Option<bool>,
    /// For DataFusion's reader of Parquet.
    pub(super) parquet: HashMap<String, String>,
}

impl Options {
    /// Sets an option whose name is in lower case. Only `nullstr` keeps several values.
    pub(super) fn set(&mut self, format: Format, name: &str, value: &str) -> Result<(), Error> {
        let name = name.strip_prefix("format.").unwrap_or(name);
        self.set_known(format, name, value).map_err(|expected| {
            Error::invalid(format!("the option {name} is '{}': {expected}", excerpt(value)))
        })
    }

    fn set_known(&mut self, format: Format, name: &str, value: &str) -> Result<(), String> {
        match name {
            "columns" => self.columns = Some(value.to_owned()),
            "types" | "dtypes" => self.types = Some(value.to_owned()),
            "sample_size" | "schema_infer_max_rec" => match value.parse() {
                Ok(0) => self.all_varchar = true,
                Ok(rows) => self.sample = Sample::Rows(rows),
                Err(_) if value == "-1" => self.sample = Sample::Everything,
                Err(_) => return Err("expected a number of rows, or -1 for all".to_owned()),
            },
            "hive_partitioning" => self.hive_partitioning = Some(boolean(value)?),
            "filename" => self.filename = boolean(value)?,
            "union_by_name" if boolean(value)? => {}
            _ => match format {
                Format::Csv | Format::Json => self.set_of_text(format, name, value)?,
                Format::Parquet => {
                    self.parquet.insert(format!("format.{name}"), value.to_owned());
                }
                Format::Arrow => return Err(unknown(&[OF_ALL])),
            },
        }
        Ok(())
    }

    fn set_of_text(&mut self, format: Format, name: &str, value: &str) -> Result<(), String> {
        match name {
            "encoding" => self.encoding = Some(encoding(value)?),
            "all_varchar" => self.all_varchar = boolean(value)?,
            "date_format" | "dateformat" => self.date_format = Some(value.to_owned()),
            "timestamp_format" | "timestampformat" => {
                self.timestamp_format = Some(value.to_owned());
            }
            "ignore_errors" => self.ignore_errors = boolean(value)?,
            "parallel" => self.whole_files = !boolean(value)?,
            _ if WITHOUT_EFFECT.contains(&name) => {}
            _ if format == Format::Csv => self.set_of_csv(name, value)?,
            "ignore_unknown_keys" => self.ignore_unknown_keys = boolean(value)?,
            _ => return Err(unknown(&["ignore_unknown_keys", OF_TEXT, OF_ALL])),
        }
        Ok(())
    }

    fn set_of_csv(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "header" | "has_header" => self.header = Some(boolean(value)?),
            "delimiter" | "delim" | "sep" => self.delimiter = Some(character(value)?),
            "quote" => self.quote = Some(character(value)?),
            "escape" => self.escape = Some(character(value)?),
            "comment" => self.comment = character(value)?,
            "terminator" => self.terminator = character(value)?,
            "skip" => self.skip = Some(value.parse().map_err(|_| "expected a number of lines")?),
            "decimal_separator" => match value {
                "." | "," => self.decimal_comma = Some(value == ","),
                _ => return Err("expected '.' or ','".to_owned()),
            },
            "nullstr" | "null_value" => self.nulls.push(value.to_owned()),
            "null_regex" => self.null_regex = Some(value.to_owned()),
            "null_padding" | "truncated_rows" => self.null_padding = boolean(value)?,
            "trim" => self.trim = Some(boolean(value)?),
            "skip_empty_rows" => self.skip_empty_rows = Some(boolean(value)?),
            "newlines_in_values" => self.whole_files |= boolean(value)?,
            _ => return Err(unknown(&[OF_CSV, OF_TEXT, OF_ALL])),
        }
        Ok(())
    }
}

fn unknown(known: &[&str]) -> String {
    format!("this format has no such option, but {}", known.join(", "))
}

fn boolean(value: &str) -> Result<bool, String> {
    match value.to_ascii_lowercase().as_str() {
        "true" | "1" => Ok(true),
        "false" | "0" => Ok(false),
        _ => Err("expected true or false".to_owned()),
    }
}

/// As in DataFusion, a number is the code of a character.
fn character(value: &str) -> Result<Option<u8>, String> {
    let byte = match (value.parse::<u8>(), value.as_bytes()) {
        (_, []) => return Ok(None),
        (Ok(code), _) => Some(code),
        (_, br"\t") => Some(b'\t'),
        (_, [byte]) => Some(*byte),
        _ => None,
    };
    let expected = r"expected one ASCII character, its code, '\t', or '' for none";
    byte.filter(u8::is_ascii).map(Some).ok_or_else(|| expected.to_owned())
}

fn encoding(label: &str) -> Result<String, String> {
    let label = label.to_ascii_lowercase().replace("latin-1", "latin1");
    let encoding = Encoding::for_label_no_replacement(label.as_bytes());
    let expected = "expected a name such as 'utf-8', 'utf-16le', 'windows-1251' or 'shift_jis'";
    encoding.map(|it| it.name().to_owned()).ok_or_else(|| expected.to_owned())
}
