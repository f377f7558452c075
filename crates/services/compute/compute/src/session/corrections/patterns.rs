//! Gives the operators of patterns PostgreSQL's meaning.
//!
//! DataFusion's regular expressions are those of the `regex` crate. Its `LIKE` has no `ESCAPE` but the backslash, and its `ILIKE`
//! takes more letters for equal than `lower` does.

use std::mem::take;

use datafusion::logical_expr::{BinaryExpr, Expr, Like, Operator, lit};

use crate::session::functions::{REGEXP_LIKE, REGEXP_REPLACE, lower};

pub(super) fn correct(expression: Expr) -> Expr {
    use Operator::{
        ILikeMatch, LikeMatch, NotILikeMatch, NotLikeMatch, RegexIMatch, RegexMatch,
        RegexNotIMatch, RegexNotMatch,
    };
    match expression {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op {
            RegexMatch => REGEXP_LIKE.call([*left, *right]),
            RegexIMatch => REGEXP_LIKE.call([*left, *right, lit("i")]),
            RegexNotMatch => !REGEXP_LIKE.call([*left, *right]),
            RegexNotIMatch => !REGEXP_LIKE.call([*left, *right, lit("i")]),
            LikeMatch | NotLikeMatch => {
                correct_like(Like::new(op == NotLikeMatch, left, right, None, false))
            }
            ILikeMatch | NotILikeMatch => {
                correct_like(Like::new(op == NotILikeMatch, left, right, None, true))
            }
            _ => Expr::BinaryExpr(BinaryExpr { left, op, right }),
        },
        Expr::Like(like) => correct_like(like),
        other => other,
    }
}

fn correct_like(mut like: Like) -> Expr {
    if let Some(escape) = like.escape_char.take_if(|escape| *escape != '\\') {
        let escaped = format!(r"\U{:08X}(.)|(\\)", u32::from(escape));
        let arguments = [take(&mut *like.pattern), lit(escaped), lit(r"\\\1\2"), lit("g")];
        *like.pattern = REGEXP_REPLACE.call(arguments);
    }
    if take(&mut like.case_insensitive) {
        *like.expr = lower(take(&mut like.expr));
        *like.pattern = lower(take(&mut like.pattern));
    }
    Expr::Like(like)
}
