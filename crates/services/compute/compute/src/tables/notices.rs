//! Tells the user what was assumed, once for all files to which it applies.

use super::limits::{LISTED_COLUMNS_MAX, QUOTED_CHARS_MAX};
use crate::limits::NOTICES_MAX;
use crate::scope::Scope;

#[derive(Default)]
pub(super) struct Notices(Vec<Notice>);

struct Notice {
    text: String,
    first_url: String,
    more_files: usize,
}

impl Notices {
    pub(super) fn add(&mut self, url: &str, text: impl Into<String>) {
        let text = text.into();
        if let Some(same) = self.0.iter_mut().find(|notice| notice.text == text) {
            same.more_files += 1;
        } else if self.0.len() <= NOTICES_MAX {
            self.0.push(Notice { text, first_url: url.to_owned(), more_files: 0 });
        }
    }

    pub(super) fn lines(self) -> impl Iterator<Item = String> {
        self.0.into_iter().map(|Notice { text, first_url, more_files }| match more_files {
            0 => format!("{first_url}: {text}"),
            _ => format!("{first_url} and {more_files} more: {text}"),
        })
    }

    pub(super) fn send(self, scope: &Scope) {
        self.lines().for_each(|line| scope.notice(line));
    }
}

/// Shortens a text of a file for a message, and escapes its control characters.
pub(super) fn excerpt(text: &str) -> String {
    let mut shown = String::new();
    for (count, character) in text.chars().enumerate() {
        if count == QUOTED_CHARS_MAX {
            return shown + "...";
        } else if character.is_control() {
            shown.extend(character.escape_default());
        } else {
            shown.push(character);
        }
    }
    shown
}

/// Lists names of columns for a message.
pub(super) fn listed<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    let mut names = names.into_iter();
    let first = names.by_ref().take(LISTED_COLUMNS_MAX);
    let first = first.map(|name| format!("\"{}\"", excerpt(name))).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

/// The notice for a file that was not in the sample and has columns of its own.
pub(super) fn unsampled_columns<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    format!(
        "not reading {}, which the sampled files lack (sample_size => -1 examines all files)",
        listed(names)
    )
}

/// The notice for a file that lacks columns of its table.
pub(super) fn missing_columns<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    format!("has no column {}: read as NULL", listed(names))
}
