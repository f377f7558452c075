//! Reads the definitions from before cluster version 6, which are in DataFusion's dialect, as statements of today's.
//!
//! They keep their meaning: `^` is an exclusive or, `FLOAT` has 32 bits, and operators bind as they did. Only `||` and the
//! operators of JSON bind as in PostgreSQL, because `value ->> 'a' || 'b'` was NULL.

mod floats;
mod parentheses;

use std::any::TypeId;
use std::ops::ControlFlow::{self, Continue};

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::BinaryOperator::{And, BitwiseXor, Or, PGBitwiseXor};
use datafusion::sql::sqlparser::ast::{
    Expr, Ident, ObjectName, Statement as Standard, TableFactor, UnaryOperator, Value, VisitMut,
    VisitorMut, visit_expressions_mut,
};
use datafusion::sql::sqlparser::dialect::{Dialect, GenericDialect, Precedence};
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};

pub(in crate::sql) use self::floats::table_with_reals;
use super::tokens::with_plain_text;
use super::{Parsed, parse_in};
use crate::error::Error;
use crate::sql::postgres::catalog;
use crate::sql::postgres::columns::name_series_values;
use crate::sql::syntax::{parts_of, standard, take};

/// DataFusion's dialect, with the corrected operators.
#[derive(Debug)]
struct Corrected;

impl Dialect for Corrected {
    fn dialect(&self) -> TypeId {
        TypeId::of::<GenericDialect>()
    }

    fn is_identifier_start(&self, character: char) -> bool {
        GenericDialect.is_identifier_start(character)
    }

    fn is_identifier_part(&self, character: char) -> bool {
        GenericDialect.is_identifier_part(character)
    }

    supports_additions!();
    supports!(
        supports_limit_by,
        supports_partition_by_after_order_by,
        supports_select_format,
        supports_settings,
    );

    fn prec_value(&self, precedence: Precedence) -> u8 {
        match precedence {
            Precedence::PgOther => self.prec_value(Precedence::Eq) + 1,
            other => 2 * GenericDialect.prec_value(other),
        }
    }

    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        let concatenates = parser.peek_token_ref().token == Token::StringConcat;
        concatenates.then(|| Ok(self.prec_value(Precedence::PgOther)))
    }
}

/// Parses a stored definition, and translates it.
pub(in crate::sql) fn parse(text: &str) -> Result<Parsed<'_>, Error> {
    let mut statement = parse_by(&Corrected, text)?;
    if let Some(view) = standard(&mut statement) {
        _ = view.visit(&mut Translator);
        name_series_values(view);
    } else {
        statement = parse_by(&Corrected, &table_with_reals(text)?)?;
    }
    Ok(Parsed { text, statement })
}

/// Whether release 0.5 parses a text as `statement`, and means the same by it.
pub(in crate::sql) fn agrees(text: &str, statement: &Statement) -> bool {
    parse_by(&GenericDialect, text).is_ok_and(|theirs| theirs == *statement)
        && parse(text).is_ok_and(|translated| translated.statement == *statement)
}

/// Changes the texts that the library would print with too few quotes.
pub(in crate::sql) fn make_printable(view: &mut Standard) {
    let _: ControlFlow<()> = visit_expressions_mut(view, |expression| {
        if let Expr::Value(literal) = expression
            && let Value::SingleQuotedString(text) = &mut literal.value
            && (text.contains("''") || text.contains("\\'"))
        {
            literal.value = Value::EscapedStringLiteral(std::mem::take(text));
        }
        Continue(())
    });
}

fn tokens_of(text: &str) -> Result<Vec<TokenWithSpan>, Error> {
    let tokens = Tokenizer::new(&GenericDialect, text).tokenize_with_location();
    let tokens = tokens.map_err(|error| Error::invalid(format!("SQL error: {error}")))?;
    let kept = tokens.into_iter().filter(|token| !matches!(token.token, Token::Whitespace(_)));
    Ok(kept.map(|token| TokenWithSpan { token: with_plain_text(token.token), ..token }).collect())
}

fn parse_by(dialect: &dyn Dialect, text: &str) -> Result<Statement, Error> {
    let mut statement = parse_in(dialect, tokens_of(text)?)?;
    if let Some(view) = standard(&mut statement) {
        let _: ControlFlow<()> = visit_expressions_mut(view, |expression| {
            regroup(expression);
            Continue(())
        });
    }
    Ok(statement)
}

/// The library reads `a IS DISTINCT FROM b AND c` as `a IS DISTINCT FROM (b AND c)`. Written parentheses are nodes of their own, so
/// this can move each weaker operator back up.
fn regroup(expression: &mut Expr) {
    let (last, weaker): (_, &[_]) = match expression {
        Expr::IsDistinctFrom(_, last)
        | Expr::IsNotDistinctFrom(_, last)
        | Expr::UnaryOp { op: UnaryOperator::Not, expr: last } => (last, &[And, Or]),
        Expr::BinaryOp { op: And, right, .. } => (right, &[Or]),
        _ => return,
    };
    if let Expr::BinaryOp { left, op, right } = &mut **last
        && weaker.contains(op)
    {
        let (op, rest) = (op.clone(), take(right));
        **last = take(left);
        regroup(expression);
        *expression = Expr::BinaryOp { left: take(expression).into(), op, right: rest.into() };
    }
}

struct Translator;

impl VisitorMut for Translator {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        match factor {
            TableFactor::Table { args: Some(call), .. } => {
                call.args.iter_mut().for_each(floats::translate_option);
            }
            // The catalog did not hide a table of the same name.
            TableFactor::Table { name, .. } if catalog::table_named(name).is_some() => {
                if let [table] = &parts_of(name)[..] {
                    *name = vec![Ident::new("public"), Ident::with_quote('"', table)].into();
                }
            }
            _ => {}
        }
        Continue(())
    }

    fn post_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<()> {
        match expression {
            Expr::BinaryOp { op: op @ BitwiseXor, .. } => *op = PGBitwiseXor,
            Expr::Cast { data_type, .. } => floats::translate_cast(data_type),
            Expr::TypedString(typed) => floats::translate_type(&mut typed.data_type),
            // It returned an array.
            Expr::Function(call) if parts_of(&call.name) == ["json_object_keys"] => {
                call.name = ObjectName::from(vec![Ident::new("json_keys")]);
            }
            _ => {}
        }
        parentheses::add(expression);
        Continue(())
    }
}
