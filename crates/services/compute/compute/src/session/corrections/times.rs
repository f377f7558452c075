//! Replaces DataFusion's operators and functions of times, which ignore the session's zone and compute in nanoseconds.

mod casts;

use std::mem::take;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef, TimeUnit};
use datafusion::common::{DFSchema, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr, TypePlanner};
use datafusion::logical_expr::{
    BinaryExpr, ColumnarValue, Expr, ExprSchemable, Operator, ScalarFunctionArgs, ScalarUDFImpl,
    Signature, Volatility, cast, lit,
};
use datafusion::sql::sqlparser::ast::{self, BinaryOperator};

use super::common_type::timestamp_for;
use super::numbers;
use super::numeric_origin::WRITTEN_INTEGER;
use super::rewriter::Rewriter;
use crate::session::functions::{Function, truncated_type};
use crate::time::{
    self, INTERVAL, Zone, instant_type, is_instant, is_point, is_span, is_time_of_day,
};

/// Gives `TIMESTAMP` microseconds, marks written casts, and plans the operators of intervals.
#[derive(Debug)]
pub(super) struct Planner;

impl TypePlanner for Planner {
    fn plan_type_field(&self, written: &ast::DataType) -> Result<Option<FieldRef>> {
        if let Some(integer) = integer_type(written) {
            return Ok(Some(Field::new(WRITTEN_INTEGER, integer, true).into()));
        }
        Ok(casts::marked_field(written)
            .map(FieldRef::new)
            .or_else(|| numbers::written_type(written)))
    }
}

fn integer_type(written: &ast::DataType) -> Option<DataType> {
    use ast::DataType::{BigInt, Int, Int2, Int4, Int8, Integer, SmallInt, TinyInt};
    match written {
        TinyInt(_) => Some(DataType::Int8),
        SmallInt(_) | Int2(_) => Some(DataType::Int16),
        Int(_) | Integer(_) | Int4(_) => Some(DataType::Int32),
        BigInt(_) | Int8(_) => Some(DataType::Int64),
        _ => None,
    }
}

impl ExprPlanner for Planner {
    fn plan_binary_op(
        &self,
        mut raw: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        type_operands(&mut raw, schema);
        let scales = |span: &Expr, by: &Expr| {
            span.get_type(schema).is_ok_and(|it| is_span(&it))
                && by.get_type(schema).is_ok_and(|it| it.is_numeric())
        };
        let arguments = match raw.op {
            BinaryOperator::Multiply if scales(&raw.left, &raw.right) => {
                [raw.left, raw.right, lit(1)]
            }
            BinaryOperator::Multiply if scales(&raw.right, &raw.left) => {
                [raw.right, raw.left, lit(1)]
            }
            BinaryOperator::Divide if scales(&raw.left, &raw.right) => {
                [raw.left, lit(1), raw.right]
            }
            _ => return Ok(PlannerResult::Original(raw)),
        };
        Function::ScaleInterval.call(arguments, &Zone::UTC, &INTERVAL).map(PlannerResult::Planned)
    }
}

/// Gives a quoted literal beside a time its type, and makes a timestamp of a date beside an interval. DataFusion needs both to
/// plan what surrounds the operator.
fn type_operands(raw: &mut RawBinaryExpr, schema: &DFSchema) {
    use BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq, Minus, NotEq, Plus};
    let is_sum = matches!(raw.op, Plus | Minus);
    let has_literal = text_of(&raw.left).is_some() || text_of(&raw.right).is_some();
    if !(is_sum || has_literal && matches!(raw.op, Eq | NotEq | Lt | LtEq | Gt | GtEq)) {
        return;
    }
    // The left operand may be a long chain, whose type is expensive to find.
    let Ok(right) = raw.right.get_type(schema) else { return };
    if !right.is_temporal() && !has_literal {
        return;
    }
    let Ok(left) = raw.left.get_type(schema) else { return };
    for (operand, own, other) in [(&mut raw.left, &left, &right), (&mut raw.right, &right, &left)] {
        let wanted = match (text_of(operand), &raw.op) {
            (Some(_), _) if is_span(other) => INTERVAL,
            (Some(_), Plus) if other.is_temporal() => INTERVAL,
            (Some(_), Minus) if other.is_temporal() => other.clone(),
            _ if is_sum && is_date(own) && is_span(other) => {
                timestamp_for(std::slice::from_ref(own))
            }
            _ => continue,
        };
        *operand = cast(take(operand), wanted);
    }
}

fn is_date(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Date32 | DataType::Date64)
}

/// `timezone(zone, time)`, which stands for `time AT TIME ZONE zone` until the session's zone is known.
#[derive(PartialEq, Eq, Hash, Debug)]
pub(super) struct AtZone(Signature);

impl AtZone {
    pub(super) fn new() -> Self {
        Self(Signature::any(2, Volatility::Immutable))
    }
}

impl ScalarUDFImpl for AtZone {
    fn name(&self) -> &'static str {
        "timezone"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        if matches!(types[1], DataType::Time32(_) | DataType::Time64(_)) {
            return plan_err!("AT TIME ZONE of a TIME is not supported: add a date to it first");
        }
        Ok(with_zone(&types[1], matches!(types[1], DataType::Timestamp(_, None))))
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        plan_err!("AT TIME ZONE takes a timestamp and the name of a zone")
    }
}

/// The instant or the local time that holds the values of a type.
fn with_zone(data_type: &DataType, has_zone: bool) -> DataType {
    let unit =
        if time::unit_of(data_type) == 1 { TimeUnit::Nanosecond } else { TimeUnit::Microsecond };
    if has_zone { instant_type(unit) } else { DataType::Timestamp(unit, None) }
}

/// The timestamp with this unit that is an instant if the type is one.
fn in_unit(data_type: &DataType, unit: TimeUnit) -> DataType {
    if is_instant(data_type) { instant_type(unit) } else { DataType::Timestamp(unit, None) }
}

pub(super) fn text_of(expression: &Expr) -> Option<&str> {
    expression.as_literal()?.try_as_str()?
}

/// The field that the first argument of `date_part` names, in lower case.
pub(super) fn field_name(argument: &Expr) -> Option<String> {
    Some(text_of(argument)?.trim_matches(['\'', '"']).to_lowercase())
}

impl Rewriter<'_> {
    pub(super) fn correct_time(&self, expression: Expr) -> Result<Expr> {
        match expression {
            Expr::BinaryExpr(sum @ BinaryExpr { op: Operator::Plus | Operator::Minus, .. }) => {
                self.sum_of_times(sum)
            }
            Expr::ScalarFunction(mut call) => {
                Ok(self.function_of_time(&mut call)?.unwrap_or(Expr::ScalarFunction(call)))
            }
            Expr::Cast(_) | Expr::TryCast(_) => self.correct_written_cast(expression),
            other => Ok(other),
        }
    }

    fn sum_of_times(&self, BinaryExpr { mut left, op, mut right }: BinaryExpr) -> Result<Expr> {
        if op == Operator::Plus && is_point(&self.type_of(&right)) {
            std::mem::swap(&mut left, &mut right);
        }
        let (point, step) = (self.type_of(&left), self.type_of(&right));
        let function =
            if op == Operator::Plus { Function::AddTime } else { Function::SubtractTime };
        if is_date(&point) && step.is_integer() {
            return self.call(function, [*left, *right], &point);
        }
        if is_point(&point) && step.is_temporal() && !is_point(&step) {
            return self.call(function, [*left, *right], &timestamp_for(&[point]));
        }
        // The hours of two differences add up without becoming days.
        if is_span(&point) && is_span(&step) {
            *left = self.cast(take(&mut left), &INTERVAL)?;
            *right = self.cast(take(&mut right), &INTERVAL)?;
        }
        if is_point(&point) {
            self.combine(vec![&mut left, &mut right])?;
        }
        Ok(Expr::BinaryExpr(BinaryExpr { left, op, right }))
    }

    /// Returns what replaces a call, or only changes its arguments.
    fn function_of_time(&self, call: &mut ScalarFunction) -> Result<Option<Expr>> {
        let is_time = |it: &Expr| is_point(&self.type_of(it)) || self.type_of(it).is_string();
        let zoned = |it: &mut Expr, has_zone| {
            let to = with_zone(&self.type_of(it), has_zone);
            self.cast(take(it), &to)
        };
        let instant = instant_type(TimeUnit::Microsecond);
        let replaced = match (call.func.name(), &mut call.args[..]) {
            // Without a zone in the session, DataFusion's has no label, and is in UTC.
            ("now", []) => {
                self.call(Function::Convert, [Expr::ScalarFunction(call.clone())], &instant)
            }
            ("to_timestamp", [seconds]) if self.type_of(seconds).is_numeric() => {
                self.call(Function::Convert, [take(seconds)], &instant)
            }
            // Beside an instant, and for two dates, PostgreSQL moves a time that the zone skips.
            ("age", [end, start]) if is_time(end) && is_time(start) => {
                let types = [self.type_of(end), self.type_of(start)];
                if types.iter().any(is_instant) || types.iter().all(|it| *it == DataType::Date32) {
                    for time in [end, start] {
                        *time = zoned(time, true)?;
                    }
                }
                return Ok(None);
            }
            ("timezone", [zone, time]) if is_time(time) => {
                let is_local = matches!(self.type_of(time), DataType::Timestamp(_, None));
                let result = with_zone(&self.type_of(time), is_local);
                self.call(Function::AtZone, [take(zone), zoned(time, !is_local)?], &result)
            }
            ("date_trunc", [unit, time]) if is_time(time) => {
                let result = match self.type_of(time) {
                    date if is_date(&date) => truncated_type(&date),
                    other => timestamp_for(&[other]),
                };
                self.call(
                    Function::Truncate,
                    [take(unit), self.cast(take(time), &result)?],
                    &result,
                )
            }
            // DataFusion steps through the days of the zone in the type.
            ("generate_series", [start, stop, _]) if is_point(&self.type_of(start)) => {
                let series =
                    time::series_type(&[self.type_of(start), self.type_of(stop)], self.zone);
                *start = self.cast(take(start), &series)?;
                *stop = self.cast(take(stop), &series)?;
                return Ok(None);
            }
            ("date_bin", [stride, time, origin @ ..]) if is_time(time) => {
                let result = timestamp_for(&[self.type_of(time)]);
                let origin =
                    origin.first_mut().map_or(Ok(lit(0)), |it| zoned(it, is_instant(&result)))?;
                self.call(
                    Function::Bin,
                    [self.cast(take(stride), &INTERVAL)?, self.cast(take(time), &result)?, origin],
                    &result,
                )
            }
            ("date_part", [part, time]) => {
                let is_epoch = field_name(part).as_deref() == Some("epoch");
                match self.type_of(time) {
                    found if is_epoch && found.is_temporal() => {
                        return self
                            .call(Function::Epoch, [take(time)], &DataType::Float64)
                            .map(Some);
                    }
                    DataType::Duration(_) => *time = cast(take(time), INTERVAL),
                    DataType::Timestamp(_, Some(_)) => *time = zoned(time, false)?,
                    _ => {}
                }
                return Ok(None);
            }
            ("to_char", [time, pattern])
                if is_time(time) || is_time_of_day(&self.type_of(time)) =>
            {
                let time = match self.type_of(time) {
                    text if text.is_string() => zoned(time, false)?,
                    date if is_date(&date) => zoned(time, true)?,
                    _ => take(time),
                };
                self.call(Function::Format, [time, take(pattern)], &DataType::Utf8)
            }
            ("to_date", [time]) if is_instant(&self.type_of(time)) => {
                self.cast(take(time), &DataType::Date32)
            }
            // DataFusion rounds the times before 1970 up.
            ("to_unixtime", [time]) if is_point(&self.type_of(time)) => {
                let seconds = in_unit(&self.type_of(time), TimeUnit::Second);
                Ok(cast(self.cast(take(time), &seconds)?, DataType::Int64))
            }
            (
                name @ ("to_timestamp_seconds" | "to_timestamp_millis" | "to_timestamp_micros"),
                [time],
            ) if is_point(&self.type_of(time)) => {
                let unit = match name {
                    "to_timestamp_seconds" => TimeUnit::Second,
                    "to_timestamp_millis" => TimeUnit::Millisecond,
                    _ => TimeUnit::Microsecond,
                };
                let coarser = in_unit(&self.type_of(time), unit);
                *time = self.cast(take(time), &coarser)?;
                return Ok(None);
            }
            ("to_time", [time]) if is_instant(&self.type_of(time)) => {
                self.cast(take(time), &DataType::Time64(TimeUnit::Nanosecond))
            }
            ("to_local_time", [time]) if is_instant(&self.type_of(time)) => zoned(time, false),
            (name @ ("to_date" | "to_timestamp"), [text, pattern]) => {
                let Some(pattern) = text_of(pattern).filter(|it| !it.contains('%')) else {
                    return Ok(None);
                };
                let result = if name == "to_date" { DataType::Date32 } else { instant };
                self.call(Function::Parse, [take(text), lit(time::to_strftime(pattern)?)], &result)
            }
            _ => return Ok(None),
        };
        replaced.map(Some)
    }
}
