//! Bounds the work for a statement before DataFusion's planner gets it: see `session/complexity.rs`.

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, GroupByExpr, ObjectName, Query, Select, Statement as Standard,
    TableFactor, Value, ValueWithSpan, VisitMut, VisitorMut, visit_expressions,
};

use super::{standard, take};
use crate::error::Error;
use crate::limits::{GROUPING_SETS_MAX, SELECTED_ITEMS_MAX};
use crate::session::complexity::{Cost, check_expansion, too_complex};

/// Lets a visitor rewrite a statement, and stops it if its copies of operands multiply an expression.
pub(in crate::sql) fn rewrite_bounded<V: VisitorMut<Break = Error>>(
    statement: &mut Standard,
    rewriter: &mut V,
) -> Result<(), Error> {
    let mut bounded = Bounded { rewriter, visited: 0, starts: Vec::new() };
    statement.visit(&mut bounded).break_value().map_or(Ok(()), Err)
}

struct Bounded<'a, V> {
    rewriter: &'a mut V,
    /// The number of expressions that were visited.
    visited: usize,
    /// That number at the start of each expression around the visited one.
    starts: Vec<usize>,
}

/// Passes these visits on to the rewriter.
macro_rules! delegate {
    ($($method:ident: $node:ty),*) => {$(
        fn $method(&mut self, node: &mut $node) -> ControlFlow<Error> {
            self.rewriter.$method(node)
        }
    )*};
}

impl<V: VisitorMut<Break = Error>> VisitorMut for Bounded<'_, V> {
    type Break = Error;

    delegate!(
        pre_visit_query: Query, post_visit_query: Query,
        pre_visit_relation: ObjectName, post_visit_relation: ObjectName,
        pre_visit_select: Select, post_visit_select: Select,
        pre_visit_statement: Standard, post_visit_statement: Standard,
        pre_visit_table_factor: TableFactor, post_visit_table_factor: TableFactor,
        pre_visit_value: ValueWithSpan, post_visit_value: ValueWithSpan
    );

    fn pre_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Error> {
        self.starts.push(self.visited);
        self.visited += 1;
        self.rewriter.pre_visit_expr(expression)
    }

    fn post_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Error> {
        let written = self.visited - self.starts.pop().expect("each visit has a start");
        self.rewriter.post_visit_expr(expression)?;
        if is_link(expression) {
            return ControlFlow::Continue(());
        }
        flow(check_expansion(written, count_parts(expression)))
    }
}

/// Whether an expression can be a link of a long chain. Measuring each link would take quadratic time.
fn is_link(expression: &Expr) -> bool {
    use BinaryOperator::{And, Minus, Multiply, Or, Plus, StringConcat};
    matches!(
        expression,
        Expr::BinaryOp { op: And | Minus | Multiply | Or | Plus | StringConcat, .. }
    )
}

fn count_parts(expression: &Expr) -> usize {
    let mut parts = 0;
    let ControlFlow::<std::convert::Infallible>::Continue(()) =
        visit_expressions(expression, |_| {
            parts += 1;
            ControlFlow::Continue(())
        });
    parts
}

pub(super) fn flow(checked: Result<(), Error>) -> ControlFlow<Error> {
    checked.map_or_else(ControlFlow::Break, ControlFlow::Continue)
}

/// Makes nested `CASE`s cheap to plan, and refuses a statement that stays too costly.
pub(in crate::sql) fn limit_cost(statement: &mut Statement) -> Result<(), Error> {
    let Some(statement) = standard(statement) else { return Ok(()) };
    statement.visit(&mut Estimator::default()).break_value().map_or(Ok(()), Err)
}

#[derive(Default)]
struct Estimator {
    /// For each expression around the visited one, the costs of the operands that were visited.
    operands: Vec<Vec<Cost>>,
}

impl VisitorMut for Estimator {
    type Break = Error;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        flow(check_select(select))
    }

    fn pre_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<Error> {
        self.operands.push(Vec::new());
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<Error> {
        let operands = self.operands.pop().expect("each visit has a start");
        let cost = match expression {
            Expr::Case { .. } => cheapest_case(expression, operands),
            Expr::Nested(_) => operands[0],
            _ => Cost::of_call(&operands),
        };
        if let Some(siblings) = self.operands.last_mut() {
            siblings.push(cost);
        }
        flow(cost.check())
    }
}

/// Moves a costly first result to `ELSE`, compares costly conditions with `true`, and returns the cost of the `CASE`.
fn cheapest_case(case: &mut Expr, mut operands: Vec<Cost>) -> Cost {
    let Expr::Case { operand, conditions, else_result, .. } = &mut *case else {
        unreachable!("the caller has matched it")
    };
    if operand.is_none() && operands.chunks_exact(2).any(|branch| branch[0].is_multiplied()) {
        *operand = Some(Expr::value(Value::Boolean(true)).into());
        operands.insert(0, Cost::of_call(&[]));
    }
    let is_searched = operand.is_none();
    let results = conditions.iter().map(|branch| &branch.result).chain(else_result.as_deref());
    let cost_at = |branch: usize| {
        operands[(usize::from(!is_searched) + 2 * branch + 1).min(operands.len() - 1)]
    };
    let mut typed =
        results.enumerate().filter(|(_, result)| !is_null(result)).map(|(branch, _)| branch);
    let (first, second) = (typed.next(), typed.next());
    let mut first_cost = first.map(cost_at).unwrap_or_default();
    let can_copy_operand = operand
        .as_deref()
        .is_none_or(|value| matches!(value, Expr::Identifier(_) | Expr::CompoundIdentifier(_)));
    let can_move = first == Some(0) && can_copy_operand && first_cost.is_multiplied();
    if let Some(cheaper) = second.map(cost_at).filter(|cost| can_move && !cost.is_multiplied()) {
        move_first_result_last(case);
        first_cost = cheaper;
    }
    Cost::of_case(&operands, first_cost, is_searched)
}

fn is_null(result: &Expr) -> bool {
    matches!(result, Expr::Value(literal) if literal.value == Value::Null)
}

/// Turns `CASE WHEN c THEN a rest END` into `CASE WHEN c IS NOT TRUE THEN CASE rest END ELSE a END`.
fn move_first_result_last(case: &mut Expr) {
    let mut rest = take(case);
    let Expr::Case { operand, conditions, else_result, case_token, end_token } = &mut rest else {
        unreachable!("the caller has matched it")
    };
    let (case_token, end_token) = (case_token.clone(), end_token.clone());
    let mut branch = conditions.remove(0);
    let mut condition = take(&mut branch.condition);
    if let Some(value) = operand {
        condition = super::binary(value.as_ref().clone(), BinaryOperator::Eq, condition);
    }
    branch.condition = Expr::IsNotTrue(Expr::Nested(condition.into()).into());
    if conditions.is_empty() {
        rest = *else_result.take().expect("the CASE has a second result");
    }
    let costly = std::mem::replace(&mut branch.result, rest);
    *case = Expr::Case {
        case_token,
        end_token,
        operand: None,
        conditions: vec![branch],
        else_result: Some(costly.into()),
    };
}

fn check_select(select: &Select) -> Result<(), Error> {
    if select.projection.len() > SELECTED_ITEMS_MAX {
        return Err(Error::invalid(format!(
            "a select list has more than {SELECTED_ITEMS_MAX} columns, which is the limit"
        )));
    }
    let GroupByExpr::Expressions(keys, _) = &select.group_by else { return Ok(()) };
    if keys.iter().map(count_grouping_sets).fold(1, usize::saturating_mul) > GROUPING_SETS_MAX {
        return Err(too_complex(
            format!("GROUP BY has more than {GROUPING_SETS_MAX} grouping sets"),
            "list those that you need in GROUPING SETS",
        ));
    }
    Ok(())
}

fn count_grouping_sets(key: &Expr) -> usize {
    match key {
        Expr::Cube(keys) => 2_usize.saturating_pow(keys.iter().map(Vec::len).sum::<usize>() as u32),
        Expr::Rollup(keys) => keys.len() + 1,
        Expr::GroupingSets(sets) => sets.len(),
        _ => 1,
    }
}
