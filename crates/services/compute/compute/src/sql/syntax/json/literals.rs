//! A quoted literal beside JSON is JSON. DataFusion refuses such a mix while it plans the statement.

use datafusion::sql::sqlparser::ast::{DataType, Expr, SetExpr, Value, ValueWithSpan};

use super::super::{cast, take};
use super::{apply, arguments_of, name_of, split_name};
use crate::session::json::WITH_TYPES;

/// The functions whose arguments have one type.
const COMBINING: [&str; 6] = ["coalesce", "greatest", "ifnull", "least", "nullif", "nvl"];

fn is_literal(expression: &Expr) -> bool {
    matches!(expression, Expr::Value(_))
}

fn is_quoted(expression: &Expr) -> bool {
    matches!(expression, Expr::Value(ValueWithSpan { value, .. }) if value.clone().into_string().is_some())
}

/// Whether values may be JSON beside a quoted literal.
fn may_mix<'a>(values: impl IntoIterator<Item = &'a Expr>) -> bool {
    let (literals, others): (Vec<_>, Vec<_>) = values.into_iter().partition(|it| is_literal(it));
    !others.is_empty() && literals.into_iter().any(is_quoted)
}

pub(super) fn correct(expression: &mut Expr) {
    let needs_types = match expression {
        Expr::Array(array) => return type_like_others(array.elem.iter_mut().collect()),
        Expr::Case { conditions, else_result, .. } => {
            may_mix(conditions.iter().map(|branch| &branch.result).chain(else_result.as_deref()))
        }
        Expr::IsDistinctFrom(left, right) | Expr::IsNotDistinctFrom(left, right) => {
            is_literal(left) != is_literal(right)
        }
        Expr::Function(function) => match name_of(function).as_str() {
            "concat" | "concat_ws" => true,
            name if COMBINING.contains(&name) => {
                may_mix(arguments_of(function).into_iter().map(|argument| &*argument))
            }
            _ => false,
        },
        _ => false,
    };
    if needs_types {
        apply(WITH_TYPES, expression, Expr::value(Value::Null));
    }
}

/// Casts the quoted literals in the columns of `VALUES` that have JSON.
pub(super) fn type_values(body: &mut SetExpr) {
    let mut pending = vec![body];
    while let Some(body) = pending.pop() {
        match body {
            SetExpr::SetOperation { left, right, .. } => {
                pending.extend([&mut **left, &mut **right])
            }
            SetExpr::Values(values) => {
                let width = values.rows.first().map_or(0, |row| row.len());
                for column in 0..width {
                    let cells = values.rows.iter_mut().filter_map(|row| row.get_mut(column));
                    type_like_others(cells.collect());
                }
            }
            _ => {}
        }
    }
}

fn type_like_others(values: Vec<&mut Expr>) {
    let Some(json) = values.iter().find_map(|value| written_type(value)) else { return };
    for literal in values.into_iter().filter(|value| is_quoted(value)) {
        *literal = cast(take(literal), json.clone());
    }
}

/// The type of JSON that an expression names.
fn written_type(expression: &Expr) -> Option<DataType> {
    let data_type = match expression {
        Expr::Nested(inner) => return written_type(inner),
        Expr::Cast { data_type, .. } => data_type.clone(),
        Expr::TypedString(typed) => typed.data_type.clone(),
        Expr::Function(function) => match split_name(&name_of(function))? {
            ("json", "build_array" | "build_object") => DataType::JSON,
            ("jsonb", "build_array" | "build_object") => DataType::JSONB,
            _ => return None,
        },
        _ => return None,
    };
    matches!(data_type, DataType::JSON | DataType::JSONB).then_some(data_type)
}
