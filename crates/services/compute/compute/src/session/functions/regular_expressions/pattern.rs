//! Finds the matches that PostgreSQL finds.
//!
//! The `regex` crate prefers the first branch of `a|ab`, where PostgreSQL takes the longest match, or the shortest if the first
//! quantifier is lazy. The two agree if a pattern has no branches and repeats only single characters, greedily. For other patterns,
//! the crate finds where a match can start, and a [`Search`] decides the rest.

use std::ops::Range;

use regex::Regex;

use super::search::{Search, Sets};
use super::syntax::{self, Assertion, Node, Preference, Tree};
use crate::error::Error;

/// The bytes of a match, and then those of each group that took part in it.
pub(super) struct Match {
    pub(super) whole: Range<usize>,
    pub(super) groups: Vec<Option<Range<usize>>>,
}

pub(super) struct Pattern {
    tree: Tree,
    /// Lacks the constraints of [`is_left_out`].
    translated: Regex,
    sets: Sets,
    /// Whether `translated` matches the same texts.
    is_complete: bool,
    /// Whether it also has the same matches and groups.
    is_equivalent: bool,
}

impl Pattern {
    pub(super) fn new(pattern: &str, flags: &str) -> Result<Self, Error> {
        let tree = syntax::parse(pattern, flags)?;
        let translated = Regex::new(&translate(&tree.root, &tree.sets)).map_err(|error| match error {
            regex::Error::CompiledTooBig(bytes) => Error::invalid(format!(
                "a regular expression needs more than {bytes} bytes, which is the limit: repeat less"
            )),
            other => Error::invalid(format!("a regular expression is invalid: {other}")),
        })?;
        let is_complete = !tree.root.has(&is_left_out);
        let is_equivalent = is_complete && !tree.root.has(&is_ambiguous);
        Ok(Self { sets: Sets::new(&tree.sets), tree, translated, is_complete, is_equivalent })
    }

    pub(super) fn groups(&self) -> usize {
        self.tree.groups
    }

    pub(super) fn is_match(&self, text: &str) -> Result<bool, Error> {
        if self.is_complete {
            return Ok(self.translated.is_match(text));
        }
        Ok(self.matches(text, 0).next().transpose()?.is_some())
    }

    /// The matches from a byte on. An empty one may directly follow one that is not.
    pub(super) fn matches<'a>(
        &'a self,
        text: &'a str,
        start: usize,
    ) -> impl Iterator<Item = Result<Match, Error>> + 'a {
        let search = Search::new(text, &self.sets);
        let mut next_start = Some(start);
        std::iter::from_fn(move || {
            let found = self.find(&search, next_start.take()?).transpose()?;
            if let Ok(Match { whole, .. }) = &found {
                next_start =
                    if whole.is_empty() { search.after(whole.end) } else { Some(whole.end) };
            }
            Some(found)
        })
    }

    fn find(&self, search: &Search, start: usize) -> Result<Option<Match>, Error> {
        if self.is_equivalent {
            return Ok(self.find_translated(search.text, start));
        }
        let mut next_start = Some(start);
        while let Some(candidate) =
            next_start.and_then(|at| self.translated.find_at(search.text, at))
        {
            if let Some(end) = search.end_of_match(&self.tree.root, candidate.start())? {
                let whole = candidate.start()..end;
                let mut groups = vec![None; self.groups()];
                search.dissect(&self.tree.root, whole.clone(), &mut groups)?;
                return Ok(Some(Match { whole, groups }));
            }
            next_start = search.after(candidate.start());
        }
        Ok(None)
    }

    fn find_translated(&self, text: &str, start: usize) -> Option<Match> {
        if self.groups() == 0 {
            return Some(Match {
                whole: self.translated.find_at(text, start)?.range(),
                groups: Vec::new(),
            });
        }
        let found = self.translated.captures_at(text, start)?;
        let groups = found.iter().skip(1).map(|group| Some(group?.range())).collect();
        Some(Match { whole: found.get(0)?.range(), groups })
    }
}

/// The crate cannot look around, and has other characters in its words.
fn is_left_out(node: &Node) -> bool {
    match node {
        Node::LookAround { .. } => true,
        Node::Assertion(assertion) => anchor(*assertion).is_none(),
        _ => false,
    }
}

fn is_ambiguous(node: &Node) -> bool {
    match node {
        Node::Choice(_) => true,
        Node::Repeat(repeat) => {
            repeat.preference == Some(Preference::Shortest)
                || !matches!(repeat.inner, Node::Character(_))
        }
        _ => false,
    }
}

fn anchor(assertion: Assertion) -> Option<&'static str> {
    match assertion {
        Assertion::TextStart => Some(r"\A"),
        Assertion::TextEnd => Some(r"\z"),
        Assertion::LineStart => Some("(?m:^)"),
        Assertion::LineEnd => Some("(?m:$)"),
        Assertion::WordStart | Assertion::WordEnd | Assertion::WordEdge | Assertion::NoWordEdge => {
            None
        }
    }
}

fn translate(node: &Node, sets: &[String]) -> String {
    let each = |nodes: &[Node]| Vec::from_iter(nodes.iter().map(|node| translate(node, sets)));
    match node {
        Node::Character(set) => sets[*set].clone(),
        Node::Assertion(assertion) => anchor(*assertion).unwrap_or_default().to_owned(),
        Node::LookAround { .. } => String::new(),
        Node::Sequence(items) => each(items).concat(),
        Node::Choice(branches) => format!("(?:{})", each(branches).join("|")),
        Node::Repeat(repeat) => {
            let max = repeat.max.map(|max| max.to_string()).unwrap_or_default();
            format!("(?:{}){{{},{max}}}", translate(&repeat.inner, sets), repeat.min)
        }
        Node::Group(_, inner) => format!("({})", translate(inner, sets)),
    }
}
