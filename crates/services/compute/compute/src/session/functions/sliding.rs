//! Sums, means and variances of floats over a moving frame.
//!
//! DataFusion subtracts each value that leaves the frame, so one NaN, infinity or huge value spoils all later rows. These
//! functions only add: the frame is a queue of two stacks, and the older stack has the moments of each of its suffixes.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{ScalarValue, not_impl_err};
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::{Accumulator, AggregateUDF, Volatility, create_udaf};

type Statistic = fn(Moments) -> Option<f64>;

const STATISTICS: [(&str, Statistic); 6] = [
    ("sum", |it| Some(it.sum)),
    ("avg", |it| Some(it.sum / it.count)),
    ("var", |it| (it.count > 1.0).then(|| it.squares / (it.count - 1.0))),
    ("var_pop", |it| Some(it.squares / it.count)),
    ("stddev", |it| (it.count > 1.0).then(|| (it.squares / (it.count - 1.0)).sqrt())),
    ("stddev_pop", |it| Some((it.squares / it.count).sqrt())),
];

pub(super) fn register(state: &mut SessionState) -> Result<()> {
    STATISTICS
        .iter()
        .filter_map(|it| sliding(it.0))
        .try_for_each(|it| state.register_udaf(it).map(drop))
}

/// What replaces DataFusion's aggregate with this name.
pub(in crate::session) fn sliding(name: &str) -> Option<Arc<AggregateUDF>> {
    let (_, statistic) = *STATISTICS.iter().find(|it| it.0 == name)?;
    let frame = move || Frame {
        statistic,
        older: Vec::new(),
        newer: Vec::new(),
        of_newer: Moments::default(),
    };
    let (name, float) = (format!("synod_sliding_{name}"), DataType::Float64);
    let function = create_udaf(
        &name,
        vec![float.clone()],
        float.into(),
        Volatility::Immutable,
        Arc::new(move |_| Ok(Box::new(frame()))),
        Arc::default(),
    );
    Some(Arc::new(function))
}

#[derive(Clone, Copy, Debug, Default)]
struct Moments {
    count: f64,
    sum: f64,
    /// The sum of the squared distances from the mean.
    squares: f64,
}

impl Moments {
    fn of(value: f64) -> Self {
        Self { count: 1.0, sum: value, squares: if value.is_finite() { 0.0 } else { f64::NAN } }
    }

    /// Chan, Golub and LeVeque (1979), formula 2.1b.
    fn with(self, other: Self) -> Self {
        let (count, pairs) = (self.count + other.count, self.count * other.count);
        let between = if pairs == 0.0 {
            0.0
        } else {
            (self.sum / self.count - other.sum / other.count).powi(2) * pairs / count
        };
        Self { count, sum: self.sum + other.sum, squares: self.squares + other.squares + between }
    }
}

#[derive(Debug)]
struct Frame {
    statistic: Statistic,
    older: Vec<Moments>,
    newer: Vec<f64>,
    of_newer: Moments,
}

impl Frame {
    fn of_older(&self) -> Moments {
        self.older.last().copied().unwrap_or_default()
    }
}

impl Accumulator for Frame {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for value in values[0].as_primitive::<Float64Type>().iter().flatten() {
            self.newer.push(value);
            self.of_newer = self.of_newer.with(Moments::of(value));
        }
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for _ in values[0].null_count()..values[0].len() {
            if self.older.is_empty() {
                while let Some(value) = self.newer.pop() {
                    self.older.push(Moments::of(value).with(self.of_older()));
                }
                self.of_newer = Moments::default();
            }
            self.older.pop();
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(Some(self.of_older().with(self.of_newer))
            .filter(|it| it.count > 0.0)
            .and_then(self.statistic)
            .into())
    }

    fn size(&self) -> usize {
        size_of_val(self) + size_of_val(&self.older[..]) + size_of_val(&self.newer[..])
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        not_impl_err!("this function needs OVER")
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> Result<()> {
        self.state().map(drop)
    }
}
