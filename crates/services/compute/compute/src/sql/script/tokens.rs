//! Splits a text into PostgreSQL's tokens.

use std::any::TypeId;

use datafusion::sql::sqlparser::dialect::{Dialect, PostgreSqlDialect};
use datafusion::sql::sqlparser::tokenizer::{
    Span, Token, TokenWithSpan, Tokenizer, TokenizerError, Whitespace,
};

/// PostgreSQL's words, literals and comments, and names in backticks.
///
/// It has no operators of users. The library would take the `>=-` of `a>=-1` for one.
#[derive(Debug)]
struct Lexicon;

impl Dialect for Lexicon {
    fn dialect(&self) -> TypeId {
        TypeId::of::<PostgreSqlDialect>()
    }

    fn is_delimited_identifier_start(&self, character: char) -> bool {
        matches!(character, '"' | '`')
    }

    fn is_identifier_start(&self, character: char) -> bool {
        PostgreSqlDialect {}.is_identifier_start(character) && !character.is_whitespace()
    }

    fn is_identifier_part(&self, character: char) -> bool {
        PostgreSqlDialect {}.is_identifier_part(character) && !character.is_whitespace()
    }

    supports!(
        supports_nested_comments,
        supports_numeric_literal_underscores,
        supports_pipe_operator,
        supports_string_escape_constant,
        supports_unicode_string_literal,
    );
}

/// The tokens of a text, without spaces and comments. Every kind of text literal becomes a plain one.
///
/// # Errors
///
/// A literal, a quoted name or a comment is not closed, or is invalid.
pub fn tokenize(text: &str) -> Result<Vec<TokenWithSpan>, TokenizerError> {
    let mut tokens: Vec<TokenWithSpan> = Vec::new();
    let mut is_on_new_line = false;
    let mut has_escapes = false;
    for TokenWithSpan { token, span } in Tokenizer::new(&Lexicon, text).tokenize_with_location()? {
        if let Token::Whitespace(space) = &token {
            is_on_new_line |=
                matches!(space, Whitespace::Newline | Whitespace::SingleLineComment { .. });
            continue;
        }
        let follows_line_break = std::mem::take(&mut is_on_new_line);
        if let Some(last) = tokens.last_mut() {
            if let (Token::SingleQuotedString(start), Token::SingleQuotedString(rest)) =
                (&mut last.token, &token)
                && follows_line_break
            {
                if has_escapes && rest.contains('\\') {
                    let message = "escapes in a continued text are not supported: use ||".into();
                    return Err(TokenizerError { message, location: span.start });
                }
                start.push_str(rest);
                last.span.end = span.end;
                continue;
            }
            if let Some(operator) = joined_operator(last, &token, span) {
                *last = operator;
                continue;
            }
        }
        has_escapes =
            matches!(token, Token::EscapedStringLiteral(_) | Token::UnicodeStringLiteral(_));
        let token = match token {
            Token::Placeholder(name) if name == "?" => Token::Question,
            other => with_plain_text(other),
        };
        tokens.push(TokenWithSpan { token, span });
    }
    Ok(tokens)
}

/// `?|` and `?&`. The library has them only together with the operators of geometry.
fn joined_operator(last: &TokenWithSpan, next: &Token, span: Span) -> Option<TokenWithSpan> {
    let token = match (&last.token, next) {
        (Token::Question, Token::Pipe) => Token::QuestionPipe,
        (Token::Question, Token::Ampersand) => Token::QuestionAnd,
        _ => return None,
    };
    (last.span.end == span.start).then(|| TokenWithSpan { token, span: last.span.union(&span) })
}

pub(super) fn with_plain_text(token: Token) -> Token {
    match token {
        Token::DollarQuotedString(quoted) => Token::SingleQuotedString(quoted.value),
        Token::EscapedStringLiteral(text)
        | Token::NationalStringLiteral(text)
        | Token::UnicodeStringLiteral(text) => Token::SingleQuotedString(text),
        other => other,
    }
}
