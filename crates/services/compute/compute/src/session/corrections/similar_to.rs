//! DataFusion takes the pattern of `SIMILAR TO` for a regular expression. This translates it into one.

use datafusion::error::Result;
use datafusion::logical_expr::{Expr, lit};

use crate::error::Error;
use crate::session::functions::REGEXP_LIKE;

pub(super) fn correct(expression: Expr) -> Result<Expr> {
    let Expr::SimilarTo(like) = expression else { return Ok(expression) };
    let pattern = like.pattern.as_literal().and_then(|it| it.try_as_str()?);
    let pattern = pattern.ok_or_else(|| {
        Error::invalid("SIMILAR TO is not supported without a constant pattern: use LIKE or ~")
    })?;
    let (mut characters, mut translated, mut is_in_class) = (pattern.chars(), String::new(), false);
    while let Some(character) = characters.next() {
        is_in_class = (is_in_class || character == '[') && character != ']';
        match character {
            _ if character == like.escape_char.unwrap_or('\\') => {
                translated.extend(['\\'].into_iter().chain(characters.next()))
            }
            '%' if !is_in_class => translated += ".*",
            '_' if !is_in_class => translated += ".",
            '.' | '^' | '$' | '\\' if !is_in_class => translated.extend(['\\', character]),
            other => translated.push(other),
        }
    }
    let matches = REGEXP_LIKE.call([*like.expr, lit(format!("^(?:{translated})$"))]);
    Ok(if like.negated { !matches } else { matches })
}
