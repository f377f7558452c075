//! Splits a text into statements, for the leader and for clients.

use std::iter::Peekable;
use std::ops::Range;
use std::str::CharIndices;

use datafusion::sql::parser::{DFParserBuilder, Statement};
use datafusion::sql::sqlparser::ast::Statement as Standard;
use datafusion::sql::sqlparser::dialect::{Dialect, GenericDialect, PostgreSqlDialect};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Location, Token, TokenWithSpan, Tokenizer};

use super::chains::longest_chain;
use super::limits::CHAINED_OPERATORS_MAX;
use crate::error::Error;
use crate::limits::SQL_BYTES_MAX;

/// A statement, and its text without the semicolon and the comments around it.
pub(super) struct Parsed<'a> {
    pub(super) text: &'a str,
    pub(super) statement: Statement,
}

/// What a text does in its last statement.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Effect {
    /// It returns rows, or cannot be parsed.
    Rows,
    /// It is a `COPY`.
    Output,
    /// It creates, drops or sets something.
    Definition,
}

impl Effect {
    /// The effect of a text.
    #[must_use]
    pub fn of_text(text: &str) -> Self {
        parse(text)
            .ok()
            .and_then(|mut all| all.pop())
            .map_or(Self::Rows, |it| Self::of(&it.statement))
    }

    pub(super) fn of(statement: &Statement) -> Self {
        match statement {
            Statement::CopyTo(_) => Self::Output,
            Statement::CreateExternalTable(_) | Statement::Reset(_) => Self::Definition,
            Statement::Statement(standard) => match **standard {
                Standard::CreateView(_) | Standard::Drop { .. } | Standard::Set(_) => {
                    Self::Definition
                }
                _ => Self::Rows,
            },
            Statement::Explain(_) => Self::Rows,
        }
    }
}

/// Whether the last statement of a text writes files.
#[must_use]
pub fn writes(text: &str) -> bool {
    Effect::of_text(text) == Effect::Output
}

/// The URL that the last statement of a text writes.
#[must_use]
pub fn copy_target(text: &str) -> Option<String> {
    match parse(text).ok()?.pop()?.statement {
        Statement::CopyTo(copy) => Some(copy.target),
        _ => None,
    }
}

/// Splits a script after each query or `COPY`. One with a syntax error stays whole, so that none of it runs.
#[must_use]
pub fn requests(script: &str) -> Vec<&str> {
    let Ok(statements) = split(script) else { return vec![script] };
    let (mut requests, mut start) = (Vec::new(), 0);
    let count = statements.len();
    for (index, (place, tokens)) in statements.into_iter().enumerate() {
        let Ok(statement) = parse_tokens(tokens, &GenericDialect) else { return vec![script] };
        if Effect::of(&statement) != Effect::Definition && index + 1 < count {
            requests.push(&script[start..place.end]);
            start = place.end;
        }
    }
    requests.push(&script[start..]);
    requests
}

/// Splits a text before its last statement; `None` unless it has several.
#[must_use]
pub fn split_last(text: &str) -> Option<(&str, &str)> {
    let [.., _, (last, _)] = &split(text).ok()?[..] else { return None };
    Some(text.split_at(last.start))
}

/// The statements of a text that ends with a semicolon or has none; `None` while more must be typed.
#[must_use]
pub fn complete_statements(text: &str) -> Option<Vec<&str>> {
    let tokens = match Tokenizer::new(&GenericDialect, text).tokenize() {
        Ok(tokens) => tokens,
        Err(error) if error.message.contains("Unterminated") || error.message.contains("EOF") => {
            return None;
        }
        Err(_) => return Some(vec![text]),
    };
    let last = tokens.iter().rfind(|token| !matches!(token, Token::Whitespace(_)));
    let statements = split(text).ok().filter(|_| last.is_none_or(|it| *it == Token::SemiColon))?;
    Some(statements.into_iter().map(|(place, _)| &text[place]).collect())
}

pub(super) fn parse(text: &str) -> Result<Vec<Parsed<'_>>, Error> {
    let parsed = |(place, tokens): (Range<usize>, _)| {
        Ok(Parsed { text: &text[place], statement: parse_tokens(tokens, &GenericDialect)? })
    };
    split(text)?.into_iter().map(parsed).collect()
}

/// Parses one statement in PostgreSQL's syntax. Each parameter that is not empty is an expression, and replaces its `$1`.
pub(super) fn parse_postgres(text: &str, parameters: &[String]) -> Result<Statement, Error> {
    let (dialect, mut tokens, mut bytes) = (&PostgreSqlDialect {}, Vec::new(), text.len());
    for token in with_limits_for_fetches(tokenize(text, dialect)?) {
        let number = if let Token::Placeholder(name) = &token.token {
            name[1..].parse::<usize>().ok()
        } else {
            None
        };
        let Some(parameter) =
            number.and_then(|it| parameters.get(it.checked_sub(1)?)).filter(|it| !it.is_empty())
        else {
            tokens.push(token);
            continue;
        };
        bytes += parameter.len();
        if bytes > SQL_BYTES_MAX {
            return Err(Error::invalid(format!(
                "the statement with its parameters has more than {SQL_BYTES_MAX} bytes, which is the limit"
            )));
        }
        tokens.extend(
            tokenize(parameter, dialect)?
                .into_iter()
                .map(|it| TokenWithSpan { span: token.span, ..it }),
        );
    }
    parse_tokens(tokens, dialect)
}

/// Turns `FETCH FIRST count ROWS ONLY` into `LIMIT count`. The parser takes only a literal as the count of the former.
fn with_limits_for_fetches(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    use Keyword::{FETCH, FIRST, NEXT, ONLY, ROW, ROWS};
    let mut rewritten = Vec::with_capacity(tokens.len());
    // The position of the last FETCH in `rewritten`.
    let mut start = None;
    for token in tokens {
        if keyword(&token) == FETCH {
            start = Some(rewritten.len());
        }
        if keyword(&token) == ONLY
            && let Some(start) = start.take()
            && let [_, first, _, .., unit] = &rewritten[start..]
            && matches!((keyword(first), keyword(unit)), (FIRST | NEXT, ROW | ROWS))
        {
            rewritten.pop();
            rewritten.remove(start);
            rewritten[start].token = Token::make_keyword("LIMIT");
        } else {
            rewritten.push(token);
        }
    }
    rewritten
}

/// The place and the tokens of a statement.
type Tokenized = (Range<usize>, Vec<TokenWithSpan>);

fn tokenize(text: &str, dialect: &dyn Dialect) -> Result<Vec<TokenWithSpan>, Error> {
    let tokens = Tokenizer::new(dialect, text).tokenize_with_location();
    let mut tokens = tokens.map_err(|error| Error::invalid(format!("SQL error: {error}")))?;
    tokens.retain(|it| !matches!(it.token, Token::Whitespace(_)));
    Ok(tokens)
}

fn split(text: &str) -> Result<Vec<Tokenized>, Error> {
    let (tokens, mut offsets) = (tokenize(text, &GenericDialect)?, Offsets::of(text));
    let statements = tokens.split(|it| it.token == Token::SemiColon).filter_map(|tokens| {
        let (first, last) = (tokens.first()?, tokens.last()?);
        Some((offsets.at(first.span.start)..offsets.at(last.span.end), tokens.to_vec()))
    });
    Ok(statements.collect())
}

fn parse_tokens(mut tokens: Vec<TokenWithSpan>, dialect: &dyn Dialect) -> Result<Statement, Error> {
    if longest_chain(&tokens) > CHAINED_OPERATORS_MAX {
        return Err(Error::invalid(format!(
            "the statement chains more than {CHAINED_OPERATORS_MAX} operators: use IN, VALUES or a table"
        )));
    }
    // DataFusion parses it, and reads all rows.
    if tokens.iter().any(|it| keyword(it) == Keyword::TABLESAMPLE) {
        return Err(Error::invalid("TABLESAMPLE is not supported: use WHERE random() < 0.1"));
    }
    // Hive and Spark write TEMPORARY EXTERNAL, which DataFusion takes in the other order.
    let is_hive_order = |pair: &[TokenWithSpan]| {
        matches!(keyword(&pair[0]), Keyword::TEMP | Keyword::TEMPORARY)
            && keyword(&pair[1]) == Keyword::EXTERNAL
    };
    if let Some(at) = tokens
        .windows(2)
        .take(4)
        .position(is_hive_order)
        .filter(|_| keyword(&tokens[0]) == Keyword::CREATE)
    {
        tokens.swap(at, at + 1);
    }
    // These are columns of topics. After a comma, the parser would take them for the start of a clause.
    for at in 2..tokens.len() {
        let begins_clause =
            matches!(tokens[at].token, Token::Number(..)) || keyword(&tokens[at]) == Keyword::BY;
        if tokens[at - 2].token == Token::Comma
            && matches!(keyword(&tokens[at - 1]), Keyword::OFFSET | Keyword::PARTITION)
            && !begins_clause
        {
            tokens[at - 1].token =
                Token::make_word(&tokens[at - 1].to_string().to_lowercase(), Some('"'));
        }
    }
    let parsed = DFParserBuilder::new(tokens)
        .with_dialect(dialect)
        .build()
        .and_then(|mut it| it.parse_statements());
    let statement = parsed.map_err(Error::of_planning)?.pop_front();
    statement.ok_or_else(|| Error::invalid("the text contains no statement"))
}

pub(super) fn keyword(token: &TokenWithSpan) -> Keyword {
    match &token.token {
        Token::Word(word) => word.keyword,
        _ => Keyword::NoKeyword,
    }
}

/// Converts ascending lines and columns to offsets in bytes.
pub struct Offsets<'a> {
    rest: Peekable<CharIndices<'a>>,
    next: Location,
    length: usize,
}

impl<'a> Offsets<'a> {
    /// Begins at the start of a text.
    #[must_use]
    pub fn of(text: &'a str) -> Self {
        Self { rest: text.char_indices().peekable(), next: Location::new(1, 1), length: text.len() }
    }

    /// The offset of a location that is not before the last one.
    pub fn at(&mut self, wanted: Location) -> usize {
        while let Some((_, passed)) = self.rest.next_if(|_| self.next < wanted) {
            let Location { line, column } = self.next;
            self.next = if passed == '\n' {
                Location::new(line + 1, 1)
            } else {
                Location::new(line, column + 1)
            };
        }
        self.rest.peek().map_or(self.length, |(offset, _)| *offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn semicolons_in_strings_and_comments_end_no_statement() {
        let text = "-- a;\r\nSELECT 'ü;\n' /* ; */, \"é;\";; SELECT\t2; -- end";
        let texts: Vec<_> = parse(text).unwrap().iter().map(|it| it.text).collect();
        assert_eq!(texts, ["SELECT 'ü;\n' /* ; */, \"é;\"", "SELECT\t2"]);
        assert_eq!(complete_statements(text), Some(texts));
        for open in ["SELECT 1", "SELECT ';", "SELECT \";", "SELECT 1 -- ;", "SELECT 1; /* ;"] {
            assert_eq!(complete_statements(open), None, "{open}");
        }
    }

    #[test]
    fn a_request_ends_with_its_query_unless_the_script_is_wrong() {
        let script = "SET a = 1; SELECT 1; COPY t TO 'x'; DROP VIEW v;";
        assert_eq!(requests(script), ["SET a = 1; SELECT 1", "; COPY t TO 'x'", "; DROP VIEW v;"]);
        assert_eq!(
            requests(script).into_iter().map(writes).collect::<Vec<_>>(),
            [false, true, false]
        );
        assert_eq!(requests("SELECT 1; SELEC 2"), ["SELECT 1; SELEC 2"]);
    }

    #[test]
    fn long_chains_are_refused_and_long_lists_are_not() {
        let many = |item: &str| item.repeat(2 * CHAINED_OPERATORS_MAX);
        for chain in ["+ 1", "+ f(1, 2)", ", 1 UNION SELECT 1", "+ CASE WHEN a THEN 1 END"] {
            assert!(parse(&format!("SELECT 1 {}", many(&format!("{chain} ")))).is_err(), "{chain}");
        }
        assert!(parse(&format!("SELECT 1 IN (0 {})", many(", -1"))).is_ok());
        assert!(parse(&format!("SELECT 1 FROM t {}", many(", t"))).is_err());
        assert!(
            parse(&format!("WITH t AS (SELECT 1) {} SELECT 1", many(", t AS (SELECT 1)"))).is_err()
        );
        assert!(parse(&format!("SELECT 1 {}", "UNION ALL SELECT 1 AS n ".repeat(2000))).is_ok());
    }
}
