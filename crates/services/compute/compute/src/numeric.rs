//! PostgreSQL's `NUMERIC` in Arrow's decimals.
//!
//! PostgreSQL gives each value its own scale, and Arrow each column. Where the scale follows from the query, as for a sum or a
//! product of prices, the column is a decimal of 128 bits with that scale. Otherwise, as for a quotient, it is a [`NUMERIC`]. Its
//! values are those of PostgreSQL, but it does not know their trailing zeros.

mod exact;
mod output;
mod pattern;
mod powers;

use datafusion::arrow::datatypes::DataType;

pub(crate) use self::exact::{Exact, Rounding};
pub(crate) use self::output::type_in_parquet;
pub use self::output::{as_text, columns_as_text, formatter, text, texts};
pub(crate) use self::pattern::Pattern;
use crate::error::Error;

/// The most digits of a decimal with a fixed scale. A [`NUMERIC`] has as many on each side of its decimal point.
pub(crate) const DIGITS_MAX: u8 = 38;

/// The type of the exact numbers that have no fixed scale.
pub const NUMERIC: DataType = DataType::Decimal256(2 * DIGITS_MAX, DIGITS_MAX.cast_signed());

/// The type of `trim_scale`: a [`NUMERIC`] that has no trailing zeros in PostgreSQL either.
pub(crate) const TRIMMED: DataType =
    DataType::Decimal256(2 * DIGITS_MAX - 1, DIGITS_MAX.cast_signed());

/// The decimal that holds every integer.
pub(crate) const WHOLE: DataType = DataType::Decimal128(20, 0);

/// Whether the values of a type are printed without trailing zeros.
#[must_use]
pub fn lacks_scale(data_type: &DataType) -> bool {
    *data_type == NUMERIC || *data_type == TRIMMED
}

/// Refuses to make text of a [`NUMERIC`], because that would differ from PostgreSQL's.
pub(crate) fn check_has_text(data_type: &DataType) -> Result<(), Error> {
    if *data_type != NUMERIC {
        return Ok(());
    }
    Err(Error::invalid(
        "a NUMERIC without a fixed scale, such as a quotient or an average, is not supported as text: choose its decimal \
         places with round(x, 2), trim_scale(x) or to_char()",
    ))
}

/// The digits of a decimal or an integer before and behind the decimal point.
pub(crate) fn digits_of(data_type: &DataType) -> Option<(u8, u8)> {
    match *data_type {
        DataType::Decimal32(digits, scale)
        | DataType::Decimal64(digits, scale)
        | DataType::Decimal128(digits, scale)
        | DataType::Decimal256(digits, scale) => {
            Some((digits.saturating_sub_signed(scale), scale.max(0).cast_unsigned()))
        }
        DataType::Int8 | DataType::UInt8 => Some((3, 0)),
        DataType::Int16 | DataType::UInt16 => Some((5, 0)),
        DataType::Int32 | DataType::UInt32 => Some((10, 0)),
        DataType::Int64 | DataType::UInt64 => Some((20, 0)),
        _ => None,
    }
}

/// Whether a type is an integer, or a decimal without decimal places.
pub(crate) fn is_whole(data_type: &DataType) -> bool {
    digits_of(data_type).is_some_and(|(_, places)| places == 0)
}

/// The decimal with these digits before and behind the decimal point, or with as many before it as fit.
pub(crate) fn decimal(whole: u8, places: u8) -> DataType {
    DataType::Decimal128(whole.saturating_add(places).clamp(1, DIGITS_MAX), places.cast_signed())
}

pub(crate) fn overflow() -> Error {
    Error::invalid(format!(
        "numeric overflow: a result has more than {DIGITS_MAX} digits; round an operand, or cast it to DOUBLE PRECISION"
    ))
}

pub(crate) fn division_by_zero() -> Error {
    Error::invalid("Divide by zero: write nullif(divisor, 0) to get NULL instead")
}
