//! Reads and writes TOML files whose keys are the names of flags: a node's configuration, and the client profile.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use toml::{Spanned, Value};

/// The least similarity of a key that is suggested for an unknown one: at most half of its letters differ.
const SIMILARITY_MIN: f64 = 0.5;

/// The advice for a value such as a path of Windows.
pub const BACKSLASH_ADVICE: &str = r"in double quotes, a backslash begins an escape: use single quotes, as in 'C:\data', or double each backslash";

/// Parts of the parser's messages about a wrong escape. An escaped quote at the end of a string leaves it open.
const ESCAPE_ERRORS: [&str; 3] = ["escaped value", "unicode", "invalid basic string"];

/// One key of a file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Setting<'a> {
    file: &'a Path,
    line: usize,
    /// The name of a flag.
    pub key: String,
    /// As on a command line: a list has commas.
    pub value: String,
}

impl Setting<'_> {
    /// An error that names the file and the line.
    pub fn error(&self, why: impl Display) -> String {
        format!("{}, line {}: {why}", self.file.display(), self.line)
    }

    /// The value as a path. A relative one begins at the file's directory.
    pub fn path(&self) -> PathBuf {
        self.file.with_file_name(&self.value)
    }
}

/// Returns the text of a file, however an editor saved it.
pub fn read(file: &Path) -> Result<String, String> {
    synod_text::read_lossy(file).map_err(|error| format!("cannot read {}: {error}", file.display()))
}

/// Parses the `text` of a file that may have the `known` keys.
pub fn parse<'a>(file: &'a Path, text: &str, known: &[&str]) -> Result<Vec<Setting<'a>>, String> {
    let at = |offset: usize, key: String| Setting {
        file,
        line: line_at(text, offset),
        key,
        value: String::new(),
    };
    let table: BTreeMap<Spanned<String>, Value> = toml::from_str(text).map_err(|error| {
        let place = at(error.span().map_or(0, |span| span.start), String::new());
        let typed = text.lines().nth(place.line - 1).unwrap_or_default();
        if let Err(why) = check_typing(typed, error.message()) {
            return place.error(why);
        }
        place.error(format!("{}; write each setting once, as key = \"value\"", error.message()))
    })?;
    let setting = |(key, value): (Spanned<String>, Value)| {
        let place = at(key.span().start, key.into_inner());
        let value = text_of(&value).map_err(|why| place.error(format!("`{}` {why}", place.key)))?;
        check_key(&place.key, known).map_err(|why| place.error(why))?;
        Ok(Setting { value, ..place })
    };
    table.into_iter().map(setting).collect()
}

/// The number of the line that has the byte at `offset`, from 1.
pub fn line_at(text: &str, offset: usize) -> usize {
    1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count()
}

/// Explains common mistakes in the `line` at which the parser has stopped with `message`.
pub fn check_typing(line: &str, message: &str) -> Result<(), String> {
    check_visible(line)?;
    if line.contains('\\') && ESCAPE_ERRORS.iter().any(|part| message.contains(part)) {
        return Err(BACKSLASH_ADVICE.to_owned());
    }
    Ok(())
}

/// Refuses a line with a character that an editor does not show, as text from a web page may have.
fn check_visible(line: &str) -> Result<(), String> {
    let is_hidden = |character: &char| *character != '\t' && synod_text::is_hidden(*character);
    let Some(hidden) = line.chars().find(is_hidden) else { return Ok(()) };
    Err(format!("it has the invisible character U+{:04X}: type it again", u32::from(hidden)))
}

/// Refuses a key that is not `known`, and suggests the most similar one.
pub fn check_key(key: &str, known: &[&str]) -> Result<(), String> {
    if known.contains(&key) {
        return Ok(());
    }
    Err(match most_similar(key, known) {
        Some(best) => format!("unknown key `{key}`: did you mean `{best}`?"),
        None => {
            format!("unknown key `{key}`: the keys are the names of the flags that --help lists")
        }
    })
}

/// Returns the known key that somebody has probably meant.
pub fn most_similar<'a>(key: &str, known: &[&'a str]) -> Option<&'a str> {
    let typed = key.to_lowercase();
    let rated = known.iter().map(|it| (strsim::normalized_damerau_levenshtein(&typed, it), *it));
    let (similarity, best) = rated.max_by(|one, other| one.0.total_cmp(&other.0))?;
    (similarity >= SIMILARITY_MIN).then_some(best)
}

/// Returns the line that gives a key this value.
pub fn line(key: &str, value: &str) -> String {
    let value = value.parse().map_or_else(|_| Value::from(value), Value::Boolean);
    format!("{key} = {value}\n")
}

fn text_of(value: &Value) -> Result<String, &'static str> {
    match value {
        // See `synod_text::decode_lossy`.
        Value::String(text) if text.contains(char::REPLACEMENT_CHARACTER) => {
            Err("has a value that is not UTF-8: save the file as UTF-8")
        }
        Value::String(text) => Ok(text.clone()),
        Value::Integer(_) | Value::Boolean(_) => Ok(value.to_string()),
        Value::Array(items) => {
            Ok(items.iter().map(text_of).collect::<Result<Vec<_>, _>>()?.join(","))
        }
        Value::Float(_) | Value::Datetime(_) => Err("needs a whole number, or a value in quotes"),
        Value::Table(_) => Err("is a section, but the file has none: remove that heading"),
    }
}
