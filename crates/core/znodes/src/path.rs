//! The names of znodes.
//!
//! A path that is valid is UTF-8, and the key of its znode can be made of it.

/// The longest path, in bytes: what a key of the key space may have after its prefix.
pub const BYTES_MAX: usize = 31_997;

/// Why a path is none.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BadPath;

/// Checks a path as ZooKeeper does.
///
/// # Errors
/// It is not absolute, has an empty or relative part, or a character that is not allowed, or is longer than
/// [`BYTES_MAX`].
pub fn check(path: &[u8]) -> Result<&str, BadPath> {
    if path.len() > BYTES_MAX {
        return Err(BadPath);
    }
    let text = std::str::from_utf8(path).map_err(|_| BadPath)?;
    let names = text.strip_prefix('/').ok_or(BadPath)?;
    let is_name = |name: &str| !matches!(name, "" | "." | "..") && name.chars().all(is_allowed);
    if names.is_empty() || names.split('/').all(is_name) { Ok(text) } else { Err(BadPath) }
}

/// Java has no single character above U+FFFF, and ZooKeeper refuses both halves of one.
fn is_allowed(letter: char) -> bool {
    !matches!(letter, '\0'..='\x1f' | '\x7f'..='\u{9f}' | '\u{e000}'..='\u{f8ff}' | '\u{fff0}'..)
}

/// The path of the parent; `None` for the root.
#[must_use]
pub fn parent(path: &str) -> Option<&str> {
    match path.rsplit_once('/')? {
        ("", "") => None,
        ("", _) => Some("/"),
        (parent, _) => Some(parent),
    }
}

/// The last part of a path.
#[must_use]
pub fn name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

/// The name of a sequential znode, by the number of children that its parent ever had.
#[must_use]
pub fn numbered(path: &str, number: i32) -> String {
    format!("{path}{number:010}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_absolute_and_have_names() {
        for path in ["/", "/a", "/a/b", "/a.b/..c/.d", "/é/\u{d7ff}", "/a b"] {
            assert_eq!(check(path.as_bytes()), Ok(path));
        }
        let relative = ["", "a", "/a/", "//a", "/a//b", "/.", "/..", "/a/./b", "/a/../b"];
        let letters = ["/\0", "/a\x1f", "/\x7f", "/\u{9f}", "/\u{e000}", "/\u{fff0}", "/\u{1f600}"];
        for path in relative.into_iter().chain(letters) {
            assert_eq!(check(path.as_bytes()), Err(BadPath), "{path:?}");
        }
        let longest = format!("/{}", "a".repeat(BYTES_MAX - 1));
        assert!(check(longest.as_bytes()).is_ok());
        assert_eq!(check(format!("{longest}a").as_bytes()), Err(BadPath));
        // As Java writes a character above U+FFFF.
        assert_eq!(check(b"/\xed\xa0\xbd\xed\xb8\x80"), Err(BadPath));
    }

    #[test]
    fn a_sequential_name_may_be_a_number_alone() {
        assert_eq!(numbered("/a/", 7), "/a/0000000007");
        assert_eq!(numbered("/a/x-", i32::MIN), "/a/x--2147483648");
    }

    #[test]
    fn every_path_but_the_root_has_a_parent() {
        assert_eq!(["/", "/a", "/a/b"].map(parent), [None, Some("/"), Some("/a")]);
        assert_eq!(["/", "/a", "/a/b"].map(name), ["", "a", "b"]);
    }
}
