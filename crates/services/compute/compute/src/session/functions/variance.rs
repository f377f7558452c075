//! The variance and the standard deviation of exact numbers, computed from exact sums.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, StringArray};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::common::{ScalarValue, internal_err};
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::{AggregateOrderSensitivity, format_state_name};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
};

use super::decimals::exact_values;
use crate::error::Error;
use crate::numeric::{DIGITS_MAX, Exact, NUMERIC};

/// The names of DataFusion's aggregates for floats.
const NAMES: [&str; 4] = ["stddev", "stddev_pop", "var", "var_pop"];

pub(super) fn register(state: &mut SessionState) -> Result<()> {
    for function in NAMES.into_iter().filter_map(exact_variance) {
        state.register_udaf(function)?;
    }
    let variance = state.udaf("var")?.as_ref().clone().with_aliases(["variance"]);
    state.register_udaf(variance.into()).map(drop)
}

/// What replaces DataFusion's aggregate of this name for exact numbers.
pub(in crate::session) fn exact_variance(name: &str) -> Option<Arc<AggregateUDF>> {
    let definition = || Variance {
        name: format!("synod_{name}"),
        signature: Signature::any(1, Volatility::Immutable),
    };
    NAMES.contains(&name).then(|| Arc::new(definition().into()))
}

#[derive(PartialEq, Eq, Hash, Debug)]
struct Variance {
    name: String,
    signature: Signature,
}

impl AggregateUDFImpl for Variance {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(NUMERIC)
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        AggregateOrderSensitivity::Insensitive
    }

    /// The texts of the three sums, or of the distinct values.
    fn state_fields(&self, call: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let text = Field::new_list_field(DataType::Utf8, true);
        Ok(vec![Field::new_list(format_state_name(call.name, "sums"), text, true).into()])
    }

    fn accumulator(&self, call: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Sums {
            is_of_sample: !self.name.ends_with("_pop"),
            is_deviation: self.name.contains("stddev"),
            distinct: call.is_distinct.then(HashSet::new),
            sums: Default::default(),
        }))
    }
}

#[derive(Debug)]
struct Sums {
    is_of_sample: bool,
    is_deviation: bool,
    /// With `DISTINCT`, the values that `sums` has.
    distinct: Option<HashSet<Exact>>,
    /// Of ones, of the values, and of their squares.
    sums: [Exact; 3],
}

fn terms(value: Exact) -> [Exact; 3] {
    let square = value.times(&value);
    [Exact::new(1, 0), value, square]
}

impl Sums {
    fn add(&mut self, value: Exact) {
        if self.distinct.as_mut().is_none_or(|known| known.insert(value.clone())) {
            self.apply(terms(value), Exact::plus);
        }
    }

    fn apply(&mut self, terms: [Exact; 3], operator: fn(&Exact, &Exact) -> Exact) {
        for (sum, term) in self.sums.iter_mut().zip(terms) {
            *sum = operator(sum, &term);
        }
    }

    fn result(&self) -> Result<Option<Exact>, Error> {
        let [count, sum, squares] = &self.sums;
        let divisor = count.times(&count.minus(&Exact::new(u8::from(self.is_of_sample), 0)));
        if divisor.is_zero() {
            return Ok(None);
        }
        let variance = count.times(squares).minus(&sum.times(sum)).quotient(&divisor)?;
        if self.is_deviation {
            return variance.square_root_at(variance.scale().cast_signed()).map(Some);
        }
        Ok(Some(variance))
    }
}

impl Accumulator for Sums {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        exact_values(&values[0])?.into_iter().flatten().for_each(|value| self.add(value));
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for value in exact_values(&values[0])?.into_iter().flatten() {
            self.apply(terms(value), Exact::minus);
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        self.distinct.is_none()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let texts = match &self.distinct {
            Some(values) => StringArray::from_iter_values(values.iter().map(Exact::to_string)),
            None => StringArray::from_iter_values(self.sums.iter().map(Exact::to_string)),
        };
        Ok(vec![SingleRowListArrayBuilder::new(Arc::new(texts)).build_list_scalar()])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for texts in states[0].as_list::<i32>().iter().flatten() {
            let numbers = texts.as_string::<i32>().iter().flatten().filter_map(Exact::parse);
            if self.distinct.is_some() {
                numbers.for_each(|value| self.add(value));
                continue;
            }
            let Ok(sums) = Vec::from_iter(numbers).try_into() else {
                return internal_err!("a partial variance lacks a sum");
            };
            self.apply(sums, Exact::plus);
        }
        Ok(())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let digits = self.result()?.map(|result| result.as_numeric()).transpose()?;
        Ok(ScalarValue::Decimal256(digits, 2 * DIGITS_MAX, DIGITS_MAX.cast_signed()))
    }

    fn size(&self) -> usize {
        let values = self.distinct.as_ref().map_or(0, HashSet::capacity);
        size_of_val(self) + values * size_of::<Exact>()
    }
}
