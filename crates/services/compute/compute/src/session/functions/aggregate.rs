//! Wraps some of DataFusion's aggregates, under their names.
//!
//! Over a moving frame, DataFusion takes back each row that leaves. Some aggregates cannot do that, `bit_xor` forgets that a frame
//! has only NULLs, and the statistics keep the rounding errors of rows that have left. These compute each frame anew, as PostgreSQL
//! does.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::concat;
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema};
use datafusion::common::{ScalarValue, not_impl_err};
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Documentation, GroupsAccumulator, ReversedUDAF,
    Signature,
};
use datafusion::physical_expr::PhysicalExpr;

use super::percentile::Percentile;

const WRAPPED: [&str; 14] = [
    "bit_and",
    "bit_or",
    "bit_xor",
    "bool_and",
    "bool_or",
    "covar_pop",
    "covar_samp",
    "percentile_cont",
    "regr_intercept",
    "regr_slope",
    "regr_sxx",
    "regr_sxy",
    "regr_syy",
    "string_agg",
];

pub(super) fn register(state: &mut SessionState) -> Result<()> {
    for name in WRAPPED {
        state.register_udaf(wrapped(state.udaf(name)?))?;
    }
    Ok(())
}

/// What replaces one of DataFusion's aggregates.
pub(in crate::session) fn wrapped(inner: Arc<AggregateUDF>) -> Arc<AggregateUDF> {
    Arc::new(Wrapper { inner }.into())
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Wrapper {
    inner: Arc<AggregateUDF>,
}

impl Wrapper {
    fn is_own_percentile(&self, call: &AccumulatorArgs) -> bool {
        self.name() == "percentile_cont" && call.expr_fields[0].data_type() == &DataType::Float64
    }
}

impl AggregateUDFImpl for Wrapper {
    fn accumulator(&self, call: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        if self.is_own_percentile(&call) {
            return Ok(Box::new(Percentile::new(&call)?));
        }
        self.inner.accumulator(call)
    }

    fn create_sliding_accumulator(&self, call: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Frame::new(self.clone(), &call)))
    }

    /// That of `bit_xor` ignores `DISTINCT`.
    fn groups_accumulator_supported(&self, call: AccumulatorArgs) -> bool {
        let is_distinct_xor = call.is_distinct && self.name() == "bit_xor";
        !is_distinct_xor
            && !self.is_own_percentile(&call)
            && self.inner.groups_accumulator_supported(call)
    }

    fn create_groups_accumulator(
        &self,
        call: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        self.inner.create_groups_accumulator(call)
    }

    fn name(&self) -> &str {
        self.inner.name()
    }

    fn aliases(&self) -> &[String] {
        self.inner.aliases()
    }

    fn signature(&self) -> &Signature {
        self.inner.signature()
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.inner.documentation()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        self.inner.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.inner.return_type(types)
    }

    fn state_fields(&self, call: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        self.inner.state_fields(call)
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        self.inner.order_sensitivity()
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        match self.inner.reverse_udf() {
            ReversedUDAF::Reversed(reversed) => ReversedUDAF::Reversed(wrapped(reversed)),
            other => other,
        }
    }

    fn supports_within_group_clause(&self) -> bool {
        self.inner.supports_within_group_clause()
    }
}

/// The rows of a moving frame, and what is needed to create an accumulator for them.
#[derive(Debug)]
struct Frame {
    /// The values of each argument. Empty before the first row.
    columns: Vec<ArrayRef>,
    function: Wrapper,
    schema: Schema,
    arguments: Vec<Arc<dyn PhysicalExpr>>,
    argument_fields: Vec<FieldRef>,
    result: FieldRef,
    is_distinct: bool,
}

impl Frame {
    fn new(function: Wrapper, call: &AccumulatorArgs) -> Self {
        Self {
            columns: Vec::new(),
            function,
            schema: call.schema.clone(),
            arguments: call.exprs.to_vec(),
            argument_fields: call.expr_fields.to_vec(),
            result: call.return_field.clone(),
            is_distinct: call.is_distinct,
        }
    }
}

impl Accumulator for Frame {
    fn update_batch(&mut self, entering: &[ArrayRef]) -> Result<()> {
        if self.columns.is_empty() {
            self.columns = entering.to_vec();
            return Ok(());
        }
        for (column, more) in self.columns.iter_mut().zip(entering) {
            *column = concat(&[column, more])?;
            // Views would keep the buffers of all rows that have left.
            if let Some(views) = column.as_string_view_opt() {
                *column = Arc::new(views.gc());
            }
        }
        Ok(())
    }

    fn retract_batch(&mut self, leaving: &[ArrayRef]) -> Result<()> {
        let rows = leaving[0].len();
        for column in &mut self.columns {
            *column = column.slice(rows, column.len() - rows);
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let mut accumulator = self.function.accumulator(AccumulatorArgs {
            return_field: self.result.clone(),
            schema: &self.schema,
            ignore_nulls: false,
            order_bys: &[],
            is_reversed: false,
            name: self.function.name(),
            is_distinct: self.is_distinct,
            exprs: &self.arguments,
            expr_fields: &self.argument_fields,
        })?;
        if !self.columns.is_empty() {
            accumulator.update_batch(&self.columns)?;
        }
        accumulator.evaluate()
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.columns.iter().map(Array::get_array_memory_size).sum::<usize>()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        not_impl_err!("a moving frame has no partial results")
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> Result<()> {
        self.state().map(drop)
    }
}
