//! Synod's dialect: PostgreSQL's operators and their precedence, with DataFusion's additions, such as `* EXCEPT` and `{'a': 1}`.

use std::any::TypeId;
use std::cell::Cell;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Statement, UnaryOperator, Visit, Visitor,
};
use datafusion::sql::sqlparser::dialect::{Dialect, GenericDialect, PostgreSqlDialect, Precedence};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::keyword;
use crate::sql::limits::{COPIED_DEPTH_MAX, PARSER_STEPS_BASE, PARSER_STEPS_PER_TOKEN};

type Parsed<T> = Result<T, ParserError>;

/// How tightly an operator binds, from the weakest on. See "Operator Precedence" in PostgreSQL's manual.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(super) enum Binding {
    None,
    Or,
    And,
    Not,
    Is,
    Comparison,
    /// `BETWEEN`, `IN`, `LIKE` and `SIMILAR TO`.
    Membership,
    /// Such as `||`, `->>`, `&` and `~`.
    Other,
    /// The keyword, which PostgreSQL lacks.
    Xor,
    Sum,
    Product,
    Power,
    Zone,
    Collation,
    Sign,
    Cast,
    Field,
}

#[derive(Debug)]
pub(super) struct Grammar {
    /// The operands that may still be read. The parser backtracks, which takes exponential time for some nested calls.
    steps: Cell<usize>,
}

impl Grammar {
    pub(super) fn for_tokens(count: usize) -> Self {
        Self { steps: Cell::new(PARSER_STEPS_BASE + PARSER_STEPS_PER_TOKEN * count) }
    }

    fn spend(&self, steps: usize) -> Parsed<()> {
        let rest = self.steps.get().checked_sub(steps);
        self.steps.set(rest.unwrap_or(0));
        rest.map(drop).ok_or(ParserError::RecursionLimitExceeded)
    }

    /// The library only lends the left side of an operator to a dialect.
    fn copy(&self, left: &Expr) -> Parsed<Box<Expr>> {
        let mut size = Size::default();
        if left.visit(&mut size).is_break() {
            return Err(ParserError::RecursionLimitExceeded);
        }
        self.spend(size.parts)?;
        Ok(left.clone().into())
    }

    /// Reads the operators that the library lacks, or whose right side it extends too far.
    fn infix(&self, parser: &mut Parser<'_>, left: &Expr, precedence: u8) -> Parsed<Option<Expr>> {
        use BinaryOperator::{PGBitwiseXor, PGExp};
        use Keyword::{BETWEEN, COLLATE, DISTINCT, FROM, IS, NOT, SYMMETRIC};
        let right = |parser: &mut Parser<'_>| parser.parse_subexpr(precedence).map(Box::new);
        let expression = if parser.consume_token(&Token::Caret) {
            Expr::BinaryOp { left: self.copy(left)?, op: PGExp, right: right(parser)? }
        } else if parser.consume_token(&Token::Sharp) {
            Expr::BinaryOp { left: self.copy(left)?, op: PGBitwiseXor, right: right(parser)? }
        } else if parser.parse_keywords(&[IS, DISTINCT, FROM]) {
            Expr::IsDistinctFrom(self.copy(left)?, right(parser)?)
        } else if parser.parse_keywords(&[IS, NOT, DISTINCT, FROM]) {
            Expr::IsNotDistinctFrom(self.copy(left)?, right(parser)?)
        } else if parser.parse_keyword(COLLATE) {
            Expr::Collate { expr: self.copy(left)?, collation: parser.parse_object_name(false)? }
        } else if is_isnull(&parser.peek_token_ref().token) {
            parser.advance_token();
            Expr::IsNull(self.copy(left)?)
        } else if parser.parse_keywords(&[BETWEEN, SYMMETRIC])
            || parser.parse_keywords(&[NOT, BETWEEN, SYMMETRIC])
        {
            let text = "BETWEEN SYMMETRIC is not supported: use least() and greatest()";
            return Err(ParserError::ParserError(text.to_owned()));
        } else {
            return Ok(None);
        };
        Ok(Some(expression))
    }
}

impl Dialect for Grammar {
    /// The library has some of the additions only for this type.
    fn dialect(&self) -> TypeId {
        TypeId::of::<GenericDialect>()
    }

    fn is_identifier_start(&self, character: char) -> bool {
        PostgreSqlDialect {}.is_identifier_start(character)
    }

    fn is_identifier_part(&self, character: char) -> bool {
        PostgreSqlDialect {}.is_identifier_part(character)
    }

    fn is_reserved_for_identifier(&self, word: Keyword) -> bool {
        PostgreSqlDialect {}.is_reserved_for_identifier(word)
    }

    supports_additions!();
    supports!(supports_notnull_operator);

    fn prec_value(&self, precedence: Precedence) -> u8 {
        let binding = match precedence {
            Precedence::Colon => Binding::None,
            Precedence::Or => Binding::Or,
            Precedence::And => Binding::And,
            Precedence::UnaryNot => Binding::Not,
            Precedence::Is => Binding::Is,
            Precedence::Eq => Binding::Comparison,
            Precedence::Between | Precedence::Like => Binding::Membership,
            Precedence::Ampersand | Precedence::Caret | Precedence::PgOther | Precedence::Pipe => {
                Binding::Other
            }
            Precedence::Xor => Binding::Xor,
            Precedence::PlusMinus => Binding::Sum,
            Precedence::MulDivModOp => Binding::Product,
            Precedence::AtTz => Binding::Zone,
            Precedence::DoubleColon => Binding::Cast,
            Precedence::Period => Binding::Field,
        };
        binding as u8
    }

    /// Has the operators that the library puts in another class than PostgreSQL does.
    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Parsed<u8>> {
        let next = parser.peek_token_ref();
        let binding = match (&next.token, keyword(next)) {
            (Token::Caret, _) => Binding::Power,
            (
                Token::CaretAt
                | Token::DoubleTilde
                | Token::DoubleTildeAsterisk
                | Token::ExclamationMarkDoubleTilde
                | Token::ExclamationMarkDoubleTildeAsterisk
                | Token::ExclamationMarkTilde
                | Token::ExclamationMarkTildeAsterisk
                | Token::StringConcat
                | Token::Tilde
                | Token::TildeAsterisk,
                _,
            ) => Binding::Other,
            (_, Keyword::OPERATOR) if parser.peek_nth_token_ref(1).token == Token::LParen => {
                Binding::Other
            }
            (_, Keyword::OPERATOR) => Binding::None,
            (_, Keyword::COLLATE) => Binding::Collation,
            (token, _) if is_isnull(token) => Binding::Is,
            _ => return None,
        };
        Some(Ok(binding as u8))
    }

    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Parsed<Expr>> {
        if let Err(error) = self.spend(1) {
            return Some(Err(error));
        }
        let next = parser.peek_token_ref();
        let (op, binding) = match (&next.token, keyword(next)) {
            (Token::Minus, _) => (UnaryOperator::Minus, Binding::Sign),
            (Token::Plus, _) => (UnaryOperator::Plus, Binding::Sign),
            (Token::Tilde, _) => (UnaryOperator::BitwiseNot, Binding::Other),
            (Token::AtSign, _) => (UnaryOperator::PGAbs, Binding::Other),
            (Token::PGSquareRoot, _) => (UnaryOperator::PGSquareRoot, Binding::Other),
            (Token::PGCubeRoot, _) => (UnaryOperator::PGCubeRoot, Binding::Other),
            (_, Keyword::NOT) if keyword(parser.peek_nth_token_ref(1)) == Keyword::EXISTS => {
                (UnaryOperator::Not, Binding::Not)
            }
            _ => return None,
        };
        parser.advance_token();
        Some(parser.parse_subexpr(binding as u8).map(|operand| unary(op, operand)))
    }

    fn parse_infix(
        &self,
        parser: &mut Parser<'_>,
        left: &Expr,
        precedence: u8,
    ) -> Option<Parsed<Expr>> {
        self.infix(parser, left, precedence).transpose()
    }

    /// The library has no `ALTER VIEW ... RENAME`, so this reads it as `ALTER TABLE`.
    fn parse_statement(&self, parser: &mut Parser<'_>) -> Option<Parsed<Statement>> {
        let alters_view = parser.parse_keywords(&[Keyword::ALTER, Keyword::VIEW]);
        alters_view.then(|| parser.parse_alter_table(false))
    }
}

fn unary(op: UnaryOperator, operand: Expr) -> Expr {
    match operand {
        Expr::Exists { subquery, negated } if op == UnaryOperator::Not => {
            Expr::Exists { subquery, negated: !negated }
        }
        operand => Expr::UnaryOp { op, expr: operand.into() },
    }
}

/// Measures an expression. Breaks if it is too deep to be copied.
#[derive(Default)]
struct Size {
    parts: usize,
    depth: usize,
}

impl Visitor for Size {
    type Break = ();

    fn pre_visit_expr(&mut self, _: &Expr) -> ControlFlow<()> {
        self.parts += 1;
        self.depth += 1;
        if self.depth > COPIED_DEPTH_MAX {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }

    fn post_visit_expr(&mut self, _: &Expr) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }
}

fn is_isnull(token: &Token) -> bool {
    let Token::Word(word) = token else { return false };
    word.quote_style.is_none() && word.value.eq_ignore_ascii_case("isnull")
}
