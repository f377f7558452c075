//! `percentile_cont`. DataFusion's interpolates to six digits, and merges only the first of several partial results.

use std::mem::take;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, Float64Array, RecordBatch};
use datafusion::arrow::datatypes::{Float64Type, Schema};
use datafusion::common::ScalarValue;
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::error::Result;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, ColumnarValue};

use crate::error::Error;

/// Its partial result is a list of the values, which is the type that DataFusion declares for it.
#[derive(Debug)]
pub(super) struct Percentile {
    values: Vec<f64>,
    /// From 0 to 1.
    fraction: f64,
    is_descending: bool,
    is_distinct: bool,
}

impl Percentile {
    pub(super) fn new(call: &AccumulatorArgs) -> Result<Self> {
        let no_rows = RecordBatch::new_empty(Arc::new(Schema::empty()));
        let Ok(ColumnarValue::Scalar(ScalarValue::Float64(Some(fraction @ 0.0..=1.0)))) =
            call.exprs[1].evaluate(&no_rows)
        else {
            let text =
                "percentile_cont() is not supported with anything but a constant from 0 to 1";
            return Err(Error::invalid(text).into());
        };
        let is_descending = call.order_bys.first().is_some_and(|key| key.options.descending);
        Ok(Self { values: Vec::new(), fraction, is_descending, is_distinct: call.is_distinct })
    }

    fn interpolated(&mut self) -> Option<f64> {
        if self.is_distinct {
            self.values.sort_unstable_by(f64::total_cmp);
            self.values.dedup_by(|one, other| one.total_cmp(other).is_eq());
        }
        let position = self.fraction * self.values.len().checked_sub(1)? as f64;
        let order = |one: &f64, other: &f64| {
            if self.is_descending { other.total_cmp(one) } else { one.total_cmp(other) }
        };
        let (_, before, rest) = self.values.select_nth_unstable_by(position as usize, order);
        if position.fract() == 0.0 {
            return Some(*before);
        }
        let after = rest.iter().copied().min_by(order)?;
        Some(*before + (after - *before) * position.fract())
    }
}

impl Accumulator for Percentile {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.values.extend(values[0].as_primitive::<Float64Type>().iter().flatten());
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let mut lists = states[0].as_list::<i32>().iter().flatten();
        lists.try_for_each(|values| self.update_batch(&[values]))
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let values = Arc::new(Float64Array::from(take(&mut self.values)));
        Ok(vec![SingleRowListArrayBuilder::new(values).build_list_scalar()])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(self.interpolated().into())
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.values.capacity() * size_of::<f64>()
    }
}
