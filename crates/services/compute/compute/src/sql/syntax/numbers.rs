//! Literals, types and functions of numbers that DataFusion lacks, or would read as other numbers.

use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, BinaryOperator, DataType, ExactNumberInfo, Expr, FunctionArg,
    FunctionArgExpr, FunctionArguments, Ident, TypedString, Value,
};

use super::{binary, cast, parts_of, take};
use crate::numeric::{DIGITS_MAX, Exact};
use crate::session::NumberCast;

pub(super) fn correct(expression: &mut Expr) {
    match expression {
        Expr::Value(literal) => {
            if let Value::Number(text, _) = &literal.value
                && let Some(corrected) = corrected_literal(text)
            {
                *expression = corrected;
            }
        }
        Expr::Cast { data_type, .. } | Expr::TypedString(TypedString { data_type, .. }) => {
            correct_type(data_type)
        }
        Expr::Function(call) if call.over.is_none() => {
            let FunctionArguments::List(list) = &mut call.args else { return };
            let mut arguments = Vec::from_iter(list.args.iter_mut().map(plain_argument));
            match (parts_of(&call.name).join(".").as_str(), &mut arguments[..]) {
                ("mod", [Some(dividend), Some(divisor)]) => {
                    let [dividend, divisor] =
                        [dividend, divisor].map(|operand| Expr::Nested(take(operand).into()));
                    *expression = binary(dividend, BinaryOperator::Modulo, divisor);
                }
                ("trim_scale", [Some(number)]) => {
                    *expression = cast(take(number), type_of(NumberCast::Trimmed));
                }
                _ => {}
            }
        }
        _ => {}
    }
}

fn plain_argument(argument: &mut FunctionArg) -> Option<&mut Expr> {
    match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(value),
        _ => None,
    }
}

fn type_of(cast: NumberCast) -> DataType {
    DataType::Custom(Ident::new(cast.name()).into(), Vec::new())
}

/// DataFusion gives a plain `NUMERIC` ten decimal places.
fn correct_type(data_type: &mut DataType) {
    if is_plain_numeric(data_type) {
        *data_type = type_of(NumberCast::Numeric);
    } else if let DataType::Array(ArrayElemTypeDef::SquareBracket(item, _)) = data_type
        && is_plain_numeric(item)
    {
        let digits = u64::from(2 * DIGITS_MAX);
        **item = DataType::Decimal(ExactNumberInfo::PrecisionAndScale(digits, DIGITS_MAX.into()));
    }
}

fn is_plain_numeric(data_type: &DataType) -> bool {
    use ExactNumberInfo::None;
    matches!(data_type, DataType::Numeric(None) | DataType::Decimal(None) | DataType::Dec(None))
}

/// DataFusion would give `1e3` a negative scale, and make an unsigned integer of a number beyond `BIGINT`.
fn corrected_literal(text: &str) -> Option<Expr> {
    let text = text.replace('_', "");
    // The sign is an operator, so the least `BIGINT` has the digits of a number beyond the greatest.
    if text.parse::<u64>().is_ok_and(|integer| integer <= i64::MIN.unsigned_abs()) {
        return None;
    }
    let quoted = |to| cast(Expr::value(Value::SingleQuotedString(text.clone())), type_of(to));
    Some(match Exact::parse(&text) {
        Some(number) if number.precision() <= DIGITS_MAX.into() => {
            let point = if number.scale() == 0 { "." } else { "" };
            Expr::value(Value::Number(format!("{number}{point}"), false))
        }
        Some(number) if number.as_numeric().is_ok() => quoted(NumberCast::Numeric),
        _ => quoted(NumberCast::HugeLiteral),
    })
}
