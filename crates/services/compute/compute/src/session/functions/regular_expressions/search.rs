//! Matches by PostgreSQL's rules ("Regular Expression Matching Rules" in its manual).
//!
//! A search first finds all positions at which a match can end, and takes the preferred one. Then it divides the match among the
//! parts of the pattern, of which the earlier ones get their preference first.

use std::cell::{Cell, OnceCell};
use std::collections::BTreeSet;
use std::ops::Range;

use regex::Regex;

use super::syntax::{Assertion, Node, Preference, Repeat, WORD};
use crate::error::Error;

/// Bounds the time for one text, which nothing can cancel, to about a second.
const STEPS_MAX: usize = 20_000_000;

/// Positions in a text, in ascending order.
type Positions = Vec<usize>;

type Groups = [Option<Range<usize>>];

/// A set of characters, which is compiled when it is first needed.
struct Set {
    pattern: String,
    compiled: OnceCell<Option<Regex>>,
}

impl Set {
    fn new(pattern: String) -> Self {
        Self { pattern, compiled: OnceCell::new() }
    }

    fn contains(&self, character: char) -> bool {
        let compiled = self.compiled.get_or_init(|| Regex::new(&self.pattern).ok());
        compiled.as_ref().is_some_and(|set| set.is_match(character.encode_utf8(&mut [0; 4])))
    }
}

/// The sets of characters of one pattern.
pub(super) struct Sets {
    listed: Vec<Set>,
    word: Set,
}

impl Sets {
    pub(super) fn new(patterns: &[String]) -> Self {
        let listed = patterns.iter().cloned().map(Set::new).collect();
        Self { listed, word: Set::new(format!("[{WORD}]")) }
    }
}

/// The matching of one pattern in one text.
pub(super) struct Search<'a> {
    pub(super) text: &'a str,
    sets: &'a Sets,
    steps: Cell<usize>,
}

impl<'a> Search<'a> {
    pub(super) fn new(text: &'a str, sets: &'a Sets) -> Self {
        Self { text, sets, steps: Cell::new(0) }
    }

    /// The position behind the character at a position.
    pub(super) fn after(&self, position: usize) -> Option<usize> {
        Some(position + self.text[position..].chars().next()?.len_utf8())
    }

    pub(super) fn end_of_match(&self, root: &Node, start: usize) -> Result<Option<usize>, Error> {
        Ok(in_order(self.ends(root, vec![start])?, root.preference()).next())
    }

    /// Where the matches of a node end that begin at one of `starts`.
    fn ends(&self, node: &Node, mut starts: Positions) -> Result<Positions, Error> {
        self.count_steps(starts.len() + 1)?;
        match node {
            Node::Character(set) => {
                let step = |start: usize| {
                    let character = self.text[start..].chars().next()?;
                    self.sets.listed[*set].contains(character).then(|| start + character.len_utf8())
                };
                Ok(starts.into_iter().filter_map(step).collect())
            }
            Node::Assertion(assertion) => {
                starts.retain(|position| self.holds(*assertion, *position));
                Ok(starts)
            }
            Node::LookAround { inner, is_ahead, is_negated } => {
                let mut kept = Vec::new();
                for position in starts {
                    if self.sees(inner, *is_ahead, position)? != *is_negated {
                        kept.push(position);
                    }
                }
                Ok(kept)
            }
            Node::Sequence(items) => self.ends_of_all(items, starts),
            Node::Choice(branches) => {
                let mut ends = BTreeSet::new();
                for branch in branches {
                    ends.extend(self.ends(branch, starts.clone())?);
                }
                Ok(Vec::from_iter(ends))
            }
            Node::Repeat(repeat) => {
                self.ends_of_repeats(&repeat.inner, repeat.min, repeat.max, starts)
            }
            Node::Group(_, inner) => self.ends(inner, starts),
        }
    }

    fn ends_of_all(&self, items: &[Node], mut positions: Positions) -> Result<Positions, Error> {
        for item in items {
            if positions.is_empty() {
                break;
            }
            positions = self.ends(item, positions)?;
        }
        Ok(positions)
    }

    fn ends_of_repeats(
        &self,
        inner: &Node,
        min: usize,
        max: Option<usize>,
        mut newest: Positions,
    ) -> Result<Positions, Error> {
        for _ in 0..min {
            newest = self.ends(inner, newest)?;
        }
        let mut reached = BTreeSet::from_iter(newest.iter().copied());
        for _ in min..max.unwrap_or(usize::MAX) {
            if newest.is_empty() {
                break;
            }
            newest = self.ends(inner, newest)?;
            newest.retain(|position| reached.insert(*position));
        }
        Ok(Vec::from_iter(reached))
    }

    fn holds(&self, assertion: Assertion, position: usize) -> bool {
        let before = self.text[..position].chars().next_back();
        let behind = self.text[position..].chars().next();
        let is_word =
            |side: Option<char>| side.is_some_and(|character| self.sets.word.contains(character));
        match assertion {
            Assertion::TextStart => before.is_none(),
            Assertion::TextEnd => behind.is_none(),
            Assertion::LineStart => matches!(before, None | Some('\n')),
            Assertion::LineEnd => matches!(behind, None | Some('\n')),
            Assertion::WordStart => !is_word(before) && is_word(behind),
            Assertion::WordEnd => is_word(before) && !is_word(behind),
            Assertion::WordEdge => is_word(before) != is_word(behind),
            Assertion::NoWordEdge => is_word(before) == is_word(behind),
        }
    }

    /// Whether a match of a node begins at a position, or else ends there.
    fn sees(&self, node: &Node, is_ahead: bool, position: usize) -> Result<bool, Error> {
        if is_ahead {
            return Ok(!self.ends(node, vec![position])?.is_empty());
        }
        let earlier = self.text[..position].char_indices().rev().take(characters_max(node));
        let mut starts = Vec::from_iter(earlier.map(|(start, _)| start));
        starts.reverse();
        starts.push(position);
        Ok(self.ends(node, starts)?.contains(&position))
    }

    fn count_steps(&self, steps: usize) -> Result<(), Error> {
        self.steps.set(self.steps.get() + steps);
        if self.steps.get() > STEPS_MAX {
            return Err(Error::invalid(format!(
                "a regular expression takes more than {STEPS_MAX} steps for one text, which is the limit: use one without | and lazy quantifiers, such as [^,]*"
            )));
        }
        Ok(())
    }

    /// Notes what the groups within a node match, if the node matches exactly `part`.
    pub(super) fn dissect(
        &self,
        node: &Node,
        part: Range<usize>,
        groups: &mut Groups,
    ) -> Result<(), Error> {
        if !captures(node) {
            return Ok(());
        }
        match node {
            Node::Group(number, inner) => {
                groups[number - 1] = Some(part.clone());
                self.dissect(inner, part, groups)
            }
            Node::Sequence(items) => self.dissect_sequence(items, part, groups),
            Node::Choice(branches) => {
                for branch in branches {
                    if self.ends(branch, vec![part.start])?.contains(&part.end) {
                        return self.dissect(branch, part, groups);
                    }
                }
                Ok(())
            }
            Node::Repeat(repeat) => match self.last_repetition(repeat, part)? {
                Some(last) => self.dissect(&repeat.inner, last, groups),
                None => Ok(()),
            },
            Node::Character(_) | Node::Assertion(_) | Node::LookAround { .. } => Ok(()),
        }
    }

    fn dissect_sequence(
        &self,
        mut items: &[Node],
        mut part: Range<usize>,
        groups: &mut Groups,
    ) -> Result<(), Error> {
        while items.iter().any(captures) {
            let (first, rest) = items.split_at(plain_items(items).max(1));
            let candidates = self.ends_of_all(first, vec![part.start])?;
            let candidates = in_order(candidates, first.iter().find_map(Node::preference));
            let ends_of_rest = |start| self.ends_of_all(rest, vec![start]);
            let Some(middle) = first_leading_to(part.end, candidates, ends_of_rest)? else { break };
            self.dissect(&first[0], part.start..middle, groups)?;
            (items, part.start) = (rest, middle);
        }
        Ok(())
    }

    /// The part that the groups within a repeated node report.
    fn last_repetition(
        &self,
        repeat: &Repeat,
        part: Range<usize>,
    ) -> Result<Option<Range<usize>>, Error> {
        let Repeat { inner, min, max, preference } = repeat;
        let fewer = |count: usize| max.map(|max| max.saturating_sub(count));
        if *min > 0 {
            // PostgreSQL reads `x+` as `x*x`.
            let candidates = self.ends_of_repeats(inner, min - 1, fewer(1), vec![part.start])?;
            let candidates = in_order(candidates, preference.or_else(|| inner.preference()));
            let start =
                first_leading_to(part.end, candidates, |start| self.ends(inner, vec![start]))?;
            return Ok(start.map(|start| start..part.end));
        }
        if part.is_empty() {
            let may_match = *max != Some(0) && inner.preference() != Some(Preference::Shortest);
            let matches = may_match && self.ends(inner, vec![part.start])?.contains(&part.end);
            return Ok(matches.then_some(part));
        }
        let mut start = part.start;
        for count in 1.. {
            let candidates = in_order(self.ends(inner, vec![start])?, inner.preference());
            let candidates = candidates.filter(|end| *end > start);
            let ends_of_rest = |start| self.ends_of_repeats(inner, 0, fewer(count), vec![start]);
            match first_leading_to(part.end, candidates, ends_of_rest)? {
                Some(end) if end < part.end => start = end,
                _ => break,
            }
        }
        Ok(Some(start..part.end))
    }
}

fn in_order(mut ends: Positions, preference: Option<Preference>) -> impl Iterator<Item = usize> {
    if preference != Some(Preference::Shortest) {
        ends.reverse();
    }
    ends.into_iter()
}

/// The first candidate from which the rest of a pattern reaches `end`.
fn first_leading_to(
    end: usize,
    candidates: impl Iterator<Item = usize>,
    ends_of_rest: impl Fn(usize) -> Result<Positions, Error>,
) -> Result<Option<usize>, Error> {
    for candidate in candidates.filter(|candidate| *candidate <= end) {
        if ends_of_rest(candidate)?.contains(&end) {
            return Ok(Some(candidate));
        }
    }
    Ok(None)
}

fn captures(node: &Node) -> bool {
    node.has(&|part| matches!(part, Node::Group(..)))
}

/// The number of items at the start that count as one part: they capture nothing, and have one preference.
fn plain_items(items: &[Node]) -> usize {
    let mut common = None;
    let is_plain = |item: &&Node| {
        common = common.or_else(|| item.preference());
        let conflicts = |part: &Node| part.preference().is_some_and(|own| Some(own) != common);
        !captures(item) && !item.has(&conflicts)
    };
    items.iter().take_while(is_plain).count()
}

/// The length of the longest match.
fn characters_max(node: &Node) -> usize {
    match node {
        Node::Character(_) => 1,
        Node::Assertion(_) | Node::LookAround { .. } => 0,
        Node::Sequence(items) => items.iter().map(characters_max).fold(0, usize::saturating_add),
        Node::Choice(branches) => branches.iter().map(characters_max).max().unwrap_or(0),
        Node::Repeat(repeat) => {
            characters_max(&repeat.inner).saturating_mul(repeat.max.unwrap_or(usize::MAX))
        }
        Node::Group(_, inner) => characters_max(inner),
    }
}
