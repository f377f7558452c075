//! A reference model of the tree: a set of paths, in which every directory is explicit.

use std::collections::BTreeMap;
use synod_files_rules::IfExists;

/// A request. Paths have no slash at their ends.
#[derive(Clone, Debug)]
pub(super) enum Request {
    MakeDirectory(String),
    /// With the file's text, and whether it overwrites.
    Create(String, String, bool),
    Rename(String, String, IfExists),
    /// With whether it is recursive.
    Remove(String, bool),
}

/// The text of each file, and `None` for each directory.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Model(pub(super) BTreeMap<String, Option<String>>);

fn parents(path: &str) -> impl DoubleEndedIterator<Item = &str> {
    path.match_indices('/').map(|(at, _)| &path[..at])
}

fn is_within(path: &str, directory: &str) -> bool {
    format!("{path}/").starts_with(&format!("{directory}/"))
}

impl Model {
    /// Returns whether the request succeeds.
    pub(super) fn run(&mut self, request: &Request) -> bool {
        match request {
            Request::MakeDirectory(path) => !self.is_file(path) && self.insert(path, None),
            Request::Create(path, text, overwrites) => {
                let is_free = !self.0.contains_key(path) || (*overwrites && self.is_file(path));
                is_free && path.contains('/') && self.insert(path, Some(text.clone()))
            }
            Request::Rename(from, to, if_exists) => self.rename(from, to, *if_exists),
            Request::Remove(path, is_recursive) => {
                (*is_recursive || self.is_empty(path)) && !self.take(path).is_empty()
            }
        }
    }

    fn rename(&mut self, from: &str, to: &str, if_exists: IfExists) -> bool {
        let moves_into = if_exists == IfExists::MoveInto;
        let to = &match self.0.get(to) {
            Some(None) if moves_into => format!("{to}/{}", from.rsplit('/').next().unwrap()),
            _ => to.to_owned(),
        };
        if !self.0.contains_key(from) || is_within(to, from) {
            return self.0.contains_key(from) && to == from && moves_into;
        }
        let has_parent =
            parents(to).next_back().map_or(!self.is_file(from), |it| self.0.get(it) == Some(&None));
        let replaces = if_exists == IfExists::Replace
            && self.is_file(from) == self.is_file(to)
            && self.is_empty(to);
        if !has_parent || (self.0.contains_key(to) && !replaces) {
            return false;
        }
        let moved = self.take(from);
        self.0.extend(
            moved.into_iter().map(|(path, it)| (format!("{to}{}", &path[from.len()..]), it)),
        );
        true
    }

    fn insert(&mut self, path: &str, text: Option<String>) -> bool {
        if parents(path).any(|it| self.is_file(it)) {
            return false;
        }
        self.0.extend(parents(path).map(|it| (it.to_owned(), None)));
        self.0.insert(path.to_owned(), text);
        true
    }

    fn take(&mut self, directory: &str) -> Vec<(String, Option<String>)> {
        self.0.extract_if(.., |path, _| is_within(path, directory)).collect()
    }

    fn is_file(&self, path: &str) -> bool {
        self.0.get(path).is_some_and(Option::is_some)
    }

    fn is_empty(&self, directory: &str) -> bool {
        self.0.keys().all(|path| path == directory || !is_within(path, directory))
    }
}
