//! Gives intervals and lists keys that Arrow compares as PostgreSQL compares the values.
//!
//! Arrow compares intervals field by field. In lists and structs, it puts NULL first. In lists, it also tells -0 from 0.

use std::cmp::Ordering;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Decimal128Array, Decimal256Array, DynComparator,
    LargeBinaryArray, make_comparator,
};
use datafusion::arrow::compute::{SortOptions, interleave, nullif};
use datafusion::arrow::datatypes::{DataType, Decimal256Type, Float64Type, i256};
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::error::Result;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};

use super::Call;
use super::conversion::strictly;
use super::lists::{element_type, map_elements, with_element_type};
use super::wrapper::{Implementation, value_like, wrap};
use crate::time::{self, Span};

/// The length of an interval in nanoseconds.
pub(in crate::session) const LENGTH: DataType = DataType::Decimal128(38, 0);

const NULLS_LAST: SortOptions = SortOptions { descending: false, nulls_first: false };

/// The bits of a packed interval for its months, and for its days.
const FIELD_BITS: u8 = 32;

pub(super) fn register(state: &mut SessionState) -> Result<()> {
    wrap(state, "greatest", Extreme(Ordering::Greater))?;
    wrap(state, "least", Extreme(Ordering::Less))?;
    wrap(state, "nullif", NullIf)
}

/// Whether values of this type can be equal although their bytes differ.
pub(in crate::session) fn has_equal_forms(data_type: &DataType) -> bool {
    let element = element_type(data_type);
    matches!(element, DataType::Interval(_)) || data_type.is_list() && element.is_floating()
}

/// The type that [`comparable`] returns.
pub(in crate::session) fn comparable_type(data_type: &DataType) -> DataType {
    match element_type(data_type) {
        DataType::Interval(_) => with_element_type(data_type, LENGTH),
        float if float.is_floating() => with_element_type(data_type, DataType::Float64),
        _ => data_type.clone(),
    }
}

/// Gives equal values, or equal elements of lists, the same bytes.
pub(super) fn comparable(call: &Call) -> Result<ArrayRef> {
    map_elements(&call.arguments[0].values, &unified)
}

fn unified(values: &ArrayRef) -> Result<ArrayRef> {
    match values.data_type() {
        DataType::Interval(_) => {
            let spans = time::spans(values)?.into_iter();
            let lengths: Decimal128Array = spans.map(|span| span.map(Span::length)).collect();
            Ok(Arc::new(lengths.with_data_type(LENGTH)))
        }
        float if float.is_floating() => {
            let floats = strictly(values, &DataType::Float64)?;
            let unify = |number: f64| if number.is_nan() { f64::NAN } else { number + 0.0 };
            Ok(Arc::new(floats.as_primitive::<Float64Type>().unary::<_, Float64Type>(unify)))
        }
        _ => Ok(values.clone()),
    }
}

/// Bytes with the order of lists or structs.
pub(super) fn list_key(call: &Call) -> Result<ArrayRef> {
    let lists = comparable(call)?;
    let field = SortField::new_with_options(lists.data_type().clone(), NULLS_LAST);
    let rows = RowConverter::new(vec![field])?.convert_columns(std::slice::from_ref(&lists))?;
    let keys = rows.iter().enumerate().map(|(row, key)| lists.is_valid(row).then(|| key.data()));
    Ok(Arc::new(keys.collect::<LargeBinaryArray>()))
}

/// Numbers with the order of intervals, from which [`unpack_span`] restores them.
pub(super) fn pack_span(call: &Call) -> Result<ArrayRef> {
    let field = |value: i64| i256::from(i64::from(value as u32));
    let pack = |span: Span| {
        let with_months = (i256::from_i128(span.length()) << FIELD_BITS) | field(span.months);
        (with_months << FIELD_BITS) | field(span.days)
    };
    let packed: Decimal256Array = call.spans(0)?.into_iter().map(|span| span.map(pack)).collect();
    Ok(Arc::new(packed.with_precision_and_scale(76, 0)?))
}

pub(super) fn unpack_span(call: &Call) -> Result<ArrayRef> {
    let packed = strictly(&call.arguments[0].values, &DataType::Decimal256(76, 0))?;
    let packed = Vec::from_iter(packed.as_primitive::<Decimal256Type>());
    let field = |bits: i256| i64::from(bits.as_i128() as i32);
    call.each_span(|row| {
        let bits = packed[row]?;
        let whole = Span { months: field(bits >> FIELD_BITS), days: field(bits), nanos: 0 };
        let length = (bits >> (2 * FIELD_BITS)).as_i128();
        Some(Ok(Span { nanos: length.saturating_sub(whole.length()), ..whole }))
    })
}

/// The arguments of a call in the type of its result. `None` if DataFusion compares them rightly.
fn needing_keys(call: &ScalarFunctionArgs) -> Result<Option<Vec<ArrayRef>>> {
    let result = call.return_type();
    if !result.is_list() && !matches!(result, DataType::Interval(_) | DataType::Struct(_)) {
        return Ok(None);
    }
    let values = ColumnarValue::values_to_arrays(&call.args)?;
    values.iter().map(|values| strictly(values, result).map(Some)).collect()
}

/// Compares the values of two arrays by their positions.
fn comparator(left: &ArrayRef, right: &ArrayRef) -> Result<DynComparator> {
    let (left, right) = (map_elements(left, &unified)?, map_elements(right, &unified)?);
    Ok(make_comparator(&left, &right, NULLS_LAST)?)
}

/// Chooses the argument that has this order to all others.
#[derive(PartialEq, Eq, Hash, Debug)]
struct Extreme(Ordering);

impl Implementation for Extreme {
    fn invoke(&self, inner: &ScalarUDF, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let Some(values) = needing_keys(&call)? else { return inner.invoke_with_args(call) };
        let mut best = values[0].clone();
        for other in &values[1..] {
            best = self.better(&best, other)?;
        }
        value_like(best, &call.args)
    }
}

impl Extreme {
    fn better(&self, first: &ArrayRef, second: &ArrayRef) -> Result<ArrayRef> {
        let compare = comparator(second, first)?;
        let choices = (0..first.len()).map(|row| {
            let is_second =
                first.is_null(row) || second.is_valid(row) && compare(row, row) == self.0;
            (usize::from(is_second), row)
        });
        Ok(interleave(&[first, second], &Vec::from_iter(choices))?)
    }
}

#[derive(PartialEq, Eq, Hash, Debug)]
struct NullIf;

impl Implementation for NullIf {
    fn invoke(&self, inner: &ScalarUDF, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let Some(values) = needing_keys(&call)? else { return inner.invoke_with_args(call) };
        let compare = comparator(&values[0], &values[1])?;
        let rows = 0..values[0].len();
        let are_equal =
            BooleanArray::from(Vec::from_iter(rows.map(|row| compare(row, row).is_eq())));
        value_like(nullif(&values[0], &are_equal)?, &call.args)
    }
}
