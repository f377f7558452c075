//! The casts that mean more when a query writes them than when DataFusion adds them. The name of their field marks them.

use datafusion::arrow::datatypes::{DataType, Field, TimeUnit};
use datafusion::error::Result;
use datafusion::logical_expr::{Cast, Expr, TryCast, cast, lit, try_cast};
use datafusion::sql::sqlparser::ast::{self, TimezoneInfo};

use crate::session::corrections::rewriter::Rewriter;
use crate::session::functions::Function;
use crate::time::{instant_type, is_point, unit_of};

/// Marks a time that is rounded to as many decimal places as its position says.
const PLACES: [&str; 7] =
    ["time(0)", "time(1)", "time(2)", "time(3)", "time(4)", "time(5)", "time(6)"];

/// Marks a text or bytes. Between the two, the text has the hexadecimal form.
const STRING: &str = "written string";

pub(super) fn marked_field(written: &ast::DataType) -> Option<Field> {
    use TimezoneInfo::{Tz, WithTimeZone};
    let mark = |places: &Option<u64>| PLACES.get(places.unwrap_or(6) as usize).copied();
    let (name, data_type) = match written {
        ast::DataType::Text | ast::DataType::Varchar(None) => (STRING, DataType::Utf8),
        ast::DataType::Bytea => (STRING, DataType::Binary),
        ast::DataType::Time(places, zone) if !matches!(zone, Tz | WithTimeZone) => {
            (mark(places)?, DataType::Time64(TimeUnit::Nanosecond))
        }
        ast::DataType::Timestamp(places, zone) => {
            let unit = match places {
                Some(0) => TimeUnit::Second,
                Some(1..=3) => TimeUnit::Millisecond,
                None | Some(4..=6) => TimeUnit::Microsecond,
                Some(9) => TimeUnit::Nanosecond,
                Some(_) => return None,
            };
            let has_zone = matches!(zone, Tz | WithTimeZone);
            let timestamp =
                if has_zone { instant_type(unit) } else { DataType::Timestamp(unit, None) };
            (mark(places).unwrap_or_default(), timestamp)
        }
        _ => return None,
    };
    Some(Field::new(name, data_type, true))
}

impl Rewriter<'_> {
    pub(super) fn correct_written_cast(&self, expression: Expr) -> Result<Expr> {
        let is_marked =
            |field: &Field| field.name() == STRING || PLACES.contains(&field.name().as_str());
        let (value, field, is_lenient) = match expression {
            Expr::Cast(Cast { expr, field }) if is_marked(&field) => (*expr, field, false),
            Expr::TryCast(TryCast { expr, field }) if is_marked(&field) => (*expr, field, true),
            other => return Ok(other),
        };
        let plain = if is_lenient { try_cast } else { cast };
        let own = if is_lenient { Function::TryConvert } else { Function::Convert };
        let (from, to) = (self.type_of(&value), field.data_type().clone());
        let places = PLACES.iter().position(|mark| mark == field.name());
        match places {
            None if from.is_binary() && to.is_string() || from.is_string() && to.is_binary() => {
                self.call(own, [value], &to)
            }
            Some(6) if from.is_numeric() && is_point(&to) => self.call(own, [value], &to),
            Some(places) if has_more_places(&from, &to, places) => {
                let exact = plain(value, with_all_places(&from, &to));
                self.call(Function::RoundTime, [exact, lit(places as i64)], &to)
            }
            _ => Ok(plain(value, to)),
        }
    }
}

fn has_more_places(from: &DataType, to: &DataType, places: usize) -> bool {
    if from.is_string() {
        // Reading a timestamp rounds it to microseconds.
        return places < 6 || !is_point(to);
    }
    from.is_temporal() && unit_of(from) < 10_i128.pow(9 - places as u32)
        || matches!(from, DataType::Interval(_))
}

fn with_all_places(from: &DataType, to: &DataType) -> DataType {
    match to {
        DataType::Timestamp(_, label) if unit_of(from) == 1 => {
            DataType::Timestamp(TimeUnit::Nanosecond, label.clone())
        }
        DataType::Timestamp(_, label) => DataType::Timestamp(TimeUnit::Microsecond, label.clone()),
        time => time.clone(),
    }
}
