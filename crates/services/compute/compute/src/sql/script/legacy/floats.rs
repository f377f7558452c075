//! Writes `REAL` for a `FLOAT` of 32 bits.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, DataType, ExactNumberInfo, Expr, FunctionArg, Value, visit_expressions_mut,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use super::tokens_of;
use crate::error::Error;
use crate::sql::script::{keyword, replaced};
use crate::tables::named;

/// The options of files whose values are lists of columns.
const LIST_OPTIONS: [&str; 3] = ["columns", "dtypes", "types"];

/// Only in a cast did the precision count.
pub(super) fn translate_cast(data_type: &mut DataType) {
    if !matches!(data_type, DataType::Float(ExactNumberInfo::Precision(25..))) {
        translate_type(data_type);
    }
}

pub(super) fn translate_type(data_type: &mut DataType) {
    match data_type {
        DataType::Float(_) => *data_type = DataType::Real,
        DataType::Array(
            ArrayElemTypeDef::AngleBracket(item) | ArrayElemTypeDef::SquareBracket(item, _),
        ) => translate_type(item),
        DataType::Struct(fields, _) => {
            fields.iter_mut().for_each(|field| translate_type(&mut field.field_type));
        }
        _ => {}
    }
}

/// For an argument such as `columns => 'id INT, share FLOAT'` or `types => {'share': 'FLOAT'}`.
pub(super) fn translate_option(argument: &mut FunctionArg) {
    let Some((name, value)) = named(argument) else { return };
    if !is_list_option(&name.value) {
        return;
    }
    let start = if matches!(value, Expr::Dictionary(_)) { "(name " } else { "(" };
    let _: ControlFlow<()> = visit_expressions_mut(argument, |part| {
        if let Expr::Value(literal) = part
            && let Value::SingleQuotedString(list) = &mut literal.value
        {
            *list = list_with_reals(start, list);
        }
        ControlFlow::Continue(())
    });
}

/// The text of `CREATE EXTERNAL TABLE`. The library prints that statement only in part.
pub(in crate::sql) fn table_with_reals(text: &str) -> Result<String, Error> {
    let tokens = tokens_of(text)?;
    let start = tokens.iter().position(|token| token.token == Token::LParen);
    let mut edits = Vec::new();
    let mut is_in_options = false;
    for at in start.map_or(tokens.len(), |start| start + 1)..tokens.len() {
        is_in_options |= tokens[at - 1].token == Token::LParen
            && at >= 2
            && keyword(&tokens[at - 2]) == Keyword::OPTIONS;
        match &tokens[at].token {
            Token::SingleQuotedString(list) if is_in_options => {
                let translated = list_with_reals("(", list);
                if translated != *list && is_list_option(&tokens[at - 1].to_string()) {
                    edits.push((tokens[at].span, format!("'{}'", translated.replace('\'', "''"))));
                }
            }
            Token::RParen => is_in_options = false,
            _ if !is_in_options && is_float_type(&tokens, at) => {
                let last = last_of_type(&tokens[at..]);
                edits.push((tokens[at].span.union(&last.span), "REAL".to_owned()));
            }
            _ => {}
        }
    }
    Ok(replaced(text, edits))
}

fn is_list_option(name: &str) -> bool {
    let name = name.to_lowercase();
    LIST_OPTIONS.contains(&name.trim_matches(['\'', '"']).trim_start_matches("format."))
}

/// `start` makes the text the beginning of a table's columns. An invalid one stays, and fails when it is used.
fn list_with_reals(start: &str, list: &str) -> String {
    let translated = table_with_reals(&format!("{start}{list}"));
    translated.map_or_else(|_| list.to_owned(), |text| text[start.len()..].to_owned())
}

/// Tells the type from a column or a field of that name.
fn is_float_type(tokens: &[TokenWithSpan], at: usize) -> bool {
    let precedes_word = matches!(tokens.get(at + 1).map(|next| &next.token), Some(Token::Word(_)));
    keyword(&tokens[at]) == Keyword::FLOAT
        && match tokens[at - 1].token {
            Token::Word(_) | Token::Colon => true,
            Token::Lt => !precedes_word,
            _ => false,
        }
}

/// The end of `FLOAT` or `FLOAT(24)`.
fn last_of_type(tokens: &[TokenWithSpan]) -> &TokenWithSpan {
    let has_precision = tokens.get(1).is_some_and(|next| next.token == Token::LParen);
    let closing = tokens.iter().find(|token| token.token == Token::RParen);
    closing.filter(|_| has_precision).unwrap_or(&tokens[0])
}
