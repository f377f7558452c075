//! The path and the parameters of a request.

use crate::error::{Error, Exception, Result};
use crate::limits::QUERY_PARAMETERS_MAX;
use crate::operation::Operation;
use http::request::Parts;
use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;
use std::fmt::Display;
use synod_files_server::{Path, Refusal};

pub(crate) const PREFIX: &str = "/webhdfs/v1";

/// The largest mode: the sticky bit, and all rights.
const PERMISSION_MAX: u16 = 0o1777;

/// It has no `Debug`, because its parameters may have a token.
pub(crate) struct Head {
    pub(crate) name: &'static str,
    pub(crate) operation: Operation,
    /// Absolute and decoded, without a slash at its end unless it is the root.
    pub(crate) path: String,
    /// By their names in lower case. Empty values are left out: HDFS takes them for defaults.
    parameters: BTreeMap<String, String>,
}

impl Head {
    pub(crate) fn parse(parts: &Parts) -> Result<Self> {
        let path =
            parts.uri.path().strip_prefix(PREFIX).filter(|it| it.is_empty() || it.starts_with('/'));
        let path = path.ok_or_else(|| {
            Exception::FileNotFound
                .because(format!("this port serves WebHDFS: use {PREFIX}/PATH?op=..."))
        })?;
        let mut parameters = BTreeMap::new();
        for (count, pair) in parts.uri.query().unwrap_or_default().split('&').enumerate() {
            if count == QUERY_PARAMETERS_MAX {
                return Err(Exception::IllegalArgument
                    .because(format!("a query has at most {QUERY_PARAMETERS_MAX} parameters")));
            }
            if let Some((name, value)) = pair.split_once('=').filter(|(_, value)| !value.is_empty())
            {
                parameters
                    .entry(name.to_ascii_lowercase())
                    .or_insert(decoded(&value.replace('+', " "))?);
            }
        }
        let (name, operation) =
            Operation::of(&parts.method, parameters.get("op").map(String::as_str))?;
        Ok(Self { name, operation, path: normalized(&decoded(path)?)?, parameters })
    }

    /// The path; `None` for the root. No file can have one that is refused here, so a read does not find it.
    pub(crate) fn existing(&self) -> Result<Option<Path>> {
        Ok(located(&self.path).map_err(|_| Refusal::NoSuchKey)?)
    }

    /// The same for a path that is to be created.
    pub(crate) fn new_path(&self) -> Result<Option<Path>> {
        Ok(located(&self.path)?)
    }

    /// The target of a rename.
    pub(crate) fn destination(&self) -> Result<Option<Path>> {
        let text = self.text("destination").filter(|it| it.starts_with('/'));
        Ok(located(&normalized(text.ok_or_else(|| invalid("destination", "an absolute path"))?)?)?)
    }

    /// The files of a concatenation, at least one.
    pub(crate) fn sources(&self) -> Result<Vec<Path>> {
        let malformed = || invalid("sources", "a list of absolute paths, with commas between them");
        let source = |text: &str| {
            if !text.starts_with('/') {
                return Err(malformed());
            }
            let path = located(&normalized(text)?).ok().flatten();
            path.ok_or_else(|| absent_source(text))
        };
        self.text("sources").ok_or_else(malformed)?.split(',').map(source).collect()
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.parameters.get(name).map(String::as_str)
    }

    /// Python writes `True`.
    pub(crate) fn flag(&self, name: &str) -> Result<Option<bool>> {
        self.parsed(name, "true or false", |it| it.to_ascii_lowercase().parse().ok())
    }

    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>> {
        self.parsed(name, "a number that is not negative", |it| {
            it.parse::<i64>().ok()?.try_into().ok()
        })
    }

    /// Milliseconds since 1970. -1 stands for none.
    pub(crate) fn time(&self, name: &str) -> Result<Option<u64>> {
        if self.text(name) == Some("-1") { Ok(None) } else { self.number(name) }
    }

    pub(crate) fn permission(&self) -> Result<Option<u16>> {
        self.parsed("permission", "an octal mode up to 1777", |it| {
            u16::from_str_radix(it, 8).ok().filter(|it| *it <= PERMISSION_MAX)
        })
    }

    /// Checks the parameters that have no effect, since every file is stored alike.
    pub(crate) fn check_hints(&self) -> Result<()> {
        for name in ["replication", "blocksize", "buffersize"] {
            self.parsed(name, "a positive number", |it| {
                it.parse::<u64>().ok().filter(|it| *it > 0)
            })?;
        }
        Ok(())
    }

    /// A list of the constants of a Java enum, in upper case.
    pub(crate) fn options(&self, name: &str, known: &[&str]) -> Result<Option<Vec<String>>> {
        let option = |it: &str| {
            Some(it.trim().to_ascii_uppercase()).filter(|it| known.contains(&it.as_str()))
        };
        self.parsed(name, &format!("a list of {}", known.join(", ")), |it| {
            it.split(',').map(option).collect()
        })
    }

    fn parsed<T>(
        &self,
        name: &str,
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>> {
        self.text(name).map(|it| parse(it).ok_or_else(|| invalid(name, expected))).transpose()
    }
}

pub(crate) fn invalid(name: &str, expected: &str) -> Error {
    Exception::IllegalArgument.because(format!("the parameter {name} must be {expected}"))
}

pub(crate) fn absent_source(path: impl Display) -> Error {
    Exception::FileNotFound.because(format!("the source {path} does not exist, or is not a file"))
}

fn decoded(text: &str) -> Result<String> {
    let is_escape = |rest: &str| {
        rest.as_bytes().get(..2).is_some_and(|it| it.iter().all(u8::is_ascii_hexdigit))
    };
    let decoded = percent_decode_str(text)
        .decode_utf8()
        .ok()
        .filter(|_| text.split('%').skip(1).all(is_escape));
    decoded
        .map(Into::into)
        .ok_or_else(|| Exception::IllegalArgument.because("the URL is not percent-encoded UTF-8"))
}

fn normalized(path: &str) -> Result<String> {
    let path = path.strip_suffix('/').unwrap_or(path);
    if path.split('/').skip(1).any(|it| matches!(it, "" | "." | "..")) {
        return Err(Exception::InvalidPath
            .because(format!("{path}: a path has no component that is empty, . or ..")));
    }
    Ok(if path.is_empty() { "/" } else { path }.to_owned())
}

fn located(path: &str) -> std::result::Result<Option<Path>, Refusal> {
    let (bucket, key) = path[1..].split_once('/').unwrap_or((&path[1..], ""));
    (!bucket.is_empty()).then(|| Path::new(bucket, key)).transpose()
}
