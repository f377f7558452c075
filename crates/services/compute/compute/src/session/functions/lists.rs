//! The dimensions of lists, and access to their elements. As in PostgreSQL, an empty list has no dimensions.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Int64Array, ListArray, StringArray,
};
use datafusion::arrow::compute::nullif;
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};
use datafusion_pg_catalog::pg_catalog::array_bounds_udf;

use super::builtin::{self, Builtin, Parameter};
use super::conversion::strictly;
use super::wrapper::{Implementation, value_like, wrap};
use super::{Call, at};

static DIMENSIONS: Builtin = Builtin {
    names: &["array_dims", "list_dims"],
    overloads: &[(&[Parameter::List], 1)],
    result: |_| DataType::Utf8,
    kernel: dimensions,
};

/// Raises an index to a minimum. Unlike `greatest`, it keeps NULL.
pub(in crate::session) static AT_LEAST: Builtin = Builtin {
    names: &["synod_at_least"],
    overloads: &[(&[Parameter::Integer, Parameter::Integer], 2)],
    result: |_| DataType::Int64,
    kernel: at_least,
};

pub(super) fn register(state: &mut SessionState) -> Result<()> {
    wrap(state, "array_length", NullIfEmpty { arguments: 2 })?;
    wrap(state, "array_ndims", NullIfEmpty { arguments: 1 })?;
    state.register_udf(array_bounds_udf::create_array_lower_udf().into())?;
    state.register_udf(array_bounds_udf::create_array_upper_udf().into())?;
    builtin::register(state, &[&AT_LEAST, &DIMENSIONS])
}

fn item_type(data_type: &DataType) -> Option<&DataType> {
    use DataType::{FixedSizeList, LargeList, LargeListView, List, ListView};
    match data_type {
        List(item)
        | LargeList(item)
        | FixedSizeList(item, _)
        | ListView(item)
        | LargeListView(item) => Some(item.data_type()),
        _ => None,
    }
}

/// The type of the values in the innermost lists. Any other type is its own.
pub(in crate::session) fn element_type(data_type: &DataType) -> &DataType {
    item_type(data_type).map_or(data_type, element_type)
}

/// Lists of the same depth with other elements.
pub(in crate::session) fn with_element_type(data_type: &DataType, element: DataType) -> DataType {
    match item_type(data_type) {
        Some(item) => DataType::new_list(with_element_type(item, element), true),
        None => element,
    }
}

/// `None` if the values are no lists.
fn as_lists(values: &ArrayRef) -> Result<Option<ListArray>> {
    let Some(item) = item_type(values.data_type()) else { return Ok(None) };
    Ok(Some(strictly(values, &DataType::new_list(item.clone(), true))?.as_list().clone()))
}

/// Changes the values in the innermost lists, or the values themselves if they are no lists.
pub(super) fn map_elements(
    values: &ArrayRef,
    change: &impl Fn(&ArrayRef) -> Result<ArrayRef>,
) -> Result<ArrayRef> {
    let Some(lists) = as_lists(values)? else { return change(values) };
    let (_, offsets, items, nulls) = lists.into_parts();
    let items = map_elements(&items, change)?;
    let field = Field::new_list_field(items.data_type().clone(), true);
    Ok(Arc::new(ListArray::try_new(field.into(), offsets, items, nulls)?))
}

fn at_least(call: &Call) -> Result<ArrayRef> {
    let (indexes, minimums) = (call.integers(0)?, call.integers(1)?);
    let raised: Int64Array =
        call.each(|row| Some(Ok(at(&indexes, row)?.max(at(&minimums, row)?))))?;
    Ok(Arc::new(raised))
}

fn dimensions(call: &Call) -> Result<ArrayRef> {
    let Some(lists) = as_lists(&call.arguments[0].values)? else {
        return Ok(call.arguments[0].values.clone());
    };
    let texts = lists.iter().map(|items| items.map_or(Ok(None), bounds));
    Ok(Arc::new(texts.collect::<Result<StringArray>>()?))
}

/// Such as `[1:2][1:3]`, going by the first list of each depth.
fn bounds(items: ArrayRef) -> Result<Option<String>> {
    if items.is_empty() {
        return Ok(None);
    }
    let first = as_lists(&items)?.and_then(|lists| lists.iter().next().flatten());
    let inner = first.map_or(Ok(None), bounds)?.unwrap_or_default();
    Ok(Some(format!("[1:{}]{inner}", items.len())))
}

/// Applies to the calls with as many arguments as PostgreSQL's function has.
#[derive(PartialEq, Eq, Hash, Debug)]
struct NullIfEmpty {
    arguments: usize,
}

impl Implementation for NullIfEmpty {
    fn invoke(&self, inner: &ScalarUDF, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let arguments = call.args.clone();
        let result = inner.invoke_with_args(call)?;
        let lists = as_lists(&ColumnarValue::values_to_arrays(&arguments)?[0])?;
        let Some(lists) = lists.filter(|_| arguments.len() == self.arguments) else {
            return Ok(result);
        };
        let are_empty = Vec::from_iter(lists.offsets().lengths().map(|length| length == 0));
        let result = result.to_array(lists.len())?;
        value_like(nullif(&result, &BooleanArray::from(are_empty))?, &arguments)
    }
}
