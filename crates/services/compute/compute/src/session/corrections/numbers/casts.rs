//! The casts whose type depends on their operand.

use datafusion::arrow::datatypes::{DECIMAL256_MAX_PRECISION, DataType, Field, FieldRef};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::{BinaryExpr, Cast, Expr, TryCast, lit, try_cast};
use datafusion::sql::sqlparser::ast::{self, ExactNumberInfo};

use super::super::plans::named_cast;
use super::super::rewriter::Rewriter;
use super::super::times::text_of;
use crate::numeric::{self, DIGITS_MAX, Exact, NUMERIC, TRIMMED};

/// The name of the field in a cast to a decimal or a float that the query has asked for. Casts that DataFusion adds have none.
const WRITTEN_NUMBER: &str = "number";

/// The type of a cast to `NUMERIC` while DataFusion plans. It would find none for a product of three wide decimals.
const PLANNED_NUMERIC: DataType = DataType::Decimal128(DIGITS_MAX, 1);

/// A cast that the syntax asks for by the name of a type that users do not write. The cast's field has that name too.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NumberCast {
    /// To `NUMERIC` without a scale.
    Numeric,
    /// `trim_scale`
    Trimmed,
    /// A literal beyond the range of `NUMERIC`, such as `1e300`. It can stand for a float.
    HugeLiteral,
}

impl NumberCast {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Numeric => "synod_numeric",
            Self::Trimmed => "synod_trimmed",
            Self::HugeLiteral => "synod_huge_literal",
        }
    }

    fn named(name: &str) -> Option<Self> {
        [Self::Numeric, Self::Trimmed, Self::HugeLiteral].into_iter().find(|it| it.name() == name)
    }

    fn of(expression: &Expr) -> Option<Self> {
        match expression {
            Expr::Cast(Cast { field, .. }) | Expr::TryCast(TryCast { field, .. }) => {
                Self::named(field.name())
            }
            Expr::Negative(operand) => Self::of(operand).filter(|it| *it == Self::HugeLiteral),
            _ => None,
        }
    }
}

/// The field of a cast to a decimal or a float while DataFusion plans the statement.
pub(in crate::session) fn written_type(written: &ast::DataType) -> Option<FieldRef> {
    use ast::DataType::{
        Custom, Dec, Decimal, Double, DoublePrecision, Float4, Float8, Numeric, Real,
    };
    let (name, data_type) = match written {
        Custom(name, _) => match NumberCast::named(&name.to_string())? {
            huge @ NumberCast::HugeLiteral => (huge.name(), DataType::Float64),
            other => (other.name(), PLANNED_NUMERIC),
        },
        Real | Float4 => (WRITTEN_NUMBER, DataType::Float32),
        Double(ExactNumberInfo::None) | DoublePrecision | Float8 => {
            (WRITTEN_NUMBER, DataType::Float64)
        }
        Dec(digits) | Decimal(digits) | Numeric(digits) => {
            (WRITTEN_NUMBER, written_decimal(*digits)?)
        }
        _ => return None,
    };
    Some(Field::new(name, data_type, true).into())
}

/// The cast `::numeric` while DataFusion plans.
pub(in crate::session) fn as_numeric(number: Expr) -> Expr {
    named_cast(number, NumberCast::Numeric.name(), PLANNED_NUMERIC)
}

fn written_decimal(digits: ExactNumberInfo) -> Option<DataType> {
    let (precision, scale) = match digits {
        ExactNumberInfo::None => return None,
        ExactNumberInfo::Precision(precision) => (precision, 0),
        ExactNumberInfo::PrecisionAndScale(precision, scale) => (precision, scale),
    };
    let (precision, scale) = (u8::try_from(precision).ok()?, i8::try_from(scale).ok()?);
    match precision {
        _ if scale.unsigned_abs() > precision => None,
        1..=DIGITS_MAX => Some(DataType::Decimal128(precision, scale)),
        _ if precision == 0 || precision > DECIMAL256_MAX_PRECISION => None,
        _ => Some(DataType::Decimal256(precision, scale)),
    }
}

/// A text such as `'19.90'` as a decimal with exactly its digits.
pub(in crate::session) fn exact_literal(text: &Expr) -> Option<Expr> {
    let number = Exact::parse(text_of(text)?)?;
    let digits = u8::try_from(number.precision()).ok().filter(|digits| *digits <= DIGITS_MAX)?;
    let scale = number.scale() as i8;
    Some(lit(ScalarValue::Decimal128(number.stored(digits, scale)?.to_i128(), digits, scale)))
}

/// Refuses to compute with a huge literal, unless the other operand makes a float of it.
pub(super) fn check_huge_literals(binary: &BinaryExpr, types: &[DataType; 2]) -> Result<()> {
    let are_huge = [&binary.left, &binary.right]
        .map(|operand| NumberCast::of(operand) == Some(NumberCast::HugeLiteral));
    let has_float = types.iter().zip(are_huge).any(|(it, is_huge)| it.is_floating() && !is_huge);
    if are_huge.contains(&true) && !has_float {
        return Err(numeric::overflow().into());
    }
    Ok(())
}

impl Rewriter<'_> {
    pub(super) fn correct_number_cast(&self, expression: Expr) -> Result<Expr> {
        let Some(asked @ (NumberCast::Numeric | NumberCast::Trimmed)) = NumberCast::of(&expression)
        else {
            return Ok(expression);
        };
        let (operand, convert): (_, fn(Expr, DataType) -> Expr) = match expression {
            Expr::Cast(Cast { expr, .. }) => (*expr, |it, to| named_cast(it, WRITTEN_NUMBER, to)),
            Expr::TryCast(TryCast { expr, .. }) => (*expr, try_cast),
            other => return Ok(other),
        };
        let operand = exact_literal(&operand).unwrap_or(operand);
        Ok(match self.type_of(&operand) {
            _ if asked == NumberCast::Trimmed => convert(operand, TRIMMED),
            decimal if decimal.is_decimal() => operand,
            integer if integer.is_integer() || integer.is_null() => {
                convert(operand, numeric::WHOLE)
            }
            _ => convert(operand, NUMERIC),
        })
    }
}
