//! Parses the TOML, and turns the parser's errors into advice.

use crate::Resources;
use std::fmt::Display;
use synod_cli::settings_file::{check_typing, line_at, most_similar};

/// Serde's terms, and those of the file.
const REWORDINGS: [(&str, &str); 5] = [
    ("missing field", "missing key"),
    ("a nonzero u16", "a number from 1 to 65535, without quotes"),
    ("a nonzero u32", "a number from 1, without quotes"),
    ("expected a boolean", "expected true or false, without quotes"),
    ("expected a sequence", "expected a list in brackets"),
];

/// TOML has no way back to the top level after a heading.
pub(crate) const MISPLACED_AUTHENTICATION: &str = "`authentication` is below the heading of an entry, so it counts as a key of that entry: move it to the first line of the file";

pub(crate) fn parse(path: &str, text: &str) -> Result<Resources, String> {
    if text.trim().is_empty() {
        return Err(format!("{path} is empty, as after a failed copy: declare something in it"));
    }
    let resources = toml::from_str(text).map_err(|error| {
        let line = line_at(text, error.span().map_or(0, |span| span.start));
        let typed = text.lines().nth(line - 1).unwrap_or_default();
        error_in_line(path, line, explain(error.message(), typed))
    })?;
    match line_in_other_encoding(text) {
        Some(line) => {
            Err(error_in_line(path, line, "a value is not UTF-8: save the file as UTF-8"))
        }
        None => Ok(resources),
    }
}

pub(crate) fn error_in_line(path: &str, line: usize, why: impl Display) -> String {
    format!("{path}, line {line}: {why}")
}

/// `typed` is the line in which the parser has stopped.
fn explain(message: &str, typed: &str) -> String {
    if let Err(why) = check_typing(typed, message) {
        return why;
    }
    if message.starts_with("unknown field `authentication`") {
        return MISPLACED_AUTHENTICATION.to_owned();
    }
    if message.starts_with("unknown field") {
        return suggest("key", message);
    }
    if message.starts_with("unknown variant") {
        return suggest("value", message);
    }
    if typed.contains(['“', '”', '‘', '’']) {
        return "it has typographic quotes: type \" instead".to_owned();
    }
    let typed = typed.trim();
    if message.contains("expected a sequence") && typed.starts_with('[') {
        return format!("each entry begins with two brackets, as in [{typed}]");
    }
    if typed.starts_with("```") {
        return "this line marks a block of Markdown: remove it".to_owned();
    }
    let reword = |message: String, (old, new): (&str, &str)| message.replace(old, new);
    REWORDINGS.into_iter().fold(message.trim_end().to_owned(), reword)
}

/// Serde's `message` has the unknown name and then the known ones, each in backticks.
fn suggest(what: &str, message: &str) -> String {
    let mut names = message.split('`').skip(1).step_by(2);
    let unknown = names.next().unwrap_or_default();
    let known: Vec<&str> = names.collect();
    match most_similar(unknown, &known) {
        Some(best) => format!("unknown {what} `{unknown}`: did you mean `{best}`?"),
        None => format!("unknown {what} `{unknown}`: use one of `{}`", known.join("`, `")),
    }
}

/// Comments may have any encoding: see `synod_text::decode_lossy`.
fn line_in_other_encoding(text: &str) -> Option<usize> {
    let is_marked = |text: &str| text.contains(char::REPLACEMENT_CHARACTER);
    let without_comments = toml::from_str::<toml::Table>(text).ok()?.to_string();
    if !is_marked(&without_comments) {
        return None;
    }
    let index =
        text.lines().position(|line| is_marked(line) && !line.trim_start().starts_with('#'));
    index.map(|index| index + 1)
}
