//! Sums floats without rounding, and rounds the total once, so that the order of the rows does not matter.
//!
//! A sum is a few floats whose bits do not overlap: Shewchuk, "Adaptive Precision Floating-Point Arithmetic and Fast Robust
//! Geometric Predicates" (1997), section 2.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Float64Array, Int64Array, ListArray,
};
use datafusion::arrow::datatypes::{Float64Type, Int64Type};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::{Accumulator, EmitTo, GroupsAccumulator};

use crate::error::Error;

#[derive(Clone, Copy, Debug)]
pub(super) enum Statistic {
    Sum,
    Mean,
}

#[derive(Clone, Debug, Default)]
struct ExactSum {
    /// Their exact sum is that of the finite values. The smallest comes first.
    terms: Vec<f64>,
    /// The sum of the infinities and NaNs, or 0.
    non_finite: f64,
    count: i64,
}

/// The rounded sum, and what the rounding has lost.
fn two_sum(left: f64, right: f64) -> (f64, f64) {
    let sum = left + right;
    let right_part = sum - left;
    (sum, (left - (sum - right_part)) + (right - right_part))
}

impl ExactSum {
    fn add(&mut self, mut value: f64) -> Result<()> {
        if !value.is_finite() {
            self.non_finite += value;
            return Ok(());
        }
        self.terms.retain_mut(|term| {
            (value, *term) = two_sum(value, *term);
            *term != 0.0
        });
        if !value.is_finite() {
            return Err(Error::invalid("overflow: a sum of floats is out of range").into());
        }
        self.terms.push(value);
        Ok(())
    }

    /// The float that is nearest to the sum.
    fn rounded(&self) -> f64 {
        if !self.non_finite.is_finite() {
            return if self.non_finite.is_nan() { f64::NAN } else { self.non_finite };
        }
        let mut terms = self.terms.iter().rev();
        let (mut total, mut lost) = (0.0, 0.0);
        while lost == 0.0
            && let Some(term) = terms.next()
        {
            (total, lost) = two_sum(total, *term);
        }
        // If `lost` is half of the last place, the addition took it for a tie. A further term of the same sign decides it.
        let is_beyond =
            terms.next().is_some_and(|term| term.is_sign_negative() == lost.is_sign_negative());
        let neighbor = total + 2.0 * lost;
        if is_beyond && neighbor - total == 2.0 * lost { neighbor } else { total }
    }

    fn result(&self, statistic: Statistic) -> Option<f64> {
        (self.count > 0).then(|| match statistic {
            Statistic::Sum => self.rounded(),
            Statistic::Mean => self.rounded() / self.count as f64,
        })
    }
}

/// The sum of each group.
#[derive(Debug)]
pub(super) struct ExactSums {
    statistic: Statistic,
    groups: Vec<ExactSum>,
    /// The capacity of the terms of all groups.
    terms: usize,
}

impl ExactSums {
    pub(super) fn new(statistic: Statistic) -> Self {
        Self { statistic, groups: Vec::new(), terms: 0 }
    }

    fn add(&mut self, group: usize, values: &[f64], count: i64) -> Result<()> {
        let sum = &mut self.groups[group];
        self.terms -= sum.terms.capacity();
        let added = values.iter().try_for_each(|value| sum.add(*value));
        self.terms += sum.terms.capacity();
        sum.count += count;
        added
    }

    fn take(&mut self, emit_to: EmitTo) -> Vec<ExactSum> {
        let taken = emit_to.take_needed(&mut self.groups);
        self.terms -= taken.iter().map(|sum| sum.terms.capacity()).sum::<usize>();
        taken
    }
}

/// The terms and the count of each sum.
fn states(sums: &[ExactSum]) -> Vec<ArrayRef> {
    let terms = sums.iter().map(|sum| {
        let non_finite = Some(sum.non_finite).filter(|value| !value.is_finite());
        Some(sum.terms.iter().copied().chain(non_finite).map(Some))
    });
    let terms = ListArray::from_iter_primitive::<Float64Type, _, _>(terms);
    let counts = Int64Array::from_iter_values(sums.iter().map(|sum| sum.count));
    vec![Arc::new(terms), Arc::new(counts)]
}

impl GroupsAccumulator for ExactSums {
    fn update_batch(
        &mut self,
        arguments: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.groups.resize_with(group_count, ExactSum::default);
        for (row, value) in arguments[0].as_primitive::<Float64Type>().iter().enumerate() {
            let is_kept = filter.is_none_or(|filter| filter.is_valid(row) && filter.value(row));
            if let Some(value) = value.filter(|_| is_kept) {
                self.add(groups[row], &[value], 1)?;
            }
        }
        Ok(())
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        groups: &[usize],
        group_count: usize,
    ) -> Result<()> {
        self.groups.resize_with(group_count, ExactSum::default);
        let lists = states[0].as_list::<i32>();
        let terms = lists.values().as_primitive::<Float64Type>().values();
        let counts = states[1].as_primitive::<Int64Type>();
        for (row, bounds) in lists.value_offsets().windows(2).enumerate() {
            self.add(
                groups[row],
                &terms[bounds[0] as usize..bounds[1] as usize],
                counts.value(row),
            )?;
        }
        Ok(())
    }

    fn convert_to_state(
        &self,
        arguments: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let rows = Vec::from_iter(0..arguments[0].len());
        let mut sums = Self::new(self.statistic);
        GroupsAccumulator::update_batch(&mut sums, arguments, &rows, filter, rows.len())?;
        Ok(states(&sums.groups))
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        Ok(states(&self.take(emit_to)))
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let sums = self.take(emit_to);
        Ok(Arc::new(Float64Array::from_iter(sums.iter().map(|sum| sum.result(self.statistic)))))
    }

    fn size(&self) -> usize {
        self.groups.capacity() * size_of::<ExactSum>() + self.terms * size_of::<f64>()
    }
}

/// All rows are one group.
impl Accumulator for ExactSums {
    fn update_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        GroupsAccumulator::update_batch(self, arguments, &vec![0; arguments[0].len()], None, 1)
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        GroupsAccumulator::merge_batch(self, states, &vec![0; states[0].len()], 1)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.groups.resize_with(1, ExactSum::default);
        states(&self.groups).iter().map(|state| ScalarValue::try_from_array(state, 0)).collect()
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(self.groups.first().and_then(|sum| sum.result(self.statistic)).into())
    }

    fn size(&self) -> usize {
        size_of_val(self) + GroupsAccumulator::size(self)
    }
}
