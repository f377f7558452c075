//! Splits a text into statements and parses them, for the leader and for clients.

/// Implements these methods of `Dialect` as true.
macro_rules! supports {
    ($($feature:ident),* $(,)?) => {
        $(fn $feature(&self) -> bool { true })*
    };
}

/// The optional syntax of the library that DataFusion plans.
macro_rules! supports_additions {
    () => {
        supports!(
            allow_extract_custom,
            allow_extract_single_quotes,
            support_map_literal_syntax,
            supports_array_typedef_with_brackets,
            supports_bitwise_shift_operators,
            supports_comma_separated_trim,
            supports_cte_without_as,
            supports_data_type_signed_suffix,
            supports_dictionary_syntax,
            supports_empty_projections,
            supports_explain_with_utility_options,
            supports_extract_comma_syntax,
            supports_filter_during_aggregation,
            supports_from_first_select,
            supports_group_by_expr,
            supports_group_by_with_modifier,
            supports_interval_options,
            supports_limit_comma,
            supports_named_fn_args_with_assignment_operator,
            supports_parens_around_table_factor,
            supports_pipe_operator,
            supports_projection_trailing_commas,
            supports_select_wildcard_except,
            supports_select_wildcard_exclude,
            supports_select_wildcard_ilike,
            supports_select_wildcard_rename,
            supports_select_wildcard_replace,
            supports_struct_literal,
            supports_values_as_table_factor,
            supports_window_clause_named_window_reference,
            supports_window_function_null_treatment_arg,
        );
    };
}

mod grammar;
pub(super) mod legacy;
mod tokens;

use std::iter::Peekable;
use std::ops::Range;
use std::str::CharIndices;

use datafusion::sql::parser::{DFParserBuilder, Statement};
use datafusion::sql::sqlparser::ast::Statement as Standard;
use datafusion::sql::sqlparser::dialect::Dialect;
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan};

use self::grammar::Grammar;
pub use self::tokens::tokenize;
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
    /// It creates, renames, drops or sets something, or begins or ends a transaction.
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
                Standard::AlterTable(_)
                | Standard::Commit { .. }
                | Standard::CreateSchema { .. }
                | Standard::CreateView(_)
                | Standard::Drop { .. }
                | Standard::Rollback { .. }
                | Standard::Set(_)
                | Standard::StartTransaction { .. } => Self::Definition,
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
        let Ok(statement) = parse_tokens(tokens) else { return vec![script] };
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
    let tokens = match tokenize(text) {
        Ok(tokens) => tokens,
        Err(error) if error.message.contains("Unterminated") || error.message.contains("EOF") => {
            return None;
        }
        Err(_) => return Some(vec![text]),
    };
    let is_complete = tokens.last().is_none_or(|last| last.token == Token::SemiColon);
    let statements = split(text).ok().filter(|_| is_complete)?;
    Some(statements.into_iter().map(|(place, _)| &text[place]).collect())
}

pub(super) fn parse(text: &str) -> Result<Vec<Parsed<'_>>, Error> {
    let parsed = |(place, tokens): (Range<usize>, _)| {
        Ok(Parsed { text: &text[place], statement: parse_tokens(tokens)? })
    };
    split(text)?.into_iter().map(parsed).collect()
}

/// Parses one statement. Each parameter that is not empty is an expression, and replaces its `$1`.
pub(super) fn parse_with_parameters(text: &str, parameters: &[String]) -> Result<Statement, Error> {
    let mut tokens = Vec::new();
    let mut bytes = text.len();
    for token in tokens_of(text)? {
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
            tokens_of(parameter)?.into_iter().map(|it| TokenWithSpan { span: token.span, ..it }),
        );
    }
    parse_tokens(tokens)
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

pub(super) fn tokens_of(text: &str) -> Result<Vec<TokenWithSpan>, Error> {
    tokenize(text).map_err(|error| Error::invalid(format!("SQL error: {error}")))
}

fn split(text: &str) -> Result<Vec<Tokenized>, Error> {
    let (tokens, mut offsets) = (tokens_of(text)?, Offsets::of(text));
    let statements = tokens.split(|it| it.token == Token::SemiColon).filter_map(|tokens| {
        let (first, last) = (tokens.first()?, tokens.last()?);
        Some((offsets.at(first.span.start)..offsets.at(last.span.end), tokens.to_vec()))
    });
    Ok(statements.collect())
}

fn parse_tokens(tokens: Vec<TokenWithSpan>) -> Result<Statement, Error> {
    let grammar = Grammar::for_tokens(tokens.len());
    parse_in(&grammar, without_materialization(tokens))
}

/// Drops the hint in `WITH name AS [NOT] MATERIALIZED (...)`, which changes no result.
fn without_materialization(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    use Keyword::{AS, MATERIALIZED, NOT};
    let mut kept: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for token in tokens {
        if token.token == Token::LParen {
            let keywords = Vec::from_iter(kept.iter().rev().take(3).map(keyword));
            match keywords[..] {
                [MATERIALIZED, AS, ..] => kept.truncate(kept.len() - 1),
                [MATERIALIZED, NOT, AS] => kept.truncate(kept.len() - 2),
                _ => {}
            }
        }
        kept.push(token);
    }
    kept
}

fn parse_in(dialect: &dyn Dialect, tokens: Vec<TokenWithSpan>) -> Result<Statement, Error> {
    let mut tokens = with_limits_for_fetches(tokens);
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

/// A text with other words at these places, which do not overlap.
pub(super) fn replaced(text: &str, mut edits: Vec<(Span, String)>) -> String {
    edits.sort_by_key(|(span, _)| span.start);
    let mut offsets = Offsets::of(text);
    let mut result = String::new();
    let mut copied = 0;
    for (span, words) in edits {
        result += &text[copied..offsets.at(span.start)];
        result += &words;
        copied = offsets.at(span.end);
    }
    result + &text[copied..]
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
