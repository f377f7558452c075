//! Keeps the arguments of an aggregate, and passes them to it in sorted order, so that their own order does not matter.

use std::sync::Arc;

use datafusion::arrow::array::UInt64Array;
use datafusion::arrow::array::{Array, ArrayRef, AsArray, new_empty_array};
use datafusion::arrow::compute::{
    SortColumn, concat, lexsort_to_indices, partition, take, take_arrays,
};
use datafusion::arrow::datatypes::{FieldRef, Schema};
use datafusion::common::ScalarValue;
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::error::Result;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDF};
use datafusion::physical_expr::{PhysicalExpr, PhysicalSortExpr};

#[derive(Debug)]
pub(super) struct Sorted {
    /// The values of each argument, in pieces.
    pieces: Vec<Vec<ArrayRef>>,
    bytes: usize,
    function: Arc<AggregateUDF>,
    schema: Schema,
    arguments: Vec<Arc<dyn PhysicalExpr>>,
    argument_fields: Vec<FieldRef>,
    order: Vec<PhysicalSortExpr>,
    result: FieldRef,
    is_distinct: bool,
}

impl Sorted {
    pub(super) fn new(function: Arc<AggregateUDF>, call: &AccumulatorArgs) -> Self {
        let no_rows = |field: &FieldRef| vec![new_empty_array(field.data_type())];
        Self {
            pieces: call.expr_fields.iter().map(no_rows).collect(),
            bytes: 0,
            function,
            schema: call.schema.clone(),
            arguments: call.exprs.to_vec(),
            argument_fields: call.expr_fields.to_vec(),
            order: call.order_bys.to_vec(),
            result: call.return_field.clone(),
            is_distinct: call.is_distinct,
        }
    }

    /// The values of each argument in one piece, in the order of their arrival.
    fn columns(&self) -> Result<Vec<ArrayRef>> {
        let joined =
            |pieces: &Vec<ArrayRef>| Ok(concat(&Vec::from_iter(pieces.iter().map(AsRef::as_ref)))?);
        self.pieces.iter().map(joined).collect()
    }

    fn sorted_columns(&self) -> Result<Vec<ArrayRef>> {
        let columns = self.columns()?;
        let key = |values: &ArrayRef| SortColumn { values: values.clone(), options: None };
        let order = lexsort_to_indices(&Vec::from_iter(columns.iter().map(key)), None)?;
        let sorted = take_arrays(&columns, &order, None)?;
        if !self.is_distinct {
            return Ok(sorted);
        }
        let equal_rows = partition(&sorted)?.ranges();
        let firsts = UInt64Array::from_iter_values(equal_rows.iter().map(|rows| rows.start as u64));
        Ok(take_arrays(&sorted, &firsts, None)?)
    }
}

impl Accumulator for Sorted {
    fn update_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        // A slice would keep the whole batch, with the rows of all other groups.
        let all_rows = UInt64Array::from_iter_values(0..arguments[0].len() as u64);
        for (pieces, values) in self.pieces.iter_mut().zip(arguments) {
            let copy = take(values, &all_rows, None)?;
            self.bytes += copy.get_array_memory_size();
            pieces.push(copy);
        }
        Ok(())
    }

    fn retract_batch(&mut self, leaving: &[ArrayRef]) -> Result<()> {
        let count = leaving[0].len();
        let staying = |values: &ArrayRef| vec![values.slice(count, values.len() - count)];
        self.pieces = self.columns()?.iter().map(staying).collect();
        self.bytes = self.pieces.iter().flatten().map(Array::get_array_memory_size).sum();
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let list = |values| SingleRowListArrayBuilder::new(values).build_list_scalar();
        Ok(self.columns()?.into_iter().map(list).collect())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for row in 0..states[0].len() {
            let values = states.iter().map(|lists| lists.as_list::<i32>().value(row));
            self.update_batch(&Vec::from_iter(values))?;
        }
        Ok(())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let mut accumulator = self.function.accumulator(AccumulatorArgs {
            return_field: self.result.clone(),
            schema: &self.schema,
            ignore_nulls: false,
            order_bys: &self.order,
            is_reversed: false,
            name: self.function.name(),
            is_distinct: false,
            exprs: &self.arguments,
            expr_fields: &self.argument_fields,
        })?;
        accumulator.update_batch(&self.sorted_columns()?)?;
        accumulator.evaluate()
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.bytes
    }
}
