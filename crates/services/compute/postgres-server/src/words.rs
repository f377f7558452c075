//! Reads the few statements that a connection handles itself, token by token. A syntax tree could overflow this thread's stack.

use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::error::{Error, Result};

/// The tokens that are left, without whitespace.
pub(crate) struct Words<'a>(pub(crate) &'a [TokenWithSpan]);

impl Words<'_> {
    /// Takes these keywords and signs if all of them come next. Spaces separate them.
    pub(crate) fn take(&mut self, words: &str) -> bool {
        let mut rest = self.0.iter();
        let is_next = words
            .split(' ')
            .all(|word| rest.next().is_some_and(|it| it.to_string().eq_ignore_ascii_case(word)));
        if is_next {
            self.0 = rest.as_slice();
        }
        is_next
    }

    pub(crate) fn take_any(&mut self, choices: &[&str]) -> bool {
        choices.iter().any(|it| self.take(it))
    }

    /// Takes a name, a number or a text in quotes.
    pub(crate) fn value(&mut self) -> Result<String> {
        let sign = if self.take("-") { "-" } else { "" };
        let value = match self.0.first().map(|it| &it.token) {
            Some(Token::Word(word)) if word.quote_style.is_none() => &word.value.to_lowercase(),
            Some(Token::Word(word)) => &word.value,
            Some(Token::Number(text, _) | Token::SingleQuotedString(text)) => text,
            _ => return Err(self.unexpected()),
        };
        self.0 = &self.0[1..];
        Ok(format!("{sign}{value}"))
    }

    pub(crate) fn unexpected(&self) -> Error {
        Error::syntax(match self.0.first() {
            Some(token) => format!("syntax error at or near \"{token}\"{}", token.span.start),
            None => "syntax error at end of input".to_owned(),
        })
    }
}
