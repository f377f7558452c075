//! Literal intervals, and casts to texts with a length.

use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, CharacterLength, DataType, DateTimeField, Expr, Interval,
};

use super::{call, cast, number, take, text, text_of};
use crate::error::Error;
use crate::time::{SECOND, Span, Unit};

pub(super) fn correct(expression: &mut Expr) -> Result<(), Error> {
    match expression {
        Expr::Interval(interval) => spell_out(interval)?,
        Expr::TypedString(typed) if has_length(&typed.data_type) => {
            *expression = cast(Expr::Value(typed.value.clone()), typed.data_type.clone());
            return correct(expression);
        }
        Expr::Cast {
            expr,
            data_type: DataType::Char(length) | DataType::Character(length),
            ..
        } => {
            check_unpadded(expr, length_of(length).unwrap_or(1))?;
            *expression = cast(take(expr), DataType::Text);
        }
        Expr::Cast { expr, data_type, .. } if has_length(data_type) => {
            let (DataType::Varchar(length)
            | DataType::CharacterVarying(length)
            | DataType::CharVarying(length)) = data_type
            else {
                return Ok(());
            };
            let whole = cast(take(expr), DataType::Text);
            *expression = match length_of(length) {
                Some(length) => call("left", [whole, number(length)]),
                None => whole,
            };
        }
        Expr::Cast {
            data_type: DataType::Array(ArrayElemTypeDef::SquareBracket(item, _)), ..
        } if changes_items(item) => {
            return Err(Error::invalid(format!(
                "a cast to {item}[] is not supported: leave out the length or precision, or cast the elements"
            )));
        }
        _ => {}
    }
    Ok(())
}

fn has_length(data_type: &DataType) -> bool {
    use DataType::{Char, CharVarying, Character, CharacterVarying, Varchar};
    matches!(
        data_type,
        Char(_)
            | Character(_)
            | Varchar(Some(_))
            | CharacterVarying(Some(_))
            | CharVarying(Some(_))
    )
}

fn changes_items(item: &DataType) -> bool {
    has_length(item)
        || matches!(item, DataType::Timestamp(Some(..6), _) | DataType::Time(Some(..6), _))
}

fn length_of(length: &Option<CharacterLength>) -> Option<u64> {
    match length {
        Some(CharacterLength::IntegerLength { length, .. }) => Some(*length),
        _ => None,
    }
}

/// A `CHAR(n)` is padded with spaces that some functions see and others ignore. No type of the engine has that.
fn check_unpadded(value: &Expr, length: u64) -> Result<(), Error> {
    let fills = |text: &str| text.chars().count() as u64 == length && !text.ends_with(' ');
    if text_of(value).is_some_and(fills) {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "a cast to CHAR({length}) is not supported: use VARCHAR({length}), or rpad() to pad a text"
    )))
}

/// Reads the literal by PostgreSQL's rules, and writes it in the form that Arrow reads alike.
fn spell_out(interval: &mut Interval) -> Result<(), Error> {
    let (Some(written), None) = (text_of(&interval.value), &interval.last_field) else {
        return Ok(());
    };
    let last_unit = match interval.leading_field {
        None => None,
        Some(DateTimeField::Year) => Some(Unit::YEAR),
        Some(DateTimeField::Month) => Some(Unit::MONTH),
        Some(DateTimeField::Day) => Some(Unit::DAY),
        Some(DateTimeField::Hour) => Some(Unit::HOUR),
        Some(DateTimeField::Minute) => Some(Unit::MINUTE),
        Some(DateTimeField::Second) => None,
        // Only DataFusion has the others.
        Some(_) => return Ok(()),
    };
    let span = Span::parse(written, last_unit.unwrap_or(Unit::SECOND))?;
    let Span { months, days, nanos } =
        last_unit.and_then(|unit| span.truncated(unit)).unwrap_or(span);
    let parts = [
        (months.into(), "months"),
        (days.into(), "days"),
        (nanos / SECOND, "seconds"),
        (nanos % SECOND, "nanoseconds"),
    ];
    let parts = parts.into_iter().filter(|(count, _)| *count != 0);
    let spelled = Vec::from_iter(parts.map(|(count, unit)| format!("{count} {unit}"))).join(" ");
    *interval.value = text(if spelled.is_empty() { "0 seconds" } else { &spelled });
    interval.leading_field = None;
    Ok(())
}
