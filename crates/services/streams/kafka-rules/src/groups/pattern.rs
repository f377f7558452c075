//! The regular expressions to which consumers subscribe: RE2's syntax, for the names of topics, which are ASCII.
//!
//! A pattern becomes an automaton whose states are all followed at once (Thompson, 1968), so no pattern takes exponential time.
//! The crate `regex` cannot stop after a number of steps, and lacks `\Q…\E`, which Java's `Pattern.quote` writes.

mod syntax;

use super::limits::{PATTERN_STATES_MAX, PATTERN_STEPS_MAX};
use crate::Error;
use std::collections::BTreeSet;
use synod_kafka_wire::ErrorCode;
use syntax::{Anchor, Characters, Expression};

/// A state of the automaton, with the numbers of those that follow it.
#[derive(Clone, Copy, Debug)]
enum State {
    Accept,
    Consume(Characters, usize),
    Require(Anchor, usize),
    Split(usize, usize),
}

/// A regular expression that a topic's whole name must match.
#[derive(Debug)]
pub struct Pattern {
    states: Vec<State>,
    start: usize,
}

fn invalid(reason: &str) -> Error {
    let text = format!("the pattern of the subscription is not valid in RE2's syntax: {reason}");
    Error::new(ErrorCode::INVALID_REGULAR_EXPRESSION, text)
}

fn too_complex() -> Error {
    let text = "the pattern of the subscription is too complex: simplify it, or name the topics";
    Error::new(ErrorCode::INVALID_REGULAR_EXPRESSION, text)
}

impl Pattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// It is invalid or too large.
    pub fn new(text: &str) -> Result<Self, Error> {
        let expression = syntax::parse(text).map_err(invalid)?;
        if expression.size() > PATTERN_STATES_MAX {
            return Err(too_complex());
        }
        let mut pattern = Self { states: vec![State::Accept], start: 0 };
        pattern.start = pattern.compile(&expression, 0);
        Ok(pattern)
    }

    fn add(&mut self, state: State) -> usize {
        self.states.push(state);
        self.states.len() - 1
    }

    /// Adds states that match `expression` and continue at `next`. Returns the first.
    fn compile(&mut self, expression: &Expression, next: usize) -> usize {
        match expression {
            Expression::Characters(characters) => self.add(State::Consume(*characters, next)),
            Expression::Anchor(anchor) => self.add(State::Require(*anchor, next)),
            Expression::Sequence(parts) => {
                parts.iter().rev().fold(next, |next, part| self.compile(part, next))
            }
            Expression::Choice(options) => {
                let starts: Vec<_> = options.iter().map(|it| self.compile(it, next)).collect();
                let joined = starts.into_iter().reduce(|one, two| self.add(State::Split(one, two)));
                joined.unwrap_or(next)
            }
            Expression::Repeat { body, least, most } => {
                let rest = match most {
                    Some(most) => (*least..*most).fold(next, |rest, _| self.optional(body, rest)),
                    None => self.any_number(body, next),
                };
                (0..*least).fold(rest, |rest, _| self.compile(body, rest))
            }
        }
    }

    fn optional(&mut self, body: &Expression, next: usize) -> usize {
        let start = self.compile(body, next);
        self.add(State::Split(start, next))
    }

    fn any_number(&mut self, body: &Expression, next: usize) -> usize {
        let choice = self.add(State::Split(next, next));
        let start = self.compile(body, choice);
        self.states[choice] = State::Split(start, next);
        choice
    }

    /// Those of `names` that match.
    ///
    /// # Errors
    /// That takes too many steps.
    pub fn select<'a>(
        &self,
        names: impl Iterator<Item = &'a str>,
    ) -> Result<BTreeSet<String>, Error> {
        let (mut selected, mut steps) = (BTreeSet::new(), 0);
        for name in names {
            if self.matches(name.as_bytes(), &mut steps) {
                selected.insert(name.to_owned());
            }
            if steps > PATTERN_STEPS_MAX {
                return Err(too_complex());
            }
        }
        Ok(selected)
    }

    fn matches(&self, name: &[u8], steps: &mut u64) -> bool {
        let mut last_seen_at = vec![usize::MAX; self.states.len()];
        let (mut current, mut following) = (vec![self.start], Vec::new());
        for at in 0..=name.len() {
            while let Some(state) = current.pop() {
                *steps += 1;
                if std::mem::replace(&mut last_seen_at[state], at) == at {
                    continue;
                }
                match self.states[state] {
                    State::Accept if at == name.len() => return true,
                    State::Consume(characters, next)
                        if name.get(at).is_some_and(|byte| characters.contains(*byte)) =>
                    {
                        following.push(next);
                    }
                    State::Require(anchor, next) if anchor.holds(name, at) => current.push(next),
                    State::Split(one, other) => current.extend([one, other]),
                    State::Accept | State::Consume(..) | State::Require(..) => {}
                }
            }
            std::mem::swap(&mut current, &mut following);
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(pattern: &str) -> String {
        let names = ["a", "aa", "aaa", "ab", "A1", "a.b", "a-b", "a_b", "b12"];
        let selected = Pattern::new(pattern).unwrap().select(names.into_iter()).unwrap();
        Vec::from_iter(selected).join(" ")
    }

    #[test]
    fn a_pattern_matches_whole_names() {
        for (pattern, names) in [
            ("a", "a"),
            ("^a+$", "a aa aaa"),
            ("a{2}|b\\d{1,}", "aa b12"),
            ("a{1,2}?b?", "a aa ab"),
            ("a.b", "a-b a.b a_b"),
            ("a\\.b|\\Qa-b\\E", "a-b a.b"),
            ("a[^._]b", "a-b"),
            ("a[_-]b", "a-b a_b"),
            ("(?i)a[0-9]", "A1"),
            ("(?i:[^a])\\w+", "b12"),
            ("[[:upper:]]\\pN", "A1"),
            ("(^a$)|(?P<name>^ab)", "a ab"),
            (".*(?:(?:^b)|(?:\\.)).*", "a.b b12"),
            ("a\\b.*", "a a-b a.b"),
            ("(a*)*\\x62", "ab"),
            ("a{,2}|é", ""),
        ] {
            assert_eq!(selected(pattern), names, "{pattern}");
        }
    }

    #[test]
    fn invalid_and_huge_patterns_are_refused() {
        let nested = "(".repeat(10_000);
        let invalid = ["(", "a)", "[a", "*a", "a**", "a{2,1}", "[b-a]", "\\", "(?=a)", "(a)\\1"];
        for pattern in invalid.into_iter().chain(["((){999}){999}", &nested]) {
            assert_eq!(Pattern::new(pattern).unwrap_err().code.0, 128, "{pattern}");
        }
    }
}
