//! DataFusion evaluates both sides of `AND` and `OR` for all rows, so `WHERE total <> 0 AND part / total > 0.5` divides by zero.
//!
//! This evaluates a condition that can fail only for the rows that the conditions before it leave open, as PostgreSQL does.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, Operator};
use datafusion::physical_expr::expressions::{BinaryExpr, CastExpr, Column, Literal, case, lit};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr, conjunction, split_conjunction};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::{FilterExec, FilterExecBuilder};

use super::plans::has_part;
use super::rewriter::Rewriter;

type Condition = Arc<dyn PhysicalExpr>;

impl Rewriter<'_> {
    /// DataFusion turns a `CASE` of booleans into `AND` and `OR`, unless it has an operand.
    pub(super) fn keep_case(&self, mut expression: Expr) -> Expr {
        let may_fail = |part: &Expr| match part {
            Expr::BinaryExpr(binary) => matches!(binary.op, Operator::Divide | Operator::Modulo),
            Expr::ScalarFunction(call) => is_fallible(call.name()),
            Expr::Cast(cast) => self.type_of(&cast.expr).is_string(),
            _ => false,
        };
        if let Expr::Case(case) = &mut expression
            && case.expr.is_none()
            && case
                .when_then_expr
                .first()
                .is_some_and(|(_, then)| self.type_of(then) == DataType::Boolean)
        {
            let branches = case.when_then_expr.iter().flat_map(|(when, then)| [when, then]);
            if branches.skip(1).chain(&case.else_expr).any(|guarded| has_part(guarded, may_fail)) {
                case.expr = Some(datafusion::logical_expr::lit(true).into());
            }
        }
        expression
    }
}

fn is_fallible(function: &str) -> bool {
    function.starts_with("synod_") || ["ln", "log", "log10", "sqrt"].contains(&function)
}

#[derive(Debug)]
pub(super) struct GuardConditions;

impl PhysicalOptimizerRule for GuardConditions {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let corrected = plan.transform_up(|node| {
            let Some(filter) = node.downcast_ref::<FilterExec>() else {
                return Ok(Transformed::no(node));
            };
            let Some(guarded) = guarded(filter.predicate(), &filter.input().schema())? else {
                return Ok(Transformed::no(node));
            };
            // The operators above may rely on these equalities for their order.
            let equalities = split_conjunction(filter.predicate()).into_iter().filter(is_equality);
            let condition = conjunction(equalities.cloned().chain([guarded]));
            let filter = FilterExecBuilder::from(filter).with_predicate(condition).build()?;
            Ok(Transformed::yes(Arc::new(filter)))
        });
        corrected.data()
    }

    fn name(&self) -> &'static str {
        "guard_conditions"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// A condition that is true for the same rows. `None` if it needs no guard.
fn guarded(condition: &Condition, schema: &Schema) -> Result<Option<Condition>> {
    let Some(operator @ (Operator::And | Operator::Or)) = operator_of(condition) else {
        return Ok(None);
    };
    let operands = operands_of(condition, operator);
    let mut is_needed = operands[1..].iter().any(|operand| may_fail(operand, schema));
    // One `CASE` has a branch for each operand, with which that operand decides the result.
    let decided = lit(operator == Operator::Or);
    let mut branches = Vec::new();
    for operand in operands {
        let inner = guarded(operand, schema)?;
        is_needed |= inner.is_some();
        let operand = inner.unwrap_or_else(|| operand.clone());
        let decides: Condition = match operator {
            Operator::Or => operand,
            _ => Arc::new(BinaryExpr::new(operand, Operator::IsDistinctFrom, lit(true))),
        };
        branches.push((decides, decided.clone()));
    }
    is_needed.then(|| case(None, branches, Some(lit(operator == Operator::And)))).transpose()
}

fn operator_of(condition: &Condition) -> Option<Operator> {
    condition.downcast_ref::<BinaryExpr>().map(|binary| *binary.op())
}

/// The operands of a chain of one operator, from left to right.
fn operands_of(condition: &Condition, operator: Operator) -> Vec<&Condition> {
    let mut operands = Vec::new();
    let mut rest = vec![condition];
    while let Some(next) = rest.pop() {
        match next.downcast_ref::<BinaryExpr>().filter(|binary| *binary.op() == operator) {
            Some(binary) => rest.extend([binary.right(), binary.left()]),
            None => operands.push(next),
        }
    }
    operands
}

fn may_fail(condition: &Condition, schema: &Schema) -> bool {
    let fails = |part: &Condition| {
        if let Some(call) = part.downcast_ref::<ScalarFunctionExpr>() {
            return is_fallible(call.name());
        }
        if let Some(cast) = part.downcast_ref::<CastExpr>() {
            let is_of_text = cast.expr().data_type(schema).is_ok_and(|from| from.is_string());
            return is_of_text && !cast.cast_type().is_string();
        }
        matches!(operator_of(part), Some(Operator::Divide | Operator::Modulo))
    };
    condition.exists(|part| Ok(fails(part))).expect("the test cannot fail")
}

fn is_equality(condition: &&Condition) -> bool {
    let is_plain = |operand: &&Condition| operand.is::<Column>() || operand.is::<Literal>();
    operator_of(condition) == Some(Operator::Eq) && condition.children().iter().all(is_plain)
}
