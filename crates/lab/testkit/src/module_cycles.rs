//! Checks that a crate's top-level modules import each other in no cycle, by a scan of its sources.
//!
//! The scan follows paths that begin with `crate::`, or with enough `super::` to reach the root. It does
//! not see calls of methods that another module adds to a type.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// The top-level modules that each one imports.
type Imports = BTreeMap<String, BTreeSet<String>>;

/// Fails if the top-level modules of the library under test import each other in a cycle.
pub fn assert_none() {
    let mut files = BTreeMap::new();
    read_sources(Path::new("src"), "", &mut files);
    let imports = imports(&files);
    assert!(imports.values().any(|modules| !modules.is_empty()), "the scan finds imports");
    assert_eq!(find_cycle(imports), None, "move what these modules share into one of its own");
}

/// Splits code into words and single punctuation marks, without comment lines and colons.
fn tokens(source: &str) -> Vec<&str> {
    let is_mark = |it: char| !it.is_alphanumeric() && it != '_';
    let lines = source.lines().filter(|line| !line.trim_start().starts_with("//"));
    let pieces = lines.flat_map(|line| line.split_inclusive(is_mark));
    let tokens = pieces.flat_map(|piece| {
        let (word, mark) = piece.split_at(piece.trim_end_matches(is_mark).len());
        [word, mark.trim()]
    });
    tokens.filter(|token| !token.is_empty() && *token != ":").collect()
}

/// The first segment of each path in a use tree: `a` and `c` of `{a::{b}, c}`.
fn first_segments<'a>(tree: &[&'a str]) -> Vec<&'a str> {
    if tree.first() != Some(&"{") {
        return tree.first().copied().into_iter().collect();
    }
    let (mut depth, mut segments) = (0, Vec::new());
    for pair in tree.windows(2) {
        depth += i32::from(pair[0] == "{") - i32::from(pair[0] == "}");
        if depth == 0 {
            break;
        }
        if depth == 1 && matches!(pair[0], "{" | ",") {
            segments.push(pair[1]);
        }
    }
    segments
}

/// The names that a file takes from the crate's root. `depth` is 1 for `a.rs`, 2 for `a/b.rs`.
fn names_from_root(source: &str, depth: usize) -> Vec<&str> {
    let tokens = tokens(source);
    let (mut names, mut braces, mut inline_modules) = (Vec::new(), 0, Vec::new());
    for (place, token) in tokens.iter().enumerate() {
        let rest = &tokens[place..];
        let supers = rest.iter().take_while(|it| **it == "super").count();
        match *token {
            "mod" if rest.get(2) == Some(&"{") => inline_modules.push(braces),
            "{" => braces += 1,
            "}" => {
                braces -= 1;
                inline_modules.retain(|opened_at| *opened_at < braces);
            }
            "crate" => names.extend(first_segments(&rest[1..])),
            "super" if supers == depth + inline_modules.len() => {
                names.extend(first_segments(&rest[supers..]));
            }
            _ => {}
        }
    }
    names
}

/// The module of each name that `lib.rs` re-exports.
fn re_exports(lib: &str) -> BTreeMap<&str, &str> {
    let tokens = tokens(lib);
    let mut modules = BTreeMap::new();
    for statement in tokens.split(|token| *token == ";") {
        let path = statement.iter().skip_while(|token| **token != "use").skip(1);
        let mut path = path.skip_while(|token| matches!(**token, "crate" | "self"));
        if let Some(module) = path.next() {
            let names = path.filter(|name| !matches!(**name, "{" | "}" | ","));
            modules.extend(names.map(|name| (*name, *module)));
        }
    }
    modules
}

/// `files` has the sources by their paths below `src/`, with slashes.
fn imports(files: &BTreeMap<String, String>) -> Imports {
    let module_of = |path: &str| path.split(['/', '.']).next().unwrap_or_default().to_owned();
    let modules: BTreeSet<String> = files.keys().map(|path| module_of(path)).collect();
    let re_exports = re_exports(&files["lib.rs"]);
    let mut imports = Imports::new();
    for (path, source) in files.iter().filter(|(path, _)| *path != "lib.rs") {
        let own = module_of(path);
        let names = names_from_root(source, path.split('/').count()).into_iter();
        let resolve = |name| match name {
            "*" => re_exports.values().copied().collect(),
            _ if modules.contains(name) => vec![name],
            _ => re_exports.get(name).copied().into_iter().collect(),
        };
        let others = names.flat_map(resolve).filter(|module| *module != own).map(str::to_owned);
        imports.entry(own.clone()).or_default().extend(others);
    }
    imports
}

/// The modules of a cycle, in the order in which they import each other.
fn find_cycle(mut imports: Imports) -> Option<Vec<String>> {
    // A module that imports none of the remaining ones is in no cycle.
    let is_leaf =
        |all: &Imports, module: &String| all[module].iter().all(|it| !all.contains_key(it));
    while let Some(leaf) = imports.keys().find(|module| is_leaf(&imports, module)).cloned() {
        imports.remove(&leaf);
    }
    let (mut path, mut next) = (Vec::new(), imports.keys().next()?);
    while !path.contains(next) {
        path.push(next.clone());
        next = imports[next].iter().find(|it| imports.contains_key(*it)).expect("it is no leaf");
    }
    Some(path.into_iter().skip_while(|module| module != next).collect())
}

fn read_sources(directory: &Path, prefix: &str, files: &mut BTreeMap<String, String>) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let name = format!("{prefix}{}", path.file_name().unwrap().to_string_lossy());
        if path.is_dir() {
            read_sources(&path, &format!("{name}/"), files);
        } else if name.ends_with(".rs") {
            files.insert(name, fs::read_to_string(path).unwrap());
        }
    }
}

#[test]
fn a_cycle_is_found_however_its_last_import_is_written() {
    let cycle_with = |path: &str, source: &str| {
        let files = [
            ("lib.rs", "mod a; mod b; mod c; pub use a::{First, Second};"),
            ("a.rs", "use crate::b::B;"),
            ("b.rs", "use crate::c::C;"),
            (path, source),
        ];
        find_cycle(imports(&files.map(|(path, source)| (path.into(), source.into())).into()))
    };
    for (path, source) in [
        ("c.rs", "use crate::a::First;"),
        ("c.rs", "use crate::{c::{X, Y},\n    a::First};"),
        ("c.rs", "fn f() { crate::Second::new(); }"),
        ("c.rs", "use crate::*;"),
        ("c.rs", "mod inner { fn f() {} } use super::a;"),
        ("c.rs", "mod inner { use super::super::a; }"),
        ("c/d.rs", "use super::super::First;"),
    ] {
        assert_eq!(cycle_with(path, source).expect(source), ["a", "b", "c"]);
    }
    for (path, source) in [
        ("c.rs", "/// See [`crate::a`].\npub(crate) fn a() {}"),
        ("c.rs", "mod tests { use super::*; }"),
        ("c/d.rs", "use super::a;"),
    ] {
        assert_eq!(cycle_with(path, source), None, "{source}");
    }
}
