//! DataFusion's optimizer turns a constant regular expression into `LIKE` without escaping its backslashes, and `x ~ '.*'` into a
//! test that is false for NULL. Its `LIKE` has no `ESCAPE` but the backslash.

use std::mem::take;

use datafusion::functions::expr_fn::regexp_replace;
use datafusion::logical_expr::{BinaryExpr, Expr, Like, Operator, binary_expr, lit};

use super::times::text_of;

pub(super) fn correct(mut expression: Expr) -> Expr {
    use Operator::{RegexIMatch, RegexMatch, RegexNotIMatch, RegexNotMatch};
    match &mut expression {
        Expr::BinaryExpr(BinaryExpr {
            op: RegexMatch | RegexIMatch | RegexNotMatch | RegexNotIMatch,
            right: pattern,
            ..
        }) => protect(pattern),
        Expr::ScalarFunction(call) if call.name() == "regexp_like" => {
            call.args.iter_mut().skip(1).take(1).for_each(protect)
        }
        Expr::Like(like) => escape_with_backslash(like),
        _ => {}
    }
    expression
}

/// Puts a pattern into a group, which the optimizer leaves alone.
fn protect(pattern: &mut Expr) {
    if let Some(text) = text_of(pattern) {
        if text == ".*" || text.contains('\\') {
            *pattern = lit(format!("({text})"));
        }
        return;
    }
    let is_computed = !matches!(pattern, Expr::Literal(..) | Expr::Placeholder(_));
    if is_computed && !pattern.any_column_refs() {
        let opened = binary_expr(lit("("), Operator::StringConcat, take(pattern));
        *pattern = binary_expr(opened, Operator::StringConcat, lit(")"));
    }
}

fn escape_with_backslash(like: &mut Like) {
    let Some(escape) = like.escape_char.take_if(|escape| *escape != '\\') else { return };
    let escaped = format!(r"{}(.)|(\\)", regex::escape(&escape.to_string()));
    let pattern = take(&mut like.pattern);
    *like.pattern = regexp_replace(*pattern, lit(escaped), lit(r"\${1}${2}"), Some(lit("gs")));
}
