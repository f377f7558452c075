//! Structs, lists and maps: what their arrays hold beneath a NULL, and which of their types fit together.
//!
//! Arrow marks a value as NULL without touching it. So the fields of a NULL struct may still have values, which DataFusion returns,
//! and the buffers of any array may have the bytes of rows that a query has masked or dropped.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayData, ArrayRef, AsArray, MutableArrayData, RecordBatch, RecordBatchOptions,
    make_array,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, FieldRef, Fields};
use datafusion::arrow::error::ArrowError;
use datafusion::common::{ScalarValue, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

/// The same rows in arrays that hold nothing else.
pub(crate) fn visible_rows(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let columns = batch.columns().iter().map(visible).collect::<Result<_, _>>()?;
    let rows = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(batch.schema(), columns, &rows)
}

/// The same values, in which the fields of a NULL struct are NULL, a NULL list is empty, and no other NULL has bytes.
fn visible(values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let values = with_blank_nulls(values)?;
    match values.data_type() {
        DataType::Utf8View => Ok(Arc::new(values.as_string_view().gc())),
        DataType::BinaryView => Ok(Arc::new(values.as_binary_view().gc())),
        DataType::Dictionary(_, plain) if !plain.is_nested() => {
            // Arrow builds no dictionary of some types, such as booleans.
            let used = visible(&cast(&values, plain)?)?;
            Ok(cast(&used, values.data_type()).unwrap_or_else(|_| values.clone()))
        }
        other if other.is_nested() => {
            let data = values.to_data();
            let of_child = |child: &ArrayData| Ok(visible(&make_array(child.clone()))?.to_data());
            let children = data.child_data().iter().map(of_child);
            let children = children.collect::<Result<_, ArrowError>>()?;
            data.into_builder().child_data(children).build().map(make_array)
        }
        _ => Ok(values),
    }
}

/// Copies the values that are not NULL, and puts fresh NULLs between them.
fn with_blank_nulls(values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let Some(nulls) = values.nulls().filter(|nulls| nulls.null_count() > 0) else {
        return Ok(values.clone());
    };
    let data = values.to_data();
    let mut copy = MutableArrayData::new(vec![&data], true, values.len());
    for (start, end) in nulls.valid_slices() {
        copy.try_extend_nulls(start - copy.len())?;
        copy.try_extend(0, start, end)?;
    }
    copy.try_extend_nulls(values.len() - copy.len())?;
    Ok(make_array(copy.freeze()))
}

/// The function that removes what its argument holds beneath NULLs.
pub(crate) fn visible_function() -> Arc<ScalarUDF> {
    Arc::new(Visible(Signature::any(1, Volatility::Immutable)).into())
}

#[derive(PartialEq, Eq, Hash, Debug)]
struct Visible(Signature);

impl ScalarUDFImpl for Visible {
    fn name(&self) -> &str {
        "synod_visible"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types.first().cloned().unwrap_or(DataType::Null))
    }

    fn return_field_from_args(&self, call: ReturnFieldArgs) -> Result<FieldRef> {
        let [argument] = call.arg_fields else { return plan_err!("the call has one argument") };
        Ok(argument.clone())
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        match &call.args[..] {
            [ColumnarValue::Array(values)] => Ok(visible(values)?.into()),
            [ColumnarValue::Scalar(value)] => {
                Ok(ScalarValue::try_from_array(&visible(&value.to_array()?)?, 0)?.into())
            }
            _ => plan_err!("the call has one argument"),
        }
    }
}

/// The items of a list, or the entries of a map.
fn items(data_type: &DataType) -> Option<&FieldRef> {
    match data_type {
        DataType::List(items)
        | DataType::LargeList(items)
        | DataType::FixedSizeList(items, _)
        | DataType::ListView(items)
        | DataType::LargeListView(items)
        | DataType::Map(items, _) => Some(items),
        _ => None,
    }
}

/// Whether a type has a struct with a field that is declared NOT NULL. Beneath a NULL struct, Parquet's reader makes up its value.
pub(crate) fn has_required_field(data_type: &DataType) -> bool {
    let in_any = |fields: &Fields| fields.iter().any(|field| has_required_field(field.data_type()));
    match (data_type, items(data_type).map(|items| items.data_type())) {
        (DataType::Struct(fields), _) => {
            fields.iter().any(|field| !field.is_nullable()) || in_any(fields)
        }
        // An entry is never NULL.
        (DataType::Map(..), Some(DataType::Struct(entry))) => in_any(entry),
        (_, items) => items.is_some_and(has_required_field),
    }
}

/// A field whose values are lost if one type stands for the other. DataFusion finds a common type for structs with equally many
/// fields by position, but then converts them by name.
pub(crate) fn lost_field<'a>(from: &'a DataType, to: &DataType) -> Option<&'a str> {
    match (from, to) {
        _ if from == to => None,
        (DataType::Struct(from), DataType::Struct(to)) => {
            let mut names = BTreeSet::new();
            from.iter().find_map(|field| match to.find(field.name()) {
                _ if !names.insert(field.name()) => Some(field.name().as_str()),
                Some((_, target)) => lost_field(field.data_type(), target.data_type()),
                None => (from.len() == to.len()).then_some(field.name().as_str()),
            })
        }
        (DataType::Map(from, _), DataType::Map(to, _)) => {
            match (from.data_type(), to.data_type()) {
                (DataType::Struct(from), DataType::Struct(to)) => {
                    lost_field(from.last()?.data_type(), to.last()?.data_type())
                }
                _ => None,
            }
        }
        _ => lost_field(items(from)?.data_type(), items(to)?.data_type()),
    }
}
