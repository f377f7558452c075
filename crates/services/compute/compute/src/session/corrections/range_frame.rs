//! DataFusion computes the bounds of `RANGE n PRECEDING` in the type of the sort key. It rounds `n` to that type, takes a bound
//! that overflows for the end of the rows, and counts days in the zone of the key's label. This gives the key a type that suffices.

use std::mem::take;

use datafusion::arrow::datatypes::{DataType, IntervalUnit};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::expr::WindowFunctionParams;
use datafusion::logical_expr::{Expr, WindowFrame, WindowFrameBound, WindowFrameUnits, lit, when};

use super::common_type::timestamp_for;
use super::expansions::Calls;
use super::rewriter::Rewriter;
use crate::error::Error;
use crate::time::{instant_type, is_point};

impl Rewriter<'_> {
    pub(super) fn widen_range_key(&self, window: &mut WindowFunctionParams) -> Result<()> {
        let frame = &window.window_frame;
        // They are texts until DataFusion has chosen their type.
        let offsets = Vec::from_iter(
            [&frame.start_bound, &frame.end_bound].into_iter().filter_map(|bound| match bound {
                WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset) => {
                    offset.try_as_str()?
                }
                WindowFrameBound::CurrentRow => None,
            }),
        );
        let places = offsets
            .iter()
            .map(|it| it.split_once('.').map_or(0, |it| it.1.len().min(18) as i8))
            .max();
        let (WindowFrameUnits::Range, [key, ..]) = (frame.units, &mut window.order_by[..]) else {
            return Ok(());
        };
        let Some(places) = places else {
            if lacks_range(&self.type_of(&key.expr)) {
                // Without offsets, the two mean the same.
                window.window_frame.units = WindowFrameUnits::Groups;
            }
            return Ok(());
        };
        let has_days = |offset: &&str| {
            let parsed =
                ScalarValue::from(*offset).cast_to(&DataType::Interval(IntervalUnit::MonthDayNano));
            matches!(parsed, Ok(ScalarValue::IntervalMonthDayNano(Some(it))) if (it.months, it.days) != (0, 0))
        };
        let wide = match self.type_of(&key.expr) {
            DataType::Timestamp(_, Some(_))
                if self.zone.name() != "UTC" && offsets.iter().any(has_days) =>
            {
                return Err(Error::invalid("RANGE with days or months of a TIMESTAMPTZ is not supported outside of UTC: use hours, or cast it to TIMESTAMP").into());
            }
            DataType::Timestamp(unit, Some(_)) => instant_type(unit),
            DataType::Decimal128(_, scale) => DataType::Decimal128(38, scale.max(places)),
            integer if integer.is_integer() => DataType::Decimal128(38, places),
            float if float.is_floating() => DataType::Float64,
            point if is_point(&point) => timestamp_for(&[point]),
            other if lacks_range(&other) => {
                return Err(Error::invalid("RANGE with an offset is not supported for this type of key: order by a number, a date or a timestamp").into());
            }
            _ => return Ok(()),
        };
        key.expr = self.cast(take(&mut key.expr), &wide)?;
        Ok(())
    }

    /// A formula for [`super::expansions::expand`].
    ///
    /// DataFusion computes a frame that ends with `n PRECEDING` without waiting for later rows. But no offset moves a key such as
    /// NULL or infinity, so its frame ends with its last peer, which may be in a later batch. Such rows get the result of a frame
    /// that ends with `CURRENT ROW`.
    pub(super) fn with_all_peers(&self, call: &Expr, calls: &mut Calls) -> Result<Option<Expr>> {
        let Expr::WindowFunction(window) = call else { return Ok(None) };
        let frame = &window.params.window_frame;
        let (WindowFrameUnits::Range, WindowFrameBound::Preceding(offset), [key]) =
            (frame.units, &frame.end_bound, &window.params.order_by[..])
        else {
            return Ok(None);
        };
        let key = &key.expr;
        let is_unmoved = match offset {
            ScalarValue::Float64(_) => {
                let is_too_large = (key.clone() - lit(offset.clone())).eq(key.clone());
                key.clone().is_null().or(is_too_large)
            }
            _ if self.is_nullable(key) => key.clone().is_null(),
            _ => return Ok(None),
        };
        let mut with_peers = window.clone();
        let start = frame.start_bound.clone();
        with_peers.params.window_frame =
            WindowFrame::new_bounds(frame.units, start, WindowFrameBound::CurrentRow);
        let with_peers = calls.add(Expr::WindowFunction(with_peers));
        when(is_unmoved, with_peers).otherwise(calls.add(call.clone())).map(Some)
    }
}

/// Whether DataFusion fails at a `RANGE` over a key of this type.
fn lacks_range(key: &DataType) -> bool {
    key.is_temporal() && !is_point(key)
        || key.is_binary()
        || key.is_list()
        || matches!(key, DataType::Struct(_) | DataType::Map(..))
}
