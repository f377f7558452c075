//! DataFusion computes the bounds of `RANGE n PRECEDING` in the type of the sort key. It rounds `n` to that type, takes a bound
//! that overflows for the end of the rows, and counts days in the zone of the key's label. This gives the key a type that suffices.

use std::mem::take;

use datafusion::arrow::datatypes::{DataType, IntervalUnit};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::expr::WindowFunctionParams;
use datafusion::logical_expr::{WindowFrameBound, WindowFrameUnits};

use super::common_type::timestamp_for;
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
        let (WindowFrameUnits::Range, [key], Some(places)) =
            (frame.units, &mut window.order_by[..], places)
        else {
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
            _ => return Ok(()),
        };
        key.expr = self.cast(take(&mut key.expr), &wide)?;
        Ok(())
    }
}
