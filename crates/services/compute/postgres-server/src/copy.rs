//! The formats of `COPY ... TO STDOUT`.

use crate::error::{Error, Result};
use crate::words::Words;

/// The bytes that the text format escapes, and their letters.
const ESCAPES: [(u8, u8); 7] = [
    (b'\\', b'\\'),
    (8, b'b'),
    (b'\t', b't'),
    (b'\n', b'n'),
    (11, b'v'),
    (12, b'f'),
    (b'\r', b'r'),
];

/// How the binary format begins: its signature, no flags, and no extension.
pub(crate) const BINARY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";

/// How the binary format ends: a row of -1 values.
pub(crate) const BINARY_TRAILER: &[u8] = b"\xff\xff";

#[derive(Clone, Debug, Default)]
pub(crate) struct CopyFormat {
    pub(crate) is_binary: bool,
    pub(crate) is_csv: bool,
    pub(crate) has_header: bool,
    pub(crate) is_for_spreadsheet: bool,
    quotes_all: bool,
    delimiter: Option<u8>,
    quote: Option<u8>,
    escape: Option<u8>,
    null: Option<String>,
}

impl CopyFormat {
    /// Takes the options in parentheses, or in the older form without them.
    pub(crate) fn parse(words: &mut Words<'_>, is_binary: bool) -> Result<Self> {
        let mut format = Self { is_binary, ..Self::default() };
        let flag = |words: &mut Words<'_>| {
            words.take_any(&["true", "on", "1"]) || !words.take_any(&["false", "off", "0"])
        };
        let byte = |words: &mut Words<'_>| match words.value()?.as_bytes() {
            [byte] if !byte.is_ascii_alphanumeric() && !b"\r\n".contains(byte) => Ok(Some(*byte)),
            _ => Err(Error::new(
                "22023",
                "the delimiter, quote and escape of COPY are each one sign of ASCII",
            )),
        };
        while !words.0.is_empty() {
            if words.take_any(&[
                "with",
                "(",
                ",",
                ")",
                "format",
                "encoding 'utf8'",
                "encoding 'utf-8'",
            ]) {
                continue;
            }
            let option = words.value()?;
            words.take("as");
            match &*option {
                "binary" | "csv" | "text" => {
                    format.is_binary = option == "binary";
                    format.is_csv = option == "csv";
                }
                "header" => format.has_header = flag(words),
                "spreadsheet" => format.is_for_spreadsheet = flag(words),
                "delimiter" => format.delimiter = byte(words)?,
                "quote" => format.quote = byte(words)?,
                "escape" => format.escape = byte(words)?,
                "null" => format.null = Some(words.value()?),
                "force" | "force_quote" if words.take_any(&["quote *", "*"]) => {
                    format.quotes_all = true
                }
                _ => {
                    return Err(Error::unsupported(format!(
                        "this use of \"{option:.60}\" in COPY is not supported: there are the formats text, csv and binary, in UTF-8"
                    )));
                }
            }
        }
        if format.is_binary {
            format.refuse_options_of_text()?;
        }
        Ok(format)
    }

    /// The SQLSTATEs are PostgreSQL's.
    fn refuse_options_of_text(&self) -> Result<()> {
        const REFUSAL: &str = "the binary format of COPY takes no other options: remove them";
        if self.delimiter.is_some() || self.null.is_some() {
            return Err(Error::syntax(REFUSAL));
        }
        let has_quotes = self.quotes_all || self.quote.is_some() || self.escape.is_some();
        if has_quotes || self.has_header || self.is_for_spreadsheet {
            return Err(Error::unsupported(REFUSAL));
        }
        Ok(())
    }

    pub(crate) fn header<'a>(&self, names: impl Iterator<Item = &'a str>) -> Vec<u8> {
        Self { quotes_all: false, ..self.clone() }.line(names.map(|it| Some(it.as_bytes())))
    }

    pub(crate) fn line<'a>(&self, values: impl Iterator<Item = Option<&'a [u8]>>) -> Vec<u8> {
        let (delimiter, null) = if self.is_csv { (b',', "") } else { (b'\t', "\\N") };
        let (delimiter, null) =
            (self.delimiter.unwrap_or(delimiter), self.null.as_deref().unwrap_or(null).as_bytes());
        let quote = self.quote.unwrap_or(b'"');
        let (escape, mut line) = (self.escape.unwrap_or(quote), Vec::new());
        for value in values {
            match value {
                None => line.extend(null),
                Some(value) if !self.is_csv => {
                    for &byte in value {
                        match ESCAPES
                            .iter()
                            .chain([&(delimiter, delimiter)])
                            .find(|it| it.0 == byte)
                        {
                            Some((_, letter)) => line.extend([b'\\', *letter]),
                            None => line.push(byte),
                        }
                    }
                }
                Some(value)
                    if self.quotes_all
                        || value == null
                        || value == b"\\."
                        || value.iter().any(|it| [delimiter, quote, b'\n', b'\r'].contains(it)) =>
                {
                    let escaped = value.iter().flat_map(|it| {
                        [quote, escape].contains(it).then_some(escape).into_iter().chain([*it])
                    });
                    line.extend([quote].into_iter().chain(escaped).chain([quote]));
                }
                Some(value) => line.extend(value),
            }
            line.push(delimiter);
        }
        line.pop();
        line.push(b'\n');
        line
    }
}
