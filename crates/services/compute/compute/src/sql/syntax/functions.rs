//! Calls and array operators that DataFusion would plan with another type, or without SQL's rules for NULL.

use std::convert::Infallible;
use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::BinaryOperator::{And, Eq, Or};
use datafusion::sql::sqlparser::ast::{
    DataType, Expr, UnaryOperator, Value, visit_expressions_mut,
};

use super::{binary, call, cast, parts_of, standard, take};

/// The functions that count. DataFusion's are unsigned, and arithmetic makes decimals of those: `rank() / 2` would be 0.5.
const UNSIGNED: [&str; 17] = [
    "approx_distinct",
    "array_indexof",
    "array_length",
    "array_ndims",
    "array_position",
    "cardinality",
    "dense_rank",
    "json_len",
    "json_length",
    "list_indexof",
    "list_length",
    "list_ndims",
    "list_position",
    "ntile",
    "rank",
    "regr_count",
    "row_number",
];

/// The functions that return an `INT` for a text, and keep its dictionary.
const LENGTHS: [&str; 6] =
    ["ascii", "bit_length", "char_length", "character_length", "length", "octet_length"];

/// Takes their results out of the dictionary.
pub(in crate::sql) fn cast_lengths(statement: &mut Statement) {
    let Some(statement) = standard(statement) else { return };
    let ControlFlow::Continue(()) = visit_expressions_mut(statement, |expression| {
        if matches!(expression, Expr::Function(call) if LENGTHS.contains(&parts_of(&call.name).join(".").as_str()))
        {
            *expression = cast(take(expression), DataType::Int(None));
        }
        ControlFlow::<Infallible>::Continue(())
    });
}

pub(super) fn correct(expression: &mut Expr) {
    match expression {
        Expr::Function(call) if UNSIGNED.contains(&parts_of(&call.name).join(".").as_str()) => {
            *expression = cast(take(expression), DataType::BigInt(None));
        }
        Expr::AnyOp { left, compare_op, right, .. } => match &mut **right {
            // A list compares decimals and times in the right type.
            Expr::Array(array) if *compare_op == Eq && is_plain_list(&array.elem) => {
                let list = std::mem::take(&mut array.elem);
                *expression = Expr::InList { expr: take(left).into(), list, negated: false };
            }
            Expr::Subquery(_) => {}
            array if is_constant(array) => {}
            array => {
                let array = array.clone();
                *expression = with_rules_for_null(take(expression), array);
            }
        },
        _ => {}
    }
}

fn is_plain_list(elements: &[Expr]) -> bool {
    !elements.is_empty() && !elements.iter().any(|element| matches!(element, Expr::Array(_)))
}

/// Whether it is a literal or a parameter. DataFusion makes a list of such an array, which follows the rules.
fn is_constant(array: &Expr) -> bool {
    match array {
        Expr::Nested(inner) | Expr::Cast { expr: inner, .. } => is_constant(inner),
        other => matches!(other, Expr::Value(_)),
    }
}

/// `ANY` is false for an empty array. If no element matches and one is NULL, it is NULL.
fn with_rules_for_null(comparison: Expr, array: Expr) -> Expr {
    let null = || Expr::value(Value::Null);
    let is_empty = call("empty", [array.clone()]);
    let has_elements = Expr::UnaryOp { op: UnaryOperator::Not, expr: is_empty.into() };
    let has_null = Expr::IsNotNull(call("array_position", [array, null()]).into());
    let unknown = binary(has_null, And, cast(null(), DataType::Boolean));
    binary(binary(comparison, And, has_elements), Or, unknown)
}
