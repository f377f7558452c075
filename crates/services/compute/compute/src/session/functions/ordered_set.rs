//! `mode` and `percentile_disc`. A corrected plan collects the values with `array_agg`, and then picks one of each array.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Decimal128Array, UInt32Array};
use datafusion::arrow::compute::kernels::partition::partition;
use datafusion::arrow::compute::{SortOptions, sort_to_indices, take};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::plan_err;
use datafusion::common::utils::normalize_float_zero;
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDFImpl, Signature, Volatility};

use super::decimals::floats_of;
use super::{Call, at};
use crate::error::Error;
use crate::time::{self, Span};

pub(super) fn register(state: &mut SessionState) -> Result<()> {
    for (name, arguments) in [("mode", 1), ("percentile_disc", 2)] {
        let signature = Signature::any(arguments, Volatility::Immutable);
        state.register_udaf(Arc::new(Written { name, signature }.into()))?;
    }
    Ok(())
}

/// The aggregate as a statement calls it.
#[derive(PartialEq, Eq, Hash, Debug)]
struct Written {
    name: &'static str,
    signature: Signature,
}

impl AggregateUDFImpl for Written {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types[0].clone())
    }

    fn supports_within_group_clause(&self) -> bool {
        true
    }

    fn accumulator(&self, _: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        plan_err!("{}() with OVER is not supported: use GROUP BY, and join the result", self.name)
    }
}

/// Takes arrays, and whether to sort them in descending order. Picks the first of the most frequent values.
pub(super) fn mode(call: &Call) -> Result<ArrayRef> {
    pick(call, |_, sorted| {
        let runs = partition(&[sorted])?.ranges();
        Ok(runs.into_iter().rev().max_by_key(ExactSizeIterator::len).map(|run| run.start))
    })
}

/// Takes a fraction as a third argument. Picks the first value at which that fraction of the values is reached.
pub(super) fn percentile(call: &Call) -> Result<ArrayRef> {
    let fractions = floats_of(&call.arguments[2].values)?;
    pick(call, |row, sorted| match at(&fractions, row) {
        Some(fraction @ 0.0..=1.0) => {
            Ok(Some(((fraction * sorted.len() as f64).ceil() as usize).saturating_sub(1)))
        }
        Some(_) => Err(Error::invalid("percentile_disc() takes a fraction from 0 to 1").into()),
        None => Ok(None),
    })
}

/// `choose` gets a row's number and its sorted values without NULLs, of which there is at least one. It returns a position.
fn pick(
    call: &Call,
    choose: impl Fn(usize, ArrayRef) -> Result<Option<usize>>,
) -> Result<ArrayRef> {
    let arrays = call.arguments[0].values.as_list::<i32>();
    let descending = call.arguments[1].values.as_boolean().value(0);
    let keys = sort_keys(arrays.values())?;
    let mut picked = Vec::with_capacity(arrays.len());
    for (row, bounds) in arrays.value_offsets().windows(2).enumerate() {
        let keys = keys.slice(bounds[0] as usize, (bounds[1] - bounds[0]) as usize);
        let count = keys.len() - keys.logical_null_count();
        if count == 0 || arrays.is_null(row) {
            picked.push(None);
            continue;
        }
        let options = SortOptions { descending, nulls_first: false };
        let order = sort_to_indices(&keys, Some(options), Some(count))?;
        let position = choose(row, take(&keys, &order, None)?)?;
        picked.push(position.map(|position| bounds[0].cast_unsigned() + order.value(position)));
    }
    Ok(take(arrays.values(), &UInt32Array::from(picked), None)?)
}

/// Values that Arrow sorts and compares as SQL does the given ones.
fn sort_keys(values: &ArrayRef) -> Result<ArrayRef> {
    if !matches!(values.data_type(), DataType::Interval(_)) {
        return Ok(normalize_float_zero(values));
    }
    let lengths = time::spans(values)?.into_iter().map(|span| span.map(Span::length));
    Ok(Arc::new(Decimal128Array::from_iter(lengths)))
}
