//! DataFusion simplifies `coalesce` and a boolean `CASE` by copying their operands, so nested ones double at each level. It also
//! computes each copy, and `random()` then has two values. This gives such expressions forms that it does not copy.

use std::sync::Arc;

use datafusion::arrow::array::Array;
use datafusion::arrow::compute::is_not_null;
use datafusion::arrow::compute::kernels::zip::zip;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::error::Result;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    ColumnarValue, Expr, LogicalPlan, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature, Volatility, lit,
};

use super::complexity::{COALESCING, check_expression};
use super::functions::value_like;

/// Prepares a node for DataFusion's simplifier. Fails if that would still multiply an expression.
pub(super) fn before_simplification(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let names = NamePreserver::new(&node);
    let prepare = |expression: Expr| {
        let mut prepared = Transformed::no(expression);
        if prepared.data.exists(|part| Ok(is_conditional(part)))? {
            let name = names.save(&prepared.data);
            prepared = prepared.data.transform_up(without_copies)?;
            prepared.data = name.restore(prepared.data);
        }
        check_expression(&prepared.data)?;
        Ok(prepared)
    };
    node.map_expressions(|expression| match expression {
        Expr::GroupingSet(_) => expression.map_children(prepare),
        _ => prepare(expression),
    })
}

fn without_copies(expression: Expr) -> Result<Transformed<Expr>> {
    match expression {
        // `CASE true WHEN ...` chooses the same branch.
        Expr::Case(mut case)
            if case.expr.is_none()
                && case
                    .when_then_expr
                    .iter()
                    .any(|(condition, _)| must_not_be_copied(condition)) =>
        {
            case.expr = Some(lit(true).into());
            Ok(Transformed::yes(Expr::Case(case)))
        }
        Expr::ScalarFunction(call) if COALESCING.contains(&call.name()) => Ok(coalesced(call)),
        other => Ok(Transformed::no(other)),
    }
}

fn coalesced(mut call: ScalarFunction) -> Transformed<Expr> {
    let [first, later @ ..] = &call.args[..] else {
        return Transformed::no(Expr::ScalarFunction(call));
    };
    if !must_not_be_copied(first) {
        return Transformed::no(Expr::ScalarFunction(call));
    }
    if later.iter().all(is_harmless) {
        return Transformed::yes(eager_coalesce().call(call.args));
    }
    match first {
        Expr::ScalarFunction(inner) if inner.name() == "coalesce" && call.name() == "coalesce" => {
            let leading = inner.args.clone();
            call.args.splice(..1, leading);
            Transformed::yes(Expr::ScalarFunction(call))
        }
        _ => Transformed::no(Expr::ScalarFunction(call)),
    }
}

fn is_conditional(expression: &Expr) -> bool {
    match expression {
        Expr::Case(_) => true,
        Expr::ScalarFunction(call) => COALESCING.contains(&call.name()),
        _ => false,
    }
}

fn must_not_be_copied(operand: &Expr) -> bool {
    let found = operand.exists(|part| Ok(is_conditional(part) || part.is_volatile_node()));
    found.expect("the test cannot fail")
}

/// Whether an argument may be computed for the rows that do not need it.
fn is_harmless(argument: &Expr) -> bool {
    match argument {
        Expr::Column(_) | Expr::Literal(..) => true,
        Expr::Cast(cast) => {
            let cannot_fail = cast.field.data_type().is_string();
            cast.expr.as_literal().is_some() || cannot_fail && is_harmless(&cast.expr)
        }
        _ => false,
    }
}

/// A `coalesce` that computes all its arguments.
pub(super) fn eager_coalesce() -> ScalarUDF {
    EagerCoalesce { signature: Signature::variadic_any(Volatility::Immutable) }.into()
}

#[derive(PartialEq, Eq, Hash, Debug)]
struct EagerCoalesce {
    signature: Signature,
}

impl ScalarUDFImpl for EagerCoalesce {
    fn name(&self) -> &'static str {
        "synod_coalesce"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types.iter().find(|found| !found.is_null()).cloned().unwrap_or(DataType::Null))
    }

    fn return_field_from_args(&self, call: ReturnFieldArgs) -> Result<FieldRef> {
        let types = Vec::from_iter(call.arg_fields.iter().map(|field| field.data_type().clone()));
        let is_nullable = call.arg_fields.iter().all(|field| field.is_nullable());
        Ok(Arc::new(Field::new(self.name(), self.return_type(&types)?, is_nullable)))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let typed = call.args.iter().map(|argument| argument.cast_to(call.return_type(), None));
        let arguments = ColumnarValue::values_to_arrays(&typed.collect::<Result<Vec<_>>>()?)?;
        let mut values = arguments[0].clone();
        for fallback in &arguments[1..] {
            if values.logical_null_count() > 0 {
                values = zip(&is_not_null(&values)?, &values, fallback)?;
            }
        }
        value_like(values, &call.args)
    }
}
