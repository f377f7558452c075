//! Decides which files a directory or a glob stands for.

use glob::{MatchOptions, Pattern};

use synod_files_rules::staging::STAGING_INFIX;

use crate::error::Error;
use crate::limits::PATTERN_ALTERNATIVES_MAX;

/// `*` and `?` stay within one component of a name; `**` stands for any number of components.
const OPTIONS: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: false,
};

/// Whether directories and globs skip a component of a name. Markers and unfinished output have such names; `_id=1` is a
/// partition.
pub(super) fn is_hidden(component: &str) -> bool {
    // The staging directory of a partition has its `=`.
    let is_partition = component.contains('=') && !component.contains(STAGING_INFIX);
    component.starts_with('.') || component.starts_with('_') && !is_partition
}

/// Returns the part of a glob before its first special character; `None` if it has none.
pub(super) fn fixed_prefix(name: &str) -> Option<&str> {
    name.find(['*', '?', '[', '{']).map(|at| &name[..at])
}

/// Expands the alternatives of a glob, such as `{jan,feb}`.
pub(super) fn alternatives(glob: &str) -> Result<Vec<String>, Error> {
    let (mut open, mut done) = (vec![glob.to_owned()], Vec::new());
    while let Some(glob) = open.pop() {
        // The innermost pair of braces.
        let pair =
            glob.split_once('}').and_then(|(start, end)| Some((start.rsplit_once('{')?, end)));
        match pair {
            Some(((start, choices), end)) => {
                let choices = choices.split(',').take(PATTERN_ALTERNATIVES_MAX + 1);
                open.extend(choices.map(|it| format!("{start}{it}{end}")));
            }
            None => done.push(glob),
        }
        if open.len() + done.len() > PATTERN_ALTERNATIVES_MAX {
            return Err(Error::invalid(format!(
                "the pattern has more than {PATTERN_ALTERNATIVES_MAX} alternatives, which is the limit: use *"
            )));
        }
    }
    Ok(done)
}

pub(super) fn invalid(error: &glob::PatternError) -> Error {
    Error::invalid(format!("no file has this name, and it is not a valid pattern: {}", error.msg))
}

/// A selection among the keys that begin with a prefix.
pub(super) struct Selection {
    pub(super) prefix: String,
    /// Empty for a whole directory.
    globs: Vec<Pattern>,
}

impl Selection {
    pub(super) fn directory(key: &str) -> Self {
        let slash = if key.is_empty() || key.ends_with('/') { "" } else { "/" };
        Self { prefix: format!("{key}{slash}"), globs: Vec::new() }
    }

    /// `None` if `key` is no glob.
    pub(super) fn glob(key: &str) -> Result<Option<Self>, Error> {
        let Some(prefix) = fixed_prefix(key) else { return Ok(None) };
        let parse =
            |glob: &String| Pattern::new(glob.trim_end_matches('/')).map_err(|it| invalid(&it));
        let globs = alternatives(key)?.iter().map(parse).collect::<Result<_, _>>()?;
        Ok(Some(Self { prefix: prefix.to_owned(), globs }))
    }

    /// Whether a key with the prefix is selected. A glob that matches a directory selects the files in it.
    pub(super) fn contains(&self, key: &str) -> bool {
        // A component that the user has begun to spell out is not hidden.
        let spelled = usize::from(!self.prefix.is_empty() && !self.prefix.ends_with('/'));
        if key.ends_with('/') || key[self.prefix.len()..].split('/').skip(spelled).any(is_hidden) {
            return false;
        }
        let directories = key.match_indices('/').map(|(at, _)| &key[..at]);
        let matches = |name| self.globs.iter().any(|glob| glob.matches_with(name, OPTIONS));
        self.globs.is_empty() || directories.chain([key]).any(matches)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYS: [&str; 9] = [
        "a.csv",
        "d/",
        "d/.crc",
        "d/_SUCCESS",
        "d/_id=1/p",
        "d/_tmp/p",
        "d/b.csv",
        "d/e/c.csv",
        "dd/f.csv",
    ];

    fn selected(key: &str) -> Vec<&'static str> {
        let selection = Selection::glob(key).unwrap().unwrap_or_else(|| Selection::directory(key));
        KEYS.into_iter()
            .filter(|it| it.starts_with(&selection.prefix) && selection.contains(it))
            .collect()
    }

    #[test]
    fn a_directory_has_everything_visible_below_it() {
        assert_eq!(selected("d"), ["d/_id=1/p", "d/b.csv", "d/e/c.csv"]);
        assert_eq!(selected("d/"), selected("d"));
        assert_eq!(selected("d/_tmp"), ["d/_tmp/p"]);
    }

    #[test]
    fn a_glob_matches_components_and_directories() {
        assert_eq!(selected("*.csv"), ["a.csv"]);
        assert_eq!(selected("d*/*.csv"), ["d/b.csv", "dd/f.csv"]);
        assert_eq!(selected("d/**/*.csv"), ["d/b.csv", "d/e/c.csv"]);
        assert_eq!(selected("d/[e]"), ["d/e/c.csv"]);
        assert_eq!(selected("{a.csv,d{d,/e}/}"), ["a.csv", "d/e/c.csv", "dd/f.csv"]);
        assert_eq!(selected("d/_S*"), ["d/_SUCCESS"]);
    }

    #[test]
    fn alternatives_are_limited() {
        assert!(alternatives(&"{a,b}".repeat(40)).is_err());
    }
}
