//! Calls and array operators that DataFusion lacks, or would plan with another type or without SQL's rules for NULL.

use std::convert::Infallible;
use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::BinaryOperator::{And, Eq, Or};
use datafusion::sql::sqlparser::ast::{
    AccessExpr, ArrayElemTypeDef, DataType, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArguments, Subscript, TimezoneInfo, UnaryOperator, Value, visit_expressions_mut,
};

use super::{
    binary, call, cast, folded, number, parts_of, plain_arguments, standard, take, text, text_of,
};
use crate::error::Error;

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

/// Those of them that return an `INT` in PostgreSQL, so that their sum is a `BIGINT`.
const UNSIGNED_INTS: [&str; 5] =
    ["array_length", "array_ndims", "array_position", "cardinality", "ntile"];

/// The functions that return an `INT` for a text, and keep its dictionary.
const LENGTHS: [&str; 6] =
    ["ascii", "bit_length", "char_length", "character_length", "length", "octet_length"];

/// The parameters of `make_interval`, each of which is 0 by default.
const INTERVAL_FIELDS: [&str; 7] = ["years", "months", "weeks", "days", "hours", "mins", "secs"];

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

/// Spells `(s).f` and `a[2:]` as DataFusion takes them.
pub(super) fn correct_accesses(expression: &mut Expr) {
    let Expr::CompoundFieldAccess { root, access_chain } = expression else { return };
    let is_name = |access: &&AccessExpr| matches!(access, AccessExpr::Dot(Expr::Identifier(_)));
    let qualified_names = match **root {
        Expr::Identifier(_) => access_chain.iter().take_while(is_name).count(),
        _ => 0,
    };
    for access in &mut access_chain[qualified_names..] {
        match access {
            AccessExpr::Dot(field) => {
                if let Expr::Identifier(name) = field {
                    *field = text(folded(name));
                }
            }
            AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, stride: None }) => {
                lower_bound.get_or_insert_with(|| number(1));
                upper_bound.get_or_insert_with(|| number(i32::MAX.unsigned_abs().into()));
            }
            AccessExpr::Subscript(_) => {}
        }
    }
}

pub(super) fn correct(expression: &mut Expr) -> Result<(), Error> {
    match expression {
        Expr::Function(call) if UNSIGNED.contains(&parts_of(&call.name).join(".").as_str()) => {
            let is_int = UNSIGNED_INTS.contains(&parts_of(&call.name).join(".").as_str());
            let to = if is_int { DataType::Int(None) } else { DataType::BigInt(None) };
            *expression = cast(take(expression), to);
        }
        Expr::Function(call) if parts_of(&call.name) == ["make_interval"] => {
            fill_interval_fields(call)?
        }
        Expr::Function(call) => {
            if let Some(replacement) = replacement(call) {
                *expression = replacement;
            }
        }
        Expr::Substring {
            expr,
            substring_from: Some(pattern),
            substring_for: None,
            shorthand: false,
            ..
        } if text_of(pattern).is_some() || !matches!(**pattern, Expr::Value(_)) => {
            *expression = call("synod_substring", [take(expr), take(pattern)]);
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
    Ok(())
}

/// What stands for a call that other functions and casts can compute.
fn replacement(called: &mut Function) -> Option<Expr> {
    let name = parts_of(&called.name).join(".");
    let instant = |value, places| cast(value, DataType::Timestamp(places, TimezoneInfo::Tz));
    let taken =
        |values: &mut [&mut Expr]| Vec::from_iter(values.iter_mut().map(|value| take(value)));
    let now = || call("now", []);
    Some(match (name.as_str(), &mut plain_arguments(called)?[..]) {
        ("age", [start]) => call("age", [call("current_date", []), take(start)]),
        ("array_positions", values) => {
            let integers = ArrayElemTypeDef::SquareBracket(DataType::BigInt(None).into(), None);
            cast(call(&name, taken(values)), DataType::Array(integers))
        }
        ("current_timestamp", [places]) => instant(now(), Some(places.to_string().parse().ok()?)),
        ("date", [time]) => cast(take(time), DataType::Date),
        ("make_timestamptz", [fields @ .., zone]) if fields.len() == 6 => {
            call("timezone", [take(zone), call("make_timestamp", taken(fields))])
        }
        ("make_timestamptz", fields) => instant(call("make_timestamp", taken(fields)), None),
        ("transaction_timestamp", []) => now(),
        _ => return None,
    })
}

/// Puts named arguments in their places. DataFusion does that only if none before them is missing.
fn fill_interval_fields(called: &mut Function) -> Result<(), Error> {
    let FunctionArguments::List(list) = &mut called.args else { return Ok(()) };
    let invalid = || {
        Error::invalid(format!(
            "make_interval() takes each of these once: {}",
            INTERVAL_FIELDS.join(", ")
        ))
    };
    let mut fields: [Option<FunctionArgExpr>; 7] = Default::default();
    for (position, argument) in list.args.drain(..).enumerate() {
        let (position, value) = match argument {
            FunctionArg::Unnamed(value) => (Some(position), value),
            FunctionArg::Named { name, arg, .. }
            | FunctionArg::ExprNamed { name: Expr::Identifier(name), arg, .. } => {
                (INTERVAL_FIELDS.iter().position(|field| *field == folded(&name)), arg)
            }
            FunctionArg::ExprNamed { .. } => return Err(invalid()),
        };
        let field = position.and_then(|position| fields.get_mut(position));
        *field.filter(|field| field.is_none()).ok_or_else(invalid)? = Some(value);
    }
    list.args.extend(
        fields.map(|field| FunctionArg::Unnamed(field.unwrap_or_else(|| number(0).into()))),
    );
    Ok(())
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
