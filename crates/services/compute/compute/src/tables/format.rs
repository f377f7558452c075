//! Decides the format of files, by their names or their first bytes.

use std::fmt;

use super::notices::Notices;
use crate::error::Error;
use crate::storage::{Compression, InputFile};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Format {
    Csv,
    Json,
    Parquet,
    Arrow,
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Csv => "CSV",
            Self::Json => "JSON",
            Self::Parquet => "Parquet",
            Self::Arrow => "Arrow",
        })
    }
}

impl Format {
    pub(super) fn of_name(url: &str) -> Option<Self> {
        match extension(url)?.as_str() {
            "csv" | "tsv" | "psv" => Some(Self::Csv),
            "json" | "jsonl" | "ndjson" => Some(Self::Json),
            "parquet" | "parq" | "pq" => Some(Self::Parquet),
            "arrow" | "feather" => Some(Self::Arrow),
            _ => None,
        }
    }

    /// Recognizes the binary formats.
    pub(super) fn of_bytes(head: &[u8]) -> Option<Self> {
        // A text may begin with the same letters, but no control character follows them there.
        match head {
            [b'P', b'A', b'R', b'1', 0..9 | 14..32, ..] => Some(Self::Parquet),
            _ if head.starts_with(b"ARROW1\0\0") => Some(Self::Arrow),
            _ => None,
        }
    }

    /// Tells JSON from CSV, and from logs whose lines begin with a bracket.
    pub(super) fn of_text(head: &str) -> Self {
        let mut visible = head.chars().filter(|it| !it.is_whitespace() && *it != '\u{feff}');
        match (visible.next(), visible.next()) {
            (Some('{'), Some('"' | '}')) | (Some('['), Some('{' | ']')) => Self::Json,
            _ => Self::Csv,
        }
    }

    /// How a query asks for this format.
    pub(super) fn reader(self) -> &'static str {
        match self {
            Self::Csv => "read_csv('URL')",
            Self::Json => "read_json('URL')",
            Self::Parquet => "read_parquet('URL')",
            Self::Arrow => "CREATE EXTERNAL TABLE with STORED AS ARROW",
        }
    }
}

/// Returns the extension in lower case, before that of a compression.
pub(super) fn extension(url: &str) -> Option<String> {
    let mut name = url.rsplit('/').next()?;
    if Compression::of(name).is_some() {
        name = name.rsplit_once('.')?.0;
    }
    Some(name.rsplit_once('.')?.1.to_ascii_lowercase())
}

/// Returns the one format that the names of these files have, if any has one.
pub(super) fn of_names(files: &[InputFile]) -> Result<Option<Format>, Error> {
    let mut named = files.iter().filter_map(|file| Some((Format::of_name(&file.url)?, &file.url)));
    let Some((format, url)) = named.next() else { return Ok(None) };
    match named.find(|(other, _)| *other != format) {
        None => Ok(Some(format)),
        Some((other, other_url)) => Err(Error::invalid(format!(
            "{url} is {format} and {other_url} is {other}, but a table has one format: choose \
             with a pattern, or with {}",
            format.reader()
        ))),
    }
}

/// Drops what a directory has beside the files of a format, such as a README.
pub(super) fn drop_others(files: &mut Vec<InputFile>, format: Format, notices: &mut Notices) {
    let has_format = |file: &InputFile| Format::of_name(&file.url) == Some(format);
    if files.iter().any(has_format) {
        files.retain(|file| {
            let stays = has_format(file) || extension(&file.url).is_none();
            if !stays {
                let advice = format!("{} with a pattern reads any name", format.reader());
                notices.add(&file.url, format!("skipped, not named as {format} ({advice})"));
            }
            stays
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_gives_the_format_below_the_compression() {
        assert_eq!(Format::of_name("s3://b/A.CSV.GZ"), Some(Format::Csv));
        assert_eq!(Format::of_name("s3://b/part-0.snappy.parquet"), Some(Format::Parquet));
        assert_eq!(Format::of_name("s3://b/t.json/part-00000"), None);
        assert_eq!(Format::of_name("s3://b/csv.gz"), None);
    }

    #[test]
    fn text_that_begins_like_another_format_is_csv() {
        assert_eq!(Format::of_bytes(b"PAR1,PAR2\n"), None);
        assert_eq!(Format::of_bytes(b"PAR1\x15\x04"), Some(Format::Parquet));
        assert_eq!(Format::of_text("[2024-01-01] started\n"), Format::Csv);
        assert_eq!(Format::of_text("\u{feff}[\n  {\"a\": 1}]"), Format::Json);
    }
}
