//! The regular expressions to which consumers subscribe, in RE2's syntax.
//!
//! A lazy DFA reads each name once. It does all further work when it adds a state, so the size of its cache limits a search.

mod syntax;

use super::limits::{PATTERN_BYTES_MAX, PATTERN_CACHE_BYTES_MAX};
use crate::Error;
use regex_automata::hybrid::dfa::DFA;
use regex_automata::nfa::thompson::{self, NFA, WhichCaptures};
use regex_automata::{Anchored, Input, MatchKind};
use regex_syntax::ParserBuilder;
use std::collections::BTreeSet;
use synod_kafka_wire::ErrorCode;

/// A regular expression that a topic's whole name must match.
#[derive(Debug)]
pub struct Pattern(DFA);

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
        let translated = syntax::translate(text).map_err(invalid)?;
        let mut parser = ParserBuilder::new().unicode(false).utf8(false).build();
        // The whole error would show the translation, which the user has not written.
        let expression = parser.parse(&translated).map_err(|error| match error {
            regex_syntax::Error::Parse(error) => invalid(&error.kind().to_string()),
            regex_syntax::Error::Translate(error) => invalid(&error.kind().to_string()),
            other => invalid(&other.to_string()),
        })?;
        let limited = thompson::Config::new()
            .utf8(false)
            .which_captures(WhichCaptures::None)
            .nfa_size_limit(Some(PATTERN_BYTES_MAX));
        let nfa = NFA::compiler()
            .configure(limited)
            .build_from_hir(&expression)
            .map_err(|_| too_complex())?;
        // With `All`, a search finds the longest match.
        let search = DFA::config()
            .match_kind(MatchKind::All)
            .cache_capacity(PATTERN_CACHE_BYTES_MAX)
            .minimum_cache_clear_count(Some(0));
        DFA::builder().configure(search).build_from_nfa(nfa).map(Self).map_err(|_| too_complex())
    }

    /// Those of `names` that match.
    ///
    /// # Errors
    /// That takes too much work.
    pub fn select<'a>(
        &self,
        names: impl Iterator<Item = &'a str>,
    ) -> Result<BTreeSet<String>, Error> {
        let mut cache = self.0.create_cache();
        let mut selected = BTreeSet::new();
        for name in names {
            let input = Input::new(name).anchored(Anchored::Yes);
            let longest = self.0.try_search_fwd(&mut cache, &input).map_err(|_| too_complex())?;
            if longest.is_some_and(|end| end.offset() == name.len()) {
                selected.insert(name.to_owned());
            }
        }
        Ok(selected)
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
            ("a{,2}|é|a{1, 2}", ""),
            ("a[--9]b|a[]-a]b", "a-b a.b a_b"),
            ("[\\\\d-z]|b[\\x30-\\x{39}]+", "b12"),
            ("a[\\w-.]b", "a-b a.b a_b"),
            ("[[a]+|[]b]1[2]", "a aa aaa b12"),
            ("[ab&&c~~]+", "a aa aaa ab"),
            ("a|aa|\\w{3,249}", "a a_b aa aaa b12"),
        ] {
            assert_eq!(selected(pattern), names, "{pattern}");
        }
    }

    #[test]
    fn invalid_and_huge_patterns_are_refused() {
        let nested = "(".repeat(10_000);
        let invalid =
            ["(", "a)", "[a", "*a", "(?u)a", "a)|(b", "a{2,1}", "[b-a]", "\\", "(?=a)", "(a)\\1"];
        for pattern in invalid.into_iter().chain(["(a{999}){999}", &nested]) {
            assert_eq!(Pattern::new(pattern).unwrap_err().code.0, 128, "{pattern}");
        }
    }

    #[test]
    fn a_search_ends_when_its_states_fill_the_cache() {
        let name = |number: u64| format!("{:b}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let names = Vec::from_iter((0..30_000).map(name));
        let select = |text| Pattern::new(text).unwrap().select(names.iter().map(String::as_str));
        assert_eq!(select("[01]{1,249}").unwrap().len(), names.len());
        assert!(select(".*1.{40}").is_err());
    }
}
