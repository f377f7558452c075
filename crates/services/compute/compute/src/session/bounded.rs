//! Limits the functions whose result is far larger than their arguments.
//!
//! DataFusion's memory pool does not count the results of functions. So `range(1, 10000000000)`, a slip of the finger, would take
//! the node's memory, and the kernel would kill the node.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::compute::kernels::length::length;
use datafusion::arrow::datatypes::{
    DataType, Float64Type, Int64Type, IntervalMonthDayNanoType, TimeUnit,
};
use datafusion::error::Result;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};

use super::functions::{Implementation, value_like, wrap};
use super::interruption::checkpoint;
use crate::error::Error;
use crate::limits::FUNCTION_RESULT_BYTES_MAX;

const DAY_NANOSECONDS: f64 = 86_400e9;

/// The size of an element of a list of numbers or times.
const ELEMENT_BYTES: f64 = 8.0;

/// How the size of a result follows from the arguments.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Growth {
    /// The first argument, as often as the second says.
    Repeat,
    /// As many characters as the second argument says.
    Pad,
    /// As many elements as the second argument says, filled with the third.
    Resize,
    /// The steps from the first argument to the second.
    Range,
    /// The third argument, as often as the first contains the second.
    Replace,
}

const FUNCTIONS: [(&str, Growth); 8] = [
    ("array_repeat", Growth::Repeat),
    ("array_resize", Growth::Resize),
    ("generate_series", Growth::Range),
    ("lpad", Growth::Pad),
    ("range", Growth::Range),
    ("repeat", Growth::Repeat),
    ("replace", Growth::Replace),
    ("rpad", Growth::Pad),
];

/// Replaces these functions of a session by ones with a limit.
pub(crate) fn register(state: &mut SessionState) -> Result<()> {
    FUNCTIONS.into_iter().try_for_each(|(name, growth)| wrap(state, name, growth))
}

impl Implementation for Growth {
    fn invoke(&self, inner: &ScalarUDF, mut call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        // The optimizer computes the calls with constants.
        checkpoint()?;
        if let (Self::Pad, [_, length, ..]) = (self, &mut call.args[..]) {
            *length = at_least_zero(length)?;
        }
        if *self == Self::Replace && !may_grow(&call.args) {
            return inner.invoke_with_args(call);
        }
        // A call with constants alone has one result, which is then copied for each row.
        let is_constant = call.args.iter().all(|it| matches!(it, ColumnarValue::Scalar(_)));
        let copies = if is_constant { call.number_rows.max(1) } else { 1 };
        let bytes = self.bytes(&ColumnarValue::values_to_arrays(&call.args)?)? * copies as f64;
        if bytes > FUNCTION_RESULT_BYTES_MAX as f64 {
            let text = format!(
                "{}() would need {:.0} MiB of memory for {} rows, and the limit is {} MiB: use smaller arguments, or `FROM range(N)` for many rows",
                inner.name(),
                bytes / f64::from(1 << 20),
                call.number_rows.max(1),
                FUNCTION_RESULT_BYTES_MAX >> 20
            );
            return Err(Error::invalid(text).into());
        }
        inner.invoke_with_args(call)
    }
}

/// Whether the replacement of a `replace` can be longer than what it replaces.
fn may_grow(arguments: &[ColumnarValue]) -> bool {
    let length = |position: usize| match arguments.get(position)? {
        ColumnarValue::Scalar(text) => Some(text.try_as_str()?.map_or(0, str::len)),
        ColumnarValue::Array(_) => None,
    };
    length(1).zip(length(2)).is_none_or(|(replaced, replacement)| replacement > replaced)
}

/// How often each text contains its part.
fn occurrences(texts: &ArrayRef, parts: &ArrayRef) -> Result<Vec<f64>> {
    let (texts, parts) = (cast(texts, &DataType::Utf8View)?, cast(parts, &DataType::Utf8View)?);
    let rows = texts.as_string_view().iter().zip(parts.as_string_view());
    let count = |row: (Option<&str>, Option<&str>)| match row {
        (Some(text), Some(part)) if !part.is_empty() => text.matches(part).count() as f64,
        _ => 0.0,
    };
    Ok(rows.map(count).collect())
}

/// DataFusion's `lpad` and `rpad` panic at a negative length in a column.
fn at_least_zero(length: &ColumnarValue) -> Result<ColumnarValue> {
    let lengths = length.to_array(1)?;
    let Some(lengths) = lengths.as_primitive_opt::<Int64Type>() else { return Ok(length.clone()) };
    let clamped = lengths.unary::<_, Int64Type>(|length| length.max(0));
    value_like(Arc::new(clamped), std::slice::from_ref(length))
}

impl Growth {
    /// Estimates the size of the results for all rows.
    fn bytes(self, arguments: &[ArrayRef]) -> Result<f64> {
        let rows = arguments.first().map_or(0, Array::len);
        let ones = || vec![1.0; rows];
        let (counts, sizes) = match (self, arguments) {
            (Self::Repeat, [value, count]) | (Self::Resize, [_, count, value]) => {
                (numbers(count)?, sizes(value)?)
            }
            (Self::Replace, [text, part, replacement]) => {
                (occurrences(text, part)?, sizes(replacement)?)
            }
            (Self::Pad, [_, count, ..]) => (numbers(count)?, ones()),
            (Self::Resize, [_, count]) | (Self::Range, [count]) => {
                (numbers(count)?, vec![ELEMENT_BYTES; rows])
            }
            (Self::Range, [start, stop, step @ ..]) => {
                let steps = step.first().map_or_else(|| Ok(ones()), numbers)?;
                let spans = numbers(start)?
                    .into_iter()
                    .zip(numbers(stop)?)
                    .map(|(start, stop)| stop - start);
                (
                    spans.zip(steps).map(|(span, step)| span / step).collect(),
                    vec![ELEMENT_BYTES; rows],
                )
            }
            _ => return Ok(0.0),
        };
        // Nulls, and steps of zero, give no result.
        Ok(counts
            .iter()
            .zip(sizes)
            .map(|(count, size)| count * size)
            .filter(|it| it.is_finite() && *it > 0.0)
            .sum())
    }
}

/// Numbers as they are, and dates, times and intervals in nanoseconds. Null is NaN.
fn numbers(values: &ArrayRef) -> Result<Vec<f64>> {
    let scaled = |unit: f64| -> Result<Vec<f64>> {
        let whole = cast(values, &DataType::Int64)?;
        Ok(whole
            .as_primitive::<Int64Type>()
            .iter()
            .map(|it| it.map_or(f64::NAN, |it| it as f64 * unit))
            .collect())
    };
    match values.data_type() {
        DataType::Date32 => scaled(DAY_NANOSECONDS),
        DataType::Timestamp(TimeUnit::Second, _) => scaled(1e9),
        DataType::Date64 | DataType::Timestamp(TimeUnit::Millisecond, _) => scaled(1e6),
        DataType::Timestamp(TimeUnit::Microsecond, _) => scaled(1e3),
        _ => match values.as_primitive_opt::<IntervalMonthDayNanoType>() {
            None => scaled(1.0),
            Some(intervals) => Ok(intervals
                .iter()
                .map(|it| {
                    it.map_or(f64::NAN, |it| {
                        (f64::from(it.months) * 28.0 + f64::from(it.days)) * DAY_NANOSECONDS
                            + it.nanoseconds as f64
                    })
                })
                .collect()),
        },
    }
}

/// The size of each value in bytes: that of a text, or else the average.
fn sizes(values: &ArrayRef) -> Result<Vec<f64>> {
    if values.data_type().is_string() {
        let lengths = cast(&length(values)?, &DataType::Float64)?;
        return Ok(lengths
            .as_primitive::<Float64Type>()
            .iter()
            .map(|it| it.unwrap_or(0.0).max(1.0))
            .collect());
    }
    let average = values.to_data().get_slice_memory_size()? / values.len().max(1);
    Ok(vec![average.max(1) as f64; values.len()])
}

#[cfg(test)]
mod tests {
    use datafusion::prelude::SessionContext;

    use super::*;

    async fn evaluate(expression: &str) -> Result<(), Error> {
        let mut state = SessionContext::new().state();
        register(&mut state)?;
        let query = format!("SELECT {expression} FROM (VALUES (1), (2), (NULL)) t(n)");
        SessionContext::new_with_state(state).sql(&query).await?.collect().await?;
        Ok(())
    }

    #[tokio::test]
    async fn small_results_are_computed_and_huge_ones_refused() {
        assert_eq!(
            evaluate("range(DATE '1900-01-01', DATE '2026-01-01', INTERVAL '1 day')").await,
            Ok(())
        );
        for (call, small, huge) in [
            ("repeat('ab', ? * n)", "3", "500000000"),
            ("rpad('a', ?, 'b')", "3", "2000000000"),
            ("lpad('a', ?)", "3", "2000000000"),
            ("list_repeat([n, 2], ?)", "3", "100000000"),
            ("array_resize([n], ?)", "3", "100000000"),
            ("range(?)", "3", "10000000000"),
            ("generate_series(?, n, -1)", "3", "10000000000"),
            (
                "range(TIMESTAMP '2020-01-01', TIMESTAMP '2026-01-01', INTERVAL '?')",
                "1 hour",
                "1 millisecond",
            ),
        ] {
            let with = |value: &str| call.replace('?', value);
            assert_eq!(evaluate(&with(small)).await, Ok(()), "{call}");
            let refusal = evaluate(&with(huge)).await.unwrap_err().to_string();
            assert!(refusal.contains("the limit is"), "{call}: {refusal}");
        }
    }
}
