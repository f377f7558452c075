//! Bounds the depth of a syntax tree before it is built.
//!
//! The parser limits the nesting of brackets, but builds `a + b + c + ...` in a loop. A tree that is deep enough overflows the
//! stack of whatever walks or drops it, and that would end the node.

use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use super::script::keyword;

/// The tokens within one pair of brackets.
#[derive(Default)]
struct Level {
    is_query: bool,
    /// Commas join tables there.
    is_in_from: bool,
    /// The commas of `STRUCT<...>` are within an item.
    has_struct: bool,
    /// What chains whole queries, across their commas: set operators, joins, and subqueries such as those of `WITH`.
    query_operators: usize,
    /// The operators of the current item of a list, and the longest chain within its brackets.
    operators: usize,
    inner: usize,
    longest_item: usize,
}

impl Level {
    fn end_item(&mut self) {
        self.longest_item = self.longest_item.max(self.operators + self.inner);
        (self.operators, self.inner) = (0, 0);
    }

    fn longest(mut self) -> usize {
        self.end_item();
        self.longest_item + self.query_operators
    }
}

/// An upper bound of the number of operators on one path through the statement's tree.
pub(super) fn longest_chain(tokens: &[TokenWithSpan]) -> usize {
    let (mut outer, mut level) = (Vec::new(), Level::default());
    for token in tokens {
        match (&token.token, keyword(token)) {
            (Token::LParen | Token::LBracket | Token::LBrace, _) => {
                level.operators += 1;
                outer.push(std::mem::take(&mut level));
            }
            (Token::RParen | Token::RBracket | Token::RBrace, _) => {
                level = close(level, &mut outer)
            }
            (Token::Comma, _) if level.is_in_from => level.query_operators += 1,
            (Token::Comma, _) if !level.has_struct => level.end_item(),
            (_, Keyword::STRUCT) => level.has_struct = true,
            (_, Keyword::FROM) => level.is_in_from = true,
            (_, Keyword::SELECT) => (level.is_query, level.is_in_from) = (true, false),
            (_, Keyword::UNION | Keyword::EXCEPT | Keyword::INTERSECT | Keyword::MINUS) => {
                level.query_operators += 1
            }
            (_, Keyword::ALL | Keyword::AS | Keyword::WHEN | Keyword::THEN | Keyword::WHERE)
            | (Token::Word(_), Keyword::NoKeyword)
            | (Token::Number(..) | Token::SingleQuotedString(_) | Token::Comma, _) => {}
            _ => level.operators += 1,
        }
    }
    while !outer.is_empty() {
        level = close(level, &mut outer);
    }
    level.longest()
}

fn close(level: Level, outer: &mut Vec<Level>) -> Level {
    let Some(mut parent) = outer.pop() else { return level };
    parent.query_operators += usize::from(level.is_query);
    parent.inner = parent.inner.max(level.longest());
    parent
}
